"""Lets pipeline threads validate large values in the query processes (SPEC C6)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from ...common.errors import Rejected
from ...processes.step_runner import blocking
from ...processes.worker_process import ProcessEnded
from ...schema.validation.validation_limits import isolate_validation
from .queries import QueryRunner
from .query_process import Source

#: Seconds of waiting for each second of processor time, because the process may share its core.
WALL_TIME_FACTOR = 2


def validate_in_query_processes(queries: QueryRunner, loop: asyncio.AbstractEventLoop) -> None:
    """Call this once on each pipeline thread."""

    def isolate(name: str, seconds: float, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        running = queries.run(Source(name, scratch=True), "", seconds * WALL_TIME_FACTOR, None, function, *arguments)
        try:
            with blocking():
                return asyncio.run_coroutine_threadsafe(running, loop).result()
        except (Rejected, ProcessEnded):  # jsonschema-rs aborts the process if it runs out of memory
            advice = "write smaller values, or simplify its patterns and alternatives"
            message = f"checking a value against the contract needs too much time or memory; {advice}"
            raise Rejected("invalid", message) from None

    isolate_validation.set(isolate)
