"""The limit for temporary files of a dry run."""

from __future__ import annotations

from pathlib import Path

import pytest

from sharelite.processes.budget import ByteBudget
from sharelite.storage import temporary_files
from tests.support.write_pipelines import Client, insert, new_pipeline

ROWS = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 2000) "


@pytest.mark.parametrize(
    "text",
    [
        ROWS + "INSERT INTO note(id) SELECT max(a) FROM (SELECT DISTINCT hex(randomblob(5000)) a FROM c)",
        ROWS + "INSERT INTO note(id, any) SELECT n, hex(zeroblob(5000)) FROM c",
        "DELETE FROM note",
    ],
    ids=["temporary table", "captured changes", "savepoint"],
)
def test_a_mutation_has_limited_temporary_files(
    text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # Q7
    monkeypatch.setattr(temporary_files, "MAX_BYTES", 4 << 20)
    monkeypatch.setattr(temporary_files, "BUDGET", ByteBudget("space", 4 << 20, 4 << 20))
    pipeline = new_pipeline(tmp_path)
    ann = Client(pipeline)
    for number in range(6):
        ann.do(insert("note", f"n{number}", any="x" * 1_000_000))

    rejection = ann.sql(text).rejection

    assert rejection is not None and rejection.code == "over_budget" and "temporary files" in rejection.message
    assert ann.sql("DELETE FROM note WHERE id = 'n1'").kind == "committed"
    pipeline.close()
