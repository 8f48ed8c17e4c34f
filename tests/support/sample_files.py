"""Small generated images and models, and a contract that refers to them."""

from __future__ import annotations

import json
import math
import struct
import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from playwright.sync_api import Locator

SITE: dict[str, Any] = {
    "type": "object",
    "properties": {
        "layer": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {
                    "id": {"type": "string"},
                    "model": {"type": "string", "format": "asset", "pattern": "(?i)\\.(glb|gltf)$"},
                    "photo": {"type": "string", "format": "asset", "pattern": "(?i)\\.(png|jpe?g)$"},
                },
            },
        }
    },
}
Color = tuple[int, int, int]


def landscape(width: int = 8, height: int = 4, sky: Color = (120, 175, 230), ground: Color = (70, 120, 90)) -> bytes:
    """A PNG of hills under a sky."""

    def pixel(x: float, y: float) -> bytes:
        hills = sum(y > 0.45 + 0.15 * n + 0.08 * math.sin(x * (7 - n) + 2 * n + sky[0]) for n in range(3))
        if hills:
            return bytes(min(255, int(part * (1.6 - 0.3 * hills))) for part in ground)
        return bytes(int(part + (255 - part) * y) for part in sky)

    def chunk(content: bytes) -> bytes:
        return struct.pack(">I", len(content) - 4) + content + struct.pack(">I", zlib.crc32(content))

    rows = b"".join(b"\0" + b"".join(pixel(x / width, y / height) for x in range(width)) for y in range(height))
    header = struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR" + header) + chunk(b"IDAT" + zlib.compress(rows)) + chunk(b"IEND")


def gltf_folder() -> dict[str, bytes]:
    """One triangle with a texture of 8 by 4 pixels. Its paths need escaping, and one leads up."""
    corners = struct.pack("<9f", 0, 0, 0, 1, 0, 0, 0, 1, 0)
    document = {
        "asset": {"version": "2.0"},
        "scenes": [{"nodes": [0]}],
        "nodes": [{"mesh": 0}],
        "meshes": [{"primitives": [{"attributes": {"POSITION": 0}, "material": 0}]}],
        "materials": [{"pbrMetallicRoughness": {"baseColorTexture": {"index": 0}}}],
        "textures": [{"source": 0}],
        "images": [{"uri": "../textures/red%20brick.png"}],
        "accessors": [
            {"bufferView": 0, "componentType": 5126, "count": 3, "type": "VEC3", "min": [0, 0, 0], "max": [1, 1, 0]}
        ],
        "bufferViews": [{"buffer": 0, "byteLength": len(corners)}],
        "buffers": [{"uri": "hall.bin", "byteLength": len(corners)}],
    }
    return {
        "model/hall #1.gltf": json.dumps(document).encode(),
        "model/hall.bin": corners,
        "textures/red brick.png": landscape(),
    }


def write_files(folder: Path, files: Mapping[str, bytes]) -> Path:
    for path, content in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)
    return folder


def choose(button: Locator, path: Path) -> None:
    """Press a button that opens the browser's dialog, and choose a file or a folder there."""
    with button.page.expect_file_chooser() as opened:
        button.press("Enter")
    opened.value.set_files(path)


def drop(target: Locator, path: Path) -> None:
    """Drag a file or a folder from the desktop. Only the browser itself can make such an event for a folder."""
    target.scroll_into_view_if_needed()
    box = target.bounding_box()
    assert box
    session = target.page.context.new_cdp_session(target.page)
    data = {"items": [], "files": [str(path)], "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": kind, "x": box["x"] + 5, "y": box["y"] + 5, "data": data})
    session.detach()
