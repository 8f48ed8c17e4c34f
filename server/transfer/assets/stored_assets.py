"""Reads the assets of a project straight from their store, while no server runs."""

from __future__ import annotations

from functools import lru_cache

from ...common.errors import NotFound
from ...storage.assets.asset_manifest import AssetManifest
from ...storage.assets.asset_store import AssetStore, Pin, best_pins, workspace_key
from .asset_transfer import AssetIncomplete


class StoredAssets:
    """An `AssetOrigin`."""

    def __init__(self, store: AssetStore, workspace: str, project: str) -> None:
        self._store = store
        self._workspace = workspace_key(workspace)
        self._project = project
        self._find = lru_cache(maxsize=1)(self._read_manifest)

    def files(self, id: str) -> list[tuple[str, int]]:
        return [(path, span.size) for path, span in self._find(id)[1].files()]

    def read(self, id: str, path: str, start: int, length: int) -> bytes:
        pin, manifest = self._find(id)
        span = manifest.find(path)
        assert span is not None
        content = b""
        while len(content) < length:
            content += self._store.read(pin, span.start + start + len(content), length - len(content))
        return content

    def _read_manifest(self, id: str) -> tuple[Pin, AssetManifest]:
        pin = best_pins(self._store.pins(self._workspace, self._project, id)).get(id)
        if pin is None:
            raise NotFound("asset", id)
        manifest = self._store.manifest(pin)
        if manifest is None or self._store.missing(pin, manifest):
            raise AssetIncomplete(id)
        return pin, manifest
