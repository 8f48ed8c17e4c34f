"""Loads the projects of the demo into a running server: the generated ones, or one for a folder of 3D files."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct

from ..api.http.routes.static_pages import STATIC, ClientNotBuilt
from ..common.names import DEFAULT_WORKSPACE
from ..schema.contract_files import SUFFIX, read
from ..transfer.assets.asset_transfer import RETRY_SECONDS, upload
from ..transfer.assets.local_asset import LocalAsset
from .asset_folder import asset_progress, remote_assets
from .command_failed import CommandFailed
from .remote_server import RemoteServer

#: Written by demo/data/pack.py during the installation.
DEMO_DATA = STATIC / "demo-data"
PROJECTS_FILE = "projects.json"
CONTRACT = "building-site"
CONTRACT_FILE = f"{CONTRACT}{SUFFIX}"
#: The kinds of layers, by the end of a file's name.
LAYER_KINDS = {
    ".copc.laz": "points", "metadata.json": "points", "tileset.json": "tiles",
    ".glb": "mesh", ".gltf": "mesh", ".jpg": "panorama", ".jpeg": "panorama",
}  # fmt: skip
#: The fractional indexes of the first rows of a list.
ORDERS = [f"a{digit}" for digit in "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"]

#: As on the wire. A value `file:PATH` stands for a reference to that file.
Change = tuple[str, str, list[str | int], dict[str, Any]]


class DemoCommit(Struct, frozen=True):
    """`name`: makes it a named version."""

    changes: list[Change]
    name: str | None = None


class DemoProject(Struct, frozen=True):
    """`thumbnail`: the path of an image. `origin`: the name of the project that this one is a fork of."""

    name: str
    title: str
    chinese_title: str
    commits: list[DemoCommit]
    thumbnail: str | None = None
    origin: str | None = None


def packaged_projects() -> list[DemoProject]:
    """Their files are in `DEMO_DATA`. Raises ClientNotBuilt."""
    try:
        return msgspec.json.decode((DEMO_DATA / PROJECTS_FILE).read_bytes(), type=list[DemoProject])
    except FileNotFoundError as error:
        raise ClientNotBuilt("the demo's data") from error


def folder_project(folder: Path) -> DemoProject:
    """A site with a layer for each 3D file in a folder or directly below it. Raises CommandFailed if there is none."""
    name = folder.resolve().name
    files = list(_layer_files(folder))
    if not 0 < len(files) <= len(ORDERS):
        found = f"more than {len(ORDERS)}" if files else "none"
        raise CommandFailed(f"--site {folder}: expected files named *{', *'.join(LAYER_KINDS)}; found {found}")
    if index := next((file for file, _ in files if file.suffix in (".json", ".gltf") and len(file.parts) == 1), None):
        raise CommandFailed(f"--site {folder}: move {index} and the files that belong to it into a subfolder")
    changes: list[Change] = [("s", "site", [1], {"name": name})]
    for order, (file, kind) in zip(ORDERS, files, strict=False):
        title = file.parent.name if file.suffix == ".json" else file.name.split(".")[0]
        values = {"name": title or file.name, "kind": kind, "file": f"file:{file.as_posix()}", "order": order}
        changes.append(("i", "layer", [order], values))
    return DemoProject(name, name, name, [DemoCommit(changes)])


def _layer_files(folder: Path) -> Iterator[tuple[Path, str]]:
    for entry in sorted(folder.iterdir()):
        files = sorted(entry.iterdir()) if entry.is_dir() else [entry]
        kinds = {file: kind for file in files for end, kind in LAYER_KINDS.items() if file.name.lower().endswith(end)}
        # Beside a model, images are its textures, and beside a tileset, meshes are its tiles.
        best = min(kinds.values(), key=("tiles", "points", "mesh", "panorama").index, default=None)
        yield from ((file.relative_to(folder), kind) for file, kind in kinds.items() if kind == best)


def load_projects(server: RemoteServer, projects: Sequence[DemoProject], folder: Path) -> None:
    """Create the projects that the server lacks, with files from a folder. Raises CommandFailed.

    A project that an interrupted run left is replaced. Complete ones keep their changes.
    """
    server.request("PUT", f"/v1/contracts/{CONTRACT}", read(DEMO_DATA / CONTRACT_FILE).document)
    for project in projects:
        existing = next(server.projects(DEFAULT_WORKSPACE, name=project.name), None)
        if existing and not existing["meta"].get("loading"):
            continue
        if existing:
            server.request("DELETE", f"/v1/projects/{existing['id']}")
        _load(server, project, folder)


def _load(server: RemoteServer, project: DemoProject, folder: Path) -> None:
    origin = project.origin and server.project(project.origin)["id"]
    description = {"name": project.name, "title": project.title, "meta": {"loading": True}}
    description |= {"from": {"project": origin}} if origin else {"contract": CONTRACT}
    id = server.request("POST", "/v1/projects", description)["id"]
    asset_of = cache(partial(_upload, server, id))

    def reference(value: Any) -> Any:
        if not (isinstance(value, str) and value.startswith("file:")):
            return value
        source, _, inner = value.removeprefix("file:").partition("/")
        return f"asset:{asset_of(folder / source)}/{inner or source}"

    # With an id, a mutation whose response is lost in a change of leader is sent again without a second effect.
    client = secrets.token_hex(16)
    for number, commit in enumerate(project.commits, 1):
        changes = [
            (op, table, key, {**values, "file": reference(values["file"])} if "file" in values else values)
            for op, table, key, values in commit.changes
        ]
        status, answer = server.push(id, {"id": [client, number], "changes": changes})
        if status != 200:
            raise CommandFailed(f"the data of {project.name} was rejected: {answer['error']['message']}")
        if commit.name:
            server.request("POST", f"/v1/projects/{id}/versions", {"name": commit.name})
    meta = {"chineseTitle": project.chinese_title}
    if origin:
        meta["origin"] = origin
    if project.thumbnail:
        meta["thumbnail"] = reference(f"file:{project.thumbnail}")
    server.request("PATCH", f"/v1/projects/{id}", {"meta": meta})


def _upload(server: RemoteServer, project: str, source: Path) -> str:
    """Returns the id of the asset."""
    with remote_assets(server, project) as remote, asset_progress(source.name) as progress:
        return upload(remote, LocalAsset(source, progress), progress, RETRY_SECONDS).id
