"""Runs the shards of one data directory as child processes, and their router in this process (SPEC K25)."""

from __future__ import annotations

import asyncio
import logging
import math
import socket
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any

from ...common.errors import ShareliteError
from ...common.slots import SLOTS
from ...platforms import system
from ...router.router_server import Router
from ...shards.rebalancing import Rebalancer, even_spread, without_slots
from ...shards.shard_admin import ShardAdmin
from ...shards.shard_client import ShardClient
from ...shards.shard_status import ShardsStatus, owners
from ...shards.shard_table import ShardTable, write_table
from ...storage.assets.asset_store import DEFAULT_FOLDER
from ...storage.directory_lock import DirectoryLock
from ...storage.files import Files
from ..command_failed import CommandFailed
from ..move_progress import ProgressLines
from ..server_setup import start_listening
from .shard_folders import ShardFolders
from .shard_process import HOST, ShardProcess, ShardSetup

logger = logging.getLogger(__name__)
#: The pause before a restart doubles each time, until a shard has run for as long as the longest pause.
FIRST_PAUSE_SECONDS = 0.25
MAX_PAUSE_SECONDS = 30.0
POLL_SECONDS = 0.2
#: Shards need a moment to start or to notice a new table. Only a longer wait is worth a line in the log.
QUIET_SECONDS = 5.0
#: Without projects, all slots move at once. The first requests wait for that, but not if the moves are stuck.
EMPTY_MOVES_SECONDS = 60.0


class ShardSupervisor:
    """`options`: for `create_app`.

    Every shard that has a folder is started, also beyond `count`, because only its catalog says whether it has slots.
    Those beyond `count` are drained and then stopped.
    """

    def __init__(self, data: Path, count: int, options: dict[str, Any], log_level: str) -> None:
        self._folders = ShardFolders(data)
        self._count = count
        self._options = {**options, "assets": options["assets"] or str(data / DEFAULT_FOLDER)}
        self._log_level = log_level
        self._processes: dict[int, ShardProcess] = {}
        #: Of the shards in the table.
        self._ports: dict[int, int] = {}
        self._restarts: dict[int, asyncio.Task[None]] = {}

    async def run(self, listener: socket.socket, ready: Callable[[], None]) -> None:
        """Serve until SIGINT or SIGTERM; a second one kills the shards. Raises CommandFailed, DirectoryInUse."""
        serving = asyncio.create_task(self._serve(listener, ready))

        def stop(number: int) -> None:
            if not serving.cancelling():
                serving.cancel()
                return
            for process in self._processes.values():
                process.kill()

        with system.stop_signals(stop), suppress(asyncio.CancelledError):
            await serving

    async def _serve(self, listener: socket.socket, ready: Callable[[], None]) -> None:
        async with AsyncExitStack() as stack:
            stack.enter_context(DirectoryLock(self._folders.root))
            with DirectoryLock(self._folders.data):  # create no shards beside a running server
                numbers = sorted({*range(self._count), *self._folders.existing()})
            stack.push_async_callback(self._stop_shards, numbers)
            await self._start_shards(numbers)
            table = ShardTable(self._folders.table)
            client = ShardClient(table)
            stack.push_async_callback(client.close)
            admin = ShardAdmin(table, client.request)
            status = await _wait_for(admin, lambda status: all(shard.reachable for shard in status.shards))
            if not status.consistent:
                where = f"Shard 0 is in {self._folders.data}, and the others are in {self._folders.root}."
                raise CommandFailed(f"{status.problems[0]}. {where}")
            balancing = asyncio.create_task(self._balance(admin))
            stack.push_async_callback(_cancel, balancing)
            if not status.sizes:
                await asyncio.wait([balancing], timeout=EMPTY_MOVES_SECONDS)
            start_listening(listener)
            await stack.enter_async_context(Router(table, listener, self._options["limits"]).running())
            # Before the router, which passes on their last answers and goodbyes.
            stack.push_async_callback(self._stop_shards, numbers)
            stack.push_async_callback(_cancel, balancing)
            await _wait_for(admin, lambda status: len(owners(status)) == len(SLOTS))
            ready()
            await balancing
            await asyncio.Future()

    async def _start_shards(self, numbers: list[int]) -> None:
        async def read_port(number: int) -> None:
            self._ports[number] = await self._spawn(number).port()

        await _all_of(map(read_port, numbers))
        self._write_table()
        await self._open(0)  # the others get their contracts from it
        await _all_of(map(self._open, numbers[1:]))
        self._restarts = {number: asyncio.create_task(self._keep_running(number)) for number in numbers}

    def _spawn(self, number: int) -> ShardProcess:
        folders = self._folders
        port = self._ports.get(number, 0)
        setup = ShardSetup(number, folders.of(number), folders.table, self._options, self._log_level, port)
        self._processes[number] = ShardProcess(setup)
        return self._processes[number]

    async def _open(self, number: int) -> None:
        process = self._processes[number]
        await process.serve()
        logger.info("shard started", extra={"shard": number, "pid": process.pid, "port": self._ports[number]})

    def _write_table(self) -> None:
        write_table(self._folders.table, {n: [f"http://{HOST}:{port}"] for n, port in sorted(self._ports.items())})

    async def _keep_running(self, number: int) -> None:
        pause = FIRST_PAUSE_SECONDS
        while True:
            started = time.monotonic()
            why = await self._processes[number].ended()
            if time.monotonic() - started > MAX_PAUSE_SECONDS:
                pause = FIRST_PAUSE_SECONDS
            logger.error("a shard has stopped, and restarts in %g s: %s", pause, why, extra={"shard": number})
            await asyncio.sleep(pause)
            pause = min(2 * pause, MAX_PAUSE_SECONDS)
            try:
                await self._restart(number)
            except CommandFailed:  # it has ended, and the next round says why
                pass
            except OSError as problem:
                logger.error("cannot restart a shard: %s", problem, extra={"shard": number})
                await self._processes[number].stop()

    async def _restart(self, number: int) -> None:
        port = await self._spawn(number).port()
        if port != self._ports[number]:  # only then, because the disk may be full
            former = self._ports[number]
            self._ports[number] = port
            try:
                self._write_table()
            except OSError:
                self._ports[number] = former
                raise
        await self._open(number)

    async def _balance(self, admin: ShardAdmin) -> None:
        """Spread the slots if the number of shards has changed. Otherwise, the operator's own moves stay."""
        files = Files()
        count = b"%d\n" % self._count
        surplus = [number for number in self._ports if number >= self._count]
        is_spread = files.read(self._folders.count) == count and (await admin.status()).initialized
        goal = without_slots(surplus) if is_spread else even_spread(surplus)
        rebalancer = Rebalancer(admin, goal, patience=math.inf)
        try:
            if not is_spread:
                files.remove(self._folders.count)
            await rebalancer.run(ProgressLines(logger.info).report)
            if not is_spread:
                files.write(self._folders.count, count)
            if surplus:
                await self._retire(admin, surplus)
        except (ShareliteError, OSError) as problem:
            logger.error("the slots stay where they are until the next start: %s", problem)
        else:
            logger.info("the slots are in place", extra={"shards": self._count, "moved": rebalancer.progress.slots})

    async def _retire(self, admin: ShardAdmin, numbers: list[int]) -> None:
        for number in numbers:
            await _cancel(self._restarts[number])
        for number in numbers:
            del self._ports[number]
        self._write_table()
        # A shard that still has the former table would miss them, and say that its lists are incomplete.
        await _wait_for(admin, lambda status: status.consistent and len(status.shards) == self._count)
        await self._stop_shards(numbers)
        for number in numbers:
            logger.info("a shard is empty and has stopped; you can delete %s", self._folders.of(number))

    async def _stop_shards(self, numbers: list[int]) -> None:
        for number in self._restarts.keys() & numbers:
            self._restarts[number].cancel()
        await asyncio.gather(*[self._processes[number].stop() for number in self._processes.keys() & numbers])


async def _all_of(steps: Iterable[Awaitable[None]]) -> None:
    """Run all to their end, and raise the first error."""
    for result in await asyncio.gather(*steps, return_exceptions=True):
        if result is not None:
            raise result


async def _wait_for(admin: ShardAdmin, condition: Callable[[ShardsStatus], bool]) -> ShardsStatus:
    reported: list[str] = []
    quiet_until = time.monotonic() + QUIET_SECONDS
    while not condition(status := await admin.status()):
        if status.problems and status.problems != reported and time.monotonic() > quiet_until:
            logger.info("waiting: %s", status.problems[0])
            reported = status.problems
        await asyncio.sleep(POLL_SECONDS)
    return status


async def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.wait([task])
