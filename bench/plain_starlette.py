"""The baseline for `sql_http.py`: the least that Starlette and uvicorn do for the same request and response.

No limits, authentication, contract, history or feed: parse the body, run one INSERT with apsw, encode the response.
"""

from __future__ import annotations

import os
import sys

import apsw
import msgspec
import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route


def application(path: str) -> Starlette:
    connection = apsw.Connection(path)
    connection.execute("PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL")  # no disk sync: compare the software
    connection.execute("CREATE TABLE item(id TEXT PRIMARY KEY, c0 INTEGER, c1 INTEGER, c2 INTEGER, c3 INTEGER)")

    async def run(request: Request) -> Response:
        results = []
        for statement in msgspec.json.decode(await request.body())["statements"]:
            connection.execute(statement["sql"], statement["params"])
            results.append(
                {"columns": [], "types": [], "rows": [], "affected": connection.changes(), "last_id": None, "ms": 0.1}
            )
        body = msgspec.json.encode({"version": connection.last_insert_rowid(), "results": results})
        return Response(body, headers={"cache-control": "no-store"}, media_type="application/json")

    return Starlette(routes=[Route("/sql", run, methods=["POST"])])


if __name__ == "__main__":
    port, path = sys.argv[1:]
    os.makedirs(os.path.dirname(path), exist_ok=True)
    uvicorn.run(application(path), port=int(port), loop="uvloop", http="httptools", access_log=False, log_level="error")
