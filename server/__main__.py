"""The `sharelite` command line."""

from __future__ import annotations

import errno
import gc
import io
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.util import find_spec
from typing import NoReturn

import click
from rich.console import Console
from rich.markup import escape

from . import __version__
from .common.errors import ShareliteError

#: Commands with their short help. Each lives in the module `cli/commands/<name>.py`, which is imported on first use.
COMMANDS = {
    "serve": "Start a server on a data directory.",
    "route": "Start a router in front of several shards.",
    "cluster": "Set up a cluster, show its status, change its members.",
    "shards": "Set up shards, show their status, add and drain them.",
    "demo": "Start the demo: an editor for building sites.",
    "contract": "Check contracts, push them to a server and upgrade its projects.",
    "projects": "List, create, fork, change and delete projects.",
    "members": "Share a project with users.",
    "links": "Share a project with anyone who has a secret link.",
    "workspaces": "Show the usage of workspaces, set quotas and retention, delete them.",
    "webhooks": "List, add, test and remove the webhooks of a workspace.",
    "history": "Show the history of a project, name versions, roll back, merge.",
    "sql": "Run SQL on a project, interactively or from a script.",
    "assets": "Add, list, download and remove the files of a project.",
    "import": "Import a SQLite file as a project, or rows from CSV, JSON and GeoJSON.",
    "export": "Export a project as a SQLite file, SQL text, JSON or CSV.",
    "publish": "Publish a project as static files.",
    "verify": "Check the integrity of a data directory.",
    "backup": "Check, list, verify and clean up backups.",
    "restore": "Restore projects from a backup.",
    "token": "Create access tokens and their key file, or explain a token.",
}


#: Commands whose module or function has another name. `import` is a Python keyword.
MODULES = {"import": ("import_files", "import_"), "shards": ("shards.shard_commands", "shards")}


class LazyGroup(click.Group):
    """A command group that imports a command's module only when it is needed."""

    def list_commands(self, context: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        file, attribute = MODULES.get(name, (name, name))
        module = f"{__package__}.cli.commands.{file}"
        if name not in COMMANDS or find_spec(module) is None:
            return None
        gc.disable()  # imported modules are never garbage; collecting took 10 % of the start time
        try:
            command: click.Command = getattr(import_module(module), attribute)
        finally:
            gc.enable()
        return command

    def format_commands(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl(list(COMMANDS.items()))


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, prog_name="sharelite")
def sharelite() -> None:
    """Sharelite: collaborative projects, each stored in one SQLite database.

    \b
    Getting started:
      sharelite serve data                       start a server at http://127.0.0.1:8080
      sharelite serve data --contracts contracts the same, with the contracts in a folder
      sharelite demo                             try the site editor with real lidar
      sharelite COMMAND --help                   options and examples of a command
    """


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command line. Expected errors are printed in one line, with exit status 1 and no traceback."""
    for stream in (sys.stdin, sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and not stream.isatty():  # Windows: otherwise without most alphabets
            stream.reconfigure(encoding="utf-8", errors=stream.errors)
    try:
        # On Windows, click would replace '*' with file names, and '%path%' in SQL with a variable.
        sharelite(arguments, prog_name="sharelite", windows_expand_args=False)
    except ShareliteError as problem:
        _fail(str(problem))
    except OSError as problem:
        if problem.filename is not None:
            _fail(f"{problem.filename}: {problem.strerror}")
        if problem.errno not in (errno.ENOSPC, errno.EDQUOT):  # a bug: show the traceback
            raise
        _fail(f"{problem.strerror}: free some space and try again")


def _fail(why: str) -> NoReturn:
    Console(stderr=True).print(f"[bold red]sharelite:[/] {escape(why)}", highlight=False, soft_wrap=True)
    sys.exit(1)


if __name__ == "__main__":
    main()
