"""Builds glTF meshes from boxes and beams. Lengths are metres, and Z points up."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import cast

import numpy as np
import trimesh
from PIL import ImageColor
from trimesh.visual import TextureVisuals
from trimesh.visual.material import PBRMaterial

Point = Sequence[float]
#: In glTF, Y points up.
TO_GLTF = trimesh.transformations.rotation_matrix(-np.pi / 2, (1, 0, 0))


class Shapes:
    """The parts of one file. Those of one colour become one mesh."""

    def __init__(self) -> None:
        self._by_color: dict[str, list[trimesh.Trimesh]] = defaultdict(list)
        self._textured: list[trimesh.Trimesh] = []

    def add(self, color: str, mesh: trimesh.Trimesh) -> None:
        self._by_color[color].append(mesh)

    def add_textured(self, mesh: trimesh.Trimesh) -> None:
        """A mesh with its own material."""
        self._textured.append(mesh)

    def box(self, color: str, base: Point, size: Point) -> None:
        """`base`: the middle of its bottom."""
        self.add(color, trimesh.creation.box(size).apply_translation(np.add(base, (0, 0, size[2] / 2))))

    def beam(self, color: str, start: Point, end: Point, width: float) -> None:
        self.add(color, trimesh.creation.cylinder(width / 2, segment=(start, end), sections=4))

    def glb(self) -> bytes:
        scene = trimesh.Scene()
        for mesh in self._textured:
            scene.add_geometry(mesh, transform=TO_GLTF)
        for color, parts in self._by_color.items():
            mesh = cast(trimesh.Trimesh, trimesh.util.concatenate(parts))
            linear = [(channel / 255) ** 2.2 for channel in ImageColor.getrgb(color)]
            material = PBRMaterial(baseColorFactor=[*linear, 1.0], metallicFactor=0, roughnessFactor=0.7)
            mesh.visual = TextureVisuals(material=material)
            scene.add_geometry(mesh, transform=TO_GLTF)
        return bytes(scene.export(file_type="glb", include_normals=False))  # viewers then shade each face flat
