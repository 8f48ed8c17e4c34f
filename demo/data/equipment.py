"""The meshes of the site's equipment."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

import numpy as np

from demo.data.shapes import Point, Shapes

YELLOW = "#f2b632"
WHITE = "#e8ebee"
CONCRETE = "#a7adb3"
DARK = "#2c3540"


def crane() -> Shapes:
    """A tower crane whose jib points along X."""
    shapes = Shapes()
    shapes.box(CONCRETE, (0, 0, -0.5), (5, 5, 1.3))
    _truss(shapes, [(-1, -1, 0.8), (1, -1, 0.8), (1, 1, 0.8), (-1, 1, 0.8)], (0, 0, 2.2), 15)
    _truss(shapes, [(-12, -0.7, 34), (-12, 0.7, 34), (-12, 0, 35.4)], (2, 0, 0), 24)
    for start in ((0, -1, 34), (0, 1, 34)):
        shapes.beam(YELLOW, start, (0, 0, 41), 0.4)
    for end in ((-11, 0, 35.4), (13, 0, 35.4), (28, 0, 35.4)):
        shapes.beam(CONCRETE, (0, 0, 41), end, 0.12)
    shapes.box(CONCRETE, (-10.5, 0, 31.6), (3, 1.6, 2.4))
    shapes.box(WHITE, (1.6, -1.7, 31.8), (2.2, 1.5, 2.2))
    shapes.box(DARK, (1.9, -1.7, 32.6), (1.7, 1.56, 1))
    shapes.box(DARK, (24, 0, 33.5), (1.6, 1.5, 0.4))
    shapes.beam(CONCRETE, (24, 0, 33.5), (24, 0, 25.5), 0.12)
    shapes.box("#b5533c", (24, 0, 25), (6, 0.8, 0.5))
    return shapes


def offices() -> Shapes:
    """Containers in two levels, and stacks of material."""
    shapes = Shapes()
    for y, z, color in ((0, 0, WHITE), (2.7, 0, WHITE), (5.4, 0, "#3f7fb5"), (0, 2.7, "#3f7fb5"), (2.7, 2.7, WHITE)):
        shapes.box(color, (0, y, z), (7, 2.5, 2.55))
        shapes.box(CONCRETE, (0, y, z + 2.55), (7.1, 2.6, 0.12))
        shapes.box(DARK, (0, y, z + 1.1), (7.06, 1.5, 0.9))
        for x in (-2.0, 0.0, 2.0):
            shapes.box(DARK, (x, y, z + 1.1), (1.1, 2.56, 0.9))
    for x, height, color in ((8, 1.2, "#b5533c"), (10.5, 0.8, "#c9a36b"), (13, 1.5, CONCRETE)):
        shapes.box(color, (x, 2, 0), (1.8, 5, height))
    return shapes


def _truss(shapes: Shapes, corners: Sequence[Point], step: Point, bays: int) -> None:
    """A lattice whose cross-section `corners` is repeated at each step."""
    rings = [np.add(corners, np.multiply(step, bay)) for bay in range(bays + 1)]
    for start, end in zip(rings[0], rings[-1], strict=True):
        shapes.beam(YELLOW, start, end, 0.34)
    for near, far in pairwise(rings):
        for start, end in zip(near, np.roll(far, 1, axis=0), strict=True):
            shapes.beam(YELLOW, start, end, 0.17)
