"""The command line and the Python driver with workspaces, titles, members and links."""

from __future__ import annotations

import asyncio
import json
import secrets
import time
from collections.abc import Iterator
from contextlib import aclosing, closing
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy
from click.testing import CliRunner

import sharelite
from sharelite.__main__ import sharelite as command_line
from sharelite.cli.remote_server import RemoteServer
from sharelite.cli.shell import Shell, completions
from tests.support.building_site import SITE
from tests.support.command_line import error_of, output_of
from tests.support.foreign_databases import create_database
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("keys") / "keys.json"


def token(keys: Path, user: str, *grants: str) -> str:
    return output_of("token", "--key", keys, "--create", "--user", user, *grants).strip()


@pytest.fixture(scope="module")
def server(keys: Path) -> Iterator[ServerThread]:
    admin = token(keys, "root", "--admin", "--name", "Ada")
    with ServerThread(keys.with_name("data"), keys=keys, token=admin) as serving:
        assert serving.http.put("/v1/contracts/notes", json=NOTES).status_code == 201
        yield serving


@pytest.fixture
def acme(server: ServerThread, monkeypatch: pytest.MonkeyPatch) -> str:
    """A new workspace. Commands run as the operator."""
    monkeypatch.setenv("SHARELITE_URL", server.url)
    monkeypatch.setenv("SHARELITE_TOKEN", server.token)
    return f"acme-{secrets.token_hex(4)}"


def create(*arguments: str) -> str:
    return output_of("projects", "create", "--contract", "notes", *arguments).strip()


def shown(project: str, *members: str) -> tuple[Any, ...]:
    found = json.loads(output_of("projects", "show", project))
    return tuple([found[member] for member in members])


def address(server: ServerThread, project: str, token: str) -> str:
    return f"sharelite://{token}@127.0.0.1:{server.port}/{project}"


def test_a_project_is_found_by_its_id_or_by_workspace_and_name(acme: str) -> None:  # D10
    ours = create(f"{acme}/Plan & co")
    theirs = create("Plan & co", "--workspace", f"{acme}-2")
    assert shown(f"{acme}/plan & CO", "id") == shown(ours, "id") == (ours,)
    assert shown(f"{acme}-2/Plan & co", "id") == (theirs,)
    assert "no project 'Plan & co' in the workspace 'default'" in error_of("projects", "show", "Plan & co")
    assert "lowercase letters" in error_of("projects", "show", "../Plan")


def test_lists_are_searched_sorted_and_read_to_the_last_page(acme: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.cli.remote_server.PAGE_SIZE", 2)
    for title in ("Port b", "Road", "Port a"):
        create("--workspace", acme, "--title", title)

    def titles(*options: str) -> list[str]:
        listed = output_of("projects", "list", "--json", "--workspace", acme, *options)
        return [each["title"] for each in json.loads(listed)]

    assert titles("--sort", "title", "--reverse") == ["Road", "Port b", "Port a"]
    assert titles("--search", "PORT", "--sort", "title") == ["Port a", "Port b"]
    assert "Port a" in output_of("projects", "list") and "Port a" in output_of("sql", "-c", ".projects")


def test_title_name_metadata_and_public_are_changed_separately(acme: str) -> None:
    id = create(f"{acme}/plan", "--title", "A/B?", "--meta", '{"a": 1}')
    output_of("projects", "set", id, "--public", "--name", "next")
    assert shown(f"{acme}/next", "title", "meta", "public") == ("A/B?", {"a": 1}, True)
    output_of("projects", "set", id, "--private", "--no-name", "--title", "C", "--meta", "{}")
    assert shown(id, "title", "name", "meta", "public") == ("C", None, {}, False)


def test_a_copy_stays_in_its_workspace_unless_another_is_given(acme: str) -> None:
    create(f"{acme}/plan", "--title", "Harbour")
    fork = output_of("projects", "fork", f"{acme}/plan", "b").strip()
    copy = output_of("projects", "fork", f"{acme}/plan", "--workspace", f"{acme}-2").strip()
    assert shown(fork, "workspace", "name") == (acme, "b")
    assert shown(copy, "workspace", "name", "title") == (f"{acme}-2", None, "Harbour")
    output_of("sql", fork, "INSERT INTO note(id) VALUES ('a')")
    output_of("history", "merge", f"{acme}/plan", f"{acme}/b")
    log = output_of("history", "log", f"{acme}/plan")
    assert "from b, version" in log and "Ada <root>" in log
    assert "Ada <root>" in output_of("history", "diff", fork, "1")
    output_of("projects", "delete", fork, "--yes")
    assert f"from {fork}, version" in output_of("history", "log", f"{acme}/plan")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("projects create", "NAME or a --title"),
        ("projects create a/plan --workspace b", "disagree"),
        ("projects create plan --meta [1]", "JSON object"),
        ("projects set plan", "nothing to change"),
        ("workspaces set a --quota bytes=much", "bytes=10GiB"),
        ("links revoke plan link.a.secret", "not its token"),
    ],
)
def test_invalid_options_are_explained(arguments: str, message: str) -> None:
    result = CliRunner().invoke(command_line, arguments.split())
    assert result.exit_code == 2 and message in result.output


def test_a_project_without_a_name_is_imported_exported_and_published(
    acme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    title = "[/b] " + "港" * 200
    file = create_database(tmp_path / "a.db", "CREATE TABLE t(a INTEGER PRIMARY KEY)")
    id = output_of("import", file, "--workspace", acme, "--title", title).strip()
    assert shown(id, "workspace", "title", "name") == (acme, title, None)
    exported = Path(output_of("export", id).strip())
    assert exported.is_file() and exported.name.startswith("[b] 港") and exported.name.endswith("港-1.db")
    output_of("publish", id, "site")
    assert json.loads((tmp_path / "site/latest.json").read_bytes())["title"] == title


def test_contract_push_shows_titles_and_workspaces(acme: str, tmp_path: Path) -> None:
    file = tmp_path / f"{acme}.schema.json"
    file.write_text(json.dumps(NOTES))
    output_of("contract", "push", file)
    output_of("projects", "create", f"{acme}/plan", "--title", "Harbour", "--contract", acme)
    id = output_of("projects", "create", "--workspace", acme, "--title", "Road", "--contract", acme).strip()
    file.write_text(json.dumps(NOTES).replace('"text"', '"body"'))
    planned = output_of("contract", "push", file, "--dry-run")
    assert f"Harbour ({acme}/plan)" in planned and f"Road ({id})" in planned


@pytest.mark.parametrize("user", ["https://login.example/bob?a#b", ".."])
def test_members_are_added_listed_and_removed(acme: str, keys: Path, user: str) -> None:
    plan = create(f"{acme}/plan")
    read = ("sql", f"{acme}/plan", "SELECT 1", "--token", token(keys, user))
    for removal in (("members", "remove", plan, user), ("workspaces", "remove-member", acme, user)):
        output_of("members", "set", f"{acme}/plan", user, "reader", "--name", "Bob Li")
        assert output_of("members", "list", plan).splitlines()[1].split()[:4] == [user, "Bob", "Li", "reader"]
        output_of(*read)
        output_of(*removal)
        assert "there is no project" in error_of(*read)
    assert json.loads(output_of("members", "list", plan, "--json")) == []


def test_a_link_opens_its_project_by_id_until_it_is_revoked(server: ServerThread, acme: str) -> None:  # D10
    plan = create(f"{acme}/plan")
    link = output_of("links", "create", f"{acme}/plan", "--role", "editor", "--expires", "1h").strip()
    output_of("sql", plan, "INSERT INTO note(id) VALUES ('a')", "--token", link)
    assert "1 of note" in output_of("history", "log", plan, "--token", link)
    assert "use its id" in error_of("export", f"{acme}/plan", "--token", link)
    with pytest.raises(sharelite.OperationalError, match="use its id"):
        sharelite.connect(address(server, f"{acme}/plan", link))

    async def first() -> int:
        async with aclosing(sharelite.feed(address(server, plan, link), after=1)) as commits:
            return (await asyncio.wait_for(anext(commits), TIMEOUT)).version

    assert asyncio.run(first()) == 2
    (listed,) = json.loads(output_of("links", "list", plan, "--json"))
    assert 0 < listed["expires"] / 1000 - time.time() <= 3600 and listed["id"] in output_of("links", "list", plan)
    output_of("links", "revoke", plan, listed["id"])
    assert "valid token" in error_of("sql", plan, "SELECT 1", "--token", link)


def test_a_public_project_is_read_by_its_id_without_a_token(
    server: ServerThread, acme: str, monkeypatch: pytest.MonkeyPatch
) -> None:  # D10
    plan = create(f"{acme}/plan", "--public")
    monkeypatch.delenv("SHARELITE_TOKEN")
    assert output_of("sql", plan, "SELECT 7 AS n").split() == ["n", "7"]
    assert "use its id" in error_of("sql", f"{acme}/plan", "SELECT 7")


def test_a_workspace_is_listed_configured_and_deleted(acme: str) -> None:
    plan = create(f"{acme}/plan")
    assert acme in output_of("workspaces", "list")
    output_of("workspaces", "set", acme, "--retention-days", "90")
    usage = output_of("workspaces", "show", acme)
    assert "after 90 days" in usage and usage.splitlines()[1].split()[:2] == ["projects", "1"]
    output_of("workspaces", "set", acme, "--keep-history")
    assert "All history is kept" in output_of("workspaces", "show", acme)
    declined = CliRunner().invoke(command_line, ["workspaces", "delete", acme], input="n\n")
    assert "and its 1 project?" in declined.output and shown(plan, "id") == (plan,)
    output_of("workspaces", "delete", acme, "--yes")
    assert "does not exist" in error_of("projects", "show", plan)


def test_quotas_are_set_shown_and_reset(acme: str) -> None:
    create(f"{acme}/a")
    output_of("workspaces", "set", acme, "--quota", "projects=1", "--quota", "bytes=2GiB")
    rows = {row[0]: row[1:] for row in map(str.split, output_of("workspaces", "show", acme).splitlines())}
    assert rows["projects"] == ["1", "1"] and rows["bytes"][1] == "2,147,483,648"
    assert "quota" in error_of("projects", "create", f"{acme}/b")
    output_of("workspaces", "set", acme, "--quota", "projects=default")
    create(f"{acme}/b")
    assert json.loads(output_of("workspaces", "show", acme, "--json"))["quotas"]["bytes"] == 2 << 30


def test_names_in_ha_statements_are_in_the_workspace_of_the_connection(server: ServerThread, acme: str) -> None:  # D11
    plan = create(f"{acme}/plan")
    with closing(sharelite.connect(address(server, plan, server.token), timeout=TIMEOUT, autocommit=True)) as ann:
        for name, table in (("b", "ours"), (f"{acme}-2/b", "theirs")):
            ann.execute("HA CREATE DB ?", (name,))
            ann.execute(f"HA USE '{name}'; CREATE TABLE {table}(id INTEGER PRIMARY KEY)")
        assert ann.execute(f"HA USE {acme}/b; SELECT * FROM ours").fetchall() == []
        ann.execute(f"HA USE '{acme}-2/b'")
        assert ann.execute("HA USE b; SELECT * FROM theirs").fetchall() == []
        with pytest.raises(sharelite.ProgrammingError, match=f"'plan' does not exist in the workspace '{acme}-2'"):
            ann.execute("HA USE plan")


def test_the_dialect_connects_to_a_project_in_a_workspace(server: ServerThread, acme: str) -> None:  # D10
    create(f"{acme}/Plan")
    engine = sqlalchemy.create_engine(address(server, f"{acme}/Plan", f":{server.token}"))
    assert sqlalchemy.inspect(engine).get_table_names() == ["note"]
    engine.dispose()


def test_the_prompt_stays_in_its_workspace_and_completes_names(server: ServerThread, acme: str) -> None:  # D11
    create(f"{acme}/plan")
    with RemoteServer(server.url, server.token) as http:
        with closing(Shell(http, server.url, server.token, print, "csv")) as shell:
            assert completions(f".use {acme}/p", [], shell.project_names)[1] == [f"{acme}/plan"]
            for line in (f".use {acme}/plan", "HA CREATE DB 'Plan B';", "HA USE 'Plan B';"):
                shell.run(line)
            assert shell.prompt == f"{acme}/Plan B> "
            assert completions("ha use 'plan ", [], shell.project_names) == ("plan ", ["Plan B"])


def create_site(workspace: str, folder: Path, *options: str) -> str:
    file = folder / "site.json"
    file.write_text(json.dumps(SITE))
    return output_of("projects", "create", f"{workspace}/site", "--contract", file, *options).strip()


def test_members_links_and_the_public_get_roles_of_the_contract(acme: str, tmp_path: Path) -> None:  # P30
    site = create_site(acme, tmp_path, "--public-role", "guest")
    contractor = ("contractor", "--set", "layers=walls", "--set", "layers=pipes", "--set", "roots=[]")
    output_of("members", "set", site, "eva", *contractor)
    output_of("members", "set", site, "gus", '{"layer": {"read": true}}')
    output_of("links", "create", site, "--role", *contractor)
    for command in ("members", "links"):
        assert 'contractor layers=["walls","pipes"] roots=[]' in output_of(command, "list", site)
    assert "custom" in output_of("members", "list", site)
    assert error_of("members", "set", site, "eva", *contractor[:-2]).count("needs this parameter") == 1
    assert "Add --set roots=VALUE" in error_of("links", "create", site, "--role", *contractor[:-2])
    wrong_type = error_of("members", "set", site, "eva", *contractor, "--set", "layers=3")
    assert "/parameters/layers: must be a string" in wrong_type
    assert shown(site, "public") == ("guest",)
    output_of("projects", "set", site, "--public-role", "inspector")
    assert shown(site, "public") == ("inspector",)


def test_sql_tells_a_role_that_hides_something_what_to_do(
    server: ServerThread, acme: str, keys: Path, tmp_path: Path
) -> None:  # P31
    site = create_site(acme, tmp_path)
    guest = token(keys, "gus", "--workspace", acme, "--role", "guest")
    advice = "the role guest hides a part of it; open it with `openStore`"
    with pytest.raises(sharelite.Error, match=advice):
        sharelite.connect(address(server, f"{acme}/site", guest)).execute("SELECT 1")
    assert advice in error_of("sql", site, "--token", guest, "SELECT 1")
    listed = output_of("projects", "--token", guest, "list")
    assert site in listed and "None" not in listed
