"""The processor time that a request of prepared statements takes before it runs."""

from __future__ import annotations

import json
import time

import pytest

from sharelite.common.errors import BadRequest
from sharelite.project.sql import project_sql
from sharelite.sql import sql_requests
from sharelite.sql.statement_kind import kind

#: Finding the verb of this statement takes a step for each character.
SLOW = "WITH a AS (SELECT 1" + " " * 60_000 + ") SELECT * FROM a"


def test_a_prepared_statement_is_classified_once_for_all_its_uses() -> None:  # W11
    message = json.dumps({"statements": [{"prepared": 1}] * 200 + ["COMMIT"]})
    start = time.thread_time()
    for _ in range(5):
        kind(SLOW)
    middle = time.thread_time()
    with pytest.raises(BadRequest, match="statements/200"):
        project_sql.check(sql_requests.decode(message, {1: SLOW}))
    assert time.thread_time() - middle < 5 * (middle - start)
