"""The HTTP interface on a real server: every route, and the format of its responses."""

from __future__ import annotations

import json
import logging
import re
import secrets
import sqlite3
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import httpx
import pytest

from sharelite.catalog.project_lifecycle import GRACE_SECONDS
from tests.support.http_project import error
from tests.support.server_thread import NOTES, ServerThread, location
from tests.support.sql_websocket import sql_socket

CLIENT = "c" * 32


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("routes") / "data") as serving:
        yield serving


@pytest.fixture
def project(server: ServerThread) -> str:
    return server.project()


def write(server: ServerThread, project: str, texts: list[str]) -> None:
    """Create one commit for each text."""
    for text in texts:
        body = {"changes": [["s", "note", ["n"], {"text": text}]]}
        assert server.http.post(f"/v1/projects/{project}/mutations", json=body).status_code == 200


@pytest.mark.parametrize("is_fork", [True, False])
def test_a_repeated_creation_answers_with_the_first_project(
    server: ServerThread, project: str, is_fork: bool
) -> None:  # L12
    body: dict[str, Any] = {"name": server.new_name(), "id": [secrets.token_hex(16), 1]}
    body |= {"from": {"project": project}} if is_fork else {}
    first = server.http.post("/v1/projects", json=body)
    assert first.status_code == 201, first.text
    server.http.patch(f"/v1/projects/{first.json()['id']}", json={"name": server.new_name()})
    again = server.http.post("/v1/projects", json=body)
    assert (again.status_code, again.json()["id"]) == (201, first.json()["id"])
    body["id"] = [secrets.token_hex(16), 1]
    assert server.http.post("/v1/projects", json=body | {"name": again.json()["name"]}).status_code == 409


def test_concurrent_attempts_of_one_creation_create_one_project(server: ServerThread) -> None:  # L12
    body = {"name": server.new_name(), "id": [secrets.token_hex(16), 1]}
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda _: server.http.post("/v1/projects", json=body), range(5)))
    assert len({answer.json()["id"] for answer in answers}) == 1


def test_a_project_is_created_read_renamed_published_and_deleted(server: ServerThread) -> None:
    created = server.http.post("/v1/projects", json={"name": "Plan A", "contract": NOTES})
    assert created.status_code == 201
    address = location(created)
    assert server.http.get(address).json() == created.json()
    assert (created.json()["version"], created.json()["connections"], created.json()["role"]) == (1, 0, "owner")
    renamed = server.http.patch(address, json={"name": "Plan B", "public": True}).json()
    assert (renamed["name"], renamed["public"]) == ("Plan B", True)
    assert "Plan B" in [each["name"] for each in server.http.get("/v1/projects").json()["projects"]]
    assert server.http.delete(address).status_code == 204
    assert error(server.http.get(address)) == (404, "not_found")


def test_only_failed_and_slow_requests_are_logged_by_default(
    server: ServerThread, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "sharelite")
    for path in ("/healthz", "/nothing", "/readyz"):
        server.http.get(path)
    logged = {vars(record)["path"]: record.levelname for record in caplog.records if record.message == "request"}
    assert (logged["/healthz"], logged["/nothing"]) == ("DEBUG", "INFO")


def test_the_project_list_shows_size_version_and_users(server: ServerThread, project: str) -> None:
    write(server, project, ["a", "b"])
    with server.open(project), server.open(project):
        (found,) = [each for each in server.http.get("/v1/projects").json()["projects"] if each["id"] == project]
    assert (found["version"], found["connections"], found["users"]) == (3, 2, ["local"])
    assert found["size"] > 4096


def test_a_project_has_the_time_of_its_last_change(server: ServerThread, project: str) -> None:
    def updated() -> int:
        timestamp: int = server.http.get(f"/v1/projects/{project}").json()["updated"]
        return timestamp

    def newest() -> int:
        at: int = server.http.get(f"/v1/projects/{project}/commits").json()["commits"][-1]["at"]
        return at

    assert updated() == newest()
    write(server, project, ["a"])
    assert updated() == newest()
    body = {"changes": [["u", "note", ["missing"], {"text": "x"}]]}
    assert server.http.post(f"/v1/projects/{project}/mutations", json=body).status_code == 404
    server.http.head(f"/v1/projects/{project}/db")
    assert updated() == newest(), "rejections and snapshots change nothing"


def test_the_project_list_can_be_filtered_by_name(server: ServerThread) -> None:
    id = server.project("Looked for in Z\u00fcrich")
    for name in ("Looked for in Z\u00fcrich", "Looked for in Zu\u0308rich", "looked for in Z\u00dcRICH"):  # L11
        found = server.http.get("/v1/projects", params={"name": name}).json()["projects"]
        assert [each["id"] for each in found] == [id], name
    assert server.http.get("/v1/projects", params={"name": "Looked for"}).json() == {"projects": [], "next": None}


def test_clients_of_a_deleted_project_are_notified(server: ServerThread, project: str) -> None:  # W6
    with server.open(project) as ws:
        assert server.http.delete(f"/v1/projects/{project}").status_code == 204
        assert (ws.receive()["code"], ws.closed()) == ("not_found", 1008)


def test_connected_clients_do_not_delay_a_deletion(server: ServerThread, project: str) -> None:  # W6
    events = server.http.stream("GET", f"/v1/projects/{project}/commits", headers={"accept": "text/event-stream"})
    with sql_socket(server, project) as driver, events as stream:
        lines = stream.iter_lines()
        assert next(lines).startswith("id: ")
        start = time.monotonic()
        assert server.http.delete(f"/v1/projects/{project}").status_code == 204
        assert time.monotonic() - start < GRACE_SECONDS
        assert [line for line in lines if line][-2:] == ["event: goodbye", "data: not_found"]
        message = driver.receive()
        assert (message["type"], message["code"]) == ("goodbye", "not_found")


def test_a_repeated_mutation_returns_the_same_version(server: ServerThread, project: str) -> None:  # W1
    body = {"id": [CLIENT, 1], "changes": [["i", "note", ["a"], {"text": "x"}]]}
    first = server.http.post(f"/v1/projects/{project}/mutations", json=body)
    again = server.http.post(f"/v1/projects/{project}/mutations", json=body)
    assert first.json() == again.json() == {"version": 2}


def test_a_rejected_mutation_is_a_4xx_with_the_rejection(server: ServerThread, project: str) -> None:  # W1
    body = {"changes": [["u", "note", ["missing"], {"text": "x"}]]}
    answer = server.http.post(f"/v1/projects/{project}/mutations", json=body)
    assert error(answer) == (404, "not_found")
    assert answer.json()["version"] == 1
    body = {"changes": [["i", "note", ["a"], {"colour": 1}]]}
    answer = server.http.post(f"/v1/projects/{project}/mutations", json=body)
    assert error(answer) == (422, "invalid")
    assert answer.json()["error"]["errors"][0] == {
        "message": answer.json()["error"]["errors"][0]["message"], "table": "note", "key": ["a"], "pointer": "/colour",
    }  # fmt: skip


def test_an_unprocessed_mutation_differs_from_a_rejected_one(server: ServerThread, project: str) -> None:  # W1
    body = {"id": [CLIENT, 5], "changes": []}
    assert error(server.http.post(f"/v1/projects/{project}/mutations", json=body)) == (409, "out_of_order")


def test_the_downloaded_database_has_the_stated_version(
    server: ServerThread, project: str, tmp_path: Path
) -> None:  # F3
    write(server, project, ["hello"])
    answer = server.http.get(f"/v1/projects/{project}/db")
    assert (answer.headers["sharelite-version"], answer.headers["cache-control"]) == (
        "2",
        "private, no-cache, no-transform",
    )
    (tmp_path / "copy.db").write_bytes(answer.content)
    with closing(sqlite3.connect(tmp_path / "copy.db")) as copy:
        assert copy.execute("SELECT text FROM note").fetchall() == [("hello",)]


def test_the_etag_of_the_database_changes_with_its_content(server: ServerThread, project: str) -> None:  # F3
    address = f"/v1/projects/{project}/db"
    tag = server.http.head(address, headers={"accept-encoding": "identity"}).headers["etag"]
    assert server.http.get(address, headers={"if-none-match": tag}).status_code == 304
    assert server.http.get(address, headers={"if-match": tag}).status_code == 200
    write(server, project, ["changed"])
    assert server.http.get(address, headers={"if-none-match": tag}).status_code == 200
    assert error(server.http.get(address, headers={"if-match": tag})) == (412, "precondition_failed")


def test_commits_are_paginated(server: ServerThread, project: str) -> None:  # F1
    write(server, project, ["a", "b", "c"])
    page = server.http.get(f"/v1/projects/{project}/commits", params={"after": 1, "limit": 2}).json()
    assert ([commit["v"] for commit in page["commits"]], page["version"]) == ([2, 3], 4)
    last = server.http.get(f"/v1/projects/{project}/commits", params={"after": 4})
    assert (last.json()["commits"], last.json()["version"]) == ([], 4)


@pytest.mark.parametrize("query", ["after=-1", "after=x", "after=1.5", "limit=0", "limit=1001", "after=٣"])
def test_an_invalid_page_is_a_bad_request(server: ServerThread, project: str, query: str) -> None:
    assert error(server.http.get(f"/v1/projects/{project}/commits?{query}")) == (400, "bad_request")


def test_a_page_after_the_newest_version_is_a_reset(server: ServerThread, project: str) -> None:  # F2
    assert error(server.http.get(f"/v1/projects/{project}/commits?after=9")) == (410, "reset")


def test_the_whole_log_is_streamed_as_ndjson(server: ServerThread, project: str) -> None:  # F1
    write(server, project, ["a", "b"])
    answer = server.http.get(f"/v1/projects/{project}/commits", headers={"accept": "application/x-ndjson"})
    assert [json.loads(line)["v"] for line in answer.text.splitlines()] == [1, 2, 3]


def test_an_event_stream_resumes_after_the_last_event_id(server: ServerThread, project: str) -> None:  # F1
    write(server, project, ["a"])
    headers = {"accept": "text/event-stream", "last-event-id": "1"}
    with server.http.stream("GET", f"/v1/projects/{project}/commits", headers=headers) as stream:
        lines = (line for line in stream.iter_lines() if line)
        assert next(lines).startswith("id: 2@")
        assert json.loads(next(lines).removeprefix("data: "))["v"] == 2
        write(server, project, ["b"])
        assert next(lines).startswith("id: 3@")


@pytest.mark.parametrize("last", ["x", "1@", f"1@{'e' * 32}@abc"])
def test_an_invalid_event_id_is_a_bad_request(server: ServerThread, project: str, last: str) -> None:
    headers = {"accept": "text/event-stream", "last-event-id": last}
    assert error(server.http.get(f"/v1/projects/{project}/commits", headers=headers)) == (400, "bad_request")


def test_an_invalid_host_is_a_bad_request(server: ServerThread, project: str) -> None:  # W7
    assert error(server.http.get("/healthz", headers={"host": "["})) == (400, "bad_request")


def test_a_head_request_for_an_event_stream_returns_at_once(server: ServerThread, project: str) -> None:
    answer = server.http.head(f"/v1/projects/{project}/commits", headers={"accept": "text/event-stream"})
    assert (answer.status_code, answer.headers["content-type"]) == (200, "text/event-stream; charset=utf-8")
    assert server.http.get("/healthz").status_code == 200, "on the same connection"


def test_a_stored_contract_applies_to_its_projects(server: ServerThread) -> None:  # C7
    put = server.http.put("/v1/contracts/notes", json=NOTES)
    assert (put.status_code, put.json()["version"]) == (201, 1)
    assert server.http.put("/v1/contracts/notes", json=NOTES).status_code == 200
    assert server.http.get("/v1/contracts/notes").json()["document"] == NOTES
    project = server.http.post("/v1/projects", json={"name": "follows", "contract": "notes"}).json()
    has = server.http.get(f"/v1/projects/{project['id']}/contract").json()
    assert (has["name"], has["hash"], has["document"]) == ("notes", put.json()["hash"], NOTES)
    assert "notes" in [each["name"] for each in server.http.get("/v1/contracts").json()["contracts"]]


def test_a_destructive_contract_requires_an_explicit_migration(server: ServerThread) -> None:  # C10
    server.http.put("/v1/contracts/shrinks", json=NOTES)
    project = server.http.post("/v1/projects", json={"name": "shrinks", "contract": "shrinks"}).json()["id"]
    at = f"/v1/projects/{project}"
    server.http.post(f"{at}/mutations", json={"changes": [["i", "note", ["a"], {"text": "x"}]]})
    smaller: dict[str, Any] = json.loads(json.dumps(NOTES))
    del smaller["properties"]["note"]["items"]["properties"]["text"]
    contract = "/v1/contracts/shrinks"
    planned = server.http.put(contract, params={"dry_run": True}, json=smaller).json()
    assert (planned["version"], server.http.get(contract).json()["version"]) == (2, 1)
    (report,) = planned["projects"]
    assert (report["id"], report["problem"], report["losses"]) == (project, None, ["note.text: 1 value cannot be kept"])
    (left,) = server.http.put(contract, json=smaller).json()["projects"]
    assert "1 value cannot be kept" in left["problem"]
    assert server.http.get(at).json()["outdated"]
    (done,) = server.http.put(contract, params={"lose_data": True}, json=smaller).json()["projects"]
    assert (done["problem"], done["version"]) == (None, 3)
    assert not server.http.get(at).json()["outdated"]


def test_unknown_paths_and_methods_get_the_usual_error_body(server: ServerThread) -> None:  # W7
    assert error(server.http.get("/v1/nowhere")) == (404, "not_found")
    assert error(server.http.get(f"/v1/projects/{'0' * 32}")) == (404, "not_found")
    rejected = server.http.put("/v1/projects", json={})
    assert (error(rejected), rejected.headers["allow"]) == ((405, "method_not_allowed"), "GET, HEAD, POST")


BODIES = [b"", b"{", b"[]", b'{"name":1}', b'{"meta":[]}', b'{"name":"x","contract":{},"more":1}']


@pytest.mark.parametrize("body", BODIES)
def test_an_invalid_body_gets_the_usual_error_body(server: ServerThread, body: bytes) -> None:  # W7
    answer = server.http.post("/v1/projects", content=body, headers={"content-type": "application/json"})
    assert error(answer) == (400, "bad_request")


def test_a_bad_contract_is_rejected_with_the_pointer(server: ServerThread) -> None:  # W7
    bad = {"type": "object", "properties": {"_t": {"type": "array"}}}
    answer = server.http.post("/v1/projects", json={"name": "bad", "contract": bad})
    assert error(answer) == (422, "contract_invalid")
    assert answer.json()["error"]["errors"][0]["pointer"].startswith("/properties/_t")


def test_only_uncompressed_json_is_accepted(server: ServerThread) -> None:  # W10
    form = server.http.post("/v1/projects", content=b"{}", headers={"content-type": "text/plain"})
    assert error(form) == (415, "unsupported_media_type")
    headers = {"content-type": "application/json", "content-encoding": "gzip"}
    assert error(server.http.post("/v1/projects", content=b"{}", headers=headers)) == (415, "unsupported_media_type")


def test_a_chunked_body_is_limited_while_it_arrives(server: ServerThread, project: str) -> None:  # W10
    def endless() -> Iterator[bytes]:
        for _ in range(40):
            yield b" " * (1 << 20)

    headers = {"content-type": "application/json"}
    answer = server.http.post(f"/v1/projects/{project}/mutations", content=endless(), headers=headers)
    assert error(answer) == (413, "too_large")


def test_every_response_has_its_request_id(server: ServerThread) -> None:
    assert len(server.http.get("/healthz").headers["x-request-id"]) == 16
    assert server.http.get("/healthz", headers={"x-request-id": "abc-1"}).headers["x-request-id"] == "abc-1"
    odd = server.http.get("/healthz", headers={"x-request-id": "a b"}).headers["x-request-id"]
    assert odd != "a b"


def test_liveness_and_readiness_are_reported(server: ServerThread) -> None:  # W12
    assert server.http.get("/healthz").json() == {"status": "ok"}
    assert server.http.get("/readyz").json()["status"] == "ready"


def test_prometheus_metrics_name_no_project(server: ServerThread, project: str) -> None:  # W12
    write(server, project, ["a"])
    page = server.http.get("/metrics").text
    assert 'sharelite_requests_total{method="POST",route="/v1/projects/{project}/mutations",status="200"}' in page
    assert 'sharelite_mutations_total{answer="committed"}' in page
    assert project not in page


def test_the_console_loads_nothing_from_other_hosts(server: ServerThread) -> None:  # W15
    page = server.http.get("/")
    assert page.headers["content-type"].startswith("text/html")
    assert "default-src 'self'" in page.headers["content-security-policy"]
    files = re.findall(r'(?:src|href)="([^"]+)"', page.text)
    assert {server.http.get(f"/{file}").status_code for file in files} == {200}
    assert "://" not in page.text.replace("http://www.w3.org", "")


@pytest.mark.parametrize("path", ["%2e%2e/%2e%2e/app.py", "..%2f..%2fapp.py", "a%00b", "/etc/passwd"])
def test_static_files_outside_the_folder_are_not_served(server: ServerThread, path: str) -> None:
    assert error(server.http.get(f"/console/{path}")) == (404, "not_found")


@pytest.mark.slow
def test_many_clients_use_one_project_concurrently(server: ServerThread, project: str) -> None:  # W1
    def writer(number: int) -> None:
        body = {"changes": [["i", "note", [f"n{number}"], {"text": "x"}]]}
        answers.append(httpx.post(f"{server.url}/v1/projects/{project}/mutations", json=body).json()["version"])

    answers: list[int] = []
    threads = [threading.Thread(target=writer, args=(number,)) for number in range(20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(answers) == list(range(2, 22))
