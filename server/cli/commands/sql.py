"""`sharelite sql`: an interactive SQL prompt, or a script runner."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterable, Iterator
from sqlite3 import complete_statement

import click

from ...common.errors import ShareliteError
from ...dbapi import Error
from ...dbapi.driver_statements import statements
from ..remote_server import RemoteServer, ServerError, server_options
from ..shell import MODES, Shell, is_command


@click.command()
@click.argument("project", required=False)
@click.argument("statement", required=False, metavar="[SQL]")
@click.option("-c", "--command", help="Run this SQL and exit; the same as the SQL argument.")
@click.option("--mode", type=click.Choice(MODES), default="table", show_default=True, help="The output format.")
@click.option("--at", type=click.IntRange(1), metavar="VERSION", help="Read an earlier version of the project.")
@server_options
def sql(
    project: str | None,
    statement: str | None,
    command: str | None,
    mode: str,
    at: int | None,
    url: str,
    token: str | None,
) -> None:
    """Run SQL on a PROJECT (id, NAME or WORKSPACE/NAME) of a running server.

    Without SQL, this starts a prompt with history and completion; type .help for its commands. If stdin is not a
    terminal, it is read as a script, which stops with exit status 1 at the first error.

    \b
    Examples:
      sharelite sql plan
      sharelite sql acme/plan "SELECT count(*) FROM todo"
      sharelite sql plan --mode csv < report.sql > report.csv
      sharelite sql plan --at 41 "SELECT * FROM todo"
    """
    if statement is not None and command is not None:
        raise click.UsageError("give SQL either as an argument or with -c, not both")
    command = command if statement is None else statement
    with RemoteServer(url, token) as server:
        shell = Shell(server, url, token, click.echo, mode, _terminal_width, at)
        try:
            if project is not None:
                shell.use(project)
            if command is None and sys.stdin.isatty():
                _run_interactive(shell)
            else:
                # Text mode would turn "\r\n" inside of texts into "\n".
                stdin = (line.decode() for line in sys.stdin.buffer)
                for text in split_input(stdin if command is None else command.splitlines(keepends=True)):
                    shell.run(text)
                    if shell.finished:
                        return
        except Error as problem:
            raise ServerError(str(problem)) from None
        finally:
            shell.close()


def _terminal_width() -> int | None:
    """The width of the terminal, or None if stdout is not one."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else None


def split_input(lines: Iterable[str]) -> Iterator[str]:
    """Split input into statements, which may span or share lines, and dot commands, which take one line each."""
    pending = ""
    for line in lines:
        if not pending.strip() and is_command(line):
            yield line
            continue
        pending += line
        if complete_statement(pending):
            yield from statements(pending)
            pending = ""
    yield from statements(pending)


def _run_interactive(shell: Shell) -> None:
    """Read and run input until the user leaves. Errors are printed and do not end the loop."""
    from prompt_toolkit import PromptSession

    from ..completion import WordCompleter, history

    click.echo(f"Connected to {shell.url}. End statements with ;  Type .help for help, Ctrl+D to exit.", err=True)
    session: PromptSession[str] = PromptSession(history=history(), complete_while_typing=False)
    while not shell.finished:
        running = False
        try:
            completer = WordCompleter(shell.words() if not shell.in_transaction else [], shell.project_names)
            text = session.prompt(shell.prompt, completer=completer)
            while not is_command(text) and text.strip() and not complete_statement(text):
                text += "\n" + session.prompt("   ...> ", completer=completer)
            running = True
            for each in split_input([text]):
                shell.run(each)
        except KeyboardInterrupt:
            if running:
                click.echo("interrupted", err=True)
        except EOFError:
            return
        except (Error, ShareliteError) as problem:
            click.echo(f"error: {problem}", err=True)
