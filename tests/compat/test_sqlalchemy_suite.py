"""SQLAlchemy's dialect tests on our server. server/dbapi/README.md lists the excluded ones."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compat.suite_runner import run_suite


@pytest.mark.long
def test_the_dialect_suite_of_sqlalchemy_passes(tmp_path: Path) -> None:  # D7
    assert run_suite("sqlalchemy_suite", tmp_path) > 1000
