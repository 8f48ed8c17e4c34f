"""What a store with a role or a selection loads: `/db` and `/contract`."""

from __future__ import annotations

import asyncio
import copy
import json
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import apsw
import httpx
import pytest

from sharelite.config import Limits
from sharelite.storage.snapshots.manifest import SnapshotHash
from sharelite.transfer.scope_files import ScopeFiles
from tests.support.building_site import MARKER, OWNER, ROWS, SITE, TEXT, create_site, table
from tests.support.command_line import error_of, output_of
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

MAX_BYTES = 256 << 10


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("scopes") / "data"
    with ServerThread(data, authenticate=login, limits=Limits(scope_file=MAX_BYTES)) as serving:
        yield serving


@pytest.fixture(scope="module")
def site(server: ServerThread) -> str:
    return create_site(Caller(server, OWNER))


def load(server: ServerThread, token: str | None, project: str, method: str = "GET", **query: Any) -> httpx.Response:
    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in query.items()}
    return Caller(server, token).send(method, f"projects/{project}/db?{urlencode(texts)}")


def read(response: httpx.Response, sql: str) -> list[Any]:
    assert response.status_code == 200, response.text
    with closing(apsw.Connection(":memory:")) as connection:
        connection.deserialize("main", response.content)
        return connection.execute(sql).fetchall()


def ids(response: httpx.Response, table: str) -> list[str]:
    return [id for (id,) in read(response, f'SELECT id FROM "{table}" ORDER BY id')]


def test_a_contractor_loads_exactly_the_rows_of_their_role(server: ServerThread, site: str) -> None:  # P26, P33
    file = load(server, "con", site)
    assert {name: ids(file, name) for name in ("layer", "element", "element.checks", "comment", "folder")} == {
        "layer": ["pipes", "walls"],
        "element": ["roof", "wall"],
        "element.checks": ["level"],
        "comment": ["open"],
        "folder": ["details", "plans"],
    }
    assert read(file, "SELECT * FROM settings_full") == [(1, "Harbour")]
    assert read(file, "PRAGMA integrity_check") == [("ok",)]


@pytest.mark.parametrize("user", ["gus", "con"])
def test_file_and_contract_contain_nothing_hidden(server: ServerThread, site: str, user: str) -> None:  # P32
    file = load(server, user, site)
    contract = Caller(server, user).send("GET", f"projects/{site}/contract")
    assert MARKER.encode() not in file.content + contract.content + repr(file.headers.raw).encode()
    assert read(file, "SELECT seq, row_digest, length(log_digest) FROM _sharelite WHERE id=1") == [(None, None, 8)]
    ((hash, document),) = read(file, "SELECT contract_hash, contract FROM _sharelite WHERE id=2")
    assert json.loads(document) == contract.json()["document"]
    assert contract.json()["epoch"] == file.headers["sharelite-epoch"]
    assert hash == contract.json()["hash"] == Caller(server, OWNER).do("GET", f"projects/{site}/contract")["hash"]


def test_the_file_of_a_scope_is_private_compressed_and_has_its_position(server: ServerThread, site: str) -> None:
    headers = load(server, "con", site).headers
    whole = load(server, OWNER, site)
    assert (headers["cache-control"], headers["content-encoding"]) == ("private, no-store, no-transform", "gzip")
    assert all(headers[name] == whole.headers[name] for name in ("sharelite-version", "sharelite-epoch"))
    assert headers["sharelite-loaded"].startswith(headers["sharelite-version"] + ".")
    assert json.loads(headers["sharelite-rights"])["hides"] is True
    assert "etag" not in headers
    assert int(whole.headers["sharelite-size"]) == len(whole.content)
    assert load(server, "con", site, "HEAD").headers["sharelite-size"] == headers["sharelite-size"]


def test_a_range_request_gets_the_whole_file_of_a_scope(server: ServerThread, site: str) -> None:
    file = server.http.get(f"/v1/projects/{site}/db", headers={"authorization": "Bearer gus", "range": "bytes=0-99"})
    assert (file.status_code, file.headers["content-encoding"]) == (200, "identity")
    assert len(file.content) == int(file.headers["sharelite-size"])


def test_a_selection_narrows_what_the_role_reads(server: ServerThread, site: str) -> None:  # P27, P33
    only = {"element": {"storey": "S1"}}
    assert ids(load(server, "ed", site, only=only), "element") == ["pipe", "secret-safe", "wall"]
    assert ids(load(server, "con", site, only=only), "element") == ["wall"]
    box = {"element": {"position.x": {"min": 2, "max": 9}, "position.y": {"min": 2}}}
    assert ids(load(server, "con", site, only=box), "element") == ["roof"]
    assert ids(load(server, "con", site, only=box), "element.checks") == []


def test_a_hidden_name_in_a_selection_is_unknown(server: ServerThread, site: str) -> None:  # P27
    hidden, unknown = (load(server, "con", site, only={"element": {name: "1"}}) for name in ("secret_cost", "secret_x"))
    assert hidden.status_code == 400
    assert hidden.json()["error"]["message"] == unknown.json()["error"]["message"].replace("secret_x", "secret_cost")


@pytest.mark.parametrize(("user", "query"), [("ida", {}), ("ed", {"only": {}})])
def test_a_scope_of_everything_gets_the_snapshot(server: ServerThread, site: str, user: str, query: Any) -> None:
    headers = load(server, user, site, **query).headers
    assert headers["etag"] == load(server, OWNER, site).headers["etag"]
    assert "sharelite-loaded" not in headers
    assert "element" in json.loads(headers["sharelite-rights"])["rules"]


def test_a_reader_views_the_project_as_another_user(server: ServerThread, site: str) -> None:
    claim = {"role": "contractor", "layers": ["walls"], "roots": ["plans"]}
    viewed = load(server, "ed", site, role=claim, user="con")
    assert viewed.content == load(server, "con", site).content
    assert "sharelite-loaded" not in viewed.headers
    assert ids(load(server, "ed", site, role="guest", user="ada"), "comment") == ["open", "secret-remark"]
    invalid: list[Any] = [{"role": "nobody"}, {"role": "contractor"}, {"role": "{"}, {"user": "con"}]
    assert [load(server, "ed", site, **query).status_code for query in invalid] == [400] * 4


def test_a_role_that_hides_gets_no_other_role_and_no_other_version(server: ServerThread, site: str) -> None:  # P31
    assert load(server, "con", site, role="reader").status_code == 403
    assert load(server, "con", site, role="guest", user="ada").status_code == 403
    assert load(server, "con", site, version=1).status_code == 403
    assert Caller(server, "con").status("GET", f"projects/{site}/contract?version=1") == 403
    assert load(server, "ed", site, version=1, only={"layer": False}).status_code == 400


def test_long_rules_are_left_out_of_the_header(server: ServerThread, site: str) -> None:
    only = {"element": {"id": [f"element {number}" for number in range(400)]}}
    rights = json.loads(load(server, "ed", site, only=only).headers["sharelite-rights"])
    assert (rights["rules_omitted"], "rules" in rights) == (True, False)


def test_equal_scopes_share_a_file_until_the_next_commit(server: ServerThread) -> None:
    owner = Caller(server, OWNER)
    project = create_site(owner)
    folder: Path = server.app.settings.data / "scopes"
    before = set(folder.glob("*"))
    with ThreadPoolExecutor(4) as pool:
        files = list(pool.map(lambda _: load(server, "gus", project), range(4)))
    assert len({file.content for file in files}) == 1
    assert len(set(folder.glob("*")) - before) <= 1
    owner.do("POST", f"projects/{project}/mutations", {"changes": [["u", "layer", ["pipes"], {"shown": False}]]})
    assert ids(load(server, "gus", project), "element") == ["roof", "wall"]


def test_a_member_who_is_removed_while_the_file_is_built_does_not_get_it(
    server: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:  # P9
    owner = Caller(server, OWNER)
    project = create_site(owner)
    hold = ScopeFiles.hold

    @asynccontextmanager
    async def hold_and_remove(*arguments: Any) -> AsyncIterator[Any]:
        async with hold(*arguments) as file:
            await asyncio.to_thread(owner.do, "DELETE", f"projects/{project}/members/gus")
            yield file

    monkeypatch.setattr(ScopeFiles, "hold", hold_and_remove)
    assert load(server, "gus", project).status_code == 404


def test_shared_texts_follow_their_rows(server: ServerThread) -> None:  # P26
    owner = Caller(server, OWNER)
    project = create_site(owner)
    update = {"data": {"$b": "AAA="}}
    changes = [["i", "element.notes._updates", [row, f"for-{row}"], update] for row in ("wall", "secret-safe")]
    owner.do("POST", f"projects/{project}/mutations", {"changes": changes})
    assert read(load(server, "gus", project), 'SELECT DISTINCT "_parent.id" FROM "element.notes._updates"') == [
        ("wall",)
    ]


def test_a_scope_that_is_too_large_names_the_option(server: ServerThread) -> None:
    owner = Caller(server, OWNER)
    project = create_site(owner)
    long = ["u", "layer", ["pipes"], {"name": "x" * MAX_BYTES}]
    owner.do("POST", f"projects/{project}/mutations", {"changes": [long]})
    refused = load(server, "gus", project)
    assert (refused.status_code, "`only`" in refused.text) == (413, True)
    assert ids(load(server, "gus", project, only={"layer": {"id": "walls"}}), "layer") == ["walls"]


def test_rowids_that_are_keys_and_the_sequence_are_kept(server: ServerThread) -> None:  # P33
    owner = Caller(server, OWNER)
    numbered = table({"id": {"type": "integer"}}, autoincrement=True)
    contract = {"properties": {"line": table({}, key="_rowid_"), "issue": numbered}}
    project = owner.create("acme", contract=contract)
    rows = [["i", "line", [3], {"id": "a"}], ["i", "line", [8], {"id": "b"}], ["i", "issue", [7], {}]]
    owner.do("POST", f"projects/{project}/mutations", {"changes": rows})
    file = load(server, OWNER, project, only={"line": {"id": "b"}, "issue": False})
    assert read(file, "SELECT _rowid_, id FROM line") == [(8, "b")]
    assert read(file, "SELECT * FROM sqlite_sequence") == [("issue", 7)]


def test_contract_changes_name_only_what_is_visible(server: ServerThread) -> None:  # P32
    root = Caller(server, "root")
    root.do("PUT", "contracts/site", SITE)
    project = root.create("acme", contract="site", public="guest")
    later = copy.deepcopy(SITE)
    properties = later["properties"]["element"]["items"]["properties"]
    properties["label"] = {**TEXT, "x-sql": {"renamedFrom": "code"}}
    properties["secret_margin"] = {**TEXT, "x-sql": {"initial": "secret"}}
    del properties["code"]
    later["x-access"]["guest"]["element"]["hide"].append("secret_margin")
    root.do("PUT", "contracts/site", later)
    file = load(server, None, project)
    (change,) = Caller(server, None).do("GET", f"projects/{project}/contract")["changes"]
    assert change["names"] == {"columns": {"element": {"code": "label", "label": None}}}
    assert [json.loads(names) for (names,) in read(file, "SELECT names FROM _sharelite WHERE id>2")] == [
        change["names"]
    ]
    assert MARKER.encode() not in file.content


@pytest.mark.slow
def test_the_file_of_a_role_is_published_from_a_server_and_from_its_data(tmp_path: Path) -> None:  # I9, P32, P33
    role = ("--role", "contractor", "--set", "layers=walls", "--set", "roots=[]")
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        project = create_site(Caller(server, OWNER))
        # A snapshot changes the digest of the log in the file, so none may be made between the two runs.
        assert Caller(server, OWNER).status("GET", f"projects/{project}/db") == 200
        output_of("publish", project, tmp_path / "remote", "--url", server.url, "--token", OWNER, *role)
        assert "hides a part" in error_of(
            "publish", project, tmp_path / "no", "--url", server.url, "--token", "gus", *role
        )
    output_of("publish", project, tmp_path / "local", "--data", tmp_path / "data", *role)
    remote, local = (
        {file.name: file.read_bytes() for file in (tmp_path / each).iterdir()} for each in ("remote", "local")
    )
    assert remote == local
    latest = json.loads(local["latest.json"])
    content = local[latest["url"]]
    hash = SnapshotHash()
    hash.update(content)
    assert (latest["hash"], latest["size"], latest["role"]) == (hash.hexdigest(), len(content), "contractor")
    assert ids(httpx.Response(200, content=content), "element") == ["roof", "wall"]
    assert MARKER.encode() not in b"".join(local.values())
    assert list((tmp_path / "data" / "scopes").iterdir()) == []


def test_a_follower_serves_the_file_of_a_scope(tmp_path: Path) -> None:  # P33
    with in_process_cluster(tmp_path) as cluster:
        project = cluster.project(contract=SITE)
        version = Caller(cluster["a"], None).do("POST", f"projects/{project}/mutations", {"changes": ROWS})["version"]
        file = cluster["b"].http.get(
            f"/v1/projects/{project}/db?role=guest", headers={"sharelite-at-least": str(version)}
        )
    assert (ids(file, "element"), int(file.headers["sharelite-version"])) == (["pipe", "roof", "wall"], version)
