"""The interpreter behind `sharelite sql`: runs SQL and dot commands, independent of any terminal."""

from __future__ import annotations

import csv
import io
import json
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any
from urllib.parse import quote, urlencode

from rich.cells import cell_len
from rich.console import Console
from rich.table import Table
from rich.text import Text

from ..common.errors import BadRequest
from ..common.json_values import decode_value
from ..common.names import DEFAULT_WORKSPACE, split_project_name
from ..common.sql_syntax import first_word
from ..dbapi import Connection, Cursor, connect
from ..dbapi.driver_statements import parse_ha
from .remote_server import PAGE_SIZE, RemoteServer, ServerError, project_argument, project_label, workspace_path

MODES = ("table", "line", "csv", "json")
TABLES = """SELECT name FROM sqlite_schema WHERE type = 'table'
    AND name NOT GLOB 'sqlite_*' AND name <> '_sharelite' ORDER BY name"""
INDEXES = "SELECT name, tbl_name FROM sqlite_schema WHERE type = 'index' AND sql IS NOT NULL ORDER BY name"
SCHEMA = """SELECT type, name, sql || ';' FROM sqlite_schema WHERE sql IS NOT NULL AND tbl_name <> '_sharelite'
    AND tbl_name NOT GLOB 'sqlite_*' AND NOT (type = 'view' AND name GLOB '*_full')
    AND (:table IS NULL OR tbl_name = :table COLLATE NOCASE) ORDER BY rowid"""
COLUMNS = "SELECT DISTINCT p.name FROM sqlite_schema m, pragma_table_info(m.name) p WHERE m.type = 'table'"
KEYWORDS = """SELECT INSERT UPDATE DELETE FROM WHERE VALUES INTO SET ORDER GROUP BY LIMIT OFFSET JOIN LEFT ON AND OR NOT
    NULL DISTINCT LIKE BETWEEN CREATE ALTER DROP TABLE INDEX BEGIN COMMIT ROLLBACK SAVEPOINT RETURNING EXPLAIN"""
#: An incomplete name before the cursor, with dots and possibly an opening quote.
PARTIAL_NAME = re.compile(r"\"(?:[^\"]|\"\")*\Z|[\w.$]*\Z")
BARE_NAME = re.compile(r"[^\W\d][\w$]*\Z")
#: Control characters that a terminal would interpret.
CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
MAX_WIDTH = 1_000_000
HISTORY = re.compile(
    r"\s*HA\s+(?P<verb>SNAPSHOT|RESTORE)\s+(?:'(?P<quoted>(?:[^']|'')+)'|(?P<bare>[\w-]+))\s*;?\s*", re.IGNORECASE
)
HELP = """\
End a statement with ; it may span several lines. Tab completes names, the arrow keys recall earlier input, and Ctrl+C
cancels a running statement. Tables wider than the terminal are shown line by line.

.projects            list the projects that you can open
.use PROJECT         switch to another project: an id, WORKSPACE/NAME, or a NAME in the current workspace
.nodes [SHARD]       list the nodes of the cluster, their roles and how far each is behind (for operators)
.tables              list the tables
.indexes             list the indexes
.schema [TABLE]      show the CREATE statements
.mode MODE           set the output format: table, line, csv, json
.versions            list the named versions
.timer on|off        show the run time of each statement
.dump                print the whole project as SQL text
.quit                exit; so do exit, quit and Ctrl+D
HA CREATE DB NAME    create an empty project in the current workspace, or in another one: 'acme/Plan'
HA USE NAME          the same as .use
HA SNAPSHOT 'NAME'   name the current version; .versions lists the names
HA RESTORE 'NAME'    restore all rows of a named version, or of a version number: HA RESTORE 41
BEGIN, COMMIT, ROLLBACK and SAVEPOINT are supported. A transaction that has written is rolled back if idle for 2 s."""


DOT_COMMANDS = [line.split()[0] for line in HELP.splitlines() if line.startswith(".")] + [".help"]


def is_command(line: str) -> bool:
    """Whether a line is a command, which always takes one line, and not SQL."""
    return line.lstrip().startswith(".") or line.strip().rstrip(";").lower() in ("exit", "quit")


class Shell:
    """One session: a project, an output format and a connection. `finished` is set by .quit."""

    def __init__(
        self,
        server: RemoteServer,
        url: str,
        token: str | None,
        show: Callable[[str], None],
        mode: str,
        width: Callable[[], int | None] = lambda: None,
        at: int | None = None,
    ) -> None:
        """`at`: read this version of the project, not the current one."""
        scheme, _, host = url.rstrip("/").partition("://")
        tls = "s" if scheme == "https" else ""
        user = f"{quote(token, safe='')}@" if token else ""
        self.url = url.rstrip("/")
        self._address = f"sharelite{tls}://{user}{host}/"
        self._server = server
        self._show = show
        self._width = width
        self._at = at
        self.mode = mode
        self.timer = False
        self.finished = False
        #: The current project, as the server describes it.
        self._project: dict[str, Any] = {}
        self._connection: Connection | None = None

    def use(self, project: str) -> None:
        """Switch to another project. Raises ServerError and what `connect` raises; the current one then stays."""
        found = self._server.project(project, self._workspace)
        connection = connect(self._address + found["id"], autocommit=True)
        self.close()
        self._connection = connection
        self._project = found

    @property
    def _workspace(self) -> str:
        return str(self._project.get("workspace", DEFAULT_WORKSPACE))

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    @property
    def in_transaction(self) -> bool:
        return self._connection is not None and self._connection.in_transaction

    @property
    def prompt(self) -> str:
        """The prompt, with a star inside a transaction."""
        shown = "no project"
        if project := self._project:
            shown = (project["name"] is None and project["title"]) or project_argument(project)
        return f"{shown}{'*' if self.in_transaction else ''}> "

    def words(self) -> list[str]:
        """Words for completion: SQL keywords and the names in the schema, quoted if necessary."""
        names = []
        if self._connection is not None:
            names = [row[0] for sql in (TABLES, COLUMNS) for row in self._connection.execute(sql)]
        return [*KEYWORDS.split(), *dict.fromkeys(quoted(name) for name in names)]

    def project_names(self, prefix: str) -> list[str]:
        """Names for completion: those of the newest projects in the workspace of `prefix`, written like `prefix`."""
        workspace, name = split_project_name(prefix, self._workspace)
        try:
            newest = list(islice(self._server.projects(workspace, sort="-created"), PAGE_SIZE))
        except (ServerError, BadRequest):  # a link cannot list projects; running the command shows the error
            return []
        return [prefix.removesuffix(name) + each["name"] for each in newest if each["name"] is not None]

    def run(self, text: str) -> None:
        """Run one statement or command. Raises Error, ServerError."""
        if is_command(text):
            self._command(*text.split(maxsplit=1))
        elif (command := HISTORY.fullmatch(text)) is not None:
            name = (command["quoted"] or command["bare"]).replace("''", "'")
            path = self._path()
            if command["verb"].lower() == "snapshot":
                response = self._server.request("POST", f"{path}/versions", {"name": name})
            else:
                to = int(name) if command["bare"] and name.isdecimal() else name
                response = self._server.request("POST", f"{path}/rollback", {"to": to})
            self._show_members(["version"], [response])
        elif (ha_command := parse_ha(text)) is not None and ha_command.name is not None and not ha_command.rest:
            if ha_command.verb == "use":
                self.use(ha_command.name)
            else:
                workspace, name = split_project_name(ha_command.name, self._workspace)
                created = self._server.request("POST", f"{workspace_path(workspace)}/projects", {"name": name})
                self._show_members(["dbId"], [{"dbId": created["id"]}])
        elif first_word(text) or text.strip(" \t\r\n;"):
            start = time.perf_counter()
            if self._at is None:
                self._show_result(self._require_connection().execute(text))
            else:
                found = self._server.request("POST", f"{self._path()}/sql", {"statements": [text], "at": self._at})
                (result,) = found["results"]
                rows = [tuple(map(decode_value, row)) for row in result["rows"]]
                self._show("\n".join(format_rows(self.mode, result["columns"], rows)))
            if self.timer:
                self._show(f"{(time.perf_counter() - start) * 1000:.1f} ms")

    def _path(self) -> str:
        """The path of the current project on the server."""
        self._require_connection()
        return f"/v1/projects/{self._project['id']}"

    def _show_members(self, names: list[str], objects: list[dict[str, Any]]) -> None:
        rows = [tuple([each[name] for name in names]) for each in objects]
        self._show("\n".join(format_rows(self.mode, names, rows)))

    def _require_connection(self) -> Connection:
        if self._connection is None:
            raise ServerError("no project selected: list them with .projects, choose one with .use PROJECT")
        return self._connection

    def _command(self, name: str, argument: str = "") -> None:
        argument = argument.strip().rstrip(";")
        match name.strip().rstrip(";").lower():
            case ".help":
                self._show(HELP)
            case ".quit" | ".exit" | "quit" | "exit":
                self.finished = True
            case ".projects":
                found = list(self._server.projects())
                for each in found:
                    label = each["title"] if each["name"] is None else project_label(each)
                    self._show(f"{each['id']}  {escape_controls(label)}")
                self._server.require_complete_lists()
                if not found:
                    self._show("there are no projects yet; create one with HA CREATE DB NAME;")
            case ".nodes":
                query = f"?{urlencode({'shard': argument})}" if argument else ""
                cluster = self._server.request("GET", f"/v1/cluster{query}")
                self._show_members(["node", "role", "connected", "behind", "url"], cluster["nodes"])
                for problem in cluster["problems"]:
                    self._show(problem)
            case ".versions":
                versions = self._server.request("GET", f"{self._path()}/versions")["versions"]
                self._show_members(["version", "name", "by"], versions)
            case ".use" if argument:
                self.use(argument)
            case ".tables":
                self._show_result(self._require_connection().execute(TABLES))
            case ".indexes":
                self._show_result(self._require_connection().execute(INDEXES))
            case ".schema":
                contract = self._require_connection().contract()["properties"]
                statements = (
                    self._require_connection().execute(SCHEMA, {"table": unquoted(argument) or None}).fetchall()
                )
                for kind, table, sql in statements:
                    items = contract.get(table, {}).get("items", {})
                    self._show(_with_constraints(sql, items) if kind == "table" else sql)
                if argument and not statements:
                    raise ServerError(f"there is no table {argument}; list them with .tables")
            case ".mode" if argument in MODES:
                self.mode = argument
            case ".timer" if argument in ("on", "off"):
                self.timer = argument == "on"
            case ".dump":
                with self._server.stream(f"{self._path()}/export?format=sql") as download:
                    self._show(b"".join(download.pieces()).decode().rstrip("\n"))
            case _:
                raise ServerError(f"{name} {argument}".strip() + ": unknown command or argument; see .help")

    def _show_result(self, cursor: Cursor) -> None:
        if cursor.description is None:
            if cursor.rowcount >= 0:
                self._show(f"{cursor.rowcount} row{'' if cursor.rowcount == 1 else 's'}")
            return
        names = [column[0] for column in cursor.description]
        self._show("\n".join(format_rows(self.mode, names, cursor.fetchall(), self._width())))


def completions(text: str, words: Sequence[str], projects: Callable[[str], Sequence[str]]) -> tuple[str, list[str]]:
    """The incomplete word at the end of `text`, and its possible completions. `projects`: see `Shell.project_names`."""
    if use := re.fullmatch(r"\s*(?:\.use\s+(.*)|HA\s+USE\s+'([^']*))", text, re.IGNORECASE):
        prefix = use[1] or use[2] or ""
        return prefix, [name for name in projects(prefix) if name.lower().startswith(prefix.lower())]
    if re.fullmatch(r"\s*\.\w*", text):
        prefix = text.strip()
        return prefix, [command for command in DOT_COMMANDS if command.startswith(prefix.lower())]
    if mode := re.fullmatch(r"\s*\.mode\s+(\w*)", text):
        return mode[1], [each for each in MODES if each.startswith(mode[1])]
    found = PARTIAL_NAME.search(text)
    prefix = found[0] if found else ""
    plain = unquoted(prefix if prefix[-1:] == '"' != prefix else prefix + '"') if prefix[:1] == '"' else prefix
    if not plain:
        return prefix, []
    matches = [word for word in words if unquoted(word).lower().startswith(plain.lower())]
    return prefix, [word for word in matches if prefix[:1] != '"' or word not in KEYWORDS.split()]


def quoted(name: str) -> str:
    """A name for use in SQL, quoted if necessary."""
    return (
        name if BARE_NAME.match(name) and name.upper() not in KEYWORDS.split() else '"' + name.replace('"', '""') + '"'
    )


def unquoted(name: str) -> str:
    """A name without its quotes, if it has any."""
    return name[1:-1].replace('""', '"') if len(name) > 1 and name[0] == name[-1] == '"' else name


def _with_constraints(sql: str, items: Mapping[str, Any]) -> str:
    """Add the NOT NULL constraints to a CREATE TABLE statement that the contract checks, and not SQLite. Columns with a
    default accept NULL, which stands for the default."""
    for column in items.get("required", ()):
        if "default" not in items.get("properties", {}).get(column, {}):
            name = re.escape('"' + column.replace('"', '""') + '"')
            sql = re.sub(rf"([(,] ?{name} \w+)(?! NOT NULL| PRIMARY)(?=[ ,)])", r"\1 NOT NULL", sql, count=1)
    return sql


def format_rows(mode: str, names: list[str], rows: list[tuple[Any, ...]], width: int | None = None) -> Iterator[str]:
    """Format rows as lines. NULL is empty in csv and NULL elsewhere; blobs are hexadecimal. A table wider than `width`
    is shown in line mode, since wrapped tables are unreadable."""
    match mode:
        case "json":
            plain = [[cell.hex() if isinstance(cell, bytes) else cell for cell in row] for row in rows]
            cells = [dict(zip(names, row, strict=True)) for row in plain]
            yield json.dumps(cells, ensure_ascii=False)
        case "csv":
            out = io.StringIO()
            writer = csv.writer(out, lineterminator="\n")
            writer.writerows([names, *[[_format_value(cell, "") for cell in row] for row in rows]])
            yield out.getvalue().rstrip("\n")
        case "line":
            for row in rows:
                yield from [
                    f"{escape_controls(name)} = {escape_controls(_format_value(cell))}"
                    for name, cell in zip(names, row, strict=True)
                ]
                yield ""
        case _:
            table = _table(names, rows)
            if width is not None and len(names) > 1 and max(map(cell_len, table.splitlines())) > width:
                yield from format_rows("line", names, rows)
            else:
                yield table


def _table(names: list[str], rows: list[tuple[Any, ...]]) -> str:
    """A table as wide as its content."""
    table = Table(box=None, header_style="bold")
    for name in names:
        table.add_column(Text(escape_controls(name)), no_wrap=True)
    for row in rows:
        table.add_row(*[Text(escape_controls(_format_value(cell))) for cell in row])
    console = Console(width=MAX_WIDTH)
    with console.capture() as captured:
        console.print(table)
    return "\n".join(line.rstrip() for line in captured.get().splitlines())


def escape_controls(text: str) -> str:
    """Escape control characters, so that data cannot manipulate the terminal."""
    return CONTROL_CHARACTERS.sub(lambda found: f"\\x{ord(found[0]):02x}", text)


def _format_value(cell: Any, null: str = "NULL") -> str:
    if cell is None:
        return null
    return f"x'{cell.hex()}'" if isinstance(cell, bytes) else str(cell)
