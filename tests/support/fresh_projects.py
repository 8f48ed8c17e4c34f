"""Runs the commands and samples of the documentation in empty folders, away from the checkout."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.server_process import ROOT
from tests.support.waiting import wait_for

#: Seconds, for installations and builds on a busy machine.
TIMEOUT = 1200
ENVIRONMENT = {
    **{name: value for name, value in os.environ.items() if name not in ("FORCE_COLOR", "PYTHONPATH", "VIRTUAL_ENV")},
    "NO_COLOR": "1",
    "NEXT_TELEMETRY_DISABLED": "1",
    "npm_config_audit": "false",
    "npm_config_prefer_offline": "true",
}


def documented_commands(start: str) -> str:
    """The block of commands in docs/install.md that begins with `start`."""
    (block,) = re.findall(rf"```sh\n({start}.*?)\n```", (ROOT / "docs/install.md").read_text("utf-8"), re.DOTALL)
    return str(block)


def write_samples(folder: Path, url: str) -> None:
    """Write the samples of docs/bundlers.md that have a file name, for the server at `url`."""
    for name, code in re.findall(r"```\w+ (\S+)\n(.*?)```", (ROOT / "docs/bundlers.md").read_text("utf-8"), re.DOTALL):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(code.replace("http://127.0.0.1:8080", url))


def run(commands: str, folder: Path, status: int = 0) -> str:
    """Run shell commands, check their exit status and return their output."""
    done = subprocess.run(
        ["sh", "-ec", commands], cwd=folder, env=ENVIRONMENT, input="", capture_output=True, text=True, timeout=TIMEOUT
    )
    assert done.returncode == status, f"{commands}\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


@contextmanager
def serving(command: str, folder: Path) -> Iterator[str]:
    """Run Vite or Next.js, with its output in `serving.log`, and yield its address. Ends all of its processes."""
    log = folder / "serving.log"
    with log.open("w") as output:
        process = subprocess.Popen(
            ["sh", "-c", command],
            cwd=folder,
            env=ENVIRONMENT,
            stdin=subprocess.PIPE,  # Vite exits at the end of its input
            stdout=output,
            stderr=output,
            start_new_session=True,
        )

    def address() -> re.Match[str] | None:
        assert process.poll() is None, f"{command} has exited"
        return re.search(r"Local: +(http://[\w.:]+)/?\n", log.read_text())

    with process:
        try:
            yield wait_for(address, TIMEOUT)[1]
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            print(log.read_text())
