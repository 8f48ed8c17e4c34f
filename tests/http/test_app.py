"""The whole application: permissions, CORS, mounting, server functions, startup and shutdown."""

from __future__ import annotations

import asyncio
import base64
import errno
import json
import logging
import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from starlette.applications import Starlette
from starlette.requests import HTTPConnection
from starlette.routing import Mount
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect
from websockets.typing import Origin

from sharelite.access.auth import Identity
from sharelite.access.tokens import Grants, issue, load_keys
from sharelite.app import NoContracts, create_app
from sharelite.common.logs import JsonFormatter
from sharelite.config import Limits
from sharelite.storage.directory_lock import DirectoryInUse
from sharelite.storage.files import Files
from tests.support.pipeline_internals import PipelineInternals
from tests.support.server_thread import NOTES, LiveSocket, ServerThread, location

SECRET = base64.urlsafe_b64encode(b"k" * 32).decode()


def key_file(folder: Path) -> Path:
    path = folder / "keys.json"
    path.write_text(json.dumps({"keys": [{"kid": "main", "alg": "HS256", "secret": SECRET}]}))
    return path


class ServerWithKeys(ServerThread):
    """A server with keys. `make` issues a token, `status` sends a request with one."""

    def __init__(self, folder: Path, **options: Any) -> None:
        self._ring = load_keys(key_file(folder))
        super().__init__(folder / "data", token=self.make("root", admin=True), keys=folder / "keys.json", **options)

    def make(self, user: str, projects: Mapping[str, str] | None = None, seconds: int = 600, **grants: Any) -> str:
        return issue(self._ring.keys["main"], "main", user, Grants(projects=dict(projects or {}), **grants), seconds)

    def public_project(self) -> str:
        project = self.project()
        self.http.patch(f"/v1/projects/{project}", json={"public": True}).raise_for_status()
        return project

    def status(self, method: str, path: str, token: str | None, **more: Any) -> int:
        headers = {} if token is None else {"authorization": f"Bearer {token}"}
        return httpx.request(method, self.url + path, headers=headers, **more).status_code


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerWithKeys]:
    with ServerWithKeys(tmp_path_factory.mktemp("locked")) as server:
        yield server


EDIT = {"json": {"changes": [["s", "note", ["n"], {"text": "x"}]]}}
#: Requests and their expected status for each role. Without any role, the project appears not to exist.
RIGHTS: list[tuple[str, str, dict[str, Any], list[int]]] = [
    # no token, role in another project, reader, editor, owner
    ("GET", "", {}, [401, 404, 200, 200, 200]),
    ("GET", "/db", {}, [401, 404, 200, 200, 200]),
    ("GET", "/commits", {}, [401, 404, 200, 200, 200]),
    ("GET", "/contract", {}, [401, 404, 200, 200, 200]),
    ("GET", "/snapshot", {}, [401, 404, 200, 200, 200]),
    ("POST", "/mutations", EDIT, [401, 404, 403, 200, 200]),
    ("PATCH", "", {"json": {}}, [401, 404, 403, 403, 200]),
    ("DELETE", "", {}, [401, 404, 403, 403, 204]),
]


@pytest.mark.slow
@pytest.mark.parametrize(("method", "path", "more", "expected"), RIGHTS, ids=[f"{r[0]} {r[1]}" for r in RIGHTS])
def test_each_role_has_exactly_its_permissions(
    secured: ServerWithKeys, method: str, path: str, more: dict[str, Any], expected: list[int]
) -> None:  # P3
    project = secured.project()
    roles = ["reader", "editor", "owner"]
    tokens = [
        None,
        secured.make("eve", workspaces={"other": "owner"}),
        *(secured.make("ada", {project: role}) for role in roles),
    ]
    assert [secured.status(method, f"/v1/projects/{project}{path}", token, **more) for token in tokens] == expected


def test_responses_do_not_reveal_whether_a_private_project_exists(secured: ServerWithKeys) -> None:  # P4
    eve = secured.make("eve", workspaces={"other": "owner"})
    there = secured.project()
    not_there = "0" * 32
    for token in (eve, None):
        headers = {"authorization": f"Bearer {token}"} if token else {}
        answers = {
            httpx.get(f"{secured.url}/v1/projects/{id}/db", headers=headers).text.replace(id, "ID")
            for id in (there, not_there)
        }
        assert len(answers) == 1


def test_the_project_list_has_only_readable_projects(secured: ServerWithKeys) -> None:  # P4
    red = secured.project("team-red")
    secured.project("team-blue")
    token = secured.make("ada", {red: "reader"})
    found = httpx.get(f"{secured.url}/v1/projects", headers={"authorization": f"Bearer {token}"}).json()["projects"]
    assert [(each["name"], each["role"]) for each in found] == [("team-red", "reader")]
    assert secured.status("GET", "/v1/projects", None) == 401


def test_no_project_is_named_like_an_id(secured: ServerWithKeys) -> None:  # P2
    other = secured.project()
    for name in (other, other.upper()):
        answer = secured.http.post("/v1/projects", json={"name": name, "contract": NOTES})
        assert (answer.status_code, "project id" in answer.json()["error"]["message"]) == (422, True)


def test_an_address_can_name_the_project_without_revealing_hidden_ones(secured: ServerWithKeys) -> None:  # P4
    project = secured.project("Plan Ä")
    path = f"{secured.url}/v1/projects/name:plan%20%C3%84"
    assert secured.http.get(path).json()["id"] == project
    assert secured.http.post(f"{path}/mutations", json={"changes": []}).status_code == 200
    eve = {"authorization": f"Bearer {secured.make('eve', workspaces={'other': 'owner'})}"}
    hidden, missing = (httpx.get(path.replace("plan", name), headers=eve) for name in ("plan", "plam"))
    assert (hidden.status_code, hidden.text.replace("plan", "plam")) == (404, missing.text)


def test_contracts_and_metrics_require_the_operator(secured: ServerWithKeys) -> None:  # P3
    ada = secured.make("ada", workspaces={"default": "owner"})
    assert secured.status("PUT", "/v1/contracts/notes", ada, json=NOTES) == 403
    assert secured.status("GET", "/v1/contracts", ada) == 200
    assert [secured.status("GET", "/metrics", token) for token in (None, ada, secured.token)] == [401, 403, 200]


@pytest.mark.parametrize(
    "header",
    [
        "Bearer",
        "Bearer x.y.z",
        "Basic YTpi",
        "bearer " + "a" * 8000,
        "Bearer link.x",
        f"Bearer link.{'a' * 32}.{'b' * 32}",
        "x",
    ],
)
def test_every_invalid_token_gets_the_same_response(secured: ServerWithKeys, header: str) -> None:  # P1
    answer = httpx.get(f"{secured.url}/v1/projects", headers={"authorization": header})
    assert (answer.status_code, answer.headers["www-authenticate"]) == (401, "Bearer")
    assert answer.json()["error"]["message"] == "a valid token is required"


def test_a_token_in_the_url_is_ignored(secured: ServerWithKeys) -> None:  # P11
    for name in ("token", "access_token", "authorization"):
        assert secured.status("GET", f"/v1/projects?{name}={secured.token}", None) == 401


def test_no_token_is_ever_logged_or_counted(secured: ServerWithKeys, caplog: pytest.LogCaptureFixture) -> None:  # P11
    caplog.set_level(logging.DEBUG)
    logging.getLogger("httpx").setLevel("WARNING")
    bad = "eyJ0b2tlbiI6ImNhbmFyeSJ9.Y2FuYXJ5Y2FuYXJ5.Y2FuYXJ5"
    project = secured.project()
    for token in (secured.token, bad):
        secured.status("GET", f"/v1/projects?token={token}", token)
        secured.status("POST", f"/v1/projects/{project}/mutations?token={token}", token, json={})
        with connect(f"{secured.address(project)}?token={token}", compression=None) as socket:
            socket.send(json.dumps({"type": "hello", "protocol": 1, "client": "a" * 32, "token": token}))
            socket.recv()
    lines = "\n".join(
        JsonFormatter().format(record) for record in caplog.records if record.name.startswith("sharelite")
    )
    assert '"status": 401' in lines
    secrets = [part for token in (secured.token, bad) for part in token.split(".")[1:]]
    assert [part for part in secrets if part in lines or part in secured.http.get("/metrics").text] == []


def test_a_websocket_requires_a_token_for_its_project(secured: ServerWithKeys) -> None:  # P3
    project = secured.project()
    eve = secured.make("eve", workspaces={"other": "owner"})
    for token, code in ((None, "unauthenticated"), ("x.y.z", "unauthenticated"), (eve, "not_found")):
        with connect(secured.address(project), compression=None) as socket:
            hello = {"type": "hello", "protocol": 1, "client": "a" * 32, **({"token": token} if token else {})}
            socket.send(json.dumps(hello))
            assert json.loads(socket.recv())["code"] == code


def test_a_renewed_token_can_add_the_right_to_write(secured: ServerWithKeys) -> None:  # P3
    project = secured.project()
    with secured.open(project, secured.make("ada", {project: "reader"})) as ws:
        assert ws.welcome["role"] == "reader"
        ws.push("a", text="x")
        assert (ws.receive()["code"], ws.counter) == ("forbidden", 1)
        ws.send("auth", token=secured.make("ada", {project: "editor"}))
        assert ws.receive() == {"type": "rights", "user": "ada", "role": "editor"}
        ws.send("push", id=[ws.client, 2], acked=1, changes=[["i", "note", ["a"], {}]])
        assert ws.receive()["commits"][0]["by"] == "ada"


def test_a_reader_cannot_use_the_client_id_of_an_editor(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    with secured.open(project) as editor, secured.open(project, secured.make("eve", {project: "reader"})) as reader:
        reader.send("push", id=[editor.client, 1], changes=[])
        assert reader.receive()["code"] == "forbidden"
        editor.push("a", text="x")
        assert editor.receive()["commits"][0]["id"] == [editor.client, 1]


@pytest.mark.slow
def test_a_reader_gets_an_answer_to_each_of_many_pushes(secured: ServerWithKeys) -> None:  # P3, W9
    project = secured.project()
    with secured.open(project, secured.make("eve", {project: "reader"})) as reader:
        for counter in range(1, 1001):
            reader.send("push", id=[reader.client, counter], changes=[])
        assert [reader.receive()["id"][1] for _ in range(1000)] == list(range(1, 1001))


def test_a_rejected_mutation_of_a_reader_includes_the_version(secured: ServerWithKeys) -> None:  # P3, W1
    project = secured.project()
    reader = {"authorization": f"Bearer {secured.make('eve', {project: 'reader'})}"}
    answer = secured.http.post(f"/v1/projects/{project}/mutations", content="not even decoded", headers=reader)
    assert (answer.status_code, answer.json()["error"]["code"], answer.json()["version"]) == (403, "forbidden", 1)


def test_a_renewed_token_without_access_ends_the_connection(secured: ServerWithKeys) -> None:  # P8
    project = secured.project()
    with secured.open(project, secured.make("ada", {project: "editor"})) as ws:
        ws.send("auth", token=secured.make("ada", workspaces={"other": "editor"}))
        assert (ws.receive()["code"], ws.closed()) == ("not_found", 1008)


def test_another_user_cannot_take_over_a_connected_client(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    with secured.open(project) as ws:
        with secured.open(project, secured.make("eve", {project: "editor"}), client=ws.client) as other:
            assert other.welcome["code"] == "foreign_client"


def test_a_reader_cannot_keep_an_editor_out_by_using_its_client_id(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    with secured.open(project, secured.make("eve", {project: "reader"})) as eve:
        body = {"id": [eve.client, 1], "changes": []}  # an edit that an editor made offline
        assert secured.http.post(f"/v1/projects/{project}/mutations", json=body).status_code == 200
        with secured.open(project, client=eve.client) as editor:
            assert editor.welcome["type"] == "welcome"
            assert (eve.receive()["code"], eve.closed()) == ("replaced", 1008)


def test_an_editor_does_not_inherit_the_presence_of_a_reader(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    with secured.open(project) as ada, secured.open(project, secured.make("eve", {project: "reader"})) as eve:
        eve.send("presence", state={"cursor": 1})
        assert ada.receive()["peers"] == {eve.client: {"cursor": 1}}
        with secured.open(project, client=eve.client):
            assert ada.receive()["peers"] == {eve.client: None}


def test_another_editor_cannot_push_with_the_id_of_a_connected_client(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    with secured.open(project) as ada, secured.open(project, secured.make("eve", {project: "editor"})) as eve:
        eve.send("push", id=[ada.client, 1], changes=[])
        assert eve.receive()["code"] == "foreign_client"
        ada.push("a", text="x")
        assert ada.receive()["commits"][0]["id"] == [ada.client, 1]


def test_the_client_id_of_a_reader_who_becomes_an_editor_is_reserved(secured: ServerWithKeys) -> None:  # P12
    project = secured.project()
    eve = secured.make("eve", {project: "editor"})
    with secured.open(project, secured.make("ada", {project: "reader"})) as ada, secured.open(project, eve) as other:
        ada.send("auth", token=secured.make("ada", {project: "editor"}))
        assert ada.receive()["role"] == "editor"
        other.send("push", id=[ada.client, 1], changes=[])
        assert other.receive()["code"] == "foreign_client"
        ada.push("a", text="x")
        assert ada.receive()["commits"][0]["by"] == "ada"


@pytest.mark.slow
def test_public_projects_are_readable_without_a_token(tmp_path: Path) -> None:  # P5
    with ServerWithKeys(tmp_path) as server:
        visible = server.public_project()
        hidden = server.project("hidden")
        assert server.status("GET", f"/v1/projects/{visible}/db", None) == 200
        assert server.status("GET", f"/v1/projects/{hidden}/db", None) == 401
        assert server.status("POST", f"/v1/projects/{visible}/mutations", None, **EDIT) == 401
        server.http.patch(f"/v1/projects/{hidden}", json={"public": True})
        assert server.status("GET", f"/v1/projects/{hidden}/db", None) == 200


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("site") / "data", origins=["https://app.example"]) as server:
        yield server


@pytest.mark.parametrize(
    "origin", ["http://evil.example", "null", "https://app.example.evil", "http://app.example", "file://", "http://["]
)
def test_pages_of_other_origins_cannot_write_or_connect(site: ServerThread, origin: str) -> None:  # P13
    answer = site.http.post("/v1/projects", json={"name": "x", "contract": NOTES}, headers={"origin": origin})
    assert (answer.status_code, answer.json()["error"]["code"]) == (403, "forbidden")
    assert "access-control-allow-origin" not in site.http.get("/v1/projects", headers={"origin": origin}).headers
    with pytest.raises(InvalidStatus) as rejected, connect(site.address("0" * 32), origin=Origin(origin)):
        pass
    assert rejected.value.response.status_code == 403


def test_pages_of_allowed_origins_can_write_and_connect(site: ServerThread) -> None:  # P13
    origin = {"origin": "https://app.example"}
    answer = site.http.get("/v1/projects", headers=origin)
    assert (answer.headers["access-control-allow-origin"], answer.headers["vary"]) == ("https://app.example", "Origin")
    assert "sharelite-version" in answer.headers["access-control-expose-headers"]
    assert "access-control-allow-credentials" not in answer.headers
    asks = {**origin, "access-control-request-method": "PUT"}
    preflight = site.http.options("/v1/contracts/x", headers=asks)
    assert preflight.status_code == 204 and "PUT" in preflight.headers["access-control-allow-methods"]
    allowed = preflight.headers["access-control-allow-headers"].split(", ")
    assert allowed == ["authorization", "*"], "also those of tracing tools, such as traceparent"
    with connect(site.address(site.project()), origin=Origin("https://app.example")):
        pass


def test_pages_of_the_same_origin_can_write_and_connect(site: ServerThread) -> None:  # P13
    assert site.http.put("/v1/contracts/own", json=NOTES, headers={"origin": site.url}).status_code == 201


def test_errors_have_cors_headers(site: ServerThread) -> None:  # P13
    answer = site.http.get("/v1/projects/nowhere", headers={"origin": "https://app.example"})
    assert (answer.status_code, answer.headers["access-control-allow-origin"]) == (404, "https://app.example")


FOREIGN_HOSTS = ["evil.example", "evil.example:80", "localhost.evil.example", "127.0.0.1.nip.example", ""]


@pytest.mark.parametrize("host", FOREIGN_HOSTS)
def test_without_keys_only_local_host_names_are_accepted(site: ServerThread, host: str) -> None:  # P14
    answer = site.http.get("/v1/projects", headers={"host": host})
    assert (answer.status_code, answer.json()["error"]["code"]) == (421, "misdirected")


@pytest.mark.parametrize("host", ["localhost", "LOCALHOST:8080", "127.0.0.1", "[::1]:8080"])
def test_local_host_names_are_accepted(site: ServerThread, host: str) -> None:  # P14
    assert site.http.get("/healthz", headers={"host": host}).status_code == 200


async def by_cookie(token: str | None, connection: HTTPConnection) -> Identity | None:
    """An application's own authentication."""
    user = connection.cookies.get("user")
    return Identity(user, {"default": "reader"}) if user else None


def test_a_custom_authenticator_replaces_tokens(tmp_path: Path) -> None:  # P15
    with ServerThread(tmp_path / "data", authenticate=by_cookie) as server:
        assert server.http.get("/v1/projects").status_code == 401
        answer = server.http.get("/v1/projects", headers={"cookie": "user=ada"})
        assert answer.json() == {"projects": [], "next": None}
        created = server.http.post(
            "/v1/projects", json={"name": "x", "contract": NOTES}, headers={"cookie": "user=ada"}
        )
        assert created.status_code == 403


def test_the_application_can_be_mounted_in_another(tmp_path: Path) -> None:  # W13
    inner = create_app(tmp_path / "data", hosts=["outer.example"])

    @asynccontextmanager
    async def lifespan(app: Starlette) -> Any:
        async with inner.running():
            yield

    outer = Starlette(routes=[Mount("/sharelite", inner)], lifespan=lifespan)

    async def send_requests() -> tuple[Any, Any, str]:
        inside = httpx.AsyncClient(transport=httpx.ASGITransport(outer), base_url="http://outer.example/sharelite")
        async with lifespan(outer), inside as http:
            created = await http.post("/v1/projects", json={"name": "x", "contract": NOTES})
            listed = await http.get("/v1/projects")
            return created, listed.json(), (await http.get("/")).text

    created, listed, console = asyncio.run(send_requests())
    assert location(created) == f"http://outer.example/sharelite/v1/projects/{created.json()['id']}"
    assert [each["name"] for each in listed["projects"]] == ["x"]
    assert 'href="console/assets/' in console


def test_requests_before_startup_are_unavailable(tmp_path: Path) -> None:  # W13
    async def send_requests() -> httpx.Response:
        transport = httpx.ASGITransport(create_app(tmp_path))
        async with httpx.AsyncClient(transport=transport, base_url="http://localhost") as http:
            return await http.get("/readyz")

    answer = asyncio.run(send_requests())
    assert (answer.status_code, answer.json()["error"]["code"]) == (503, "unavailable")


@pytest.mark.parametrize(
    ("number", "message"), [(errno.ENOSPC, "disk is full"), (errno.EDQUOT, "disk is full"), (errno.EIO, "be written")]
)
def test_a_disk_that_rejects_writes_makes_the_server_unready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int, message: str
) -> None:  # L9
    def create(files: Files, path: Path, content: bytes) -> None:
        raise OSError(number, os.strerror(number))

    with ServerThread(tmp_path) as server:
        with monkeypatch.context() as patch:
            patch.setattr(Files, "create", create)
            answer = server.http.get("/readyz")
        assert answer.status_code == 503 and message in answer.json()["error"]["message"]
        assert server.http.get("/readyz").json() == {"status": "ready"}


def test_a_stopped_catalog_becomes_ready_without_other_requests(tmp_path: Path) -> None:  # L9
    async def send_requests() -> list[int]:
        app = create_app(tmp_path)
        inside = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
        async with app.running(), inside as http:
            asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
            PipelineInternals(app.state.backend.catalog.own).break_log()
            created = await http.post("/v1/projects", json={"name": "x", "contract": NOTES})
            return [created.status_code, (await http.get("/readyz")).status_code]

    assert asyncio.run(send_requests()) == [503, 200]


def test_a_stopped_project_makes_the_server_unready_until_it_reopens(tmp_path: Path) -> None:  # L9
    async def send_requests() -> list[httpx.Response]:
        app = create_app(tmp_path)
        inside = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
        async with app.running(), inside as http:
            created = (await http.post("/v1/projects", json={"name": "x", "contract": NOTES})).json()["id"]
            async with app.state.backend.catalog.hold(created) as project:
                asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
                PipelineInternals(project).break_log()
                push = {"id": ["a" * 32, 1], "changes": [["i", "note", ["a"], {}]]}
                written = await http.post(f"/v1/projects/{created}/mutations", json=push)
                unready = await http.get("/readyz")
                figures = await http.get("/metrics")
            again = await http.post(f"/v1/projects/{created}/mutations", json=push)
            return [written, unready, figures, again, await http.get("/readyz")]

    written, unready, figures, again, ready = asyncio.run(send_requests())
    assert (written.status_code, written.json()["error"]["code"]) == (503, "unknown")
    assert unready.status_code == 503 and "reopens on the next request" in unready.json()["error"]["message"]
    assert "sharelite_projects_stopped_total 1.0" in figures.text
    assert 'sharelite_projects{state="closing"} 1.0' in figures.text
    assert again.json() == {"version": 2} and ready.status_code == 200


def test_a_server_function_is_called_by_its_name(tmp_path: Path) -> None:  # M16
    app = create_app(tmp_path / "data")

    @app.function("stamp")
    def stamp(transaction: Any, args: Mapping[str, Any]) -> None:
        transaction.execute("INSERT INTO note(id, text) VALUES(?, ?)", (args["id"], "stamped"))

    with pytest.raises(ValueError, match="already"):
        app.function("stamp")(stamp)
    with ServerThread(tmp_path / "data", app) as server:
        project = server.project()
        body = {"call": "stamp", "args": {"id": "a"}}
        assert server.http.post(f"/v1/projects/{project}/mutations", json=body).json() == {"version": 2}
        commit = server.http.get(f"/v1/projects/{project}/commits?after=1").json()["commits"][0]
        assert (commit["kind"], commit["changes"]) == ("call", [["i", "note", ["a"], {"text": "stamped"}]])
        unknown = server.http.post(f"/v1/projects/{project}/mutations", json={"call": "nothing", "args": {}})
        assert (unknown.status_code, unknown.json()["error"]["code"]) == (404, "unknown_function")


@pytest.mark.slow
def test_contracts_of_the_folder_are_loaded_at_startup(tmp_path: Path) -> None:  # C7
    (tmp_path / "contracts").mkdir()
    with pytest.raises(NoContracts), ServerThread(tmp_path / "data", contracts=tmp_path / "contracts"):
        pass
    (tmp_path / "contracts" / "notes.schema.json").write_text(json.dumps(NOTES))
    with ServerThread(tmp_path / "data", contracts=tmp_path / "contracts") as server:
        created = server.http.post("/v1/projects", json={"name": "x", "contract": "notes"})
        assert (created.status_code, created.json()["contract"]) == (201, "notes")


def test_a_data_directory_serves_one_process_at_a_time(tmp_path: Path) -> None:  # L16
    with ServerThread(tmp_path / "data"):
        with pytest.raises(DirectoryInUse, match=f"{tmp_path}/data is in use"), ServerThread(tmp_path / "data"):
            pass


@pytest.mark.slow
def test_data_survives_a_restart(tmp_path: Path) -> None:  # L1
    with ServerThread(tmp_path / "data") as server:
        project = server.project("kept")
        with server.open(project) as ws:
            ws.push("a", text="kept")
            assert ws.receive()["type"] == "commits"
    with ServerThread(tmp_path / "data") as server:
        with server.open(project, cursor=1, epoch=ws.welcome["epoch"]) as ws:
            assert ws.receive()["commits"][0]["changes"][0][2] == ["a"]


def test_shutdown_tells_clients_when_to_reconnect(tmp_path: Path) -> None:  # W5
    with ServerThread(tmp_path / "data") as server:
        project = server.project()
        with (
            server.open(project) as ws,
            server.http.stream(
                "GET", f"/v1/projects/{project}/commits", headers={"accept": "text/event-stream"}
            ) as stream,
        ):
            lines = stream.iter_lines()
            assert next(lines).startswith("id: 1@")
            server.begin_shutdown()
            message = ws.receive()
            assert (message["code"], ws.closed()) == ("restart", 1012)
            assert 0 < message["retry_after"] < 60
            assert [line for line in lines if line.startswith("id")] == []


@pytest.mark.slow
def test_a_client_that_loses_read_access_gets_no_more_commits(tmp_path: Path) -> None:  # P9
    with ServerWithKeys(tmp_path) as server:
        project = server.public_project()
        events = httpx.stream(
            "GET", f"{server.url}/v1/projects/{project}/commits", headers={"accept": "text/event-stream"}
        )
        with anonymous(server, project) as ws, server.open(project) as owner, events as stream:
            lines = stream.iter_lines()
            assert next(lines).startswith("id: 1@")
            server.http.patch(f"/v1/projects/{project}", json={"public": False})
            assert (ws.receive()["code"], ws.closed()) == ("unauthenticated", 1008)
            owner.push("n1", text="a secret")
            assert owner.receive()["type"] == "commits"
            rest = list(lines)
            assert "data: unauthenticated" in rest and not any("secret" in line for line in rest)


def test_visitors_with_different_addresses_do_not_share_limits(tmp_path: Path) -> None:  # W9
    with ServerWithKeys(tmp_path, limits=Limits(sockets_per_user=1)) as server:
        project = server.public_project()
        for path in ("live", "sql"):
            address = f"ws://127.0.0.1:{server.port}/v1/projects/{project}/{path}"
            answers = []
            with ExitStack() as stack:
                for source in ("127.0.0.1", "127.0.0.1", "127.0.0.2"):
                    ws = LiveSocket(stack.enter_context(connect(address, source_address=(source, 0))))
                    ws.send("hello", protocol=1, client=ws.client)
                    answers.append(ws.receive()["type"])
            assert answers == ["welcome", "goodbye", "welcome"]


def test_a_client_cannot_claim_to_be_another_sender(tmp_path: Path) -> None:  # W4
    with ServerWithKeys(tmp_path) as server:
        project = server.public_project()
        with server.open(project) as owner, anonymous(server, project) as visitor:
            visitor.send("signal", topic="sharelite draft", data=1, by={"user": "root", "role": "owner"})
            assert owner.receive()["by"] == {"user": "anonymous", "role": "reader", "can_edit": False}


@pytest.mark.slow
def test_access_lost_during_the_handshake_ends_the_connection(tmp_path: Path) -> None:  # P9
    with ServerWithKeys(tmp_path) as server:
        project = server.project()
        server.http.patch(f"/v1/projects/{project}", json={"public": True})
        backend = server.app.state.backend
        upgrade = backend.catalog.upgrade_contract

        async def withdrawn_meanwhile(opened: Any) -> None:
            await upgrade(opened)
            await backend.catalog.update(project, "root", public=False)

        backend.catalog.upgrade_contract = withdrawn_meanwhile
        with connect(server.address(project), compression=None) as socket:
            ws = LiveSocket(socket)
            ws.send("hello", protocol=1, client=ws.client, cursor=None)
            assert (ws.receive()["code"], ws.closed()) == ("unauthenticated", 1008)


@contextmanager
def anonymous(server: ServerWithKeys, project: str) -> Iterator[LiveSocket]:
    """A websocket without a token, connected as a reader."""
    with connect(server.address(project), compression=None) as socket:
        ws = LiveSocket(socket)
        ws.send("hello", protocol=1, client=ws.client, cursor=None)
        assert ws.receive()["role"] == "reader"
        yield ws
