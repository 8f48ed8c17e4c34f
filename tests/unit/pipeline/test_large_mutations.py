"""Mutations of very many rows take time in proportion to their size (SPEC M)."""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from sharelite.common.errors import Rejected
from sharelite.common.model import Change, Operation, Value
from sharelite.sync.mutations.commit_limits import check_commit_limits
from tests.support.write_pipelines import Client, delete, insert, new_pipeline, update

ROWS = 4_000
TEXT = "x" * 600
ITEMS = {
    "type": "object",
    "properties": {
        "item": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "integer"}, "text": {"type": "string"}},
            },
        }
    },
}


@pytest.mark.slow
def test_rows_are_changed_and_deleted_as_fast_as_they_are_inserted(tmp_path: Path) -> None:
    ann = Client(new_pipeline(tmp_path, ITEMS))

    def seconds(operations: Sequence[Operation]) -> float:
        """Processor time, which other processes do not affect."""
        start = time.thread_time()
        assert ann.do(*operations).kind == "committed"
        return time.thread_time() - start

    inserting = seconds([insert("item", n, text=TEXT) for n in range(ROWS)])
    assert seconds([update("item", n, text=TEXT.upper()) for n in range(ROWS)]) < 5 * inserting
    assert seconds([delete("item", n) for n in range(ROWS)]) < 5 * inserting


@pytest.mark.parametrize(
    "row",
    [
        {"picture": bytes(50 << 20)},
        {"text": "\x01" * (11 << 20)},
        {f"a property with a long name {n}": n for n in range(1_300_000)},
    ],
    ids=["base64", "escapes", "names"],
)
def test_a_commit_that_browsers_could_not_read_is_rejected(row: dict[str, Value]) -> None:  # M15
    with pytest.raises(Rejected, match="the limit is 64 MiB") as rejected:
        check_commit_limits([Change("i", "item", (1,), row, None)])
    assert rejected.value.code == "too_large"
