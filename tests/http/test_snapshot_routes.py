"""Snapshots over HTTP: URLs, signatures, ranges, caching and CORS headers (SPEC I, R)."""

from __future__ import annotations

import gzip
import hashlib
import re
import sqlite3
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest

from sharelite.access.auth import Identity
from sharelite.catalog.log_follower import PendingRun
from sharelite.catalog.snapshot_maintenance import snapshot_schedule
from sharelite.config import SnapshotPolicy
from sharelite.storage.snapshots.signed_urls import SignatureInvalid, Signer
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for


async def login(token: str | None, connection: Any) -> Identity | None:
    if token == "leaving":
        return Identity(token, {"default": "reader"}, expires=time.time() + 10)
    return Identity(token, admin=True) if token == "ann" else None


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    """A server on which clients without a token can read only public projects."""
    with ServerThread(tmp_path_factory.mktemp("snapshots") / "data", token="ann", authenticate=login) as serving:
        yield serving


@pytest.fixture
def project(server: ServerThread) -> str:
    created = server.project()
    write(server, created, 60)
    return created


def write(server: ServerThread, project: str, rows: int, text: str = "x" * 2000) -> None:
    changes = [["s", "note", [f"n{n}"], {"text": f"{n} {text}"}] for n in range(rows)]
    answer = server.http.post(f"/v1/projects/{project}/mutations", json={"changes": changes})
    assert answer.status_code == 200, answer.text


def snapshot(server: ServerThread, project: str) -> dict[str, Any]:
    answer = server.http.get(f"/v1/projects/{project}/snapshot")
    assert answer.status_code == 200, answer.text
    described: dict[str, Any] = answer.json()
    return described


def retire_snapshot(server: ServerThread, project: str) -> dict[str, Any]:
    """Replace the newest snapshot by one of a later version, and delete it. Returns the deleted one."""
    described = snapshot(server, project)
    write(server, project, 1, "later")
    server.http.head(f"/v1/projects/{project}/db")
    snapshots = server.app.state.backend.catalog.snapshot_stores.of(project)
    snapshots.retire_old(SnapshotPolicy(keep_unread_seconds=0, keep_read_seconds=0), 1e12)
    return described


def anonymous(server: ServerThread, url: str, method: str = "GET", **headers: str) -> httpx.Response:
    """Send a request without a token."""
    return httpx.request(method, server.url + url, headers=headers)


def code(answer: httpx.Response) -> tuple[int, str]:
    return answer.status_code, answer.json()["error"]["code"]


def test_the_newest_snapshot_is_a_database_of_its_version(
    server: ServerThread, project: str, tmp_path: Path
) -> None:  # I1
    described = snapshot(server, project)
    answer = anonymous(server, described["url"])
    assert (described["version"], described["size"], described["page_size"]) == (2, len(answer.content), 4096)
    assert described["url"].partition("?")[0] == f"/v1/snapshots/{project}/2-{described['hash']}.db"
    (tmp_path / "snapshot.db").write_bytes(answer.content)
    with closing(sqlite3.connect(tmp_path / "snapshot.db")) as plain:
        assert plain.execute("SELECT count(*) FROM note").fetchone() == (60,)
        assert plain.execute('SELECT version, seq FROM "_sharelite" WHERE id=1').fetchone() == (
            (2).to_bytes(8, "big"),
            described["seq"].to_bytes(8, "big"),
        )


def test_a_snapshot_url_is_immutable(server: ServerThread, project: str) -> None:  # I2
    described = snapshot(server, project)
    before = anonymous(server, described["url"]).content
    write(server, project, 80, "y" * 500)
    assert server.http.head(f"/v1/projects/{project}/db").headers["sharelite-version"] == "3"
    assert snapshot(server, project)["version"] == 3
    assert anonymous(server, described["url"]).content == before


def test_snapshot_urls_of_public_projects_are_unsigned(server: ServerThread, project: str) -> None:  # I2
    server.http.patch(f"/v1/projects/{project}", json={"public": True})
    described = snapshot(server, project)
    assert "?" not in described["url"]
    answer = anonymous(server, described["url"])
    assert answer.headers["cache-control"] == "public, max-age=31536000, immutable, no-transform"


def test_a_range_matches_the_bytes_of_the_whole_file(server: ServerThread, project: str) -> None:  # R1
    url = snapshot(server, project)["url"]
    whole = anonymous(server, url).content
    for start, end in ((0, 4096), (60_000, 70_000), (65_535, 65_537), (65_536, 131_072), (0, len(whole))):
        part = anonymous(server, url, range=f"bytes={start}-{end - 1}")
        assert (part.status_code, part.content) == (206, whole[start:end])
        assert part.headers["content-range"] == f"bytes {start}-{end - 1}/{len(whole)}"
        assert part.headers["content-length"] == str(end - start)


@pytest.mark.parametrize("text", ["bytes=0-1,5-6", "bytes=99999999-", "bytes=x", "bytes=" + "0-," * 9000])
def test_a_rejected_request_never_returns_the_file(server: ServerThread, project: str, text: str) -> None:  # R1
    described = snapshot(server, project)
    answer = anonymous(server, described["url"], range=text)
    assert code(answer) == (416, "range_not_satisfiable")
    assert answer.headers["content-range"] == f"bytes */{described['size']}"


def test_head_returns_all_headers_and_no_body(server: ServerThread, project: str) -> None:  # R1
    described = snapshot(server, project)
    answer = anonymous(server, described["url"], "HEAD", range="bytes=0-5")
    assert (answer.status_code, answer.content) == (200, b"")
    assert (
        answer.headers["content-length"] == str(described["size"])
        and answer.headers["etag"] == f'"{described["hash"]}"'
    )


def test_an_if_match_request_never_gets_another_snapshot(server: ServerThread, project: str) -> None:  # R2
    described = snapshot(server, project)
    database = f"/v1/projects/{project}/db"
    mine = {"if-match": f'"{described["hash"]}"', "range": "bytes=0-99"}
    assert server.http.get(database, headers=mine).status_code == 206
    write(server, project, 1, "z")
    other = server.http.get(database, headers=mine)
    assert code(other) == (412, "precondition_failed")
    assert anonymous(server, described["url"], **{k.replace("-", "-"): v for k, v in mine.items()}).status_code == 206


def test_an_if_none_match_request_gets_304(server: ServerThread, project: str) -> None:  # R2
    described = snapshot(server, project)
    answer = server.http.get(described["url"], headers={"if-none-match": f'"{described["hash"]}"'})
    assert (answer.status_code, answer.content) == (304, b"")
    assert "immutable" in answer.headers["cache-control"]


def test_an_if_range_request_with_another_etag_gets_the_whole_file(server: ServerThread, project: str) -> None:  # R2
    described = snapshot(server, project)
    answer = server.http.get(described["url"], headers={"range": "bytes=0-99", "if-range": '"other"'})
    assert (answer.status_code, len(answer.content)) == (200, described["size"])


def test_snapshots_can_be_read_from_any_origin(server: ServerThread, project: str) -> None:  # R3
    url = snapshot(server, project)["url"]
    answer = anonymous(server, url, origin="https://viewer.example", **{"accept-encoding": "gzip, br"})
    assert answer.headers["access-control-allow-origin"] == "*"
    exposed = answer.headers["access-control-expose-headers"]
    assert {"etag", "content-range", "accept-ranges"} <= set(exposed.split(", "))
    assert answer.headers["content-encoding"] == "identity" and "origin" not in answer.headers.get("vary", "").lower()
    request_headers = {"origin": "https://viewer.example", "access-control-request-method": "GET"}
    preflight = httpx.options(
        server.url + url, headers={**request_headers, "access-control-request-headers": "range, if-match"}
    )
    assert "*" in preflight.headers["access-control-allow-headers"].split(", ")
    closed = httpx.get(f"{server.url}/v1/projects/{project}/snapshot", headers={"origin": "https://viewer.example"})
    assert "access-control-allow-origin" not in closed.headers


@pytest.mark.slow
def test_a_signature_opens_one_snapshot_only(server: ServerThread, project: str) -> None:  # I7
    first = snapshot(server, project)["url"]
    write(server, project, 1, "later")
    server.http.head(f"/v1/projects/{project}/db")
    second = snapshot(server, project)["url"]
    assert anonymous(server, first).status_code == anonymous(server, second).status_code == 200
    assert code(anonymous(server, second.partition("?")[0] + "?" + first.partition("?")[2])) == (403, "forbidden")
    other = snapshot(server, server.project())["url"]
    assert code(anonymous(server, second.partition("?")[0] + "?" + other.partition("?")[2])) == (403, "forbidden")


@pytest.mark.parametrize("damage", ["s=x", "s=1.x", "s={}x", "s=9{}", "s=y&s={}", "s=\u0663.x", "s=" + "9" * 5000])
def test_a_forged_signature_is_rejected(server: ServerThread, project: str, damage: str) -> None:  # I7
    bare, _, query = snapshot(server, project)["url"].partition("?s=")
    assert code(anonymous(server, f"{bare}?{damage.format(query)}")) == (403, "forbidden")
    unknown_project = bare.replace(project, "0" * 32)
    assert code(anonymous(server, f"{unknown_project}?{damage.format(query)}")) == (403, "forbidden")


def test_an_unsigned_private_snapshot_requires_a_token(server: ServerThread, project: str) -> None:  # I7
    bare = snapshot(server, project)["url"].partition("?")[0]
    assert code(anonymous(server, bare)) == code(anonymous(server, bare + "?s=")) == (401, "unauthenticated")
    answer = server.http.get(bare)
    assert answer.headers["cache-control"] == "private, max-age=31536000, immutable, no-transform"
    signed = anonymous(server, snapshot(server, project)["url"]).headers["cache-control"]
    seconds = re.fullmatch(r"public, max-age=(\d+), immutable, no-transform", signed)
    assert seconds is not None and 500 < int(seconds[1]) <= 900


def test_a_signature_expires_and_belongs_to_one_key() -> None:  # I7, I8
    signer = Signer(b"k" * 32)
    now = 1_800_000_001.0
    signature = signer.sign("p", "f", now, None)
    assert signer.check("p", "f", signature, now + 600).expires == 1_800_000_900
    assert signer.sign("p", "f", now + 1, now + 86_400) == signature
    for project, text, later in (("q", signature, 0), ("p", signature, 900), ("p", "x" + signature, 0)):
        with pytest.raises(SignatureInvalid):
            signer.check(project, "f", text, now + later)
    with pytest.raises(SignatureInvalid):
        Signer(b"j" * 32).check("p", "f", signature, now)


def test_the_signature_of_an_asset_lasts_a_day_and_opens_no_snapshot() -> None:  # J21
    signer = Signer(b"k" * 32)
    midnight = 20_000 * 86_400
    signature, expires = signer.sign_asset("p", "f", midnight + 1, "")
    assert signer.sign_asset("p", "f", midnight + 86_399, "") == (signature, midnight + 2 * 86_400)
    assert signer.check_asset("p", "f", signature, expires - 1).expires == expires
    for check, text, now in (
        (signer.check_asset, signature, expires),
        (signer.check, signature, midnight),
        (signer.check_asset, signer.sign("p", "f", midnight, None), midnight),
    ):
        with pytest.raises(SignatureInvalid):
            check("p", "f", text, now)


@pytest.mark.slow
def test_every_signed_url_expires_soon_after_its_token(server: ServerThread, project: str) -> None:  # I8
    retired = retire_snapshot(server, project)
    newest = snapshot(server, project)
    leaving = {"authorization": "Bearer leaving"}
    routes = ["snapshot", "snapshot?version=1", f"snapshot?version={newest['version']}&hash={newest['hash']}"]
    described = [server.http.get(f"/v1/projects/{project}/{route}", headers=leaving).json() for route in routes]
    described.append(server.http.get(retired["url"].partition("?")[0], headers=leaving).json()["snapshot"])
    with server.open(project, "leaving") as ws:
        described.append(ws.welcome["snapshot"])
    for each in described:
        assert int(each["url"].partition("?s=")[2].partition(".")[0]) <= time.time() + 10 + 120


def test_the_url_of_an_older_snapshot_is_renewed_while_it_is_stored(server: ServerThread, project: str) -> None:
    retired = retire_snapshot(server, project)
    older = snapshot(server, project)
    write(server, project, 1, "newest")
    server.http.head(f"/v1/projects/{project}/db")
    address = f"/v1/projects/{project}/snapshot"
    renewed = server.http.get(address, params={"version": older["version"], "hash": older["hash"]}).json()
    assert anonymous(server, renewed["url"]).headers["etag"] == f'"{older["hash"]}"'
    assert code(server.http.get(address, params={"version": 2, "hash": retired["hash"]})) == (410, "gone")
    assert code(server.http.get(address, params={"hash": older["hash"]})) == (400, "bad_request")
    assert code(anonymous(server, f"{address}?version=3&hash={older['hash']}")) == (401, "unauthenticated")


def test_an_unknown_snapshot_is_404(server: ServerThread, project: str) -> None:
    snapshot(server, project)
    for file in (f"2-{'0' * 64}.db", "2-x.db", "latest.db", f"{'9' * 30}-{'0' * 64}.db"):
        assert code(server.http.get(f"/v1/snapshots/{project}/{file}")) == (404, "not_found")
    assert code(server.http.get(f"/v1/snapshots/{'0' * 32}/2-{'0' * 64}.db")) == (404, "not_found")


@pytest.mark.slow
def test_a_retired_snapshot_returns_the_url_of_the_newest(server: ServerThread, project: str) -> None:  # I6
    old = []
    for turn in range(5):
        old.append(snapshot(server, project)["url"])
        write(server, project, 1, f"turn {turn}")
        server.http.head(f"/v1/projects/{project}/db")
    whole = anonymous(server, old[0])
    assert whole.status_code == 200
    snapshots = server.app.state.backend.catalog.snapshot_stores.of(project)
    assert len(snapshots.retire_old(SnapshotPolicy(keep_unread_seconds=0, keep_read_seconds=0), 1e12)) == 5
    for url in old:
        answer = server.http.get(url.partition("?")[0], headers={"range": "bytes=0-99"})
        assert code(answer) == (410, "gone")
        newest = answer.json()["snapshot"]
        assert anonymous(server, newest["url"]).headers["etag"] == f'"{newest["hash"]}"'


def test_a_signed_url_of_a_retired_snapshot_names_no_other(server: ServerThread, project: str) -> None:  # I6
    answer = anonymous(server, retire_snapshot(server, project)["url"])
    assert (code(answer), answer.json()["snapshot"]) == ((410, "gone"), None)


@pytest.mark.parametrize("damage", ["lost", "flipped", "swapped", "exchanged"])
def test_a_damaged_chunk_is_rebuilt_and_never_sent(server: ServerThread, project: str, damage: str) -> None:  # I2
    """Both chunks have been read and verified before. `exchanged`: their files are swapped, with unchanged times."""
    url = snapshot(server, project)["url"]
    database = f"/v1/projects/{project}/db"
    whole = anonymous(server, url).content
    snapshot_stores = server.app.state.backend.catalog.snapshot_stores
    newest = snapshot_stores.of(project).newest()
    path, other = (snapshot_stores.chunks.path(newest.manifest.chunk(index)) for index in (1, 2))
    content = path.read_bytes()
    if damage == "lost":
        path.unlink()
    elif damage == "flipped":
        path.write_bytes(content[:-1] + bytes((content[-1] ^ 1,)))
    elif damage == "swapped":
        path.write_bytes(other.read_bytes())
    else:
        aside = path.rename(path.with_name("aside"))
        other.rename(path)
        aside.rename(other)
    assert code(anonymous(server, url, range="bytes=65536-70000")) == (500, "damaged")
    assert anonymous(server, url, range="bytes=0-100").content == whole[:101]
    assert server.http.get(database).status_code == 200
    assert anonymous(server, url).content == whole


def test_a_damaged_older_snapshot_is_gone_and_names_its_successor(server: ServerThread, project: str) -> None:  # I2, I6
    url = snapshot(server, project)["url"]
    snapshot_stores = server.app.state.backend.catalog.snapshot_stores
    path = snapshot_stores.chunks.path(snapshot_stores.of(project).newest().manifest.chunk(0))
    write(server, project, 1, "later")
    server.http.head(f"/v1/projects/{project}/db").raise_for_status()
    path.unlink()
    assert code(anonymous(server, url)) == (500, "damaged")
    assert code(anonymous(server, url)) == (410, "gone")
    assert anonymous(server, server.http.get(url.partition("?")[0]).json()["snapshot"]["url"]).status_code == 200


@pytest.mark.slow
def test_failing_reads_do_not_postpone_the_repair_of_a_chunk(tmp_path: Path) -> None:  # I2
    policy = SnapshotPolicy(quiet_seconds=0.5, min_interval_seconds=0.0, max_lag_seconds=1e6)
    with ServerThread(tmp_path / "data", snapshots=policy) as serving:
        created = serving.project()
        url = snapshot(serving, created)["url"]
        for chunk in (tmp_path / "data" / "chunks").iterdir():
            chunk.unlink()
        wait_for(lambda: anonymous(serving, url).status_code != 500)
        assert anonymous(serving, snapshot(serving, created)["url"]).status_code == 200


@pytest.mark.slow
def test_an_edited_project_is_snapshotted_automatically(tmp_path: Path) -> None:  # I3
    with ServerThread(
        tmp_path / "data", snapshots=SnapshotPolicy(quiet_seconds=0.0, min_interval_seconds=0.0)
    ) as serving:
        created = serving.project()
        write(serving, created, 1)
        described = None
        while described is None or described["version"] != 2:
            with serving.open(created) as ws:
                described = ws.welcome["snapshot"]


def test_a_snapshot_is_due_after_a_pause_or_a_maximum_delay() -> None:  # I3
    schedule = snapshot_schedule(SnapshotPolicy(quiet_seconds=10, min_interval_seconds=60, max_lag_seconds=300))
    assert PendingRun(first_change=1000.0, last_change=1000.0).due(schedule) == 1010.0
    assert PendingRun(first_change=1000.0, last_change=1299.0).due(schedule) == 1300.0
    recently_tried = PendingRun(1000.0, 1000.0, not_before=990.0 + schedule.min_interval_seconds)
    assert recently_tried.due(schedule) == 1050.0


def test_snapshots_are_of_one_version_while_others_edit_publish_and_delete(
    server: ServerThread, tmp_path: Path
) -> None:  # I1
    created = server.project()
    problems = []
    write(server, created, 20)

    def edit(number: int) -> None:
        for turn in range(15):
            row = ["i", "note", [f"{number}-{turn}"], {"text": "x" * 500}]
            server.http.post(f"/v1/projects/{created}/mutations", json={"changes": [row]})

    def load(number: int) -> None:
        for turn in range(8):
            answer = server.http.get(f"/v1/projects/{created}/db")
            if answer.status_code != 200:
                problems.append((turn, answer.status_code))
                return
            path = tmp_path / f"{number}-{turn}.db"
            path.write_bytes(answer.content)
            with closing(sqlite3.connect(path)) as plain:
                assert plain.execute("PRAGMA integrity_check").fetchone() == ("ok",)
                (rows,) = plain.execute("SELECT count(*) FROM note").fetchone()
            if rows != 20 + int(answer.headers["sharelite-version"]) - 2:
                problems.append((turn, rows))

    with ThreadPoolExecutor(7) as pool:
        work = [pool.submit(edit, number) for number in range(3)] + [pool.submit(load, number) for number in range(3)]
        wait(work)
        assert [each.exception() for each in work] == [None] * 6 and problems == []
        last = pool.submit(load, 9)
        server.http.delete(f"/v1/projects/{created}")
        assert last.exception() is None
    assert all(status in (404, 503) for _, status in problems)


def test_pages_that_differ_between_two_snapshots_are_listed(server: ServerThread, project: str) -> None:
    one = snapshot(server, project)
    write(server, project, 1, "short")
    server.http.head(f"/v1/projects/{project}/db")
    names = [f"{each['version']}-{each['hash']}" for each in (one, snapshot(server, project))]
    get_pages = partial(server.http.get, f"/v1/projects/{project}/pages")
    answer = get_pages(params={"from": names[0], "to": names[1]}).json()
    assert (answer["from"], answer["to"], answer["pages"][0]) == (2, 3, 1)
    assert 1 < len(answer["pages"]) < one["size"] // 4096
    assert code(get_pages(params={"from": names[0]})) == (400, "bad_request")


def test_changed_pages_are_relative_to_the_requested_snapshot(server: ServerThread, project: str) -> None:
    now = snapshot(server, project)
    lost = f"{now['version']}-{'0' * 64}"
    there = f"{now['version']}-{now['hash']}"
    assert code(server.http.get(f"/v1/projects/{project}/pages?from={lost}&to={there}")) == (410, "gone")


def test_welcome_names_the_newest_snapshot(server: ServerThread, project: str) -> None:
    with server.open(project) as ws:
        assert ws.welcome["snapshot"] is None
    described = snapshot(server, project)
    with server.open(project) as ws:
        assert {**ws.welcome["snapshot"], "url": ""} == {**described, "url": ""}
        assert anonymous(server, ws.welcome["snapshot"]["url"]).status_code == 200


def test_the_snapshot_hash_can_be_computed_from_the_file(server: ServerThread, project: str) -> None:  # I2
    described = snapshot(server, project)
    whole = anonymous(server, described["url"]).content
    pieces = [hashlib.sha256(whole[n : n + 65_536]).digest() for n in range(0, len(whole), 65_536)]
    assert hashlib.sha256(b"".join(pieces)).hexdigest() == described["hash"]


def raw(server: ServerThread, url: str, **headers: str) -> tuple[httpx.Headers, bytes]:
    """Headers and body as they were sent."""
    with server.http.stream("GET", url, headers={"accept-encoding": "gzip", **headers}) as answer:
        return answer.headers, b"".join(answer.iter_raw())


def test_a_whole_database_is_sent_compressed(server: ServerThread, project: str) -> None:
    url = f"/v1/projects/{project}/db"
    plain = server.http.get(url, headers={"accept-encoding": "identity"}).content
    for _ in range(2):  # The second time, the chunks are cached.
        headers, body = raw(server, url)
        assert gzip.decompress(body) == plain and len(body) < len(plain) / 2
        assert (headers["content-encoding"], headers["vary"]) == ("gzip", "Accept-Encoding")
    write(server, project, 1, "another text")
    assert gzip.decompress(raw(server, url)[1]) != plain


def test_a_range_of_a_database_is_not_compressed(server: ServerThread, project: str) -> None:
    headers, body = raw(server, f"/v1/projects/{project}/db", range="bytes=0-15")
    assert (headers["content-encoding"], body) == ("identity", b"SQLite format 3\0")


def test_built_files_are_sent_compressed_except_to_clients_that_do_not_accept_it(server: ServerThread) -> None:
    headers, body = raw(server, "/console/index.html")
    plain = server.http.get("/console/index.html", headers={"accept-encoding": "identity"})
    assert "content-encoding" not in plain.headers
    assert (headers["content-encoding"], gzip.decompress(body)) == ("gzip", plain.content)
    assert server.http.get("/console/index.html", headers={"if-none-match": headers["etag"]}).status_code == 304


def test_access_is_checked_for_every_range(server: ServerThread, project: str) -> None:  # R4
    server.http.patch(f"/v1/projects/{project}", json={"public": True})
    url = snapshot(server, project)["url"]
    assert anonymous(server, url, range="bytes=0-9").status_code == 206
    server.http.patch(f"/v1/projects/{project}", json={"public": False})
    assert anonymous(server, url, range="bytes=0-9").status_code == 401
    signed = snapshot(server, project)["url"]
    assert anonymous(server, signed, range="bytes=0-9").status_code == 206
    assert anonymous(server, signed[:-1], range="bytes=0-9").status_code == 403
    server.http.delete(f"/v1/projects/{project}")
    assert anonymous(server, signed, range="bytes=0-9").status_code == 404
