"""`sharelite contract` on a real server (SPEC C)."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from sharelite.cli.commands.contract import contract
from tests.support.building_site import SITE
from tests.support.contract_files import CONTRACTS, bad, one_table
from tests.support.server_thread import ServerThread

TEXT = {"type": "string"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("contracts") / "data") as running:
        yield running


def run(server: ServerThread | None, *arguments: str | Path) -> Result:
    url = ["--url", server.url] if server else []
    return CliRunner().invoke(contract, [*url, *map(str, arguments)])


def output_of(done: Result) -> str:
    assert done.exit_code == 0, (done.output, done.exception)
    return done.output


def write(folder: Path, name: str, document: Any) -> Path:
    path = folder / f"{name}.schema.json"
    path.write_text(json.dumps(document))
    return path


def test_contract_check_lists_the_tables() -> None:
    output = output_of(run(None, "check", *sorted(CONTRACTS.glob("*.schema.json"))))
    assert "route.points: 8 columns, key _parent.id, id" in output
    assert "scene: 21 columns, single row" in output


def test_check_exits_with_1_and_locates_the_errors_of_every_file(tmp_path: Path) -> None:  # C1
    wrong = [write(tmp_path, name, bad(name)["contract"]) for name in ("dot-in-a-name", "look-behind")]
    done = run(None, "check", *wrong, CONTRACTS / "todo.schema.json")
    assert done.exit_code == 1
    for path, place in zip(wrong, ("a.b", "a/pattern"), strict=True):
        assert f"{path}: /properties/t/items/properties/{place}: " in done.output
    assert "todo: " in done.output


def test_contract_push_and_pull_return_the_same_document(server: ServerThread, tmp_path: Path) -> None:
    path = CONTRACTS / "whiteboard.schema.json"
    assert "whiteboard: version 1\n" in output_of(run(server, "push", path))
    assert "whiteboard: version 1\n" in output_of(run(server, "push", path))
    output_of(run(server, "pull", "whiteboard", "-o", tmp_path / "pulled.schema.json"))
    assert json.loads((tmp_path / "pulled.schema.json").read_text()) == json.loads(path.read_text())


def project(server: ServerThread, name: str, *changes: Any) -> str:
    """A project with the contract of the same name."""
    made: str = server.http.post("/v1/projects", json={"name": name, "contract": name}).json()["id"]
    answer = server.http.post(f"/v1/projects/{made}/mutations", json={"changes": changes})
    assert answer.status_code == 200, answer.text
    return made


@pytest.mark.slow
def test_push_upgrades_projects_that_lose_nothing(server: ServerThread, tmp_path: Path) -> None:  # C7, C12
    output_of(run(server, "push", write(tmp_path, "grows", one_table({"height": TEXT, "unused": TEXT}))))
    made = project(server, "grows", ["i", "t", ["a"], {"height": "3.2"}])
    file = write(tmp_path, "grows", one_table({"size": {"type": "number", "x-sql": {"renamedFrom": "height"}}}))
    assert "1 project can be upgraded:\n  grows" in output_of(run(server, "push", file, "--dry-run"))
    assert "1 project upgraded:\n  grows" in output_of(run(server, "push", file))
    answer = server.http.post(f"/v1/projects/{made}/sql", json={"statements": ["SELECT * FROM t"]})
    assert answer.json()["results"][0]["rows"] == [["a", 3.2]]


@pytest.mark.slow
def test_push_stops_before_values_are_lost(server: ServerThread, tmp_path: Path) -> None:  # C10, C12
    output_of(run(server, "push", write(tmp_path, "plan", one_table({"height": TEXT}))))
    made = project(server, "plan", ["i", "t", ["a"], {"height": "3.2"}], ["i", "t", ["b"], {"height": "high"}])
    file = write(tmp_path, "plan", one_table({"height": {"type": "number"}}))
    stopped = run(server, "push", file)
    assert (stopped.exit_code, stopped.output.splitlines()[1:]) == (1, [
        "  convert t.height from string to number",
        "1 project would lose values:",
        "  plan",
        "    t.height: 1 value cannot be converted to number",
        "      t b/height: 'high' cannot be converted to number",
        "Nothing was changed.",
        "To go on and lose these values:",
        f"  sharelite contract --url {server.url} push {file} --yes",
    ])  # fmt: skip
    assert server.http.get("/v1/contracts/plan").json()["version"] == 1
    assert """sharelite sql plan --at 2 'SELECT * FROM "t"'""" in output_of(run(server, "push", file, "--yes"))
    statements = ["SELECT id, height FROM t ORDER BY id"]
    found = [server.http.post(f"/v1/projects/{made}/sql", json={"statements": statements, "at": at}) for at in (2, 3)]
    assert [each.json()["results"][0]["rows"] for each in found] == [
        [["a", "3.2"], ["b", "high"]], [["a", 3.2], ["b", None]],
    ]  # fmt: skip


@pytest.mark.slow
def test_push_names_the_rows_that_violate_the_contract(server: ServerThread, tmp_path: Path) -> None:  # C9
    output_of(run(server, "push", write(tmp_path, "strict", one_table({"a": TEXT}))))
    project(server, "strict", ["i", "t", ["k"], {}])
    file = write(tmp_path, "strict", one_table({"a": TEXT}, required=["id", "a"]))
    for options in ((), ("--yes",), ("--dry-run",)):
        stopped = run(server, "push", file, *options)
        assert stopped.exit_code == 1
        assert "      t k/a: " in stopped.output and "project upgraded" not in stopped.output
    report = json.loads(run(server, "push", file, "--json").output)
    assert (report["pushed"], report["projects"][0]["errors"][0]["key"]) == (False, ["k"])


def test_push_lists_what_changes_and_the_rows_of_a_removed_table(server: ServerThread, tmp_path: Path) -> None:  # C10
    before = one_table({"a": TEXT, "b": TEXT})
    before["properties"]["old"] = one_table({})["properties"]["t"]
    output_of(run(server, "push", write(tmp_path, "less", before)))
    project(server, "less", ["i", "old", ["k"], {}])
    after = one_table({"c": {**TEXT, "x-sql": {"renamedFrom": "a"}}, "d": TEXT})
    assert run(server, "push", write(tmp_path, "less", after)).output.splitlines()[1:9] == [
        "  rename t.a to c",
        "  remove t.b",
        "  add t.d",
        "  remove table old",
        "1 project would lose values:",
        "  less",
        "    old: 1 row cannot be kept",
        "      old k: the row cannot be kept",
    ]


def test_the_message_of_a_rejected_contract_is_printed(server: ServerThread, tmp_path: Path) -> None:  # C1
    for arguments in (["pull", "nothing"], ["push", write(tmp_path, "x", one_table({})), "--name", "a/b"]):
        done = run(server, *arguments)
        assert done.exit_code == 1 and str(done.exception), done.output
    invalid = run(server, "push", write(tmp_path, "y", bad("dot-in-a-name")["contract"]))
    assert "a name cannot contain a dot" in str(invalid.exception)


def rows_of_role(file: Path, role: str) -> dict[str, list[str]]:
    lines = output_of(run(None, "check", file, "--role", role)).splitlines()
    cells = [re.split(r"\s{2,}", line.strip()) for line in lines if line.startswith(" ")]
    return {table: others for table, *others in cells}


def test_check_shows_what_a_role_sees_and_writes(tmp_path: Path) -> None:  # P26
    file = write(tmp_path, "site", SITE)
    assert "  role contractor: reads a part, writes; parameters: layers, roots\n" in output_of(run(None, "check", file))
    rows = rows_of_role(file, "contractor")
    everything = "all visible properties; insert, delete"
    assert rows["element"] == ["layer = $layers", "secret_cost", "what it reads", everything]
    assert rows["element.checks"] == ["with their row", "-", "with their row", everything]
    assert rows["comment"][:3] == ["(element is readable and private = false) or author = $user", "-", "author = $user"]
    assert rows["secret_invoice"] == ["-", "the whole table", "-", "-"]
    assert rows_of_role(file, "inspector")["element"] == ["all rows", "-", "what it reads", "checks, status"]
    assert rows_of_role(file, "reader")["element.checks"] == ["with their row", "-", "-", "-"]


def test_check_warns_about_rules_without_failing(tmp_path: Path) -> None:
    file = write(tmp_path, "site", SITE)
    done = run(None, "check", file)
    assert done.exit_code == 0
    assert f"warning: {file}: /x-access/guest/layer/read/shown: no index finds these rows" in done.stderr


def test_check_locates_the_errors_in_rules_from_a_file(tmp_path: Path) -> None:  # P29
    file = write(tmp_path, "site", SITE)
    rules = write(tmp_path, "rules", {"element": {"read": {"position.x": {"min": 0, "max": "$east"}}}})
    assert rows_of_role(file, f"@{rules}")["element"][0] == "position.x >= 0 and position.x <= $east"
    wrong = run(None, "check", file, "--role", '{"elements": {"read": true}}')
    assert wrong.exit_code == 1 and "/role/elements: " in wrong.output
    assert "choose one of reader, editor, owner, guest" in str(run(None, "check", file, "--role", "gest").exception)


def test_push_names_projects_that_keep_looser_rules(server: ServerThread, tmp_path: Path) -> None:
    def push(cost: Any, guest: Any, *options: str) -> str:
        roles = {"guest": {"t": {"read": True, **guest}}, "auditor": {"*": {"read": True}}}
        file = write(tmp_path, "tighter", one_table({"cost": cost}) | {"x-access": roles})
        return run(server, "push", file, *options).output

    push(TEXT, {})
    project(server, "tighter", ["i", "t", ["a"], {"cost": "high"}])
    blocked = push(TEXT | {"maxLength": 2}, {"hide": ["cost"]}, "--yes")
    assert "1 project still has older rules, which may allow more until the upgrade:\n  tighter: guest\n" in blocked
    assert "older rules" not in push(TEXT | {"maxLength": 2}, {"write": True}, "--yes")
    assert "older rules" not in push(TEXT, {"hide": ["cost"]})
