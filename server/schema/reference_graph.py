"""The `$ref` graph of a contract: finds recursive schemas, and bounds the cost of validation."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

from .contract_document import Document
from .contract_errors import ContractErrors, Schema, join, steps
from .cycles import cycles
from .keywords import subschemas, walk_schemas

_IN_PLACE_KEYWORDS = frozenset({"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas"})
#: Limit on how often validation may visit one location of a value.
MAX_VISITS = 1_000
#: Depth to which this limit is checked: the maximum depth of a stored value.
DEPTH = 64


class Edge(NamedTuple):
    """One schema applies another, to the same location (`down` is None) or to a location below it."""

    target: str
    down: str | None


class ReferenceGraph:
    """All schemas of a document by JSON pointer, and the edges between them."""

    def __init__(self, document: Document, errors: ContractErrors) -> None:
        self._edges = {pointer: list(_edges(schema, pointer)) for schema, pointer in walk_schemas(document.value, "")}
        for schema, pointer in walk_schemas(document.value, ""):
            if not isinstance(schema.get("$ref"), str):
                continue
            try:
                target = document.target(schema["$ref"])
            except ValueError:
                continue  # keywords.py reports this error
            if target in self._edges:
                self._edges[pointer].append(Edge(target, None))
            elif not isinstance(document.at(target), bool):
                errors.add(join(pointer, "$ref"), f"{schema['$ref']!r} does not name a schema")
        self.recursive = frozenset(node for group in cycles(self._edges, self._targets) for node in group)

    def check(self, errors: ContractErrors) -> None:
        """Reject schemas that apply themselves to the same location endlessly, and schemas that are too expensive to
        validate."""
        loops = cycles(self._edges, self._in_place_targets)
        for group in loops:
            errors.add(min(group), "the schema refers to itself for the same value, which defines nothing")
        if not loops and any(visits > MAX_VISITS for visits in self._visits()):
            errors.add("", "validation could take too long, because references or recursive alternatives multiply")

    def _targets(self, node: str) -> Iterable[str]:
        return (edge.target for edge in self._edges.get(node, ()))

    def _in_place_targets(self, node: str) -> Iterable[str]:
        return (edge.target for edge in self._edges.get(node, ()) if edge.down is None)

    def _visits(self) -> Iterable[int]:
        """For each schema, an upper bound on visits to one location, for values of the maximum depth."""
        order = _children_first(self._edges, self._in_place_targets)
        below: dict[str, int] = dict.fromkeys(self._edges, 1)
        for _ in range(DEPTH):
            here: dict[str, _Visits] = {}
            for node in order:
                here[node] = _Visits.from_edges(self._edges[node], here, below)
            now = {node: min(visits.maximum(), MAX_VISITS + 1) for node, visits in here.items()}
            if now == below:
                break
            below = now
        return below.values()


class _Visits(NamedTuple):
    """Number of visits to this location, to named properties below it, and to any location below it."""

    here: int
    named: dict[str, int]
    any: int

    @classmethod
    def from_edges(cls, edges: list[Edge], here: dict[str, _Visits], below: dict[str, int]) -> _Visits:
        visits = 1
        named = dict[str, int]()
        anything = 0
        for edge in edges:
            if edge.down is None:
                inner = here[edge.target]
                visits = visits + inner.here
                anything = anything + inner.any
                for name, count in inner.named.items():
                    named[name] = min(named.get(name, 0) + count, MAX_VISITS + 1)
            elif edge.down == "*":
                anything += below.get(edge.target, 1)
            else:
                named[edge.down] = named.get(edge.down, 0) + below.get(edge.target, 1)
        return cls(min(visits, MAX_VISITS + 1), named, min(anything, MAX_VISITS + 1))

    def maximum(self) -> int:
        return max(self.here, max(self.named.values(), default=0) + self.any)


def _edges(schema: Schema, pointer: str) -> Iterable[Edge]:
    for child, where in subschemas(schema, pointer):
        keyword = steps(where[len(pointer) :])[0]
        if keyword == "$defs" or not isinstance(child, dict):
            continue
        if keyword in _IN_PLACE_KEYWORDS:
            yield Edge(where, None)
        elif keyword == "properties":
            yield Edge(where, "." + steps(where)[-1])
        else:
            yield Edge(where, "[]" if keyword in ("items", "prefixItems") else "*")


def _children_first(nodes: Iterable[str], targets: Callable[[str], Iterable[str]]) -> list[str]:
    """Topological order: each node comes after its targets. The graph must be free of cycles."""
    order: dict[str, None] = {}
    for root in nodes:
        work = [(root, False)]
        while work:
            node, ready = work.pop()
            if ready:
                order[node] = None
            elif node not in order:
                work.append((node, True))
                work.extend((target, False) for target in targets(node) if target not in order)
    return list(order)
