"""Assigns tests to lanes: by the expensive resources that they use, and by their parameters; see tests/README.md."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from types import CodeType, FunctionType, ModuleType
from typing import Any

import pytest

#: The resource that a module, class or function provides, by its qualified name. Each resource is also a marker.
PROVIDERS = {
    "playwright.sync_api.sync_playwright": "browser",
    "subprocess": "processes",
    "subprocess.Popen": "processes",
    "subprocess.run": "processes",
    "pty": "processes",
    "sharelite.cli.supervisor.shard_process.ShardProcess": "processes",
    "tests.support.in_process_cluster.InProcessCluster": "cluster",
}
#: The search follows names into modules with these prefixes. The server's own child processes do not count.
TEST_CODE = ("test_", "conftest.", "tests.", "scripts.", "bench.")


def resources_of(item: pytest.Function) -> set[str]:
    """The resources that a test names, in its own code or through fixtures, parameters and helpers."""
    fixtures = [each.func for definitions in item._fixtureinfo.name2fixturedefs.values() for each in definitions]
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return {resource for start in _code_among([item.function, *fixtures, *parameters]) for resource in _reach(start)}


def long_except(cases: Collection[object], *usual: object) -> list[Any]:
    """Parameters of a test: the `usual` cases for every run, and the others for the long lane."""
    assert all(case in cases for case in usual)
    return [pytest.param(case, marks=() if case in usual else pytest.mark.long) for case in cases]


def seeds(usual: int, total: int, first: int = 0) -> list[Any]:
    """Parameters of a random test: `usual` seeds for every run, and the rest of `total` for the long lane."""
    return long_except(range(first, first + total), *range(first, first + usual))


@cache
def _reach(start: Any) -> frozenset[str]:
    found = set()
    seen = {start}
    waiting = [start]
    while waiting:
        current = waiting.pop()
        name = current.__name__ if isinstance(current, ModuleType) else f"{current.__module__}.{current.__qualname__}"
        if name in PROVIDERS:
            found.add(PROVIDERS[name])
        elif name.startswith(TEST_CODE):
            new = set(_code_among(_named_by(current))) - seen
            seen |= new
            waiting += new
    return frozenset(found)


def _named_by(code: Any) -> Iterator[object]:
    if isinstance(code, type):
        yield from (*code.__bases__, *vars(code).values())
    elif isinstance(code, FunctionType):
        names = set(_names(code.__code__))
        for value in (code.__globals__[name] for name in names if name in code.__globals__):
            yield value
            if isinstance(value, ModuleType):
                yield from (member for name, member in vars(value).items() if name in names)


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _names(inner)


def _code_among(values: Iterable[Any]) -> Iterator[Any]:
    """The modules, classes and functions, also in tables and behind decorators."""
    for value in values:
        if isinstance(value, dict | list | tuple):
            members = value.values() if isinstance(value, dict) else value
            yield from (member for member in members if isinstance(member, type | FunctionType))
        elif isinstance(value, FunctionType | classmethod | staticmethod):
            function: Any = value
            yield inspect.unwrap(function.hypothesis.inner_test if hasattr(function, "hypothesis") else function)
        elif isinstance(value, ModuleType | type):
            yield value
