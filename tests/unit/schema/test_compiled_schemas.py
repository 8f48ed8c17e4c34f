"""The memory and the time that compiled schemas take in the serving process."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import copy_context
from typing import Any

import pytest

from sharelite.processes.budget import SizedCache
from sharelite.schema.validation.json_schema import SchemaValidator
from sharelite.schema.validation.validation_limits import isolate_validation


def test_a_cache_drops_the_least_recently_used_values_beyond_its_size() -> None:
    cache = SizedCache[str](10)
    for key in (b"a", b"b", b"a", b"c"):
        cache.get(key, 4, lambda: "old")
    cache.get(b"huge", 11, lambda: "old")

    assert cache.size == 8
    assert [cache.get(key, 4, lambda: "new") for key in (b"a", b"c", b"b", b"huge")] == ["old", "old", "new", "new"]


def test_a_schema_that_has_left_the_cache_still_validates(monkeypatch: pytest.MonkeyPatch) -> None:
    cache = SizedCache[Any](100_000)
    monkeypatch.setattr("sharelite.schema.validation.json_schema.COMPILED", cache)

    validators = [SchemaValidator({"enum": list(range(start, start + 200))}, {}) for start in range(10)]

    assert 0 < cache.size <= 100_000
    assert [validator.is_valid(4) for validator in validators] == [True] * 5 + [False] * 5
    assert len(list(validators[0].errors(-1, ""))) == 1


@pytest.mark.parametrize(("length", "is_isolated"), [(100, False), (20_000, True)])
def test_a_long_text_meets_a_lookahead_in_another_process(length: int, is_isolated: bool) -> None:  # C6
    calls = []

    def isolate(name: str, seconds: float, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        calls.append(name)
        return True, 0.0

    context = copy_context()
    context.run(isolate_validation.set, isolate)

    assert context.run(SchemaValidator({"pattern": "^(?=a)a*$"}, {}).is_valid, "a" * length)
    assert bool(calls) == is_isolated
