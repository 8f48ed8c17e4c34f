"""If uvicorn or websockets renamed a method that the server overrides, its limits would silently stop applying."""

from __future__ import annotations

import inspect

import pytest

from sharelite.cli.http_server import HttpProtocol, HttpServer, WebsocketProtocol
from sharelite.cluster.node_links import _IncomingConnection


@pytest.mark.parametrize("subclass", [HttpProtocol, WebsocketProtocol, HttpServer, _IncomingConnection])
def test_each_public_method_overrides_one_of_the_library(subclass: type) -> None:
    (base,) = subclass.__bases__
    methods = {name: each for name, each in vars(subclass).items() if inspect.isfunction(each) and name[0] != "_"}
    assert methods
    for name, method in methods.items():
        original = getattr(base, name)
        assert list(inspect.signature(method).parameters) == list(inspect.signature(original).parameters), name
        assert inspect.iscoroutinefunction(method) == inspect.iscoroutinefunction(original), name
