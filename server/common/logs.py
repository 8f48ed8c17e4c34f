"""Logging: one JSON object per line, or coloured text for terminals.

Lines written during a request include its id. URLs are logged without their query, and headers never, because both can
contain secrets.
"""

from __future__ import annotations

import json
import logging
import re
import sys
import time
from contextvars import ContextVar
from typing import Any, Literal, TextIO

from rich.console import Console
from rich.logging import RichHandler

#: The id of the current request; empty outside of one.
request_id: ContextVar[str] = ContextVar("request_id", default="")
REQUEST_ID = re.compile(r"[A-Za-z0-9._-]{1,64}\Z")
#: Standard attributes of a log record. All others were passed as `extra` and are added to the line.
STANDARD_FIELDS = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}

LogFormat = Literal["json", "rich"]


class JsonFormatter(logging.Formatter):
    """Formats a record as one JSON object."""

    def format(self, record: logging.LogRecord) -> str:
        line: dict[str, Any] = {
            "at": time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(record.created)) + f".{int(record.msecs):03d}Z",
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        if current := request_id.get():
            line["request"] = current
        line |= extra_fields(record)
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return json.dumps(line, default=str, ensure_ascii=False)


class TextFormatter(logging.Formatter):
    """Appends the extra fields to the message."""

    def format(self, record: logging.LogRecord) -> str:
        fields = " ".join(f"{name}={_printable(str(value))}" for name, value in extra_fields(record).items())
        return f"{super().format(record)}  {fields}" if fields else super().format(record)


def _printable(text: str) -> str:
    """Escape control characters, so that foreign text cannot start a new line or control the terminal."""
    return text if text.isprintable() else repr(text)


def extra_fields(record: logging.LogRecord) -> dict[str, Any]:
    return {name: value for name, value in vars(record).items() if name not in STANDARD_FIELDS}


def set_up(form: LogFormat, level: str = "INFO", stream: TextIO | None = None, **fields: object) -> logging.Handler:
    """Log to a stream (default: standard error). `fields` are added to each line."""
    handler: logging.Handler
    if form == "json":
        handler = logging.StreamHandler(stream or sys.stderr)
        handler.setFormatter(JsonFormatter())
    else:
        handler = RichHandler(console=Console(file=stream or sys.stderr), show_path=False, rich_tracebacks=False)
        handler.setFormatter(TextFormatter("%(message)s"))

    def add_fields(record: logging.LogRecord) -> bool:
        vars(record).update(fields | vars(record))
        return True

    if fields:
        handler.addFilter(add_fields)
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level)
    # These libraries log URLs with their query; our own lines do not.
    for name in ("uvicorn.error", "uvicorn.access", "httpx", "httpcore"):
        logging.getLogger(name).setLevel("WARNING")
    return handler


def relay(line: str) -> None:
    """Log a JSON line of another process in the format of this one."""
    fields = json.loads(line)
    del fields["at"]
    level = fields.pop("level").upper()
    text = "\n".join(fields.pop(name) for name in ("message", "exception") if name in fields)
    standard = {"name": fields.pop("logger"), "levelname": level, "levelno": logging.getLevelName(level), "msg": text}
    logging.getLogger().handle(logging.makeLogRecord(fields | standard))
