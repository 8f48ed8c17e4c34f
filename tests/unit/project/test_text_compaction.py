"""Merging the updates of a shared text, and declaring one (SPEC Y)."""

from __future__ import annotations

import random
import secrets
from itertools import product
from typing import Any

import pytest
from pycrdt import Doc, Text, XmlElement, XmlFragment, XmlText

from sharelite.errors import ContractInvalid
from sharelite.project.shared_text import StoredText, TextUpdate
from sharelite.project.shared_text_process import MAX_COMPACTED, compact
from sharelite.schema.contract import Contract

EMPTY = StoredText(None, "", False, ())


def compacted(stored: StoredText, *updates: bytes) -> StoredText:
    rows = [*stored.updates, *(TextUpdate(secrets.token_hex(8), data, False) for data in updates)]
    value, deleted, update = compact(stored._replace(updates=tuple(rows)), lambda id: None)
    rows += [] if update is None else [TextUpdate(secrets.token_hex(8), update, True)]
    return stored._replace(value=value, updates=tuple(row for row in rows if row.id not in deleted))


def loaded(stored: StoredText) -> Doc[Any]:
    doc: Doc[Any] = Doc()
    for row in stored.updates:
        doc.apply_update(row.data)
    return doc


def typed(doc: Doc[Any], at: int, letters: str, deleted: int = 0) -> bytes:
    text = doc.get("text", type=Text)
    before = doc.get_state()
    del text[at : min(at + deleted, len(text))]
    text.insert(at, letters)
    return doc.get_update(before)


@pytest.mark.parametrize("seed", range(20))
def test_rows_in_any_order_give_the_typed_text_and_stay_few(seed: int) -> None:  # Y2
    rng = random.Random(seed)
    stored = EMPTY
    users: list[Doc[Any]] = [Doc(client_id=number) for number in (1, 2, 3)]
    for _ in range(30):
        updates = []
        for doc in rng.choices(users, k=6):
            at = rng.randint(0, len(doc.get("text", type=Text)))
            updates.append(typed(doc, at, rng.choice(["", "ab", "cde"]), rng.randint(0, 2)))
            rng.choice(users).apply_update(doc.get_update())
        for doc, update in product(users, updates):
            doc.apply_update(update)
        shuffled = stored._replace(updates=tuple(rng.sample(stored.updates, len(stored.updates))))
        stored = compacted(shuffled, *rng.sample(updates, len(updates)))
        assert stored.value == str(users[0].get("text", type=Text))
        assert len(stored.updates) <= MAX_COMPACTED
    assert compacted(stored) == stored


def test_a_written_value_is_merged_with_typing() -> None:  # Y3
    doc: Doc[Any] = Doc()
    stored = compacted(EMPTY, typed(doc, 0, "你好😀世界"))
    stored = compacted(stored._replace(value="你好😁世界"), typed(doc, 0, "Ada: "))
    assert stored.value == str(loaded(stored).get("text", type=Text)) == "Ada: 你好😁世界"


@pytest.mark.parametrize(
    ("value", "xml"),
    [
        ("标题!\na\nb", "<h1>标题!</h1><ul><li>a</li><li>b</li></ul>"),
        ("标题\nnew\na\nb", "<h1>标题</h1><paragraph>new</paragraph><ul><li>a</li><li>b</li></ul>"),
        ("", "<paragraph></paragraph>"),
    ],
)
def test_a_written_value_keeps_the_unchanged_blocks_of_a_rich_text(value: str, xml: str) -> None:  # Y3
    items = [XmlElement("li", None, [XmlText(letter)]) for letter in "ab"]
    doc = Doc({"default": XmlFragment([XmlElement("h1", None, [XmlText("标题")]), XmlElement("ul", None, items)])})
    stored = compacted(EMPTY._replace(is_rich=True), doc.get_update())
    assert stored.value == "标题\na\nb"
    stored = compacted(stored._replace(value=value))
    assert (stored.value, str(loaded(stored).get("default", type=XmlFragment))) == (value, xml)


def test_attributes_and_formatting_are_kept() -> None:  # Y2
    doc: Doc[Any] = Doc()
    text = XmlText("bold")
    style: Any = {"level": 2, "sizes": [0.5, 0.1, -300, None, True, "wide", b"x"]}
    doc.get("default", type=XmlFragment).children.append(XmlElement("heading", {"style": style}, [text]))
    text.format(0, 4, {"bold": {}})
    text.insert_embed(4, {"image": "a.png"})
    stored = compacted(EMPTY._replace(is_rich=True), doc.get_update())
    assert (stored.value, loaded(stored).get_state()) == ("bold", doc.get_state())


def test_an_update_waits_for_the_one_that_it_builds_on() -> None:  # Y5
    doc: Doc[Any] = Doc()
    stored = compacted(EMPTY, typed(doc, 0, "one"))
    first = typed(doc, 3, " two")
    second = typed(doc, 0, "O", 1)
    stored = compacted(stored, second)
    assert (stored.value, compacted(stored, first).value) == ("one", "One two")


@pytest.mark.parametrize(
    ("schema", "message"),
    [
        ({"type": "integer"}, "must have the type string"),
        ({"x-sql": "sharedText"}, "must be an object"),
        ({"maxLength": 9}, "remove `maxLength`"),
        ({"x-sql": {"sharedText": True}}, 'must be "plain" or "rich"'),
        ({"x-sql": {"sharedText": "rich", "unique": True}}, "or unique"),
    ],
)
def test_a_shared_text_must_accept_every_text(schema: dict[str, Any], message: str) -> None:  # Y1
    body = {"type": "string", "x-sql": {"sharedText": "plain"}, **schema}
    with pytest.raises(ContractInvalid, match=message):
        Contract.parse({"properties": {"page": {"type": "object", "properties": {"body": body}}}})
