"""The driver over TLS, and with invalid, expired or replaced tokens (SPEC D5)."""

from __future__ import annotations

import asyncio
import datetime
import ipaddress
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import aclosing, contextmanager
from pathlib import Path

import pytest
import sqlalchemy
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

import sharelite
from sharelite.access.auth import LEEWAY_SECONDS, Identity
from sharelite.access.tokens import Grants, issue, load_keys
from tests.http.test_app import key_file
from tests.support.driver_internals import lose_next_response
from tests.support.server_thread import LONG_LEASES, TIMEOUT, ServerThread
from tests.support.waiting import wait_for
from tests.support.write_pipelines import SCENE

pytestmark = pytest.mark.slow

INSERT = "INSERT INTO note(id, text) VALUES (?, ?)"
FORKS = """
import os, sys
import sharelite

free, busy = sharelite.connect(sys.argv[1], autocommit=True), sharelite.connect(sys.argv[1])
free.execute("INSERT INTO note(id) VALUES ('before')")
busy.execute("INSERT INTO note(id) VALUES ('open')")
child = os.fork()
if child == 0:
    free.execute("SELECT id FROM note").fetchall()
    try:
        busy.execute("SELECT 1")
    except sharelite.OperationalError as problem:
        print("child:", problem)
    busy.rollback()
    print("child:", busy.execute("SELECT 7").fetchone(), flush=True)
    os._exit(0)
print("exit", os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
busy.commit()
for name in ("parent", "child"):
    if name == "parent" or (child := os.fork()) == 0:
        free.execute("INSERT INTO note(id) VALUES (?)", (name,))
    if name == "child" and child == 0:
        os._exit(0)
print("exit", os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
print(sorted(row[0] for row in free.execute("SELECT id FROM note")))
"""


def certificate(path: Path, host: str = "127.0.0.1") -> Path:
    """A self-signed certificate and its key in one file."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "a test")])
    now = datetime.datetime.now(datetime.UTC)
    created = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(host))]), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path.write_bytes(private + created.public_bytes(serialization.Encoding.PEM))
    return path


@contextmanager
def behind_tls(port: int, pem: Path) -> Iterator[int]:
    """Run a TLS proxy in front of this port. Yields the proxy's port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    at: list[int] = []
    ready = threading.Event()
    stop = threading.Event()

    async def pipe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while piece := await reader.read(65536):
                writer.write(piece)
                await writer.drain()
        finally:
            writer.close()

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(pipe(reader, back), pipe(there, writer), return_exceptions=True)

    async def front() -> None:
        server = await asyncio.start_server(accept, "127.0.0.1", 0, ssl=context)
        at.append(server.sockets[0].getsockname()[1])
        ready.set()
        await asyncio.to_thread(stop.wait)
        server.close()
        others = asyncio.all_tasks() - {asyncio.current_task()}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)
        await asyncio.sleep(0.05)  # Transports close in later iterations of the event loop.

    thread = threading.Thread(target=asyncio.run, args=(front(),))
    thread.start()
    assert ready.wait(TIMEOUT)
    try:
        yield at[0]
    finally:
        stop.set()
        thread.join(TIMEOUT)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("safety") / "data") as serving:
        assert serving.http.post("/v1/projects", json={"name": "plan", "contract": SCENE}).status_code == 201
        yield serving


def test_a_certificate_file_is_enough_for_tls(server: ServerThread, tmp_path: Path) -> None:  # D5
    pem = certificate(tmp_path / "ca file.pem")
    with behind_tls(server.port, pem) as port:
        url = f"sharelites://127.0.0.1:{port}/plan?ca={str(pem).replace(' ', '%20')}"
        with sharelite.connect(url, timeout=TIMEOUT) as ann:
            ann.execute(INSERT, ("tls", "x"))
        assert ann.execute("SELECT text FROM note WHERE id='tls'").fetchall() == [("x",)]
        assert ann.contract()["properties"]

        async def first() -> int:
            async with aclosing(sharelite.feed(url, after=1)) as commits:
                return (await anext(commits)).version

        assert asyncio.run(first()) == 2
        ann.close()


def test_the_dialect_takes_the_same_certificate(server: ServerThread, tmp_path: Path) -> None:  # D5, D7
    pem = certificate(tmp_path / "ca.pem")
    with behind_tls(server.port, pem) as port:
        engine = sqlalchemy.create_engine(f"sharelites://127.0.0.1:{port}/plan?ca={pem}")
        with engine.connect() as connection:
            assert connection.execute(sqlalchemy.text("SELECT 7")).scalar() == 7
        engine.dispose()


def test_an_untrusted_certificate_is_rejected_at_once(server: ServerThread, tmp_path: Path) -> None:  # D5
    mine = certificate(tmp_path / "mine.pem")
    other = certificate(tmp_path / "other.pem", "127.0.0.9")
    with behind_tls(server.port, mine) as port, behind_tls(server.port, other) as misnamed:
        for address in (
            f"127.0.0.1:{port}/plan",
            f"127.0.0.1:{port}/plan?ca={other}",
            f"127.0.0.1:{misnamed}/plan?ca={other}",
            f"127.0.0.1:{server.port}/plan",
        ):
            started = time.monotonic()
            with pytest.raises(sharelite.Untrusted) as found:
                sharelite.connect(f"sharelites://token@{address}", timeout=10 * TIMEOUT)
            assert time.monotonic() - started < TIMEOUT and found.value.code == "untrusted"
            assert "token@" not in str(found.value) and "127.0.0.1" in str(found.value)

        async def follow() -> None:
            await anext(sharelite.feed(f"sharelites://127.0.0.1:{port}/plan", after=1))

        with pytest.raises(sharelite.Untrusted):
            asyncio.run(follow())
    with pytest.raises(sharelite.InterfaceError, match="not a PEM file of certificates"):
        sharelite.connect(f"sharelites://127.0.0.1:1/plan?ca={tmp_path / 'none.pem'}")


def test_an_invalid_or_insufficient_token_is_reported_at_once(tmp_path: Path) -> None:
    path = key_file(tmp_path)
    key = load_keys(path).keys["main"]
    with ServerThread(tmp_path / "data", keys=path) as guarded:
        host = f"127.0.0.1:{guarded.port}"
        owner = issue(key, "main", "root", Grants(admin=True), 600)
        created = {"name": "plan", "contract": SCENE}
        headers = {"authorization": f"Bearer {owner}"}
        assert guarded.http.post("/v1/projects", json=created, headers=headers).status_code == 201
        late = issue(key, "main", "ann", Grants({"default": "editor"}), -LEEWAY_SECONDS - 5)
        started = time.monotonic()
        for token in (f"{late}@", f"{owner[:-3]}abc@", ""):
            with pytest.raises(sharelite.OperationalError) as found:
                sharelite.connect(f"sharelite://{token}{host}/plan", timeout=10 * TIMEOUT)
            assert found.value.code == "unauthenticated"
        reads = issue(key, "main", "bob", Grants({"default": "reader"}), 600)
        reader = sharelite.connect(f"sharelite://{reads}@{host}/plan")
        with pytest.raises(sharelite.OperationalError) as rejected:
            reader.execute(INSERT, ("a", "x"))
        assert rejected.value.code == "forbidden"
        with pytest.raises(sharelite.OperationalError):
            reader.commit()
        assert reader.execute("SELECT count(*) FROM note").fetchone() == (0,)
        assert time.monotonic() - started < TIMEOUT
        reader.close()


def test_a_lost_answer_is_not_replaced_by_the_rejection_of_an_expired_token(tmp_path: Path) -> None:  # D2, D3
    path = key_file(tmp_path)
    owner = issue(load_keys(path).keys["main"], "main", "root", Grants(admin=True), 600)
    with ServerThread(tmp_path / "data", keys=path, token=owner) as guarded:
        assert guarded.http.post("/v1/projects", json={"name": "plan", "contract": SCENE}).status_code == 201
        url = f"sharelite://127.0.0.1:{guarded.port}/plan"
        tokens = [owner]
        ann = sharelite.connect(url, timeout=TIMEOUT, token=lambda: tokens.pop() if tokens else "expired")
        ann.execute(INSERT, ("a", "x"))
        lose_next_response(ann)
        with pytest.raises(sharelite.OutcomeUnknown, match="valid token"):
            ann.commit()
        bob = sharelite.connect(url, token=owner)
        assert bob.execute("SELECT id FROM note").fetchall() == [("a",)]
        ann.close()
        bob.close()


def test_an_expired_token_is_renewed_by_the_callback(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # D6
    path = key_file(tmp_path)
    key = load_keys(path).keys["main"]

    def created(seconds: int) -> str:
        return issue(key, "main", "ann", Grants(admin=True), seconds)

    with ServerThread(tmp_path / "data", keys=path, token=created(600)) as guarded:
        assert guarded.http.post("/v1/projects", json={"name": "plan", "contract": SCENE}).status_code == 201
        url = f"sharelite://old@127.0.0.1:{guarded.port}/plan"
        present = [created(300)]
        ann = sharelite.connect(url, timeout=TIMEOUT, token=lambda: present[-1])
        bob = sharelite.connect(url, timeout=TIMEOUT, token=present[-1])
        ann.execute(INSERT, ("a", "lost"))
        monkeypatch.setattr("sharelite.access.auth.LEEWAY_SECONDS", -400)  # 300 s left now means expired
        present.append(created(600))
        with pytest.raises(sharelite.OperationalError) as over:
            ann.execute(INSERT, ("b", "lost"))
        assert over.value.code == "unauthenticated"
        ann.rollback()
        with ann:
            ann.execute(INSERT, ("c", "kept"))
        assert ann.execute("SELECT id FROM note").fetchall() == [("c",)]
        ann.execute("HA CREATE DB ?", ("other",))
        with pytest.raises(sharelite.OperationalError) as raised:
            bob.execute("SELECT id FROM note")
        assert raised.value.code == "unauthenticated"

        async def first() -> int:
            given = [present[1], present[0]]
            async with aclosing(sharelite.feed(url, after=1, token=lambda: given.pop() if given else "")) as commits:
                return (await asyncio.wait_for(anext(commits), TIMEOUT)).version

        assert asyncio.run(first()) == 2
        engine = sqlalchemy.create_engine(url, connect_args={"token": lambda: present[-1]})
        with engine.connect() as connection:
            assert connection.execute(sqlalchemy.text("SELECT count(*) FROM note")).scalar() == 1
        engine.dispose()
        ann.close()
        bob.close()


def test_an_idle_connection_ends_with_its_token_and_continues_with_the_next(tmp_path: Path) -> None:  # P8, D6
    async def login(token: str | None, connection: object) -> Identity:
        return Identity("ann", admin=True, expires=time.time() - LEEWAY_SECONDS + (1 if token == "short" else 600))

    with ServerThread(tmp_path / "data", authenticate=login, token="long") as guarded:
        project = guarded.http.post("/v1/projects", json={"contract": SCENE}).json()["id"]
        tokens = ["long", "short"]
        ann = sharelite.connect(f"sharelite://127.0.0.1:{guarded.port}/{project}", timeout=TIMEOUT, token=tokens.pop)
        wait_for(lambda: guarded.http.get("/v1/workspaces/default").json()["usage"]["connections"] == 0)
        with ann:
            ann.execute(INSERT, ("a", "kept"))
        assert (ann.execute("SELECT id FROM note").fetchall(), tokens) == ([("a",)], [])
        ann.close()


def test_after_a_fork_each_process_has_a_connection_of_its_own(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data", limits=LONG_LEASES) as server:
        project = server.http.post("/v1/projects", json={"name": "plan", "contract": SCENE}).json()["id"]
        words = [sys.executable, "-c", FORKS, f"sharelite://127.0.0.1:{server.port}/{project}"]
        done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT)
    assert done.stdout.splitlines() == [
        "child: the transaction has ended (it belongs to the parent process); call rollback()",
        "child: (7,)",
        "exit 0",
        "exit 0",
        "['before', 'child', 'open', 'parent']",
    ], done.stderr


def test_the_response_to_an_oversized_token_has_the_reason(tmp_path: Path) -> None:  # P1
    path = key_file(tmp_path)
    grants = Grants(projects={f"{number:032x}": "editor" for number in range(150)})
    token = issue(load_keys(path).keys["main"], "main", "ann", grants, 600)
    with ServerThread(tmp_path / "data", keys=path) as guarded:
        response = guarded.http.get("/v1/projects", headers={"authorization": f"Bearer {token}"})
    assert response.status_code == 401 and "too long" in response.json()["error"]["message"]
