"""Uploads and reads the assets of a project with plain requests, as the protocol describes them."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

import httpx

PIECE = 4 << 20
BINARY = {"content-type": "application/octet-stream"}
#: A table of layers, each with a file.
LAYERS: dict[str, Any] = {
    "type": "object",
    "properties": {
        "layer": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "string"}, "model": {"type": "string", "format": "asset"}},
            },
        }
    },
}


class AssetFiles:
    """Files by path, with the manifest and pieces of their asset. It shares no code with the server."""

    def __init__(self, files: Mapping[str, bytes]) -> None:
        self.files = dict(sorted(files.items(), key=lambda file: file[0].encode("utf-16-be")))
        joined = b"".join(self.files.values())
        self.pieces = [joined[start : start + PIECE] for start in range(0, len(joined), PIECE)]
        document = {
            "files": [[path, len(content)] for path, content in self.files.items()],
            "pieces": [hashlib.sha256(piece).hexdigest() for piece in self.pieces],
        }
        self.manifest = json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()
        self.id = hashlib.sha256(self.manifest).hexdigest()
        #: The reference to the first file.
        self.ref = f"asset:{self.id}/{next(iter(self.files), '')}"


class ProjectAssets:
    """The assets of one project. Without `token`, requests have the headers of `http`."""

    def __init__(self, http: httpx.Client, project: str, token: str | None = None) -> None:
        self.http = http
        self.project = project
        self.path = f"/v1/projects/{project}/assets"
        self.headers = {} if token is None else {"authorization": f"Bearer {token}"}

    @classmethod
    def create(cls, http: httpx.Client, workspace: str) -> ProjectAssets:
        """Create a project of `LAYERS`."""
        response = http.post(f"/v1/workspaces/{workspace}/projects", json={"contract": LAYERS})
        return cls(http, response.raise_for_status().json()["id"])

    def workspace(self) -> str:
        return str(self.http.get(f"/v1/projects/{self.project}", headers=self.headers).json()["workspace"])

    def workspace_bytes(self) -> int:
        return int(self.http.get(f"/v1/workspaces/{self.workspace()}", headers=self.headers).json()["usage"]["bytes"])

    def fork(self, workspace: str = "", version: int | None = None, **members: Any) -> ProjectAssets:
        path = f"/v1/workspaces/{workspace or self.workspace()}/projects"
        origin = {"project": self.project} | ({} if version is None else {"version": version})
        response = self.http.post(path, json={"from": origin, **members}, headers=self.headers)
        assert response.status_code == 201, response.text
        fork = ProjectAssets(self.http, response.json()["id"])
        fork.headers = self.headers
        return fork

    def merge(self, other: ProjectAssets, **members: Any) -> httpx.Response:
        body = {"from": other.project, **members}
        return self.http.post(f"/v1/projects/{self.project}/merge", json=body, headers=self.headers)

    def prune(self, **members: Any) -> set[str]:
        """Prune, also recent assets unless `keep_days` is given. Returns the removed ids."""
        response = self.http.post(f"{self.path}/prune", json={"keep_days": 0, **members}, headers=self.headers)
        assert response.status_code == 200, response.text
        return {asset["id"] for asset in response.json()["removed"]}

    def ids(self) -> set[str]:
        """The ids of all assets, ready or not."""
        ids: set[str] = set()
        page: dict[str, Any] = {"next": ""}
        while page["next"] is not None:
            page = self.http.get(self.path, params={"after": page["next"]}, headers=self.headers).json()
            ids.update(asset["id"] for asset in page["assets"])
        return ids

    def put_manifest(self, asset: AssetFiles) -> httpx.Response:
        return self.http.put(f"{self.path}/{asset.id}", content=asset.manifest, headers=self.headers | BINARY)

    def put_piece(self, asset: AssetFiles, number: int, content: bytes | None = None) -> httpx.Response:
        content = asset.pieces[number] if content is None else content
        return self.http.put(f"{self.path}/{asset.id}/{number}", content=content, headers=self.headers | BINARY)

    def missing(self, asset: AssetFiles) -> list[int]:
        """Send the manifest, which must be accepted."""
        response = self.put_manifest(asset)
        assert response.status_code == 200, response.text
        return list(response.json()["missing"])

    def add(self, files: Mapping[str, bytes] | AssetFiles) -> AssetFiles:
        asset = files if isinstance(files, AssetFiles) else AssetFiles(files)
        for number in self.missing(asset):
            response = self.put_piece(asset, number)
            assert response.status_code == 204, response.text
        assert self.missing(asset) == []
        return asset

    def get(self, asset: AssetFiles) -> httpx.Response:
        return self.http.get(f"{self.path}/{asset.id}", headers=self.headers)

    def remove(self, asset: AssetFiles) -> httpx.Response:
        return self.http.delete(f"{self.path}/{asset.id}", headers=self.headers)

    def url(self, asset: AssetFiles) -> str:
        """The base URL of an asset, which must be ready."""
        info = self.get(asset).json()
        assert info.get("state") == "ready", info
        return str(info["url"])

    def download(self, asset: AssetFiles) -> dict[str, bytes]:
        url = self.url(asset)
        return {path: self.http.get(url + quote(path)).raise_for_status().content for path in asset.files}

    def set_layer(self, id: str, ref: str | None) -> int:
        """Set the file of a row of `LAYERS`. Returns the version."""
        change = ["s", "layer", [id], {"model": ref}]
        response = self.http.post(
            f"/v1/projects/{self.project}/mutations", json={"changes": [change]}, headers=self.headers
        )
        assert response.status_code == 200, response.text
        return int(response.json()["version"])


def write_folder(folder: Path, files: Mapping[str, bytes]) -> Path:
    for path, content in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)
    return folder


def read_folder(folder: Path) -> dict[str, bytes]:
    """Also hidden files, such as what an interrupted download has left."""
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
