"""The command line: output, errors, and a real server process from start to shutdown."""

from __future__ import annotations

import json
import os
import resource
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

import httpx
import jwt
import pytest
from click.testing import CliRunner, Result

from sharelite.__main__ import COMMANDS, sharelite
from sharelite.cli.command_failed import CommandFailed
from sharelite.cli.server_setup import bind_socket, raise_file_limit, start_listening
from sharelite.common.errors import ShareliteError
from tests.support.foreign_databases import create_database
from tests.support.free_ports import free_port
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.server_thread import NOTES, ServerThread


def run(*arguments: str, **environment: str) -> Result:
    return CliRunner().invoke(sharelite, arguments, env=environment, catch_exceptions=True)


def error_of(*arguments: str) -> str:
    """The one-sentence error message of a command that fails."""
    done = subprocess.run([sys.executable, "-m", "sharelite", *arguments], capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "Traceback" not in done.stderr, done.stderr
    return done.stderr


@pytest.mark.parametrize("command", COMMANDS)
def test_the_help_of_every_command_has_examples(command: str) -> None:
    result = run(command, "--help")
    assert result.exit_code == 0 and "Examples:" in result.output and f"sharelite {command}" in result.output


def test_help_names_every_command() -> None:
    result = run("--help").output
    assert [command for command in COMMANDS if f"  {command} " not in result] == []


def test_a_server_starts_at_its_printed_url_and_stops_cleanly(tmp_path: Path) -> None:
    with RunningServer(tmp_path / "data") as server:
        assert f"at {server.url}" in server.log.read_text()
        assert server.process
        server.process.send_signal(signal.SIGTERM)
        assert server.process.wait(TIMEOUT) == 0
    log = server.log.read_text()
    assert "Traceback" not in log
    assert "Authentication is disabled: every client has owner access." in log
    lines = [json.loads(line) for line in log.splitlines() if line.startswith("{")]
    assert [line["path"] for line in lines if line["message"] == "request"] == []


def test_a_used_port_is_reported(tmp_path: Path) -> None:  # W16
    with socket.create_server(("127.0.0.1", 0)) as taken:
        message = error_of("serve", str(tmp_path), "--port", str(taken.getsockname()[1]))
    assert "Address already in use" in message and "--port" in message


def test_one_of_two_servers_on_a_port_reports_that_it_is_used() -> None:  # W16
    with bind_socket("127.0.0.1", 0) as one, bind_socket("127.0.0.1", one.getsockname()[1]) as other:
        start_listening(one)
        with pytest.raises(CommandFailed, match="Address already in use; choose another --port"):
            start_listening(other)


def test_a_data_directory_in_use_is_reported_with_its_process(tmp_path: Path) -> None:  # L16
    with RunningServer(tmp_path / "data") as server:
        message = error_of("serve", str(tmp_path / "data"), "--port", "0")
    assert f"is in use by another server (process {server.pid})" in message


def test_an_impossible_data_directory_is_reported(tmp_path: Path) -> None:  # W16
    (tmp_path / "file").write_text("")
    assert "Not a directory" in error_of("serve", str(tmp_path / "file" / "data"), "--port", "0")


#: Root can write anywhere, unless it has dropped that capability.
UNPRIVILEGED = ["setpriv", "--bounding-set", "-dac_override"] if os.geteuid() == 0 else []


def test_unwritable_files_are_named(tmp_path: Path) -> None:  # L9, W16
    data = tmp_path / "data"
    with RunningServer(data) as server:
        project = server.create("plan", NOTES)
        server.stop()
        (data / "projects" / project / "log.db").chmod(0o444)
        server.command[:0] = UNPRIVILEGED
        server.start()
        change = {"changes": [["i", "note", ["a"], {}]]}
        for answer in (
            server.request("POST", f"/v1/projects/{project}/mutations", change),
            server.request("GET", "/readyz"),
        ):
            assert answer[0] == 503 and f"projects/{project}/log.db is not writable" in str(answer[1])
    for path in (data / "catalog").glob("*.db"):
        path.chmod(0o444)
    command = [*UNPRIVILEGED, sys.executable, "-m", "sharelite", "serve", str(data), "--port", "0"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "Traceback" not in done.stderr
    assert f"{data}: catalog/data.db is not writable" in done.stderr


def test_without_keys_the_server_listens_on_loopback_only(tmp_path: Path) -> None:  # P14
    assert "requires --keys" in error_of("serve", str(tmp_path), "--host", "0.0.0.0", "--port", "0")


def test_an_invalid_key_file_is_reported(tmp_path: Path) -> None:  # W16
    (tmp_path / "keys.json").write_text('{"keys": [{"kid": "k", "alg": "HS256", "secret": "c2hvcnQ"}]}')
    message = error_of("serve", str(tmp_path / "data"), "--keys", str(tmp_path / "keys.json"), "--port", "0")
    assert "32 bytes" in message and "c2hvcnQ" not in message
    (tmp_path / "keys.json").write_bytes(b"\xff secret")
    message = error_of("serve", str(tmp_path / "data"), "--keys", str(tmp_path / "keys.json"), "--port", "0")
    assert "keys.json: not valid JSON" in message and "sharelite token --help" in message


def test_an_invalid_contract_is_reported_with_file_and_pointer(tmp_path: Path) -> None:  # C7
    (tmp_path / "bad.schema.json").write_text('{"type": "object", "properties": {"_t": {"type": "array"}}}')
    message = error_of("serve", str(tmp_path / "data"), "--contracts", str(tmp_path), "--port", "0")
    assert "bad.schema.json" in message and "/properties/_t" in message


def test_a_token_from_the_command_line_is_accepted(tmp_path: Path) -> None:  # P1
    keys = tmp_path / "keys.json"
    rights = ("--user", "ada", "--workspace", "default", "--role", "reader", "--expires", "5m")
    created = run("token", "--key", str(keys), "--create", *rights)
    assert created.exit_code == 0, created.output
    assert stat.S_IMODE(keys.stat().st_mode) == 0o600
    token = created.stdout.strip()
    with RunningServer(tmp_path / "data", "--keys", str(keys)) as server:
        headers = {"authorization": f"Bearer {token}"}
        assert server.request("GET", "/v1/projects", headers=headers) == (200, {"projects": [], "next": None})
        assert server.request("GET", "/v1/projects")[0] == 401
        body = {"name": "a-1", "contract": NOTES}
        assert server.request("POST", "/v1/projects", body, headers)[0] == 403
    assert token.split(".")[1] not in server.log.read_text()


def token_for_acme(folder: Path, *options: str) -> Result:
    return run(
        "token", "--key", str(folder / "keys.json"), "--create", "--user", "eva", "--workspace", "acme", *options
    )


@pytest.mark.parametrize(
    ("options", "claim"),
    [
        ("--role guest", "guest"),
        ("--role crew --set layers=L3 --set floor=3", {"role": "crew", "layers": "L3", "floor": 3}),
        ('--role crew --set layers=L3 --set layers=["4",5]', {"role": "crew", "layers": ["L3", "4", 5]}),
        ('--role crew --set done=true --set x={"max":9}', {"role": "crew", "done": True, "x": {"max": 9}}),
        ('--role {"wall":{"read":true}}', {"role": {"wall": {"read": True}}}),
        ("--role {}", {"role": {}}),
    ],
)
def test_a_token_grants_a_role_with_parameters(tmp_path: Path, options: str, claim: object) -> None:  # P30
    created = token_for_acme(tmp_path, *options.split())
    assert jwt.decode(created.stdout.strip(), options={"verify_signature": False})["workspaces"] == {"acme": claim}


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--set layers=L3", "--set needs a --role"),
        ("--role editor --set layers=L3", "editor has no parameters"),
        ("--role crew --set layers", "expected NAME=VALUE"),
        ("--role crew --set layers=[L3]", "not valid JSON"),
        ("--role crew --set role=owner", "cannot be the name of a parameter"),
        ("--role {wall", "give rules such as"),
        ("--role @missing.json", "cannot read missing.json"),
    ],
)
def test_a_token_with_an_invalid_role_is_refused(tmp_path: Path, options: str, message: str) -> None:  # W16
    result = token_for_acme(tmp_path, *options.split())
    assert result.exit_code == 2 and message in result.output


@pytest.mark.parametrize("expires", ["0m", "5", "1y", "-1h", "1.5h"])
def test_an_invalid_duration_is_reported(tmp_path: Path, expires: str) -> None:  # W16
    result = run("token", "--key", str(tmp_path / "k.json"), "--create", "--user", "a", "--expires", expires)
    assert result.exit_code == 2 and "like 30m, 8h or 7d" in result.output


def test_a_missing_key_file_is_reported(tmp_path: Path) -> None:  # W16
    failed = run("token", "--key", str(tmp_path / "k.json"), "--user", "a")
    assert isinstance(failed.exception, ShareliteError) and "--create" in str(failed.exception)


@pytest.mark.slow
def test_projects_are_created_listed_renamed_and_deleted(tmp_path: Path) -> None:  # W16
    (tmp_path / "notes.json").write_text(json.dumps(NOTES))
    with ServerThread(tmp_path / "data") as server:
        at = ("projects", "--url", server.url)
        id = run(*at, "create", "plan", "--contract", str(tmp_path / "notes.json")).stdout.strip()
        listed = run(*at, "list").stdout
        assert "plan" in listed and id in listed
        assert run(*at, "set", "plan", "--name", "plan B").exit_code == 0
        (found,) = json.loads(run(*at, "list", "--json").stdout)
        assert (found["id"], found["name"]) == (id, "plan B")
        assert run(*at, "delete", id, "--yes").exit_code == 0
        assert json.loads(run(*at, "list", "--json").stdout) == []
        missing = run(*at, "delete", "plan", "--yes")
        assert "there is no project 'plan'" in str(missing.exception)
        bad = run(*at, "create", "a/b/c", "--contract", str(tmp_path / "notes.json"))
        assert "/name" in str(bad.exception)


@pytest.mark.slow
@pytest.mark.parametrize("terminal", [{}, {"FORCE_COLOR": "1", "COLUMNS": "80"}], ids=["piped", "terminal"])
def test_long_names_do_not_truncate_ids(tmp_path: Path, terminal: dict[str, str]) -> None:
    with ServerThread(tmp_path / "data") as server:
        id = server.project("a name " * 12 + "that is long")
        listed = run("projects", "--url", server.url, "list", **terminal).stdout
        assert id in listed and (terminal or len(listed.splitlines()) == 2)


def test_an_unreachable_server_is_reported() -> None:  # W16
    failed = run("projects", "--url", f"http://127.0.0.1:{free_port()}", "list")
    assert "is the server running?" in str(failed.exception)


@pytest.mark.parametrize("url", ["nonsense", "127.0.0.1:8080", "http://[::1", "ftp://host"])
def test_an_invalid_url_is_reported(url: str) -> None:  # W16
    failed = run("projects", "list", "--url", url)
    assert isinstance(failed.exception, ShareliteError) and f"--url {url}: not a server address" in str(
        failed.exception
    )


@pytest.mark.slow
def test_the_url_option_can_follow_the_subcommand(tmp_path: Path) -> None:
    unreachable = ("projects", "--url", f"http://127.0.0.1:{free_port()}", "--token", "t")
    with ServerThread(tmp_path / "data") as server:
        created = run(*unreachable, "create", "shop", "--url", server.url, "--token", "u")
        assert created.exit_code == 0, created.output
        assert "shop" in run("projects", "list", "--server", server.url).stdout


@pytest.mark.slow
def test_a_project_without_a_contract_accepts_create_table(tmp_path: Path) -> None:  # Q13
    with ServerThread(tmp_path / "data") as server:
        at = ("--url", server.url)
        assert run("projects", "create", "shop", *at).exit_code == 0
        script = "CREATE TABLE item(id INTEGER PRIMARY KEY); INSERT INTO item DEFAULT VALUES; SELECT id FROM item"
        done = run("sql", "shop", *at, "--mode", "csv", "-c", script)
        assert done.output.split() == ["1", "row", "id", "1"], done.output
        assert run("sql", "shop", "SELECT id FROM item", *at, "--mode", "csv").output.split() == ["id", "1"]


def test_an_unwritable_output_file_is_reported(tmp_path: Path) -> None:  # W16
    target = str(tmp_path / "nowhere/found.json")
    message = error_of("contract", "infer", str(create_database(tmp_path / "a.db", "CREATE TABLE t(a)")), "-o", target)
    assert f"{target}: No such file or directory" in message


@pytest.mark.slow
def test_an_export_rejects_a_file_name_of_another_format(tmp_path: Path) -> None:  # W16
    with ServerThread(tmp_path / "data") as server:
        server.project("plan")
        at = ("--url", server.url)
        result = run("export", "plan", "-o", str(tmp_path / "plan.geojson"), *at)
        assert result.exit_code == 2 and ".geojson" in result.output and not (tmp_path / "plan.geojson").exists()
        for suffix in ("sqlite", "db3", "SQLITE3"):
            assert run("export", "plan", "-o", str(tmp_path / f"p.{suffix}"), *at).exit_code == 0
            assert (tmp_path / f"p.{suffix}").read_bytes().startswith(b"SQLite format 3")
        assert run("export", "plan", "-o", str(tmp_path / "p.txt"), "--format", "sql", *at).exit_code == 0
        assert "does not exist" in run("export", "plan", "-o", str(tmp_path / "none/p.db"), *at).output


@pytest.mark.parametrize("port", ["-1", "65536", "many"])
def test_an_invalid_port_is_reported(tmp_path: Path, port: str) -> None:  # W16
    for command in (("serve", str(tmp_path / "data")), ("demo", str(tmp_path / "data"), "--no-browser")):
        result = run(*command, "--port", port)
        assert result.exit_code == 2 and "--port" in result.output and not (tmp_path / "data").exists()


def test_a_killed_server_leaves_no_lock(tmp_path: Path) -> None:  # L16
    with RunningServer(tmp_path / "data") as server:
        project = server.create("kept", NOTES)
        os.kill(server.pid, signal.SIGKILL)
        assert server.process and server.process.wait(TIMEOUT)
        server.start()
        assert httpx.get(f"{server.url}/v1/projects/{project}").json()["name"] == "kept"


def test_a_server_raises_its_open_file_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
    try:
        raise_file_limit()
        assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] >= min(hard % 2**63, 4096)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
