"""Runs `sharelite` commands in the process of the test, which saves about a second each."""

from __future__ import annotations

import click
from click.testing import CliRunner, Result

from sharelite.__main__ import main


def output_of(*arguments: object) -> str:
    """The standard output of a command that succeeds."""
    result = _run(arguments)
    assert result.exit_code == 0, result.output
    return result.stdout


def notes_of(*arguments: object) -> str:
    """The standard error of a command that succeeds."""
    result = _run(arguments)
    assert result.exit_code == 0, result.output
    return result.stderr


def error_of(*arguments: object) -> str:
    """The message of a command that fails with an expected error. Other exceptions are raised."""
    result = _run(arguments)
    assert result.exit_code == 1, result.output
    return result.stderr


def _run(arguments: tuple[object, ...]) -> Result:
    # `main` turns exceptions into messages, so the runner has to call it and not the group of commands.
    command = click.Command("sharelite", callback=lambda: main([str(each) for each in arguments]))
    return CliRunner().invoke(command, catch_exceptions=False)
