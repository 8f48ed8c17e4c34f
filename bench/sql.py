"""SQL over a persistent connection: single statements, bulk inserts, long reads, many writers, the effect on editors.

The first figures are those of ha-sqlite: a thousand inserts in sequence, ten thousand at once.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

import uvloop

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure, quantile
from .raw import AsyncWebSocket, BlockingWebSocket, connect, new_client, push, text_frame

STATEMENTS = 1000
ROWS = 100_000
#: Rows per message in bulk inserts, as the driver sends them.
BATCH = 1000
WRITERS = 32
CONCURRENT_INSERTS = 10_000
INSERT = "INSERT INTO item(id, c0, c1, c2, c3) VALUES (?, ?, ?, ?, ?)"


def measure(bench: Bench) -> list[Figure]:
    runs = [run(bench) for _ in range(bench.runs)]

    def figure(name: str, unit: str, which: str, **gate: float) -> Figure:
        return Figure(name, unit, tuple(each[which] for each in runs), **gate)

    return [
        figure("1,000 sequential inserts", "inserts/s", "sequence"),
        figure("10,000 inserts over 32 connections", "inserts/s", "at once", at_least=3000),
        figure("read latency, websocket, p50", "ms", "read", at_most=2.0),
        figure("read latency, HTTP keep-alive, p50", "ms", "read http", at_most=2.0),
        figure("insert latency, websocket, p50", "ms", "write", at_most=3.0),
        figure("insert latency, HTTP keep-alive, p50", "ms", "write http", at_most=3.0),
        figure("transaction latency (begin, insert, commit), p50", "ms", "transaction"),
        figure("1,000 inserts in one request", "rows/s", "bulk", at_least=20_000),
        figure("bulk insert of 100,000 rows of 5 columns, 1,000 per request", "rows/s", "many", at_least=25_000),
        figure("read 100,000 rows of 5 columns", "rows/s", "rows", at_least=200_000),
        figure("an editor's commit latency with 32 SQL writers, p99", "ms", "push while writing", at_most=250),
        figure("an editor's commit latency during the bulk insert, p99", "ms", "push while bulk", at_most=250),
    ]


def run(bench: Bench) -> dict[str, float]:
    """Measure every figure once, on a new server and project."""
    results: dict[str, float] = {}
    with RunningServer(bench.data()) as server:
        project = common.project(server, "sql")
        measure_statements(server, project, results)
        results["bulk"] = BATCH / bulk(server, project, "b", BATCH)
        results["at once"], results["push while writing"] = uvloop.run(concurrent_inserts(server, project))
        results["many"], results["push while bulk"] = uvloop.run(many(server, project))
        results["rows"] = ROWS / seconds_of(lambda: read_all(server, project))
    return results


def measure_statements(server: RunningServer, project: str, results: dict[str, float]) -> None:
    ws = BlockingWebSocket(server.port, project, None)
    counted = iter(range(1_000_000))
    read = body("SELECT * FROM item WHERE id = ?", "r7")
    results["read"] = median_ms(lambda: request(ws, "sql", read))
    results["sequence"] = STATEMENTS / seconds_of(
        lambda: [request(ws, "sql", insert_body("s", next(counted))) for _ in range(STATEMENTS)]
    )
    results["write"] = median_ms(lambda: request(ws, "sql", insert_body("w", next(counted))))
    results["transaction"] = median_ms(lambda: transaction(ws, next(counted)), STATEMENTS // 4)
    ws.close()
    with over_http(server, project) as post:
        results["read http"] = median_ms(lambda: post(read))
        results["write http"] = median_ms(lambda: post(insert_body("h", next(counted))))


def transaction(ws: BlockingWebSocket, number: int) -> None:
    request(ws, "begin", "")
    request(ws, "sql", insert_body("t", number))
    request(ws, "commit", "")


def body(sql: str, *params: Any) -> str:
    """The members of a request, without the braces."""
    return json.dumps({"statements": [{"sql": sql, "params": params}]})[1:-1]


def insert_body(prefix: str, number: int) -> str:
    return body(INSERT, f"{prefix}{number}", number, 2, 3, 4)


def message(type: str, members: str) -> bytes:
    comma = "," if members else ""
    return text_frame(f'{{"type":"{type}","n":1{comma}{members}}}'.encode())


def request(ws: BlockingWebSocket, type: str, members: str) -> bytes:
    ws.send(message(type, members))
    answer = ws.receive()
    assert answer.startswith(b'{"type":"answer"'), answer
    return answer


@contextmanager
def over_http(server: RunningServer, project: str) -> Iterator[Callable[[str], None]]:
    connection = http.client.HTTPConnection("127.0.0.1", server.port)

    def post(members: str) -> None:
        headers = {"content-type": "application/json"}
        connection.request("POST", f"/v1/projects/{project}/sql", "{" + members + "}", headers)
        answer = connection.getresponse()
        assert answer.status == 200, answer.read()
        answer.read()

    with closing(connection):
        yield post


def median_ms(action: Callable[[], object], times: int = STATEMENTS) -> float:
    """The median in milliseconds."""
    return 1000 * quantile([seconds_of(action) for _ in range(times)], 0.5)


def seconds_of(action: Callable[[], object]) -> float:
    start = time.perf_counter()
    action()
    return time.perf_counter() - start


def bulk(server: RunningServer, project: str, prefix: str, count: int) -> float:
    """The median of ten requests with this many inserts, in seconds."""
    ws = BlockingWebSocket(server.port, project, None)
    times = [seconds_of(lambda n=n: request(ws, "sql", bulk_body(f"{prefix}{n}.", count))) for n in range(10)]  # type: ignore[misc]
    ws.close()
    return quantile(times, 0.5)


def bulk_body(prefix: str, count: int) -> str:
    many = [[f"{prefix}{n}", n, n + 1, n + 2, n + 3] for n in range(count)]
    return json.dumps({"statements": [{"sql": INSERT, "many": many}]})[1:-1]


def read_all(server: RunningServer, project: str) -> None:
    """Read 100,000 rows to the last byte of the response."""
    ws = BlockingWebSocket(server.port, project, None)
    ws.send(message("sql", body("SELECT id, c0, c1, c2, c3 FROM item WHERE id LIKE 'm%' LIMIT ?", ROWS)))
    while not ws.receive().startswith(b'{"type":"answer"'):
        pass
    ws.close()


async def concurrent_inserts(server: RunningServer, project: str) -> tuple[float, float]:
    """Inserts per second of 32 connections with one insert in flight each, and the p99 of an editor meanwhile."""
    editor = asyncio.create_task(editor_latency(server, project, stop := asyncio.Event()))
    wires = [SqlClient(await connect(server.port, project, None)) for _ in range(WRITERS)]
    start = time.perf_counter()
    numbers = iter(range(CONCURRENT_INSERTS))
    await asyncio.gather(*[insert(ws, numbers) for ws in wires])
    rate = CONCURRENT_INSERTS / (time.perf_counter() - start)
    stop.set()
    return rate, await editor


async def insert(ws: SqlClient, numbers: Iterator[int]) -> None:
    for number in numbers:
        await ws.request("sql", insert_body("c", number))


async def many(server: RunningServer, project: str) -> tuple[float, float]:
    """Insert 100,000 rows, a thousand per message, two messages in flight; and the p99 of an editor meanwhile."""
    editor = asyncio.create_task(editor_latency(server, project, stop := asyncio.Event()))
    batches = [message("sql", bulk_body(f"m{n}.", BATCH)) for n in range(ROWS // BATCH)]
    ws = SqlClient(await connect(server.port, project, None))
    start = time.perf_counter()
    await ws.request_all(batches)
    rate = ROWS / (time.perf_counter() - start)
    stop.set()
    return rate, await editor


class SqlClient:
    """A SQL connection that receives responses one by one."""

    def __init__(self, ws: AsyncWebSocket) -> None:
        self._ws = ws
        self._answers: asyncio.Queue[bytes] = asyncio.Queue()
        ws.on_message = self._answers.put_nowait

    async def request(self, type: str, members: str) -> None:
        self._ws.transport.write(message(type, members))
        await self._answered()

    async def request_all(self, messages: list[bytes]) -> None:
        for place, each in enumerate(messages):
            self._ws.transport.write(each)
            if place:
                await self._answered()
        await self._answered()

    async def _answered(self) -> None:
        answer = await self._answers.get()
        assert answer.startswith(b'{"type":"answer"'), answer


async def editor_latency(server: RunningServer, project: str, stop: asyncio.Event) -> float:
    """The p99 in milliseconds of an editor that moves something twenty times a second."""
    client = new_client()
    times = []
    ws = await connect(server.port, project, client)
    mine: asyncio.Queue[None] = asyncio.Queue()
    counter = 0

    def received(text: bytes) -> None:
        if f'"id":["{client}",{counter}]'.encode() in text:
            mine.put_nowait(None)

    ws.on_message = received
    while not stop.is_set() or counter < 20:
        counter += 1
        start = time.perf_counter()
        ws.transport.write(push(client, counter, common.set_value(counter, 3, counter)))
        await mine.get()
        times.append(time.perf_counter() - start)
        await asyncio.sleep(0.05)
    return 1000 * quantile(times, 0.99)
