"""Import the rows of documents into the tables of an existing project. All rows are validated before any is sent."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec
from rich.progress import TextColumn

from ..common.sql_syntax import quoted
from .command_failed import CommandFailed
from .progress import progress_bar
from .remote_server import RemoteServer

if TYPE_CHECKING:
    from ..schema.contract_table import Table
    from ..transfer.csv.csv_numbers import DecimalMark
    from ..transfer.import_documents import DocumentRow

MAX_CHANGES = 1000
MAX_BYTES = 1 << 20
MAX_PROJECT_CHANGES = 150_000
MAX_PROJECT_BYTES = 24 << 20
MAX_LISTED = 20
ROWS = TextColumn("{task.completed:,.0f} rows")
#: Formats that can hold a whole project.
PROJECT_FORMATS = frozenset({"json", "zip"})


def import_rows(
    server: RemoteServer,
    file: Path,
    into: str,
    table: str | None,
    op: str,
    encoding: str | None,
    triggers: bool = False,
    decimal: DecimalMark | None = None,
) -> None:
    """Fill one table, or without `table` all tables that a document contains.

    `op`: `i` inserts, `s` also updates existing rows. `triggers`: run the project's triggers for the rows of a whole
    document. Raises CommandFailed, InvalidDocument, ServerError.
    """
    from ..schema.contract import Contract
    from ..sync.wire_format import decode_value
    from ..transfer import import_documents
    from ..transfer.documents import as_utf8
    from ..transfer.new_keys import KeyFactory, last_integer_sql

    form = import_documents.FORMATS.get(file.suffix.lower())
    if form is None:
        raise CommandFailed(f"{file}: unsupported file extension; expected {', '.join(import_documents.FORMATS)}")
    if table is None and form not in PROJECT_FORMATS:
        raise CommandFailed(
            "choose a table with --table; only .json files and .zip archives of CSV files can hold a whole project"
        )
    if table is not None and form == "zip":
        raise CommandFailed("omit --table: each file in the archive is a table")
    project = server.project(into)["id"]
    contract = Contract.parse(server.request("GET", f"/v1/projects/{project}/contract")["document"])
    query = {"statements": [last_integer_sql(contract.tables.get(table or ""))], "level": "linearizable"}
    ((largest,),) = server.request("POST", f"/v1/projects/{project}/sql", query)["results"][0]["rows"]
    used = server.request("GET", f"/v1/projects/{project}/tables")["autoincrement"].get(table, 0)
    new = KeyFactory(last_integer=max(int(decode_value(largest) or 0), used))
    content = file.read_bytes() if form == "zip" else as_utf8(file.read_bytes(), encoding)
    with progress_bar(ROWS) as progress:
        bar = progress.add_task("checking", total=None)
        found = import_documents.read_rows(
            content, form, contract, table, op, new, lambda rows: progress.update(bar, completed=rows), decimal
        )
    changes, size = (MAX_PROJECT_CHANGES, MAX_PROJECT_BYTES) if table is None else (MAX_CHANGES, MAX_BYTES)
    if op == "s":
        changes = changes // 2  # leaves room for the deleted list items in the same mutation
        size = size // 2

    options = {"triggers": False} if table is None and contract.triggers and not triggers else {}

    def body(batch: list[Any]) -> dict[str, Any]:
        writes = [change for item in batch for change in item.changes]
        return {"changes": obsolete_items(server, project, contract.tables, batch) + writes, **options}

    _push(server, project, list(import_documents.batches(found, changes, size)), body)


def _push(
    server: RemoteServer, project: str, batches: list[list[Any]], body: Callable[[list[Any]], dict[str, Any]]
) -> None:
    """Send each batch as a mutation with an id, so that retries have no further effect. `body`: creates the content of
    a mutation from its batch."""
    from ..sync import wire_format
    from ..transfer import import_documents
    from ..transfer.documents import DocumentError

    client = secrets.token_hex(16)
    number = 0
    done = 0
    version = 0
    rows = sum(map(len, batches))
    pending = batches[::-1]
    with progress_bar(ROWS) as progress:
        bar = progress.add_task("writing", total=rows)
        while pending:
            batch = pending.pop()
            content = body(batch)
            if len(content["changes"]) > wire_format.MAX_OPERATIONS and len(batch) > 1:
                half = len(batch) // 2
                pending += [batch[half:], batch[:half]]
                continue
            number += 1
            status, response = server.push(project, {"id": [client, number], "acked": number - 1, **content})
            if status != 200:
                error = response["error"]
                errors = import_documents.locate_errors(batch, error["errors"]) or [DocumentError("", error["message"])]
                rest = "nothing was written" if not done else f"{done:,} of {rows:,} rows were written before it"
                lines = "\n  ".join(map(str, errors[:MAX_LISTED]))
                raise CommandFailed(f"rejected by the server ({error['code']}); {rest}:\n  {lines}")
            done = done + len(batch)
            version = response["version"]
            progress.update(bar, completed=done)
    click.echo(f"{done:,} row{'s' * (done != 1)}, version {version}" if done else "the file has no rows")


#: Parent rows per SQL statement.
PARENTS_PER_STATEMENT = 500
_encode = msgspec.json.encode


def obsolete_items(
    server: RemoteServer, project: str, tables: Mapping[str, Table], batch: Sequence[DocumentRow]
) -> list[list[Any]]:
    """Operations that delete the list items that a batch replaces, for the mutation that writes the new ones. Items
    that others add after this query are kept, as if they were added after the import. Raises ServerError."""
    parents: dict[str, list[Any]] = {}
    for item in batch:
        for name in item.lists:
            parents.setdefault(name, []).append(item.changes[0][2])
    writes = {(change[1], _encode(change[2])) for item in batch for change in item.changes}
    deletions = []
    for name, keys in parents.items():
        table = tables[name]
        columns = ", ".join(map(quoted, table.key))
        parent_columns = ", ".join(map(quoted, table.key[: len(keys[0])]))
        for start in range(0, len(keys), PARENTS_PER_STATEMENT):
            page = keys[start : start + PARENTS_PER_STATEMENT]
            values = ", ".join([f"({', '.join('?' * len(keys[0]))})"] * len(page))
            sql = f"SELECT {columns} FROM {quoted(name)} WHERE ({parent_columns}) IN (VALUES {values})"
            statement = {"sql": sql, "params": [value for key in page for value in key]}
            body = {"statements": [statement], "level": "linearizable"}
            rows = server.request("POST", f"/v1/projects/{project}/sql", body)["results"][0]["rows"]
            deletions += [["d", name, key] for key in rows if (name, _encode(key)) not in writes]
    return deletions
