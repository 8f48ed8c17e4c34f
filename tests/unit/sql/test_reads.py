"""Short reads, which run in the server's own process (SPEC Q)."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing

import apsw
import pytest

from sharelite.model import Statement
from sharelite.sql.reads import QUICK_STEPS, read_quickly
from sharelite.sql.statement_runner import StatementRunner
from sharelite.sync.apply_changes import create_position_table


@pytest.fixture
def reader() -> Iterator[StatementRunner]:
    connection = apsw.Connection(":memory:")
    create_position_table(connection, "project", "epoch")
    with closing(StatementRunner(connection)) as runner:
        yield runner


def test_a_connection_answers_any_number_of_short_reads(reader: StatementRunner) -> None:
    """SQLite adds up the steps of all runs of a prepared statement, also for those of the server."""
    answers = [read_quickly(reader, [Statement("SELECT 7")]) for _ in range(QUICK_STEPS // 2)]

    rows = [json.loads(answer)["results"][0]["rows"] for answer in answers if answer is not None]
    assert len(rows) > 0.99 * len(answers)  # the others go to a query process
    assert all(each == [[7]] for each in rows)


def test_a_long_read_is_left_to_a_query_process(reader: StatementRunner) -> None:
    endless = "WITH RECURSIVE n AS NOT MATERIALIZED (SELECT 1 i UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"

    assert read_quickly(reader, [Statement(endless)]) is None
    assert read_quickly(reader, [Statement("SELECT 7")]) is not None
