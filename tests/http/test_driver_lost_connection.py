"""The driver's connection is lost at each step of a transaction, on a single server and on a follower. The transaction
is applied completely or not at all, the driver reports its outcome, other clients are not blocked, and the connection
remains usable (SPEC D2, D3, Q9, Q12, K4)."""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Iterator

import pytest

from sharelite.dbapi import Connection, IntegrityError, OperationalError, connect
from tests.support.driver_internals import cut_connection, lose_next_response
from tests.support.in_process_cluster import in_process_cluster
from tests.support.lanes import long_except
from tests.support.server_thread import TIMEOUT, ServerThread

INSERT = "INSERT INTO note(id, text) VALUES (?, ?)"
STEPS: dict[str, Callable[[Connection, str], object]] = {
    "begin": lambda ann, name: ann.begin("deferred"),
    "read": lambda ann, name: ann.execute("SELECT count(*) FROM note").fetchone(),
    "savepoint": lambda ann, name: ann.execute("SAVEPOINT s"),
    "write": lambda ann, name: ann.execute(INSERT, (f"{name}-1", "x")),
    "many": lambda ann, name: ann.executemany(INSERT, [(f"{name}-{number}", "x") for number in range(2, 20)]),
    "release": lambda ann, name: ann.execute("RELEASE s"),
    "commit": lambda ann, name: ann.commit(),
}
#: URLs of the project: at the node in use, and at another one.
Urls = tuple[str, str]


@pytest.fixture(scope="module", params=["alone", "follower"])
def urls(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Urls]:
    folder = tmp_path_factory.mktemp("cuts")
    if request.param == "alone":
        with ServerThread(folder / "data") as server:
            url = f"sharelite://127.0.0.1:{server.port}/{server.project()}"
            yield url, url
        return
    with in_process_cluster(folder) as cluster:
        project = cluster.project()
        yield (
            f"sharelite://127.0.0.1:{cluster['b'].port}/{project}",
            f"sharelite://127.0.0.1:{cluster['a'].port}/{project}",
        )


@pytest.fixture
def ann(urls: Urls) -> Iterator[Connection]:
    connection = connect(urls[0], timeout=TIMEOUT)
    yield connection
    connection.close()


@pytest.fixture
def bob(urls: Urls) -> Iterator[Connection]:
    connection = connect(urls[1], timeout=TIMEOUT, autocommit=True)
    yield connection
    connection.close()


@pytest.mark.parametrize("step", long_except(STEPS, "begin", "write", "many", "commit"))
@pytest.mark.parametrize("where", [cut_connection, lose_next_response])
def test_a_transaction_is_atomic_if_the_connection_is_lost_at_any_step(
    ann: Connection, bob: Connection, step: str, where: Callable[[Connection], None]
) -> None:  # D2, Q9, K4
    name = f"{step}-{where.__name__}"
    outcome = "there"
    try:
        for each, run in STEPS.items():
            if each == step:
                where(ann)
            run(ann, name)
    except OperationalError as problem:
        assert problem.code in ("unavailable", "lease_expired"), (problem.code, str(problem))
        outcome = "nothing"
        ann.rollback()
    assert outcome == ("there" if step == "begin" or (step, where) == ("commit", lose_next_response) else "nothing")
    found = "SELECT count(*) FROM note WHERE id LIKE ?"
    bob.execute(INSERT, (f"bob {name}", None))
    assert ann.execute(found, (f"{name}-%",)).fetchone() == (19 if outcome == "there" else 0,)
    with ann:
        ann.execute(INSERT, (f"after {name}", "x"))
    assert ann.execute(found, (f"after {name}",)).fetchone() == (1,)


def test_a_rejection_whose_answer_was_lost_is_reported_as_such(urls: Urls, bob: Connection) -> None:  # D2
    name = secrets.token_hex(4)
    bob.execute(INSERT, (name, "x"))
    lose_next_response(bob)
    with pytest.raises(IntegrityError) as rejected:
        bob.execute(INSERT, (name, "y"))
    assert rejected.value.code == "exists"


def test_a_lost_connection_interrupts_its_statement_and_releases_the_lock(
    ann: Connection, bob: Connection
) -> None:  # Q12, K4
    ann.begin("immediate")
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
    failed: list[BaseException] = []

    def run() -> None:
        try:
            ann.execute(f"INSERT INTO note(id, text) {endless.replace('max(i)', 'max(i), 1')}")
        except OperationalError as problem:
            failed.append(problem)

    running = threading.Thread(target=run)
    running.start()
    threading.Event().wait(0.3)
    cut_connection(ann)
    running.join(TIMEOUT)
    bob.execute(INSERT, ("bob in the middle", None))
    assert len(failed) == 1
    ann.rollback()
    with ann:
        ann.execute(INSERT, ("ann afterwards", None))
