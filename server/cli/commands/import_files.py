"""`sharelite import`: import files into a running server, as new projects or into existing tables."""

from __future__ import annotations

import hashlib
import sqlite3
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Literal
from urllib.parse import quote

import click
import httpx
from rich.console import Console
from rich.markup import escape

from ...common.errors import ShareliteError
from ..asset_folder import SUBFOLDER, add_assets, count_assets
from ..command_failed import CommandFailed
from ..import_rows import import_rows
from ..options import ProjectOptions, project_options
from ..progress import progress_bar
from ..referenced_assets import ids_in_file, ids_in_meta, ids_in_sqlite_file
from ..remote_server import RETRIES, RETRY_SECONDS, RemoteServer, ServerError, server_options, workspace_path

MAGIC = b"SQLite format 3\x00"
POLL_SECONDS = 0.2
MAX_LISTED = 20
#: Names listed per line of the report.
NAMES_PER_LINE = 5


#: Time limit for reading them, in seconds.
READ_SECONDS = 10.0
TRIGGERS = "SELECT name, sql FROM main.sqlite_schema WHERE type='trigger' ORDER BY rowid"


def read_triggers(file: Path) -> list[tuple[str, str]]:
    """Name and statement of each trigger of a SQLite file, in order of creation. None of them is run. Raises
    FileRejected."""
    from ...storage.foreign.foreign_database import Clock, foreign_database

    with foreign_database(file, Clock(READ_SECONDS)) as connection:
        rows: Any = connection.execute(TRIGGERS).fetchall()
        return list(rows)


def create_triggers(server: RemoteServer, project: str, triggers: Sequence[tuple[str, str]]) -> dict[str, str | None]:
    """Create triggers, given as names and statements, in order, with SQL as the current user, so that all checks apply.
    Returns for each name the reason for its rejection, or None. Raises ServerError if the server cannot be reached."""
    rejections: dict[str, str | None] = {}
    for name, statement in triggers:
        status, response = server.sql(project, statement)
        if status >= 500 or status == httpx.codes.MISDIRECTED_REQUEST:
            raise ServerError(response["error"]["message"])
        reason = None if status == 200 else response["error"]["message"].partition("\n")[0][:300]
        rejections[name] = reason and f"rejected by the server: {reason}"
    return rejections


def _check_encoding(context: click.Context, option: click.Parameter, encoding: str | None) -> str | None:
    try:
        "".encode(encoding or "utf-8")
    except LookupError as problem:
        raise click.BadParameter(str(problem)) from None
    return encoding


@click.command("import")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--name", help="The NAME or WORKSPACE/NAME of the new project. Default without --title: the file name.")
@project_options
@click.option("--into", help="Import rows into this existing project (id, NAME or WORKSPACE/NAME).")
@click.option("--table", help="With --into: the table to fill. Without it, the file must hold a whole project.")
@click.option(
    "--triggers",
    is_flag=True,
    help="Also import the triggers of a SQLite file. With --into: run the project's triggers.",
)
@click.option(
    "--encoding",
    callback=_check_encoding,
    help="With --into: the text encoding, unless it is UTF-8 or UTF-16. For Excel: gbk (Chinese), cp1252 (Western).",
)
@click.option(
    "--decimal",
    type=click.Choice(["point", "comma"]),
    help="With --into: the decimal mark in a CSV file, if its numbers do not show it.",
)
@click.option("--replace", is_flag=True, help="With --into: update rows whose key exists instead of rejecting them.")
@click.option(
    "--assets",
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Also add the assets that the file refers to, from the folder that `export --assets` or `publish` wrote.",
)
@server_options
def import_(
    file: Path,
    into: str | None,
    table: str | None,
    triggers: bool,
    encoding: str | None,
    decimal: Literal["point", "comma"] | None,
    replace: bool,
    assets: Path | None,
    url: str,
    token: str,
    **options: Any,
) -> None:
    """Import a SQLite file as a new project, or rows from CSV, JSON, NDJSON or GeoJSON.

    From a SQLite file, all ordinary tables are imported with their rows, keys, references and types where the data
    allows. Everything that cannot be imported is listed. Run the same command again to resume an interrupted import.

    CSV files may have commas, semicolons or tabs between their cells. Rows without an id get a new one.

    With --replace, existing rows are updated with every property that the file contains, including null and default
    values. Lists in the file replace the existing ones. In a CSV file, the first line names the columns. Other
    properties and rows are not changed. Tables with a single row, such as settings, always need --replace.

    Files written by `sharelite export` can be imported again: .db and .sql as new projects, .json and .zip (CSV)
    into a new project with the same contract. To move a project with its history, restore it from a backup.

    With --assets, the assets get the same ids as before, so all references stay valid. If one cannot be added, the
    command names it and exits with status 1.

    \b
    Examples:
      sharelite import places.db
      sharelite import places.db --workspace acme --title "Places of 2030"
      sharelite import places.gpkg --name places --server https://data.example
      sharelite import cities.csv --into plan --table annotation
      sharelite import excel.csv --into plan --table annotation --encoding cp1252
      sharelite import points.geojson --into plan --table annotation --replace
      sharelite import plan.json --into plan
      sharelite import plan.db --assets plan-files
    """
    new = ProjectOptions(**options)
    if assets is not None and assets.name == SUBFOLDER and not (assets / SUBFOLDER).exists():
        assets = assets.parent  # the user has named the subfolder that `export` created
    with RemoteServer(url, token) as server:
        with open(file, "rb") as opened:
            is_database = opened.read(16) == MAGIC
        extension = file.suffix.lower()
        if into is not None:
            if is_database:
                raise CommandFailed("a SQLite file is imported as a new project: omit --into")
            if option := next((name for name, value in options.items() if value not in (None, False)), None):
                raise CommandFailed(
                    f"--{option} is for a new project and --into fills an existing one: use only one of them"
                )
            import_rows(server, file, into, table, "s" if replace else "i", encoding, triggers, decimal)
            _import_assets(server, server.project(into)["id"], ids_in_file(file), assets)
            return
        if new.name is None and not new.title:
            new = new._replace(name=file.stem)
        if is_database:
            _import_database(server, file, new, triggers, assets)
        elif extension == ".sql":
            with _database_from_sql(file) as database:
                _import_database(server, database, new, triggers, assets)
        else:
            whole = ", or only --into to import a whole project" if extension in (".json", ".zip") else ""
            raise CommandFailed(f"{file} is not a SQLite file; to fill a table use --into and --table{whole}")


@contextmanager
def _database_from_sql(text: Path) -> Iterator[Path]:
    """Run SQL text in a temporary database that cannot access other files. Raises CommandFailed."""
    with tempfile.TemporaryDirectory(prefix="sharelite-") as folder:
        database = Path(folder) / "text.db"
        connection = sqlite3.connect(database)
        connection.setlimit(sqlite3.SQLITE_LIMIT_ATTACHED, 0)
        try:
            # Decode bytes: read_text would turn "\r\n" inside of texts into "\n".
            connection.executescript(text.read_bytes().decode("utf-8-sig"))
            if connection.in_transaction:
                raise CommandFailed(f"{text} ends before its COMMIT and seems truncated; export or copy it again")
            if not database.stat().st_size:
                raise CommandFailed(f"{text} creates no tables")
        except (sqlite3.Error, UnicodeDecodeError) as problem:
            raise CommandFailed(f"{text}: {problem}") from None
        finally:
            connection.close()
        yield database


def _import_database(
    server: RemoteServer, file: Path, options: ProjectOptions, triggers: bool, assets: Path | None
) -> None:
    workspace, new = options.request()
    path = f"{workspace_path(workspace)}/imports"
    with _consistent_copy(file) as whole, progress_bar() as progress:
        definitions = read_triggers(whole) if triggers else []
        size = whole.stat().st_size
        bar = progress.add_task("reading", total=size)
        digest = _hash(whole, lambda read: progress.update(bar, completed=read))
        new["size"] = size
        found = _find_unfinished(server, {**new, "workspace": workspace}) or server.request("POST", path, new)
        progress.update(bar, description="uploading", completed=found["received"])
        found = _upload(server, whole, found, lambda sent: progress.update(bar, completed=sent))
        found = server.request("POST", f"/v1/imports/{found['id']}/finish", {"hash": digest})
        while found["state"] == "working":
            at = found["progress"] or {"phase": "working", "done": 0, "total": 0}
            progress.update(bar, description=at["phase"], completed=at["done"], total=at["total"] or None)
            time.sleep(POLL_SECONDS)
            found = server.request("GET", f"/v1/imports/{found['id']}")
        if found["state"] != "ready":
            raise CommandFailed(f"{file}: {found['problem']}")
        ids = ids_in_sqlite_file(whole) | ids_in_meta(options.meta)
    _print_report(found, create_triggers(server, found["project"], definitions))
    _import_assets(server, found["project"], ids, assets)


def _import_assets(server: RemoteServer, project: str, ids: set[str], folder: Path | None) -> None:
    """After the rows, so that rows that are rejected upload nothing."""
    shown = folder if folder is not None and (folder / SUBFOLDER).is_dir() else "DIR"
    resume = f"The rows are imported; add the rest with: sharelite assets add {project} {shown}/{SUBFOLDER}/*"
    try:
        failures = add_assets(server, project, ids, folder)
    except ShareliteError as problem:
        raise CommandFailed(f"{problem}. {resume}") from None
    if failures:
        raise CommandFailed(f"the project lacks {count_assets(failures)}. {resume}")


@contextmanager
def _consistent_copy(file: Path) -> Iterator[Path]:
    """The file, or a consistent copy if it has a write-ahead log."""
    wal = file.with_name(file.name + "-wal")
    if not wal.exists() or not wal.stat().st_size:
        yield file
        return
    with tempfile.TemporaryDirectory(prefix="sharelite-") as folder:
        copy = Path(folder) / "copy.db"
        source = sqlite3.connect(f"file:{quote(str(file))}?mode=ro", uri=True)
        target = sqlite3.connect(copy)
        with source, target:
            source.backup(target)
        source.close()
        target.close()
        yield copy


def _find_unfinished(server: RemoteServer, new: dict[str, Any]) -> dict[str, Any] | None:
    """An interrupted import with the same workspace, title, name and size."""
    for each in server.request("GET", "/v1/imports")["imports"]:
        if each["state"] == "receiving" and all(
            each[key] == new[key] for key in ("workspace", "title", "name", "size")
        ):
            return dict(each)
    return None


def _upload(server: RemoteServer, file: Path, found: dict[str, Any], progress: Any) -> dict[str, Any]:
    """Upload the rest of the file. After a lost connection, continue where the server stopped."""
    failures = 0
    with open(file, "rb") as opened:
        while found["received"] < found["size"]:
            opened.seek(found["received"])
            piece = opened.read(found["piece"])
            try:
                found = server.request("PUT", f"/v1/imports/{found['id']}?offset={found['received']}", piece)
                failures = 0
            except ServerError as problem:
                failures += 1
                if failures > RETRIES or problem.status == httpx.codes.REQUEST_ENTITY_TOO_LARGE:
                    raise
                time.sleep(RETRY_SECONDS * failures)
                found = server.request("GET", f"/v1/imports/{found['id']}")
            progress(found["received"])
    return found


def _print_report(found: dict[str, Any], triggers: dict[str, str | None]) -> None:
    """Print the id of the new project to stdout, and a report of what was and was not imported to stderr. `triggers`:
    the requested triggers, with the reason if one was rejected."""
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    rows = found["report"]["rows"]
    kinds = Counter[str]()
    names: dict[tuple[str, str], list[str]] = {}
    for each in found["report"]["skipped"]:
        reason = triggers.get(each["name"], each["reason"]) if each["kind"] == "trigger" else each["reason"]
        if reason is not None:
            kinds[each["kind"]] += 1
            names.setdefault((each["kind"], reason), []).append(each["name"])
    title = escape(found["title"] or found["name"])
    out.print(f"[bold]{title}[/]: {_pluralize(len(rows), 'table')}, {_pluralize(sum(rows.values()), 'row')}")
    if kinds:
        out.print(
            f"Not imported exactly: {', '.join(_pluralize(count, kind) for kind, count in kinds.items())}", style="dim"
        )
    for (kind, reason), group in list(names.items())[:MAX_LISTED]:
        more = f" and {len(group) - NAMES_PER_LINE} more" if len(group) > NAMES_PER_LINE else ""
        out.print(f"  {kind} {', '.join(group[:NAMES_PER_LINE])}{more}: {reason}", style="dim", markup=False)
    if len(names) > MAX_LISTED:
        out.print(f"  ... and {len(names) - MAX_LISTED} more", style="dim")
    click.echo(found["project"])


def _hash(path: Path, progress: Any) -> str:
    found = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(4 << 20):
            found.update(piece)
            progress(file.tell())
    return found.hexdigest()


def _pluralize(count: int, what: str) -> str:
    many = f"{what}es" if what.endswith("x") else f"{what}s"
    return f"{count:,} {what}" if count == 1 else f"{count:,} {many}"
