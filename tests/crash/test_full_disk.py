"""The write path on a full disk."""

from __future__ import annotations

from pathlib import Path
from typing import NoReturn

import apsw
import pytest

from sharelite.common.model import Outcome
from sharelite.sync.log.apply_changes import DatabaseWriter, Mismatch
from tests.support.write_pipelines import Client, insert, new_pipeline


def test_a_committed_mutation_is_answered_although_data_db_cannot_be_rebuilt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # L3
    """After the commit, data.db does not match its log, and there is no space to rebuild it."""
    ann = Client(new_pipeline(tmp_path))

    def mismatch(*_: object) -> NoReturn:
        raise Mismatch("other rows")

    def full(*_: object) -> NoReturn:
        raise apsw.FullError("full")

    monkeypatch.setattr(DatabaseWriter, "apply", mismatch)
    monkeypatch.setattr("sharelite.pipeline.project_files.rebuild", full)
    assert ann.do(insert("note", "n")) == Outcome("committed", 2)
