"""The limits for trying the steps of an upgrade."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from sharelite.common.errors import Rejected
from sharelite.pipeline.schema_change import schema_change
from sharelite.schema.contract import Contract
from tests.support.write_pipelines import SCENE, Client, insert, new_pipeline

#: Each row gets 100 KB that are not stored.
WIDEN = f"ALTER TABLE note ADD COLUMN wide TEXT DEFAULT '{'x' * 100_000}'"
COPY = ("CREATE TABLE copy(wide TEXT)", "INSERT INTO copy SELECT a.wide FROM note a, note b")


@pytest.mark.parametrize(
    ("limit", "value", "steps", "message"),
    [
        ("storage.temporary_files.MAX_BYTES", 1 << 20, ["CREATE INDEX i ON note(wide)"], "temporary files"),
        ("pipeline.schema_change.PROJECT_MEMORY_BYTES", 1 << 20, COPY, "memory limit"),
        ("sql.sql_guard.TOTAL_MEMORY_BYTES", 1 << 20, COPY, "other statements"),
        ("pipeline.schema_change.UPGRADE_SECONDS", 0.001, COPY, "time limit"),
    ],
    ids=["temporary files", "memory", "memory in total", "time"],
)
def test_an_upgrade_beyond_a_limit_has_no_effect(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, value: float, steps: list[str], message: str
) -> None:  # Q7
    with closing(new_pipeline(tmp_path)) as pipeline:
        ann = Client(pipeline)
        ann.do(*[insert("note", f"n{number}") for number in range(100)])
        change = schema_change(Contract.parse(SCENE), [WIDEN, *steps], {})

        with monkeypatch.context() as patch, pytest.raises(Rejected, match=message) as raised:
            patch.setattr(f"sharelite.{limit}", value)
            pipeline.change_schema(change, "ann")

        assert raised.value.code == "over_budget"
        assert ann.do(insert("note", "next")).version == 3
