"""Merging the updates of a shared text, and declaring one (SPEC Y)."""

from __future__ import annotations

import json
import random
import secrets
from itertools import product
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from pycrdt import Doc, Map, Text, XmlElement, XmlFragment, XmlText

from sharelite.common.errors import ContractInvalid
from sharelite.project.text.shared_text import StoredText, TextUpdate, compacted_id
from sharelite.project.text.shared_text_process import MAX_COMPACTED, compact
from sharelite.project.text.text_diff import replacements
from sharelite.schema.contract import Contract
from sharelite.sync.text.yjs_update import MAX_DEPTH
from tests.support.lanes import seeds

EMPTY = StoredText(None, "", False, ())
RICH = EMPTY._replace(is_rich=True)
#: The client's tests use them too.
WRITES = json.loads((Path(__file__).parents[2] / "support/text_writes.json").read_text(encoding="utf-8"))


def compacted(stored: StoredText, *updates: bytes) -> StoredText:
    rows = [*stored.updates, *(TextUpdate(secrets.token_hex(8), data, False) for data in updates)]
    value, deleted, update = compact(stored._replace(updates=tuple(rows)), lambda id: None)
    rows += [] if update is None else [TextUpdate(compacted_id(update), update, True)]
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


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(8, 20))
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


def test_typing_between_two_replaced_words_stays_in_place() -> None:  # Y3
    doc: Doc[Any] = Doc()
    stored = compacted(EMPTY, typed(doc, 0, "v1 is wet, v1"))
    assert compacted(stored._replace(value="v2 is wet, v2"), typed(doc, 6, "not ")).value == "v2 is not wet, v2"


def test_a_word_is_replaced_in_each_of_many_equal_lines() -> None:  # Y3
    assert [each.text for each in replacements("a v1 b\n" * 1500, "a v2 b\n" * 1500)] == ["2"] * 1500


def append_xml(parent: XmlFragment | XmlElement, source: ElementTree.Element) -> None:
    """Elements named `bold` become formatting."""
    text = None
    for part in (source.text, *(each for child in source for each in (child, child.tail))):
        if isinstance(part, ElementTree.Element) and part.tag != "bold":
            append_xml(parent.children.append(XmlElement(part.tag)), part)
            text = None
        elif part is not None:
            text = parent.children.append(XmlText()) if text is None else text
            text.insert(len(text), *((part, {}) if isinstance(part, str) else (str(part.text), {"bold": True})))


@pytest.mark.parametrize(("before", "value", "after"), [pytest.param(*case, id=name) for name, *case in WRITES])
def test_a_written_value_keeps_the_rest_of_a_rich_text(before: str, value: str, after: str) -> None:  # Y3
    doc: Doc[Any] = Doc()
    append_xml(doc.get("default", type=XmlFragment), ElementTree.fromstring(f"<root>{before}</root>"))
    stored = compacted(compacted(RICH, doc.get_update())._replace(value=value))
    assert (stored.value, str(loaded(stored).get("default", type=XmlFragment))) == (value, after)


def test_deleted_characters_leave_the_rows_and_earlier_rows_stay() -> None:  # Y5
    doc: Doc[Any] = Doc()
    notes = compacted(EMPTY, typed(doc, 0, "Notes"))
    stored = compacted(compacted(notes, typed(doc, 5, " hunter2")), typed(doc, 13, "!"))
    stored = compacted(stored, typed(doc, 5, "", 8))
    assert (stored.value, stored.updates[0]) == ("Notes!", notes.updates[0])
    assert not any(b"hunter2" in row.data for row in stored.updates)
    assert not any(b"Notes" in row.data for row in compacted(stored._replace(value="!")).updates)


def test_a_large_row_is_not_rewritten_with_the_small_ones() -> None:  # Y2
    doc: Doc[Any] = Doc()
    first = stored = compacted(EMPTY, typed(doc, 0, "x" * 10_000))
    for _ in range(MAX_COMPACTED + 1):
        stored = compacted(stored, typed(doc, 0, "y"))
    assert first.updates[0] in stored.updates and len(stored.updates) < MAX_COMPACTED


def test_a_compacted_row_that_was_changed_gets_a_new_id() -> None:  # Y1
    (row,) = compacted(EMPTY, typed(Doc(), 0, "one")).updates
    changed = EMPTY._replace(value="two", updates=(row._replace(data=row.data.replace(b"one", b"two")),))
    assert [each.id != row.id for each in compacted(changed).updates] == [True]


@pytest.mark.parametrize(
    ("cut", "value"),
    [(b"\1\1\2\0\xc4\1\0\1\1\1x\0", "\ufffdx\ufffda!b"), (b"\0\1\1\1\1\1", "\ufffda!b")],
    ids=["insertion", "deletion"],
)
def test_an_edit_inside_a_surrogate_pair_spoils_only_that_character(cut: bytes, value: str) -> None:  # Y1
    stored = compacted(compacted(EMPTY, typed(Doc(client_id=1), 0, "😀ab")), cut)
    assert compacted(stored, b"\1\1\3\0\xc4\1\2\1\3\1!\0").value == value


def test_an_item_beside_a_discarded_one_is_discarded_as_in_yjs() -> None:  # Y1
    stored = compacted(EMPTY, typed(Doc(client_id=1), 0, "one"))
    assert compacted(stored, b"\1\2\2\0\0\1\xc4\2\0\1\0\1x\0").value == "one"


def nested(depth: int) -> bytes:
    doc: Doc[Any] = Doc()
    node: XmlFragment | XmlElement = doc.get("default", type=XmlFragment)
    for _ in range(depth):
        node = node.children.append(XmlElement("quote"))
    return doc.get_update()


@pytest.mark.parametrize(
    ("stored", "update"),
    [
        pytest.param(RICH, nested(MAX_DEPTH + 1), id="deep nesting"),
        pytest.param(RICH, b"\1\1\1\0\7\1\7default\1\0", id="a map as a block"),
        pytest.param(RICH, b"\1\1\1\0\7\1\7default\6\0", id="a text node as a block"),
        pytest.param(RICH, b"\1\1\1\0\4\1\7default\1x\0", id="a string as a block"),
        pytest.param(EMPTY, b"\1\1\1\0\5\1\4text\2{}\0", id="an embed"),
        pytest.param(EMPTY, b"\1\1\1\0\6\1\4text\1b\1{\0", id="formatting that is not JSON"),
        pytest.param(EMPTY, b"\1\1\1\0\x84\1\0\1x\0", id="its own neighbour"),
        pytest.param(EMPTY, b"\1\3\1\0\4\1\4text\1x\4\1\1m\1y\xc4\1\0\1\1\1z\0", id="neighbours in two roots"),
    ],
)
def test_an_update_that_editors_cannot_show_is_deleted(stored: StoredText, update: bytes) -> None:  # Y6
    assert compacted(stored, update) == stored


def test_nesting_up_to_the_limit_and_other_roots_are_kept() -> None:  # Y6
    other: Doc[Any] = Doc({"comments": Map({"a": Map({"b": 1})})})
    stored = compacted(RICH, nested(MAX_DEPTH), other.get_update())
    assert loaded(stored).get("comments", type=Map).to_py() == {"a": {"b": 1}}
    assert str(loaded(stored).get("default", type=XmlFragment)).count("<quote>") == MAX_DEPTH


def test_attributes_and_formatting_are_kept() -> None:  # Y2
    doc: Doc[Any] = Doc()
    text = XmlText("bold")
    style: Any = {"level": 2, "sizes": [0.5, 0.1, -300, None, True, "wide", b"x"]}
    doc.get("default", type=XmlFragment).children.append(XmlElement("heading", {"style": style}, [text]))
    text.format(0, 4, {"bold": {}})
    stored = compacted(RICH, doc.get_update())
    assert (stored.value, loaded(stored).get_state()) == ("bold", doc.get_state())


def test_an_update_waits_for_the_one_that_it_builds_on() -> None:  # Z1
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
def test_a_shared_text_must_accept_every_text(schema: dict[str, Any], message: str) -> None:  # Y2
    body = {"type": "string", "x-sql": {"sharedText": "plain"}, **schema}
    with pytest.raises(ContractInvalid, match=message):
        Contract.parse({"properties": {"page": {"type": "object", "properties": {"body": body}}}})
