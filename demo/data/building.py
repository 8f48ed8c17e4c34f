"""Generates a building of several storeys. Each element is a box, and a row with a status and a cost."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from typing import Any, NamedTuple

BAY = 6.0
#: The axes of the grid, which name the columns: B3.
XS = [BAY * (number - 2.5) for number in range(6)]
YS = [BAY * (number - 1.5) for number in range(4)]
HEIGHT = 3.6
SLAB = 0.35
PARAPET = 1.0
#: Chinese names and dollars per cubic metre. The kinds are in the order in which a storey is built.
KINDS = {
    "slab": ("楼板", 420),
    "core": ("核心筒", 260),
    "column": ("柱", 1_500),
    "wall": ("墙", 1_100),
    "window": ("窗", 4_800),
}
#: By how many storeys the work on each kind is behind the slabs.
LAG = {"slab": 0.0, "core": 0.0, "column": 0.4, "wall": 1.4, "window": 2.0}


class Element(NamedTuple):
    level: int
    kind: str
    mark: str
    #: The middle of its bottom, above the top of the storey's slab.
    base: tuple[float, float, float]
    size: tuple[float, float, float]

    @property
    def id(self) -> str:
        return f"{storey_id(self.level)}-{self.kind}{self.mark and '-'}{self.mark}"

    def row(self) -> dict[str, Any]:
        chinese, price = KINDS[self.kind]
        x, y, z = self.base
        width, depth, height = self.size
        mark = f"{self.level + 1}{self.mark and '-'}{self.mark}"
        return {
            "name": f"{self.kind.capitalize()} {mark}",
            "chineseName": f"{chinese} {mark}",
            "storey": storey_id(self.level),
            "kind": self.kind,
            "cost": round(width * depth * height * price, -2),
            "position": {"x": x, "y": y, "z": round(self.level * HEIGHT + SLAB + z + height / 2, 3)},
            "size": {"x": width, "y": depth, "z": round(height, 3)},
        }

    def status(self, progress: float) -> str:
        """`progress`: the number of storeys whose slab is built. Work on a storey goes from west to east."""
        ahead = progress - self.level - LAG[self.kind] - (self.base[0] - XS[0]) / (XS[-1] - XS[0]) * 0.6
        return "built" if ahead > 0.4 else "started" if ahead > 0 else "planned"


def storey_id(level: int) -> str:
    return f"S{level + 1}"


def storey_row(level: int) -> dict[str, Any]:
    return {"name": f"Storey {level + 1}", "chineseName": f"{level + 1} 层", "order": f"a{level}"}


def elements(level: int) -> Iterator[Element]:
    clear = HEIGHT - SLAB
    yield Element(level, "slab", "", (0, 0, -SLAB), (XS[-1] * 2 + 1.4, YS[-1] * 2 + 1.4, SLAB))
    yield Element(level, "core", "", (-BAY, 0, 0), (BAY - 0.6, BAY - 0.6, clear))
    for (column, x), (row, y) in product(enumerate(XS), enumerate(YS)):
        yield Element(level, "column", f"{'ABCD'[row]}{column + 1}", (x, y, 0), (0.6, 0.6, clear))
    span = BAY - 0.6
    for mark, x, y, width, depth in (
        *(
            (f"{side}{at + 1}", x + BAY / 2, y, span, 0.3)
            for side, y in (("S", YS[0]), ("N", YS[-1]))
            for at, x in enumerate(XS[:-1])
        ),
        *(
            (f"{side}{at + 1}", x, y + BAY / 2, 0.3, span)
            for side, x in (("W", XS[0]), ("E", XS[-1]))
            for at, y in enumerate(YS[:-1])
        ),
    ):
        yield Element(level, "wall", mark, (x, y, 0), (width, depth, PARAPET))
        glass = (width if width > 1 else 0.08, depth if depth > 1 else 0.08, clear - PARAPET)
        yield Element(level, "window", mark, (x, y, PARAPET), glass)
