"""The examples of the documentation work."""

from __future__ import annotations

import json
import os
import re
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner
from websockets.sync.client import connect

import sharelite as driver
from sharelite.__main__ import sharelite
from sharelite.cli.remote_server import RemoteServer
from sharelite.cli.shell import Shell, is_command
from tests.support.foreign_databases import create_database
from tests.support.nginx_proxy import documented_proxy
from tests.support.project_assets import LAYERS, AssetFiles
from tests.support.sample_files import write_files
from tests.support.server_process import ExampleServer, RunningServer
from tests.support.server_thread import ServerThread

ROOT = Path(__file__).resolve().parents[2]
#: Joined, because later pages build on the examples of earlier ones.
README = "\n".join((ROOT / f"docs/{page}.md").read_text() for page in ("first-steps", "projects", "operating"))
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)

#: Lines that the test does not run: installation, servers, and commands for example hosts.
NOT_RUN = re.compile(r"make |\. |sharelite (?:serve|demo|backup|restore)|sharelite cluster --url|#")


def fences(kind: str, text: str = README) -> list[str]:
    return [body for name, body in FENCE.findall(text) if name == kind]


ASSETS_SAMPLE = next(block for block in fences("python") if "open_assets" in block)


def test_the_samples_are_the_files_of_the_examples() -> None:
    assert fences("html") == [(ROOT / "examples/hello.html").read_text()]
    assert fences("python") == [ASSETS_SAMPLE, (ROOT / "examples/restore_snapshot.py").read_text()]
    assert fences("python", (ROOT / "docs/embedding.md").read_text())[0] == (ROOT / "examples/server.py").read_text()


def test_the_readme_shows_the_output_of_help() -> None:
    printed = CliRunner().invoke(sharelite, ["--help"], prog_name="sharelite", terminal_width=100).output
    assert [f"$ sharelite --help\n{printed}"] == fences("text")


def test_the_sample_server_serves_its_page_and_calls_its_function(tmp_path: Path) -> None:
    with ExampleServer(tmp_path / "data") as server:
        status, page = server.request("GET", "/examples/hello.html")
        assert status == 200 and b"openStore" in page
        project = server.create("Hello", "todo")
        rows = [["i", "todo", [name], {"title": name}] for name in ("a", "b")]
        assert server.request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})[0] == 200
        assert server.request("POST", f"/v1/projects/{project}/mutations", {"call": "tick all"}) == (
            200,
            {"version": 3},
        )
        commits = server.request("GET", f"/v1/projects/{project}/commits?after=2")[1]["commits"]
        ticked = [{"done": 1}, {"done": None}]
        assert [change[2:] for change in commits[0]["changes"]] == [[["a"], *ticked], [["b"], *ticked]]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    data = tmp_path_factory.mktemp("readme") / "data"
    with RunningServer(data, "--contracts", str(ROOT / "contracts")) as running:
        yield running


def shell(server: RunningServer, line: str) -> subprocess.CompletedProcess[str]:
    """Run one line of a page in the folder beside the data, with this server instead of the page's."""
    for shown in ("http://127.0.0.1:8080", "localhost:8080"):
        line = line.replace(shown, server.url)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    mine = {**os.environ, "SHARELITE_URL": server.url, "PATH": path}
    return subprocess.run(
        line, shell=True, cwd=server.data.parent, env=mine, capture_output=True, text=True, timeout=120
    )


def lines(text: str) -> list[str]:
    """The commands of the page's shell blocks."""
    return [line for block in fences("sh", text) for line in block.splitlines() if line.strip()]


def ready_for_the_readme(server: RunningServer) -> str:
    """Create the files and projects that the examples use. Returns the id of one project."""
    folder = server.data.parent
    with sqlite3.connect(folder / "places.db") as file:
        file.execute("CREATE TABLE place(id INTEGER PRIMARY KEY, name TEXT)")
        file.execute("INSERT INTO place(name) VALUES ('Here')")
    file.close()
    (folder / "cities.csv").write_text("id,name,position.lon,position.lat\n1,Rome,12.5,41.9\n")
    server.create("plan", "annotation")
    return server.create("Harbour plan", "todo")


def test_the_commands_of_the_readme_work(server: RunningServer) -> None:
    harbour = ready_for_the_readme(server)
    replies: dict[str, str] = {}
    for line in lines(README):
        if NOT_RUN.match(line):
            continue
        done = shell(server, re.sub(r"\bID\b", harbour, line).removesuffix("&"))
        rejected = "# rejected" in line
        assert done.returncode == rejected and "Traceback" not in done.stderr, (line, done.stdout, done.stderr)
        replies[line] = done.stdout + done.stderr
    (first, rejection) = [out for line, out in replies.items() if "sql Hello" in line]
    assert "Milk" in first and "title" in rejection
    (address,) = [json.loads(out) for line, out in replies.items() if line.startswith("curl") and "/snapshot" in line]
    assert address["url"].startswith(f"/v1/snapshots/{harbour}/")
    folder = server.data.parent
    with sqlite3.connect(folder / "hello.db") as file:
        assert file.execute("SELECT id, title FROM todo").fetchall() == [("t1", "Milk")]
    file.close()
    assert {"a.toml", "b.toml", "c.toml", "d.toml", "cluster.key"} <= {
        path.name for path in (folder / "nodes").iterdir()
    }


@pytest.mark.slow
def test_the_sample_for_assets_adds_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    house = AssetFiles({"house.gltf": b"{}", "wall.png": b"wall"})
    write_files(tmp_path / "house", house.files)
    monkeypatch.chdir(tmp_path)
    with ServerThread(tmp_path / "data") as server:
        address = f"sharelite://127.0.0.1:{server.port}/{server.project(contract=LAYERS)}"
        with closing(driver.connect(address)) as plan:
            plan.execute("INSERT INTO layer(id) VALUES ('house')")
            plan.commit()

            exec(re.sub('sharelite://[^"]+', address, ASSETS_SAMPLE), {"sharelite": driver, "plan": plan})

            assert plan.execute("SELECT model FROM layer").fetchall() == [(house.ref,)]


def test_the_documented_nginx_proxies_files_and_websockets(server: RunningServer, tmp_path: Path) -> None:
    (location,) = [block for block in fences("nginx") if block.startswith("location / ")]
    large = create_database(tmp_path / "large.db", "CREATE TABLE t(a); INSERT INTO t VALUES (zeroblob(2000000))")
    load = [sys.executable, "-m", "sharelite", "import", str(large), "--url"]
    with documented_proxy(location, server.url, tmp_path / "nginx") as proxy:
        subprocess.run([*load, proxy], check=True, timeout=60)
        project = f"{proxy}/v1/projects/{server.create('live', 'todo')}"
        only = json.dumps({"todo": {"title": ["墙" * 100] * 26}}, ensure_ascii=False)
        assert httpx.get(f"{project}/db", params={"only": only}, timeout=60).status_code == 200
        address = f"{project.replace('http', 'ws')}/live"
        with connect(address) as socket:
            socket.send(json.dumps({"type": "hello", "protocol": 1, "client": "a" * 32, "cursor": None}))
            assert json.loads(socket.recv(60))["type"] == "welcome"
    with documented_proxy(location.replace("client_max_body_size 32m;", ""), server.url, tmp_path / "usual") as proxy:
        began = time.monotonic()
        rejected = subprocess.run([*load, proxy, "--name", "b"], capture_output=True, text=True, timeout=60)
        assert rejected.returncode == 1 and "nginx: client_max_body_size" in rejected.stderr
        assert time.monotonic() - began < 15, "it is not tried again"


def test_the_request_of_the_readme_is_answered(server: RunningServer) -> None:
    (address, body) = next(block for block in fences("json") if block.startswith("POST")).split("\n", 1)
    project = server.create("request", "todo")
    milk = ["i", "todo", ["m"], {"title": "milk"}]
    assert server.request("POST", f"/v1/projects/{project}/mutations", {"changes": [milk]})[0] == 200
    path = address.split()[1].replace("{id}", project)
    status, answer = server.request("POST", path, json.loads(body))
    assert status == 200 and answer["results"][0]["affected"] == 1 and answer["results"][1]["rows"] == [[1]]


def test_the_search_example_of_the_readme_works(server: RunningServer) -> None:  # T2
    (address, answer) = next(block for block in fences("json") if block.startswith("GET")).split("\n", 1)
    project = server.create("search", "annotation")
    places = {"h": ("The harbour of Oslo", 10.7, 59.9), "r": ("Rome", 12.5, 41.9), "t": ("Turku", 22.3, 60.5)}
    changes = [
        ["i", "annotation", [id], {"name": name, "position.lon": lon, "position.lat": lat}]
        for id, (name, lon, lat) in places.items()
    ]
    assert server.request("POST", f"/v1/projects/{project}/mutations", {"changes": changes})[0] == 200
    assert server.request("GET", address.split()[1].replace("{id}", project)) == (200, json.loads(answer))


def test_the_shell_session_matches_the_readme(server: RunningServer) -> None:
    """Each prompt and each response is what the shell prints."""
    (talk,) = fences("console")
    with RemoteServer(server.url, None) as http:
        replies: list[str] = []
        prompt = Shell(http, server.url, None, lambda text: replies.extend(text.splitlines()), "table")
        shown = ""
        pending = ""
        for line in talk.splitlines():
            if (typed := re.match(r"([\w ]+\*?|   \.\.\.)> (.*)", line)) is None:
                assert (
                    re.sub(r"[0-9a-f]{32}", "ID", replies.pop(0)).rstrip()
                    == re.sub(r"[0-9a-f]{32}", "ID", line).rstrip()
                )
                continue
            assert replies == [] and (pending != "" if typed[1].strip() == "..." else f"{typed[1]}> " == prompt.prompt)
            pending += typed[2] + "\n"
            if is_command(pending) or sqlite3.complete_statement(pending):
                prompt.run(pending.rstrip("\n"))
                shown = shown + pending
                pending = ""
        assert prompt.finished and "CREATE TABLE" in shown
        prompt.close()
