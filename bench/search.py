"""Full-text and spatial search in 100,000 rows, and what the indexes cost a commit."""

from __future__ import annotations

import random
import time
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from tests.support.server_process import RunningServer

from .figure import Bench, Figure, quantile
from .raw import BlockingWebSocket, new_client, push

ROWS = 100_000
BATCH = 5_000
QUERIES = 300
COMMITS = 500
INSERT = "INSERT INTO place(id, name, note, x, y) VALUES(?, ?, ?, ?, ?)"


def measure(bench: Bench) -> list[Figure]:
    rng = random.Random(1)
    words = ["".join(rng.choices("abcdefghijklmnopqrstuvwxyz", k=rng.randint(4, 9))) for _ in range(5_000)]
    with RunningServer(bench.data(), "--log-level", "WARNING") as server:
        searched = create_project(server, {"fulltext": ["name", "note"], "spatial": ["x", "y"]}, words, rng)
        plain = create_project(server, {}, words, rng)
        with closing(server.connection()) as connection:
            first = search_seconds(connection, searched, f"text={words[0]}")
            named = [search_seconds(connection, searched, f"text={rng.choice(words)}&limit=20") for _ in range(QUERIES)]
            near = [search_seconds(connection, searched, box(rng)) for _ in range(QUERIES)]
            order = (searched, plain, plain, searched)  # Symmetric order, so that drift affects both alike.
            runs = [[commit_seconds(server, project) for project in order] for _ in range(bench.runs)]
            later = search_seconds(connection, searched, f"text={words[1]}")
    share = tuple((one + other) / (bare + again) for one, bare, again, other in runs)
    return [
        Figure("full-text search in 100,000 rows, top 20, p50", "ms", (1000 * quantile(named, 0.5),), at_most=5),
        Figure("bounding-box search, 150 results, p50", "ms", (1000 * quantile(near, 0.5),), at_most=5),
        Figure("first search, including the index build", "s", (first,), at_most=5),
        Figure(f"search after {2 * COMMITS * len(runs):,} commits to {COMMITS} rows", "ms", (1000 * later,)),
        Figure("commit latency with search indexes, p50", "x baseline", share, at_most=1.2),
    ]


def create_project(server: RunningServer, sql: dict[str, Any], words: list[str], rng: random.Random) -> str:
    """A project of places with 15 words each."""
    text = {"type": "string"}
    real = {"type": "number"}
    properties = {"id": text, "name": text, "note": text, "x": real, "y": real}
    rows = {"type": "object", "required": ["id"], "properties": properties}
    place = {"type": "array", "x-sql": sql, "items": rows}
    project = server.create(f"places {len(sql)}", {"type": "object", "properties": {"place": place}})
    for start in range(0, ROWS, BATCH):
        many = [
            [f"n{number}", " ".join(rng.choices(words, k=3)), " ".join(rng.choices(words, k=12)), *point(rng)]
            for number in range(start, start + BATCH)
        ]
        body = {"statements": [{"sql": INSERT, "many": many}]}
        assert server.request("POST", f"/v1/projects/{project}/sql", body)[0] == 200
    return project


def point(rng: random.Random) -> tuple[float, float]:
    return rng.uniform(-180, 180), rng.uniform(-90, 90)


def box(rng: random.Random) -> str:
    x = rng.uniform(-180, 170)
    y = rng.uniform(-90, 80)
    return f"within={x},{y},{x + 10},{y + 10}&limit=1000"


def search_seconds(connection: HTTPConnection, project: str, query: str) -> float:
    """Seconds of one search."""
    start = time.perf_counter()
    connection.request("GET", f"/v1/projects/{project}/search?{query}")
    answer = connection.getresponse()
    body = answer.read()
    assert answer.status == 200, body
    return time.perf_counter() - start


def commit_seconds(server: RunningServer, project: str) -> float:
    """Seconds per commit in sequence, p50."""
    client = new_client()
    measured = []
    connection = BlockingWebSocket(server.port, project, client)
    for counter in range(1, COMMITS + 1):
        frame = push(client, counter, f'[["u","place",["n{counter}"],{{"x":{counter / 7}}}]]')
        mine = f'"id":["{client}",{counter}]'.encode()
        start = time.perf_counter()
        connection.send(frame)
        while mine not in connection.receive():
            pass
        measured.append(time.perf_counter() - start)
    connection.close()
    return quantile(measured, 0.5)
