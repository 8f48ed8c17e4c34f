"""Limits for SQL from clients (SPEC Q)."""

from __future__ import annotations

import apsw
import pytest

from sharelite.common.errors import Rejected
from sharelite.sql.sql_guard import SqlGuard

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"


def test_a_limit_reached_between_two_statements_rejects_them() -> None:  # Q7
    connection = apsw.Connection(":memory:")
    with pytest.raises(Rejected, match=r"time limit of 0\.1 s") as rejected, SqlGuard(connection).within(0.1):
        connection.execute(ENDLESS).fetchall()  # The server itself does this to read the changes.
    assert rejected.value.code == "over_budget"
