"""`sharelite sql`: scripts, commands and error messages (SPEC D)."""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from prompt_toolkit.application import create_app_session
from prompt_toolkit.input import create_pipe_input
from prompt_toolkit.output import DummyOutput

from sharelite.__main__ import sharelite
from sharelite.cli.commands.sql import _run_interactive, split_input
from sharelite.cli.remote_server import RemoteServer
from sharelite.cli.shell import Shell, completions
from tests.support.server_thread import ServerThread
from tests.support.terminal import at_terminal
from tests.support.write_pipelines import SCENE


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("shell") / "data") as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> str:
    name = f"plan {secrets.token_hex(4)}"
    server.http.post("/v1/projects", json={"name": name, "contract": SCENE})
    return name


def run(server: ServerThread, *args: str, script: str = "") -> Result:
    return CliRunner().invoke(sharelite, ["sql", "--url", server.url, *args], input=script)


@pytest.mark.slow
def test_a_script_is_run_statement_by_statement(server: ServerThread, plan: str) -> None:  # D9
    script = """INSERT INTO note(id) VALUES ('a;b'), -- two
        ('c'); BEGIN; DELETE FROM note WHERE id = 'c'; ROLLBACK;
    .mode json
    SELECT id, any, x'00ff' AS b FROM note ORDER BY id
    """
    done = run(server, plan, script=script)
    assert done.exit_code == 0, done.output
    first, second, rows = done.output.splitlines()
    assert (first, second) == ("2 rows", "1 row")
    assert json.loads(rows) == [{"id": "a;b", "any": None, "b": "00ff"}, {"id": "c", "any": None, "b": "00ff"}]


def test_a_script_keeps_the_line_breaks_inside_of_texts(server: ServerThread, plan: str) -> None:
    script = "INSERT INTO note(id) VALUES ('a\r\nb\rc');\r\n.mode csv\r\nSELECT hex(id) AS id FROM note;\r\n"
    done = run(server, plan, script=script)
    assert done.output.split()[-2:] == ["id", b"a\r\nb\rc".hex().upper()], done.output


@pytest.mark.slow
def test_dot_commands_list_projects_tables_and_contracts(server: ServerThread, plan: str) -> None:
    script = f".projects\n.use {plan}\n.tables\n.schema note\n.indexes\n.timer on\nSELECT 1 AS one;\n"
    script += "INSERT INTO layer(id) VALUES ('dumped');\n.dump\n.help\n.quit\nSELECT 'after';"
    done = run(server, script=script)
    assert done.exit_code == 0, done.output
    for word in (plan, "layer", "CREATE TABLE", " ms", "one", "'dumped'", ".dump"):
        assert word in done.output, word
    assert "after" not in done.output


def test_ha_statements_create_and_use_a_project(server: ServerThread) -> None:
    name = f"made {secrets.token_hex(4)}"
    script = f"HA CREATE DB '{name}';\nHA USE '{name}';\nCREATE TABLE t(id INTEGER PRIMARY KEY);\n.tables\n"
    done = run(server, "--mode", "csv", script=script)
    assert done.exit_code == 0, done.output
    created = next(each for each in server.http.get("/v1/projects").json()["projects"] if each["name"] == name)
    assert done.output.split() == ["dbId", created["id"], "name", "t"]


def test_ha_statements_name_and_restore_versions(server: ServerThread, plan: str) -> None:
    script = """INSERT INTO note(id) VALUES ('a'); HA SNAPSHOT 'it''s good'; DELETE FROM note;
    ha restore 'it''s good'; SELECT id FROM note; HA RESTORE 3;\n.versions\nSELECT count(*) AS n FROM note;"""
    done = run(server, plan, "--mode", "csv", script=script)
    assert done.exit_code == 0, done.output
    assert done.output.split("\n") == [
        "1 row", "version", "2", "1 row", "version", "4", "id", "a", "version", "5", "version,name,by",
        "2,it's good,local", "n", "0", "",
    ]  # fmt: skip


def test_a_single_server_lists_no_nodes(server: ServerThread) -> None:
    assert "this server does not belong to a cluster" in str(run(server, script=".nodes\n").exception)


def test_dot_schema_hides_internal_tables(server: ServerThread) -> None:
    name = f"made {secrets.token_hex(4)}"
    script = f"""HA CREATE DB '{name}';\n.USE {name}
        CREATE TABLE "a b"(id INTEGER PRIMARY KEY AUTOINCREMENT, "x, y" TEXT NOT NULL, n REAL DEFAULT 2,
        z INT NOT NULL);
        CREATE INDEX by_n ON "a b"(n);\n.Schema "a b"\nexit\nSELECT 'after';"""
    done = run(server, "--mode", "csv", script=script)
    assert done.exit_code == 0, done.output
    table, index = done.output.splitlines()[2:]
    assert '"x, y" TEXT NOT NULL,' in table and '"z" INTEGER NOT NULL)' in table and '"n" REAL' in table
    assert index.startswith('CREATE INDEX "by_n"')
    assert "no table nope" in str(run(server, name, script=".schema nope\n").exception)


@pytest.mark.parametrize(
    ("mode", "lines"),
    [("csv", ["a,b", '1,"x,y"', ",x'01'"]), ("line", ["a = 1", "b = x,y", "", "a = NULL", "b = x'01'"])],
)
def test_the_output_mode_sets_the_row_format(server: ServerThread, plan: str, mode: str, lines: list[str]) -> None:
    done = run(server, plan, "--mode", mode, "-c", "SELECT 1 AS a, 'x,y' AS b UNION ALL SELECT NULL, x'01'")
    assert done.output.rstrip().splitlines() == lines


@pytest.mark.parametrize("wrong", ["SELEC", "SELECT * FROM nowhere", ".dance", ".mode loud", ".use nowhere"])
def test_the_first_error_ends_a_script(server: ServerThread, plan: str, wrong: str) -> None:  # D9
    done = run(server, plan, script=f"{wrong}{'' if wrong.startswith('.') else ';'}\nSELECT 'after';")
    assert done.exception is not None and str(done.exception) and "after" not in done.output
    assert "no project selected" in str(run(server, script="SELECT 1;").exception)


def test_lines_become_statements_and_commands() -> None:
    lines = ["SELECT\n", "'.x;\n", ".y';\n", ".tables\n", "SELECT 1; SELECT 2"]
    assert [each.strip() for each in split_input(lines)] == [
        "SELECT\n'.x;\n.y';", ".tables", "SELECT 1;", "SELECT 2",
    ]  # fmt: skip


def test_the_prompt_continues_after_an_error(
    server: ServerThread, plan: str, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
    output: list[str] = []
    with RemoteServer(server.url, None) as http, create_pipe_input() as keys:
        shell = Shell(http, server.url, None, output.append, "csv")
        shell.use(plan)
        keys.send_text(
            "SELEC;\rBEGIN;\rINSERT INTO note(id)\rVALUES ('a');\rSELECT count(*) AS n FROM note;\rROLLBACK;\r.quit\r"
        )
        with create_app_session(input=keys, output=DummyOutput()):
            _run_interactive(shell)
        assert output == ["1 row", "n\n1"] and shell.prompt == f"{plan}> " and "note" in shell.words()
        shell.close()


ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
WIDE = "SELECT 1 AS a, 'two' AS b, 'a word of thirty-two letters or so' AS c"


def test_a_table_wider_than_the_terminal_is_shown_line_by_line(server: ServerThread, plan: str) -> None:
    output: list[str] = []
    with RemoteServer(server.url, None) as http:
        for width in (30, 80, None):
            shell = Shell(http, server.url, None, output.append, "table", lambda width=width: width)  # type: ignore[misc]
            shell.use(plan)
            shell.run(WIDE)
            shell.close()
    lines, table, piped = output
    assert lines.splitlines() == ["a = 1", "b = two", "c = a word of thirty-two letters or so"]
    assert table == piped and [line.split(maxsplit=2)[:2] for line in table.splitlines()] == [["a", "b"], ["1", "two"]]


def test_a_table_that_is_piped_is_neither_cut_nor_folded(server: ServerThread, plan: str) -> None:
    names = [f"c{number}" for number in range(200)]
    done = run(server, plan, "-c", "SELECT " + ", ".join(f"{name!r} AS {name}" for name in names))
    assert [line.split() for line in done.output.splitlines()] == [names, names]


def test_terminal_control_characters_are_escaped(server: ServerThread, plan: str) -> None:
    done = run(server, plan, "-c", "SELECT char(27) || '[2J' || char(7) || 'ä' AS x")
    assert done.output.split() == ["x", r"\x1b[2J\x07ä"]


@pytest.mark.parametrize(
    ("text", "prefix", "found"),
    [
        ("sel", "sel", ["SELECT"]),
        (".ta", ".ta", [".tables"]),
        ("  .S", ".S", [".schema"]),
        (".mode j", "j", ["json"]),
        ("SELECT text.fo", "text.fo", ['"text.font"']),
        ('SELECT "text', '"text', ["text", '"text.font"']),
        ('UPDATE t SET x = 1, "sel', '"sel', []),
        ("SELECT ", "", []),
        ("SELECT a, o", "o", ["ORDER", '"order"']),
        ('SELECT "a ""b', '"a ""b', ['"a ""b"" c"']),
        ("SELECT ä", "ä", ["ämter"]),
    ],
)
def test_tab_completes_names_as_valid_sql_identifiers(text: str, prefix: str, found: list[str]) -> None:
    words = ["SELECT", "ORDER", "text", '"text.font"', '"order"', '"a ""b"" c"', "ämter"]
    assert completions(text, words, lambda prefix: []) == (prefix, found)


def test_completion_interrupts_and_history_work_in_a_real_terminal(
    server: ServerThread, plan: str, tmp_path: Path
) -> None:
    home = {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path)}
    with at_terminal("sql", plan, "--url", server.url, environment=home) as terminal:
        terminal.until(r"Type \.help for help")
        terminal.until(r">")
        terminal.keys("SELECT coun\x7f\x7f\x7f\x7f1 +\r")
        terminal.until(r"\.\.\.>")
        terminal.keys("41;\r")
        terminal.until(r"\n 42\s[^>]*>")
        terminal.keys(".ta\t")
        terminal.until(r"\.tables")
        terminal.keys("\r")
        terminal.until(r"\n note\s[^>]*>")
        terminal.keys("BEGIN;\r")
        terminal.until(r"\*>")
        for pause in range(10):
            terminal.keys(f"SELECT 'be' || 'gun'; {ENDLESS};\r")
            terminal.until(r"\n begun\s")
            time.sleep(pause / 5)  # Between the two statements there is no transaction to interrupt.
            terminal.interrupt()
            terminal.until(r"interrupted[^>]*>")
            terminal.keys("SELECT 'on';\r")
            if "statement was interrupted" in terminal.until(r"(\n on|error: .*statement was interrupted)[^>]*>"):
                break
        else:
            pytest.fail("the transaction outlives the statement that was interrupted")
        terminal.keys("ROLLBACK;\r")
        terminal.until(rf"{plan}>")
        terminal.keys("SELECT 'on' || 'wards';\r")
        terminal.until(r"\n onwards[^>]*>")
        terminal.keys("\x04")
    with at_terminal("sql", plan, "--url", server.url, environment=home) as terminal:
        terminal.until(rf"{plan}>")
        terminal.keys("\x1b[A")
        terminal.until(r"wards'")
        terminal.keys("\r")
        terminal.until(r"\n onwards")


def test_the_prompt_works_without_a_writable_history_file(server: ServerThread, plan: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    home = {"HOME": str(tmp_path / "file"), "XDG_CONFIG_HOME": str(tmp_path / "file")}
    with at_terminal("sql", plan, "--url", server.url, environment=home) as terminal:
        terminal.until(r"is not saved")
        terminal.until(r">")
        terminal.keys("SELECT 6 * 7;\r")
        terminal.until(r"\n 42\s")
