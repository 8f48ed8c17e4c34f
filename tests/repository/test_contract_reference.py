"""The contract reference is up to date, and its examples work."""

from __future__ import annotations

import json
import re
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from scripts.contract_reference import CHINESE, CHINESE_PAGE, PAGE, SECTIONS, generated, updated
from sharelite.schema.contract import Contract
from tests.support.console_pages import FENCE, run_page

SAMPLE = json.loads(FENCE.findall(PAGE.read_text())[0][1])
EXAMPLES = [
    pytest.param(place, entry.example, id=f"{title}: {name}")
    for title, _, place, entries in SECTIONS
    for name, entry in entries.items()
]


@pytest.mark.parametrize("page", [PAGE, CHINESE_PAGE], ids=["en", "zh"])
def test_the_generated_part_is_up_to_date(page: Path) -> None:
    assert page.read_text("utf-8") == updated(page), "run .venv/bin/python scripts/contract_reference.py"


def test_every_translation_is_used() -> None:
    marked = "".join(generated(lambda text: f"<{text}>"))
    assert [text for text in CHINESE if f"<{text}>" not in marked] == []


@pytest.mark.parametrize(("place", "example"), EXAMPLES)
def test_the_sample_contract_accepts_each_example(place: str, example: str) -> None:
    document: dict[str, Any] = deepcopy(SAMPLE)
    schema = document
    for step in place.split("/")[1:]:
        schema = schema.setdefault(step, {})
    schema.update(json.loads(f"{{{example}}}"))
    Contract.parse(document)


def test_each_type_has_the_column_that_the_page_names() -> None:  # C3
    tables = Contract.parse(SAMPLE).tables
    shown = re.findall(r"\| `([\w.]+)` ([A-Z]+)[^|]* \| `sign/s1/", PAGE.read_text())
    assert len(shown) == 6
    assert {name: tables["sign"].columns[name].type for name, _ in shown} == dict(shown)
    assert {"sign", "route.stops", "settings"} <= tables.keys()


@pytest.mark.slow
def test_the_commands_print_what_the_page_shows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # C4
    shown, printed = run_page("docs/contract.md", "map.schema.json", tmp_path, monkeypatch)
    assert printed == shown
