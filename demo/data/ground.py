"""Derives the ground from the lidar: a block of terrain, with the colours of the scan as its texture."""

from __future__ import annotations

from pathlib import Path

import laspy
import numpy as np
import trimesh
from numpy.typing import ArrayLike, NDArray
from PIL import Image, ImageDraw
from trimesh.visual import TextureVisuals
from trimesh.visual.material import PBRMaterial

from demo.data.shapes import Shapes

Floats = NDArray[np.float64]

#: The origin of the site in the coordinates of the scan.
ORIGIN = (-346.0, -866.0, 2.4)
#: The corners of the block, and the sizes of the cells of its heights and colours, in metres.
WEST = -76
SOUTH = -52
EAST = 280
NORTH = 116
CELL = 4
PIXEL = 0.5
#: The ground of the site is at 0, and the river is this far below.
WATER = -4.8
BOTTOM = -10.0
#: Pixels of the texture per metre.
TEXELS = 5
MEADOW = (138, 166, 110)
SHALLOWS = (122, 172, 180)
DEPTHS = (80, 140, 168)
#: Gravel, the access road and the apron of the building: colour, west, south, east, north, radius of the corners.
YARD = (
    ("#b9b09c", (-33, -35, 31, 24), 4),
    ("#8a8c8e", (22, -56, 28.5, -12), 2),
    ("#8a8c8e", (-24, -18, 28.5, -12), 2),
    ("#c6c4be", (-18, -12, 18, 12), 0),
)


class Ground:
    def __init__(self, scan: Path) -> None:
        cloud = laspy.read(scan)
        points = np.column_stack([cloud.x, cloud.y, cloud.z]) - ORIGIN
        colors = np.column_stack([cloud.red, cloud.green, cloud.blue]) / 257
        lowest = np.full(_shape(CELL), np.inf)
        np.minimum.at(lowest, _cells(points, CELL), points[:, 2])
        self._heights = _without_objects(
            _filled(np.nan_to_num(lowest, posinf=0)[..., None], np.isfinite(lowest))[..., 0]
        )
        is_ground = points[:, 2] < self._heights[_cells(points, CELL)] + 1.5
        # The aerial photo that coloured the scan has shadows of its own, which would contradict the sun of the view.
        is_lit = colors.mean(axis=1) > 78
        self._colors = _mean_colors(points[is_ground & is_lit], colors[is_ground & is_lit])

    def height(self, x: float, y: float) -> float:
        """The height of the nearest corner of a cell."""
        return round(float(self._heights[_cells(np.array([[x, y]]), CELL)][0]), 2)

    def texture(self) -> Image.Image:
        """The colours of the scan, paler as on a model, with contour lines, the river and the yard of the site."""
        size = (EAST - WEST) * TEXELS, (NORTH - SOUTH) * TEXELS
        heights = _resized(self._heights[..., None], size, Image.Resampling.BICUBIC)
        colors = _mixed(_resized(self._colors, size) * 1.15, MEADOW, 0.45)
        slope = np.hypot(*np.gradient(heights[..., 0]))[..., None].clip(1e-6)
        colors *= 1 - 0.1 * (1.2 - abs(heights % 1 - 0.5) / slope).clip(0, 1)
        water = _mixed(np.array(SHALLOWS), DEPTHS, ((WATER - heights) / 0.8).clip(0, 1))
        colors = _mixed(colors, water, ((WATER - heights) / slope).clip(0, 1))
        image = Image.fromarray(colors.clip(0, 255).astype(np.uint8))
        for color, (west, south, east, north), radius in YARD:
            corners = ((np.array([(west, south), (east, north)]) - (WEST, SOUTH)) * TEXELS).ravel().tolist()
            ImageDraw.Draw(image).rounded_rectangle(corners, radius * TEXELS, color)
        image = image.transpose(Image.Transpose.FLIP_TOP_BOTTOM)
        image.format = "JPEG"  # trimesh would otherwise store it as PNG
        return image

    def shapes(self) -> Shapes:
        rows, columns = self._heights.shape
        x, y = np.meshgrid(np.linspace(WEST, EAST, columns), np.linspace(SOUTH, NORTH, rows))
        vertices = np.column_stack([x.ravel(), y.ravel(), self._heights.ravel().clip(WATER)])
        index = np.arange(rows * columns).reshape(rows, columns)
        cells = np.stack([index[:-1, :-1], index[:-1, 1:], index[1:, 1:], index[1:, :-1]], -1).reshape(-1, 4)
        surface = trimesh.Trimesh(vertices, _triangles(cells), process=False)
        uv = (vertices[:, :2] - (WEST, SOUTH)) / (EAST - WEST, NORTH - SOUTH)
        material = PBRMaterial(baseColorTexture=self.texture(), metallicFactor=0, roughnessFactor=1)
        surface.visual = TextureVisuals(uv=uv, material=material)
        shapes = Shapes()
        shapes.add_textured(surface)
        border = np.concatenate([index[0, :-1], index[:-1, -1], index[-1, :0:-1], index[:0:-1, 0]])
        shapes.add("#7d705f", _sides(vertices[border]))
        return shapes


def _shape(step: float) -> tuple[int, int]:
    return round((NORTH - SOUTH) / step) + 1, round((EAST - WEST) / step) + 1


def _cells(points: Floats, step: float) -> tuple[NDArray[np.intp], NDArray[np.intp]]:
    rows, columns = _shape(step)
    cells = np.rint((points[:, :2] - (WEST, SOUTH)) / step).astype(np.intp)
    return cells[:, 1].clip(0, rows - 1), cells[:, 0].clip(0, columns - 1)


def _mean_colors(points: Floats, colors: Floats) -> Floats:
    sums = np.zeros((*_shape(PIXEL), 3))
    counts = np.zeros(_shape(PIXEL))
    np.add.at(sums, _cells(points, PIXEL), colors)
    np.add.at(counts, _cells(points, PIXEL), 1)
    return _filled(sums / counts.clip(1)[..., None], counts > 0)


def _filled(grid: Floats, known: NDArray[np.bool_]) -> Floats:
    """Fill the gaps of a grid (rows, columns, channels) from a copy with half its resolution, recursively."""
    if known.all():
        return grid
    half = (grid.shape[1] + 1) // 2, (grid.shape[0] + 1) // 2
    weights = _resized(known[..., None].astype(float), half)
    coarse = _filled(_resized(grid * known[..., None], half) / weights.clip(1e-9), weights[..., 0] > 0)
    return np.where(known[..., None], grid, _resized(coarse, (grid.shape[1], grid.shape[0])))


def _resized(grid: Floats, size: tuple[int, int], method: Image.Resampling = Image.Resampling.BILINEAR) -> Floats:
    channels = [Image.fromarray(each.astype(np.float32)) for each in np.moveaxis(grid, -1, 0)]
    return np.stack([np.asarray(each.resize(size, method), float) for each in channels], -1)


def _mixed(first: Floats, second: ArrayLike, share: Floats | float) -> Floats:
    return first + (np.asarray(second, float) - first) * share


def _without_objects(heights: Floats) -> Floats:
    """A morphological opening removes trees and the bridge, which are narrower than its window (Zhang et al. 2003)."""
    for reduce in (np.min, np.max):
        windows = np.lib.stride_tricks.sliding_window_view(np.pad(heights, 1, "edge"), (3, 3))
        heights = reduce(windows, axis=(2, 3))
    return heights


def _sides(border: Floats) -> trimesh.Trimesh:
    top = np.arange(len(border))
    bottom = top + len(border)
    quads = np.column_stack([top, bottom, np.roll(bottom, -1), np.roll(top, -1)])
    return trimesh.Trimesh(np.vstack([border, border * (1, 1, 0) + (0, 0, BOTTOM)]), _triangles(quads), process=False)


def _triangles(quads: NDArray[np.intp]) -> NDArray[np.intp]:
    return np.vstack([quads[:, [0, 1, 2]], quads[:, [0, 2, 3]]])
