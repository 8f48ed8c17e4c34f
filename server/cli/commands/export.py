"""`sharelite export`: write a project of a running server to a file."""

from __future__ import annotations

import json
import os
from pathlib import Path

import click

from ...common.names import MAX_BYTES
from ..asset_folder import count_assets, remote_assets, write_assets
from ..command_failed import CommandFailed
from ..progress import progress_bar
from ..referenced_assets import ids_in_file, ids_in_meta, ids_in_sqlite_file
from ..remote_server import RemoteServer, server_options

FORMATS = ("db", "sql", "json", "csv", "zip", "ndjson")
FORMAT_BY_EXTENSION = {"": "db", "sqlite": "db", "sqlite3": "db", "db3": "db", "jsonl": "ndjson"}


@click.command("export")
@click.argument("project")
@click.option(
    "--format",
    "form",
    type=click.Choice(FORMATS),
    help="The export format. Default: from the extension of -o, otherwise db.",
)
@click.option(
    "--output",
    "-o",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The output file. Default: the project's name or title, and its version.",
)
@click.option(
    "--excel",
    is_flag=True,
    help="Write CSV for Excel: with a byte order mark, and an apostrophe before texts that would run as formulas.",
)
@click.option(
    "--assets",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Also write the assets that the export refers to, as DIR/assets/ID/PATH.",
)
@server_options
def export(
    project: str, form: str | None, output: Path | None, excel: bool, assets: Path | None, url: str, token: str
) -> None:
    """Export PROJECT (id, NAME or WORKSPACE/NAME) to a file: a SQLite database, SQL text, a JSON tree, CSV, a ZIP
    archive with one CSV file per table, or its log as NDJSON with one commit per line.

    The file has only the references to assets. With --assets, their files are written too, except those that are there
    already. If an asset cannot be written, the command names it and exits with status 1.

    \b
    Examples:
      sharelite export plan
      sharelite export acme/plan -o plan.json
      sharelite export plan -o plan.zip --excel
      sharelite export plan -o plan.db --assets plan-files
      sharelite export plan --format ndjson -o history.ndjson
    """
    extension = output.suffix.lower().lstrip(".") if output is not None else ""
    chosen = form or ("csv" if excel and not extension else FORMAT_BY_EXTENSION.get(extension, extension))
    if chosen not in FORMATS:
        raise click.UsageError(f"unknown file extension .{extension}: choose a format with --format")
    if excel and chosen not in ("csv", "zip"):
        raise click.UsageError("--excel writes CSV: use -o with .csv or .zip")
    if output is not None and not output.parent.is_dir():
        raise click.UsageError(f"the folder {output.parent} does not exist")
    with RemoteServer(url, token) as server, progress_bar() as progress:
        bar = progress.add_task("downloading", total=None)
        found = server.project(project)
        with server.stream(f"/v1/projects/{found['id']}/export?format={chosen}&excel={str(excel).lower()}") as response:
            if output is not None and output.suffix.lower() == ".csv" and "zip" in response.headers["content-type"]:
                raise click.UsageError(
                    f"a project with several tables is exported as a ZIP archive: use -o {output.with_suffix('.zip')}"
                )
            target = output or Path(
                _file_name(response.headers.get("content-disposition", ""), f"{found['id']}.{chosen}")
            )
            temporary = target.with_name(target.name + ".part")
            try:
                with open(temporary, "wb") as file:
                    for piece in response.pieces():
                        file.write(piece)
                        progress.advance(bar, len(piece))
                os.replace(temporary, target)
            finally:
                temporary.unlink(missing_ok=True)
            skipped = json.loads(response.headers.get("sharelite-skipped", "[]"))
    click.echo(str(target))
    for trigger in skipped:
        click.echo(f"not exported: trigger {trigger['trigger']}: {trigger['reason']}", err=True)
    ids = (ids_in_sqlite_file if chosen == "db" else ids_in_file)(target) | ids_in_meta(found["meta"])
    if assets is not None:
        assets.mkdir(parents=True, exist_ok=True)
        with RemoteServer(url, token) as server, remote_assets(server, found["id"]) as origin:
            if failures := write_assets(origin, ids, assets, allow_scripts=True):
                raise CommandFailed(f"the export lacks {count_assets(failures)}; everything else was written")
    elif ids:
        click.echo(f"not exported: {count_assets(len(ids))} that it refers to; add --assets DIR for those", err=True)


def _file_name(disposition: str, default: str) -> str:
    """The file name from a Content-Disposition header, without any path."""
    from urllib.parse import unquote

    name = unquote(disposition.rpartition("filename*=UTF-8''")[2])
    plain = "".join(letter for letter in name if letter.isprintable() and letter not in '/\\:*?"<>|')
    title, dash, version = plain.rpartition("-")
    short = title.encode()[:MAX_BYTES].decode(errors="ignore")  # most file systems allow 255 bytes
    return f"{short}{dash}{version}".lstrip(".") or default
