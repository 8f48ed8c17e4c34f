"""Rules for the demo's source code: little code between store and widgets, and no untranslated text."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.server_process import ROOT

SOURCES = ROOT / "demo/src"
#: Maximum lines of code, without comments and empty lines.
GLUE = 30
COMMENT = re.compile(r"/\*.*?\*/|(?<![:'\"])//[^\n]*", re.S)
#: Text between tags, and text in attributes that users read or hear. The compass's `<b>N</b>` needs no translation.
#: `>, name: Type<` is a list of parameters.
BETWEEN_TAGS = re.compile(r"[\w\"'}/]>(?!, \w+: )\s*([^<>{}()=;]*[A-Za-z]{2}[^<>{}()=;]*)<(?=[/\w>])")
SPOKEN = re.compile(
    r"\b(?:title|aria-label|placeholder|alt|label)"
    r"=(?:\"([^\"]*[A-Za-z]{2}[^\"]*)\"|{`([^`]*[A-Za-z]{2}[^`]*)`})"
)
#: Placeholders and names of keys.
NO_WORDS = re.compile(r"\$\{[^}]*\}|\((?:Ctrl|Shift|\+|[A-Z])+\)")
SAID = re.compile(r"\b(?:notify|new Error)\((?:'([^']*)'|`([^`]*)`)")


def code(path: Path) -> str:
    return COMMENT.sub("", path.read_text())


def test_a_panel_of_110_properties_takes_at_most_30_lines_between_store_and_widgets() -> None:  # S76
    panel = code(SOURCES / "panel/PropertyPanel.tsx")
    lines = [line for line in panel.splitlines() if line.strip()]
    assert len(lines) <= GLUE
    assert max(map(len, lines)) <= 160, "a line is a line"


@pytest.mark.parametrize("name", ["Form.tsx", "controls.tsx"])
def test_the_widgets_do_not_use_the_store(name: str) -> None:
    imports = re.findall(r"^import (type )?[^;]*? from '(sharelite[^']*)'", code(SOURCES / "panel" / name), re.M)
    assert all(types for types, _ in imports), imports


def texts(source: str) -> Iterator[str]:
    for found in (*BETWEEN_TAGS.finditer(source), *SPOKEN.finditer(source), *SAID.finditer(source)):
        text = next(group for group in found.groups() if group is not None)
        if re.search(r"[A-Za-z]{2}", NO_WORDS.sub("", text)):
            yield " ".join(text.split())


def test_every_text_of_the_page_comes_from_the_dictionary() -> None:
    pages = [path for kind in ("*.tsx", "drop/*.ts", "scene/people.ts") for path in SOURCES.rglob(kind)]
    found = {str(path.relative_to(SOURCES)): list(texts(code(path))) for path in pages}
    assert {name: said for name, said in found.items() if said} == PROGRAMMERS


#: Messages for developers, never shown to users.
PROGRAMMERS = {"app/context.tsx": ["PanelProvider is missing", "only available in the main window"]}


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ('<a title="Save it">', "Save it"),
        ("<b>Save it</b>", "Save it"),
        ("<b aria-label={`Save ${name}`}>", "Save ${name}"),
        ("notify(`Saved ${name}`)", "Saved ${name}"),
        ("<p>\n  Save <b>", "Save"),
    ],
)
def test_a_text_that_is_not_from_the_dictionary_is_found(source: str, text: str) -> None:
    assert list(texts(source)) == [text]
