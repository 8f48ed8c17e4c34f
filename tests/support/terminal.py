"""Runs a program in a pseudo-terminal and sends it keys."""

from __future__ import annotations

import os
import pty
import re
import select
import struct
import subprocess
import sys
import termios
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from fcntl import ioctl

TIMEOUT = 60.0
#: Escape sequences that move the cursor or set colours; removed from the shown text.
ESCAPES = re.compile(r"\x1b(?:\[[0-9;?]*[A-Za-z]|[=>78]|\([AB0])")
#: Runs a program in a terminal. With `pty.fork`, the child could wait forever for a lock of one of our other threads.
LAUNCHER = """
import os, signal, sys
os.login_tty(int(sys.argv[1]))
signal.signal(signal.SIGINT, signal.SIG_DFL)  # shells start background jobs with SIGINT ignored
os.execv(sys.argv[2], sys.argv[2:])
"""


class Terminal:
    """The program's output, and its keyboard. `until` searches after the previous match."""

    def __init__(self, file: int) -> None:
        self._file = file
        self._output = ""

    def keys(self, text: str) -> None:
        """Send keys once the program reads them itself; before that, the terminal would process them."""
        end = time.monotonic() + TIMEOUT
        while termios.tcgetattr(self._file)[3] & termios.ICANON:
            assert time.monotonic() < end, f"the program is not reading keys; its output: {self._output!r}"
            time.sleep(0.01)
        os.write(self._file, text.encode())

    def interrupt(self) -> None:
        """Press Ctrl-C while the program is working."""
        os.write(self._file, b"\x03")

    def until(self, pattern: str) -> str:
        """Wait for the pattern. Returns the output up to the end of its first match."""
        end = time.monotonic() + TIMEOUT
        while (found := re.search(pattern, self._output)) is None:
            assert time.monotonic() < end, f"no {pattern!r} in {self._output!r}"
            if not select.select([self._file], [], [], 1.0)[0]:
                continue
            try:
                piece = os.read(self._file, 65536)
            except OSError:
                piece = b""
            assert piece, f"the program exited without {pattern!r} in {self._output!r}"
            self._output = ESCAPES.sub("", self._output + piece.decode(errors="replace"))
        before = self._output[: found.end()]
        self._output = self._output[found.end() :]
        return before


@contextmanager
def at_terminal(*args: str, columns: int = 100, environment: Mapping[str, str] | None = None) -> Iterator[Terminal]:
    """Run `python -m sharelite ARGS` until the end of the block."""
    file, programs_end = pty.openpty()
    ioctl(file, termios.TIOCSWINSZ, struct.pack("HHHH", 40, columns, 0, 0))
    mine = {**os.environ, "TERM": "xterm", "PROMPT_TOOLKIT_NO_CPR": "1", **(environment or {})}
    command = [sys.executable, "-c", LAUNCHER, str(programs_end), sys.executable, "-m", "sharelite", *args]
    process = subprocess.Popen(command, env=mine, pass_fds=[programs_end])
    os.close(programs_end)
    try:
        yield Terminal(file)
    finally:
        os.close(file)  # this ends the program
        try:
            process.wait(5)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
