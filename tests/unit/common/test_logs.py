"""Log output: one JSON object per line, with the request id and the data of the event."""

from __future__ import annotations

import io
import json
import logging
from collections.abc import Iterator
from typing import Any

import pytest

from sharelite.common import logs


@pytest.fixture(autouse=True)
def untouched() -> Iterator[None]:
    """Restores the logging configuration of this process."""
    root = logging.getLogger()
    handlers = list(root.handlers)
    level = root.level
    levels = {name: logging.getLogger(name).level for name in ("uvicorn.error", "uvicorn.access", "httpx", "httpcore")}
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
    for name, before in levels.items():
        logging.getLogger(name).setLevel(before)


def log_output(form: logs.LogFormat, **more: Any) -> str:
    stream = io.StringIO()
    logs.set_up(form, "INFO", stream)
    token = logs.request_id.set("r-1")
    logging.getLogger("sharelite.test").info("mutation %s", "committed", extra=more)
    logs.request_id.reset(token)
    return stream.getvalue()


def test_a_line_is_json_with_the_request_and_the_mutation() -> None:
    line = json.loads(log_output("json", mutation="c/1", version=7))
    assert line.pop("at").endswith("Z")
    assert line == {
        "level": "info", "logger": "sharelite.test", "message": "mutation committed",
        "request": "r-1", "mutation": "c/1", "version": 7,
    }  # fmt: skip


def test_user_input_cannot_add_a_log_line() -> None:
    assert log_output("json", name_="a\nb\u2028c", strange=object()).count("\n") == 1
    assert r"\n" in (output := log_output("rich", path="\n\x1b[2J")) and "\x1b[2J" not in output


def test_fields_follow_the_message_at_a_terminal() -> None:
    assert "mutation committed  mutation=c/1" in log_output("rich", mutation="c/1")


def test_an_exception_is_part_of_its_log_line() -> None:
    stream = io.StringIO()
    logs.set_up("json", "INFO", stream)
    try:
        raise ValueError("why")
    except ValueError:
        logging.getLogger("sharelite.test").exception("failed")
    assert "ValueError: why" in json.loads(stream.getvalue())["exception"]
