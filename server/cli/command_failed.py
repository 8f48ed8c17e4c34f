"""The error that ends a command."""

from __future__ import annotations

from ..common.errors import ShareliteError


class CommandFailed(ShareliteError):
    """The message says what is wrong and what to do. It is printed in one line, with exit status 1."""

    code = "command_failed"

    def __init__(self, message: str) -> None:
        self.message = message
