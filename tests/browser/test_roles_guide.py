"""docs/roles.md is correct: its commands print what it shows, and its grants and scripts work."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

import pytest

from sharelite.access.auth import Identity
from tests.browser.conftest import Open
from tests.support.command_line import output_of
from tests.support.console_pages import ROOT, run_page
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller

PAGE = "docs/roles.md"
SCRIPT = """async (token) => {
  const { openStore } = await import('/client/sharelite.js');
  %s
  const ids = async (each) => (await each.query('SELECT id FROM element ORDER BY id')).map(({ id }) => id);
  const rights = ['element/wall/status', 'layer/walls/shown'].map((path) => store.canWrite(path));
  return [await ids(store), await ids(part), rights, store.get('element/wall')];
}"""


def samples(kind: str) -> list[str]:
    return re.findall(rf"^```{kind}\n(.*?)^```$", (ROOT / PAGE).read_text("utf-8"), re.MULTILINE | re.DOTALL)


@pytest.mark.slow
def test_the_guide_shows_what_its_commands_print(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # P26
    shown, printed = run_page(PAGE, "site.schema.json", tmp_path, monkeypatch)
    assert printed == shown


def test_the_claims_of_the_guide_are_valid() -> None:  # P30
    claims = [json.loads(line) for line in samples("jsonc")[0].replace("<id>", "a" * 32).splitlines()]
    users = [Identity(each.pop("sub"), **each) for each in claims]
    roles = [user.workspace_role("default") or user.project_role("a" * 32) for user in users]
    assert [role and role.name for role in roles] == ["contractor", "inspector", "custom"]


def test_the_grants_and_scripts_of_the_guide_work(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, open_window: Open
) -> None:  # P26, P30
    monkeypatch.chdir(tmp_path)
    (tmp_path / "site.schema.json").write_text(samples("json")[0])
    admin = output_of("token", "--key", "keys.json", "--create", "--user", "ada", "--admin").strip()
    with ServerThread(tmp_path / "data", keys=tmp_path / "keys.json", token=admin) as server:
        monkeypatch.setenv("SHARELITE_URL", server.url)
        monkeypatch.setenv("SHARELITE_TOKEN", admin)
        commands = re.findall(
            r"^(?:\$ )?sharelite (.*)$", "".join([samples("console")[1], *samples("sh")]), re.MULTILINE
        )
        printed = {command.split()[0]: output_of(*shlex.split(command)).strip() for command in commands}

        project = server.http.get("/v1/projects/name:Harbour").json()["id"]
        for token in (printed["links"], None):
            assert Caller(server, token).do("GET", f"projects/{project}")["role"] == "guest"
        published = b"".join(path.read_bytes() for path in (tmp_path / "public").rglob("*") if path.is_file())
        assert b"pipes" in published and b"vault" not in published and b"cost" not in published

        page = open_window(f"{server.url}/healthz")
        whole, selected, rights, wall = page.evaluate(SCRIPT % "".join(samples("js")), printed["token"])
        assert (whole, selected, rights) == (["roof", "wall"], ["roof", "wall"], [True, False])
        assert wall == {"id": "wall", "layer": "walls", "storey": 1, "status": "built"}
