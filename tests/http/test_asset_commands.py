"""Assets on the command line: `assets`, `publish`, `export`, `import` and `verify`."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.storage.assets.asset_store import COMPLETE
from tests.support.command_line import error_of, notes_of, output_of
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets, read_folder, write_folder
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow

HOUSE = AssetFiles({"house.gltf": b"{}", "house.bin": b"mesh", "textures/墙 1.png": b"png"})
PHOTO = AssetFiles({"photo.jpg": b"jpeg"})
CLOUD = AssetFiles({"a": b"before", "cloud.laz": b"c" * (PIECE + 1)})
TEXT = {"type": "string"}
FILE = {"type": "string", "format": "asset"}
#: It is stored as JSON.
VIEWS = {"type": "object", "additionalProperties": {"type": "object", "properties": {"image": FILE, "caption": TEXT}}}
SITE: dict[str, Any] = {
    "type": "object",
    "properties": {
        "layer": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": TEXT, "model": FILE, "scan": FILE, "note": TEXT, "views": VIEWS},
            },
        }
    },
}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("commands")) as running:
        yield running


@pytest.fixture
def site(server: ServerThread, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ProjectAssets:
    monkeypatch.setenv("SHARELITE_URL", server.url)
    monkeypatch.chdir(tmp_path)
    return ProjectAssets(server.http, server.project(contract=SITE))


def use(site: ProjectAssets, *assets: AssetFiles) -> None:
    for asset in assets:
        site.set_layer(asset.id[:8], site.add(asset).ref)


def as_written(*assets: AssetFiles) -> dict[str, bytes]:
    return {f"{asset.id}/{path}": content for asset in assets for path, content in asset.files.items()}


def test_files_are_added_listed_downloaded_and_removed(site: ProjectAssets) -> None:  # J14
    write_folder(Path("house"), HOUSE.files)
    write_folder(Path(), PHOTO.files)

    references = output_of("assets", "add", site.project, "house", "photo.jpg").splitlines()

    assert references == [f"asset:{HOUSE.id}/house.bin", f"asset:{HOUSE.id}/house.gltf", PHOTO.ref]
    assert output_of("assets", "add", site.project, "house", "--path", "house.gltf") == references[1] + "\n"
    assert "did you mean 'house.gltf'?" in error_of("assets", "add", site.project, "house", "--path", "hose.gltf")
    assert "add its folder instead" in notes_of("assets", "add", site.project, "house/house.gltf")
    assert HOUSE.id in output_of("assets", "list", site.project)
    assert output_of("assets", "get", site.project, references[1], "copy") == "copy\n"
    assert read_folder(Path("copy")) == HOUSE.files
    assert "already exists" in error_of("assets", "get", site.project, HOUSE.id, "copy")
    output_of("assets", "remove", site.project, HOUSE.id, "--yes")
    ids = [each["id"] for each in json.loads(output_of("assets", "list", site.project, "--json"))]
    assert PHOTO.id in ids and HOUSE.id not in ids
    assert "neither the id of an asset" in error_of("assets", "remove", site.project, "..", "--yes")


def test_prune_prints_what_it_removes(site: ProjectAssets) -> None:  # J26
    site.set_layer("a", site.add(HOUSE).ref)
    version = site.set_layer("a", site.add(PHOTO).ref)
    prune = ("assets", "prune", site.project, "--keep-days", 0)

    assert output_of(*prune) == ""
    assert "would remove 1 asset with" in notes_of(*prune, "--before", version, "--dry-run")
    assert output_of(*prune, "--before", version) == f"{HOUSE.id}\n"


def test_publish_writes_the_assets_of_rows_and_meta_once(site: ProjectAssets) -> None:  # J29
    use(site, HOUSE)
    site.add({"unused": b"1"})
    site.http.patch(
        f"/v1/projects/{site.project}", json={"meta": {"thumbnail": site.add(PHOTO).ref}}
    ).raise_for_status()

    assert "2 written, 0 already there" in notes_of("publish", site.project, "public")
    assert read_folder(Path("public/assets")) == as_written(HOUSE, PHOTO)
    assert "0 written, 2 already there" in notes_of("publish", site.project, "public")


def test_publish_for_a_role_writes_only_the_assets_that_it_gets(tmp_path: Path) -> None:  # J24, J29
    role = ("--role", json.dumps({"layer": {"read": {"id": "open"}, "hide": ["scan"]}}))
    store = tmp_path / "store"
    with ServerThread(tmp_path / "data", assets=str(store)) as server:
        site = ProjectAssets(server.http, server.project(contract=SITE))
        secret = site.add(PHOTO).ref
        views = json.dumps({"north": {"image": site.add(HOUSE).ref, "caption": secret}})
        visible = {"model": site.add(CLOUD).ref, "scan": secret, "note": secret, "views": views}
        rows = {"open": visible, "closed": {"model": secret}}
        changes = [["s", "layer", [id], row] for id, row in rows.items()]
        server.http.post(f"/v1/projects/{site.project}/mutations", json={"changes": changes}).raise_for_status()
        server.http.patch(f"/v1/projects/{site.project}", json={"meta": {"thumbnail": secret}}).raise_for_status()
        output_of("publish", site.project, tmp_path / "remote", "--url", server.url, *role)
    local = ("--data", tmp_path / "data", "--assets", store)
    output_of("publish", site.project, tmp_path / "local", *local, *role)
    output_of("publish", site.project, tmp_path / "all", *local)

    assert read_folder(tmp_path / "remote/assets") == read_folder(tmp_path / "local/assets") == as_written(CLOUD, HOUSE)
    assert read_folder(tmp_path / "all/assets") == as_written(CLOUD, HOUSE, PHOTO)


def test_assets_that_cannot_be_written_are_named_and_left_out(site: ProjectAssets) -> None:  # J29
    page = AssetFiles({"plan.svg": b"<svg/>"})
    twins = AssetFiles({"a": b"1", "A": b"2"})
    use(site, PHOTO, page, twins)
    site.missing(HOUSE)
    site.set_layer("unfinished", HOUSE.ref)
    site.set_layer("unknown", CLOUD.ref)

    notes = error_of("publish", site.project, "public")

    assert read_folder(Path("public/assets")) == as_written(PHOTO)
    assert Path("public/latest.json").exists()
    assert f"{page.id}: 'plan.svg' could run scripts" in notes
    assert f"{twins.id}: the paths 'A' and 'a' collide" in notes
    assert f"{HOUSE.id}: it is not completely uploaded" in notes
    assert f"{CLOUD.id}: it does not exist" in notes
    assert "public lacks 3 assets" in error_of("publish", site.project, "public", "--allow-scripts")
    assert "the export lacks 3 assets" in error_of("export", site.project, "--assets", "files")
    assert read_folder(Path("public/assets")) == read_folder(Path("files/assets")) == as_written(PHOTO, page)


@pytest.mark.parametrize("file", ["site.db", "site.sql", "site.json", "site.zip"])
def test_an_export_is_imported_with_the_same_assets(
    server: ServerThread, site: ProjectAssets, file: str
) -> None:  # J29
    use(site, HOUSE, PHOTO)
    output_of("export", site.project, "-o", file, "--assets", "files")
    assert read_folder(Path("files/assets")) == as_written(HOUSE, PHOTO)
    Path(f"files/assets/{HOUSE.id}/.DS_Store").touch()

    if file in ("site.db", "site.sql"):
        copy = output_of("import", file, "--title", "Copy", "--assets", "files").strip()
    else:
        copy = server.project(contract=SITE)
        output_of("import", file, "--into", copy, "--assets", "files/assets")

    assert [ProjectAssets(server.http, copy).download(each) for each in (HOUSE, PHOTO)] == [HOUSE.files, PHOTO.files]


def test_export_and_import_tell_what_they_leave_behind(server: ServerThread, site: ProjectAssets) -> None:  # J29
    assert notes_of("export", site.project, "-o", "site.json") == ""
    use(site, HOUSE, PHOTO)
    assert "2 assets that it refers to; add --assets DIR" in notes_of("export", site.project, "-o", "site.json")
    assert notes_of("import", "site.json", "--into", site.project, "--replace") == ""
    copy = server.project(contract=SITE)
    assert "2 assets that the project lacks" in notes_of("import", "site.json", "--into", copy)

    write_folder(Path("files/assets"), {**as_written(PHOTO), f"{PHOTO.id}/private": b"key"})
    error = error_of("import", "site.json", "--into", copy, "--replace", "--assets", "files")

    assert f"{HOUSE.id} does not exist" in error and f"{PHOTO.id} were changed" in error
    assert json.loads(output_of("assets", "list", copy, "--json")) == []


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """A data directory, and its project `plan` with the asset `CLOUD`, which `fork` shares, and an unfinished one."""
    data = tmp_path_factory.mktemp("verify") / "data"
    with ServerThread(data) as server:
        site = ProjectAssets(server.http, server.project("plan", LAYERS))
        use(site, CLOUD)
        site.missing(HOUSE)
        server.http.post("/v1/projects", json={"name": "fork", "from": {"project": site.project}}).raise_for_status()
    return data, site.project


def test_verify_does_not_mistake_an_unfinished_upload_for_damage(stopped: tuple[Path, str]) -> None:  # J30
    data, _ = stopped
    before = read_folder(data / "assets")

    assert "not finished: 1." in notes_of("verify", data)
    assert read_folder(data / "assets") == before
    assert "no such folder" in error_of("verify", data, "--assets", data / "typo")


@pytest.mark.parametrize("name", ["0", "manifest"])
def test_verify_removes_what_is_damaged_and_adding_repairs_it(
    stopped: tuple[Path, str], tmp_path: Path, name: str
) -> None:  # J30
    data = Path(shutil.copytree(stopped[0], tmp_path / "data"))
    store = (data / "assets").rename(tmp_path / "store")
    folder = store / "assets" / stopped[1] / CLOUD.id
    (folder / COMPLETE).unlink(missing_ok=True)
    (folder / name).write_bytes(b"!" + (folder / name).read_bytes()[1:])

    assert "verify them with --assets" in notes_of("verify", data)
    first, second = (findings_of("verify", data, "--assets", store) for _ in range(2))

    assert [line.partition(": asset ")[0] for line in first] == ["fork", "plan"]
    assert CLOUD.id in first[0] and "removed" in first[0] and "missing" in second[0]
    with ServerThread(data, assets=str(store)) as server:
        output_of("assets", "add", "plan", write_folder(tmp_path / "cloud", CLOUD.files), "--url", server.url)
        assert ProjectAssets(server.http, stopped[1]).download(CLOUD) == CLOUD.files
    assert "OK" in notes_of("verify", data, "--assets", store)


def findings_of(*arguments: object) -> list[str]:
    result = CliRunner().invoke(sharelite, list(map(str, arguments)))
    assert result.exit_code == 1 and "adding the same files again" in result.stderr, result.output
    return result.stdout.splitlines()


def test_a_restore_names_a_mistyped_backup(tmp_path: Path) -> None:
    assert "bakups contains no backup" in error_of("restore", tmp_path / "data", "--backup", tmp_path / "bakups")
