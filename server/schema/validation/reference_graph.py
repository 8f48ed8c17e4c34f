"""The `$ref` graph of a contract: finds recursive schemas, and bounds the cost of validation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from ..contract_document import Document
from ..contract_errors import ContractErrors, Schema, join, steps
from ..cycles import cycles
from ..keywords import subschemas, walk_schemas
from ..tables.unions import UNION_KEYWORDS, tag_conditions

_IN_PLACE_KEYWORDS = frozenset({"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas"})
#: Limit on how often validation may visit one location of a value.
MAX_VISITS = 1_000
#: Depth to which this limit is checked: the maximum depth of a stored value.
DEPTH = 64
#: Limit on the levels of `anyOf`, `allOf` and the like for one value, through references. They are read recursively.
MAX_LEVELS = 64


class Edge(NamedTuple):
    """One schema applies another, to the same location (`down` is None) or to a location below it: `.name` is
    a property, `*` any property, `[2]` an item and `[]` any item."""

    target: str
    down: str | None


class ReferenceGraph:
    """All schemas of a document by JSON pointer, and the edges between them."""

    def __init__(self, document: Document, errors: ContractErrors) -> None:
        self._document = document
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
        if loops:
            return
        order = _children_first(self._edges, self._in_place_targets)
        levels: dict[str, int] = {}
        for node in order:
            inner = (levels[target] + target.startswith(node + "/") for target in self._in_place_targets(node))
            levels[node] = max(inner, default=0)
        if max(levels.values()) > MAX_LEVELS:
            errors.add("", f"conditions and alternatives are nested deeper than {MAX_LEVELS} levels")
        elif any(visits > MAX_VISITS for visits in self._visits(order)):
            errors.add(
                "",
                "validation could take too long, because references or recursive alternatives multiply; give the "
                "alternatives of a recursive union a required property with a `const`, or a `discriminator`",
            )

    def _targets(self, node: str) -> Iterable[str]:
        return (edge.target for edge in self._edges.get(node, ()))

    def _in_place_targets(self, node: str) -> Iterable[str]:
        return (edge.target for edge in self._edges.get(node, ()) if edge.down is None)

    def _visits(self, order: list[str]) -> Iterable[int]:
        """For each schema, an upper bound on visits to one location, for values of the maximum depth."""
        tagged = {
            pointer: {join(pointer, keyword, number) for number in tag_conditions(self._document, schema, keyword)}
            for schema, pointer in walk_schemas(self._document.value, "")
            for keyword in UNION_KEYWORDS
            if keyword in schema
        }
        below: dict[str, int] = dict.fromkeys(self._edges, 1)
        for _ in range(DEPTH):
            here: dict[str, _Visits] = {}
            for node in order:
                here[node] = _Visits.from_edges(self._edges[node], tagged.get(node, ()), here, below)
            now = {node: min(visits.maximum(), MAX_VISITS + 1) for node, visits in here.items()}
            if now == below:
                break
            below = now
        return below.values()


class _Visits(NamedTuple):
    """Number of visits to this location, and to those below it by `Edge.down`."""

    here: int
    down: Counter[str]

    @classmethod
    def from_edges(
        cls, edges: list[Edge], tagged: Collection[str], here: dict[str, _Visits], below: dict[str, int]
    ) -> _Visits:
        """Only one of the `tagged` alternatives is validated."""
        visits = 1
        down = Counter[str]()
        down_in_tagged = Counter[str]()
        for edge in edges:
            if edge.down is not None:
                down[edge.down] += below.get(edge.target, 1)
                continue
            visits += here[edge.target].here
            if edge.target in tagged:
                down_in_tagged |= here[edge.target].down
            else:
                down.update(here[edge.target].down)
        down.update(down_in_tagged)
        return cls(min(visits, MAX_VISITS + 1), down)

    def maximum(self) -> int:
        named = max((count for step, count in self.down.items() if step.startswith(".")), default=0)
        numbered = max((count for step, count in self.down.items() if step[0] == "[" and step != "[]"), default=0)
        return max(self.here, named + self.down["*"], numbered + self.down["[]"])


def _edges(schema: Schema, pointer: str) -> Iterable[Edge]:
    for child, where in subschemas(schema, pointer):
        keyword = steps(where[len(pointer) :])[0]
        if keyword == "$defs" or not isinstance(child, dict):
            continue
        if keyword in _IN_PLACE_KEYWORDS:
            yield Edge(where, None)
        elif keyword == "properties":
            yield Edge(where, "." + steps(where)[-1])
        elif keyword == "prefixItems":
            yield Edge(where, f"[{steps(where)[-1]}]")
        else:
            yield Edge(where, "[]" if keyword == "items" else "*")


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
