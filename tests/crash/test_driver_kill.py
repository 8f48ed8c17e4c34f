"""The server is killed in each phase of a driver's transaction (SPEC D2, D3, Q9, Q12): all or nothing, as reported."""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Iterator

import pytest

from sharelite.dbapi import Connection, OperationalError, connect
from tests.support.lanes import long_except
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.write_pipelines import SCENE

INSERT = "INSERT INTO note(id, text) VALUES (?, ?)"
PHASES: dict[str, Callable[[Connection, str], object]] = {
    "begin": lambda ann, name: ann.begin(),
    "read": lambda ann, name: ann.execute("SELECT count(*) FROM note").fetchone(),
    "write": lambda ann, name: ann.execute(INSERT, (f"{name}-1", "x")),
    "savepoint": lambda ann, name: ann.execute("SAVEPOINT s"),
    "many": lambda ann, name: ann.executemany(INSERT, [(f"{name}-{number}", "x") for number in range(2, 50)]),
    "release": lambda ann, name: ann.execute("RELEASE s"),
    "commit": lambda ann, name: ann.commit(),
}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    with RunningServer(tmp_path_factory.mktemp("killed") / "data") as running:
        running.create("plan", SCENE)
        yield running


@pytest.fixture
def ann(server: RunningServer) -> Iterator[Connection]:
    connection = connect(f"sharelite://127.0.0.1:{server.port}/plan", timeout=TIMEOUT)
    yield connection
    connection.close()


def found(connection: Connection, name: str) -> int:
    row = connection.execute("SELECT count(*) FROM note WHERE id LIKE ?", (f"{name}-%",)).fetchone()
    assert row is not None
    return int(row[0])


@pytest.mark.parametrize("killed", long_except(PHASES, "write", "commit"))
def test_a_transaction_is_atomic_if_the_server_is_killed_after_any_statement(
    server: RunningServer, ann: Connection, killed: str
) -> None:  # D2, Q9
    outcome = "there"
    try:
        for phase, step in PHASES.items():
            step(ann, killed)
            if phase == killed:
                server.kill()
                server.start()
    except OperationalError as problem:
        assert problem.code in ("unavailable", "lease_expired"), problem.code
        outcome = "nothing"
        ann.rollback()
    assert outcome == ("there" if killed == "commit" else "nothing")
    assert found(ann, killed) == (49 if outcome == "there" else 0)
    with ann:
        ann.execute(INSERT, (f"after {killed}-1", "x"))
    assert found(ann, f"after {killed}") == 1


def start_in_background(killer: threading.Thread, server: RunningServer) -> None:
    killer.join()
    server.start()


def test_the_driver_reports_the_true_outcome_if_the_server_is_killed_during_a_commit(
    server: RunningServer, ann: Connection
) -> None:  # D2, D3, Q9
    rng = random.Random(3)
    outcome = {}
    for number in range(5):
        name = f"round{number}"
        for phase in ("begin", "write", "savepoint", "many"):
            PHASES[phase](ann, name)
        killer = threading.Timer(rng.uniform(0, 0.006), server.kill)
        killer.start()
        starter = threading.Thread(target=start_in_background, args=(killer, server))
        starter.start()
        try:
            ann.commit()
            outcome[name] = 49
        except OperationalError as problem:
            assert problem.code == "lease_expired", problem.code
            outcome[name] = 0
        starter.join(TIMEOUT)
    assert {name: found(ann, name) for name in outcome} == outcome
