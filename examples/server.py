"""Sharelite inside your own application, with a page beside it and a server function.

Run it in the checkout: `.venv/bin/uvicorn examples.server:app --port 8080`, then open http://127.0.0.1:8080/examples/hello.html
"""

from collections.abc import Mapping
from typing import Any

from starlette.applications import Starlette
from starlette.routing import Mount
from starlette.staticfiles import StaticFiles

from sharelite.app import Transaction, create_app

sharelite = create_app("data", contracts="contracts")


@sharelite.function("tick all")
def tick_all(transaction: Transaction, args: Mapping[str, Any]) -> None:
    """One mutation for all its changes. Page: `store.call('tick all', {})`; HTTP: `{"call": "tick all"}`."""
    transaction.execute("UPDATE todo SET done = 1 WHERE done IS NOT 1")


app = Starlette(
    routes=[Mount("/examples", StaticFiles(directory="examples")), Mount("/", sharelite)],
    lifespan=lambda app: sharelite.running(),
)
