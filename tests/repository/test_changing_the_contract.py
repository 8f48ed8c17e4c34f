"""The page about changing contracts is correct: its commands run in order and print what it shows."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.console_pages import run_page


@pytest.mark.slow
def test_the_page_shows_what_happens(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # C9, C10, C11, C12
    shown, printed = run_page("docs/changing-the-contract.md", "trips.schema.json", tmp_path, monkeypatch)
    assert printed == shown
