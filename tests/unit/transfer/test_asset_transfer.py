"""Local files as assets, and downloads from a server that cannot be trusted."""

from __future__ import annotations

import gzip
import os
from collections.abc import Mapping
from pathlib import Path

import pytest

from sharelite.common.errors import Unavailable
from sharelite.platforms import system
from sharelite.storage.assets.asset_manifest import AssetInvalid
from sharelite.transfer.assets.asset_transfer import TryAgain, download, no_progress, retry
from sharelite.transfer.assets.local_asset import LocalAsset
from sharelite.transfer.assets.portable_paths import check_portable, find_active_content
from tests.support.project_assets import PIECE, AssetFiles, read_folder, write_folder


class Origin:
    """Claims the files of an asset, and serves `contents`."""

    def __init__(self, asset: AssetFiles, contents: Mapping[str, bytes] | None = None) -> None:
        self.asset = asset
        self.contents = contents or asset.files

    def files(self, id: str) -> list[tuple[str, int]]:
        return [(path, len(content)) for path, content in self.asset.files.items()]

    def read(self, id: str, path: str, start: int, length: int) -> bytes:
        return self.contents[path][start:]

    def download(self, folder: Path) -> list[Path]:
        return download(self, self.asset.id, self.files(self.asset.id), folder, no_progress, 0)


@pytest.mark.parametrize("size", [0, 1, PIECE - 6, PIECE + 1])
def test_a_folder_has_the_id_that_the_protocol_describes(tmp_path: Path, size: int) -> None:  # J14
    files = {"a": b"", "b/c": b"x" * size, "b/d": b"", "b.e": b"1", "😀": b"23", "Ａ": b"456", "ｚ": b""}

    asset = LocalAsset(write_folder(tmp_path, files), no_progress)

    expected = AssetFiles(files)
    assert asset.manifest.id == expected.id
    assert [asset.piece(number) for number in range(len(asset.manifest.pieces))] == expected.pieces


def test_a_link_to_a_file_in_the_folder_is_followed(tmp_path: Path) -> None:
    (write_folder(tmp_path, {"a": b"1"}) / "b").symlink_to("a")

    assert LocalAsset(tmp_path, no_progress).manifest.id == AssetFiles({"a": b"1", "b": b"1"}).id
    assert LocalAsset(tmp_path / "b", no_progress).manifest.id == AssetFiles({"b": b"1"}).id


@pytest.mark.parametrize("target", ["../secret", ".", "nothing", "link"])
def test_other_links_are_refused(tmp_path: Path, target: str) -> None:
    write_folder(tmp_path, {"secret": b"key", "folder/a": b"1"})
    (tmp_path / "folder/link").symlink_to(target)

    with pytest.raises(AssetInvalid, match="link is a link"):
        LocalAsset(tmp_path / "folder", no_progress)


def test_a_pipe_and_an_empty_folder_are_refused(tmp_path: Path) -> None:
    with pytest.raises(AssetInvalid, match="contains no files"):
        LocalAsset(tmp_path, no_progress)
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(AssetInvalid, match="only regular files"):
        LocalAsset(tmp_path, no_progress)


def test_a_file_that_changes_after_it_was_read_is_named(tmp_path: Path) -> None:
    write_folder(tmp_path, {"a": b"1", "b": b"2"})

    with pytest.raises(AssetInvalid, match="a changed while"):
        LocalAsset(tmp_path, lambda _, done, total: done == total and (tmp_path / "a").write_bytes(b"longer"))


def test_a_change_that_keeps_size_and_time_is_noticed(tmp_path: Path) -> None:
    file = write_folder(tmp_path, {"a": b"1"}) / "a"
    before = file.stat()
    asset = LocalAsset(file, no_progress)
    file.write_bytes(b"2")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))

    with pytest.raises(AssetInvalid, match="a changed while"):
        asset.piece(0)


@pytest.mark.parametrize(
    "paths",
    [
        *[[path] for path in ("../a", "/a", "a/../../b", "..\\a", ".\u200c./a", "é" * 128)],
        ["a", "A"],
        ["\u00e9", "e\u0301"],
        ["Tiles/a", "other", "tiles/b"],
        ["A", "a.b", "a/b"],
        ["ab", "a\u200cb"],
    ],
)
def test_paths_that_escape_or_are_not_portable_are_never_written(tmp_path: Path, paths: list[str]) -> None:  # J29
    with pytest.raises(AssetInvalid, match="the path"):
        Origin(AssetFiles(dict.fromkeys(paths, b"1"))).download(tmp_path / "deep" / "out")

    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "path",
    ["C:a", "10:48:15Z.png", "a.", "a /b", "a?", "NUL", "a/con.txt", "aux .tar.gz/a", "COM¹", "lpt9.png", "CONOUT$"],
)
def test_names_that_windows_rejects_are_written_on_other_systems(tmp_path: Path, path: str) -> None:  # J29
    origin = Origin(AssetFiles({path: b"1"}))
    with pytest.raises(AssetInvalid, match="not valid on Windows"):
        check_portable([path])
    if system.HAS_RESERVED_NAMES:
        with pytest.raises(AssetInvalid, match="not valid on Windows"):
            origin.download(tmp_path)
    else:
        origin.download(tmp_path)
        assert read_folder(tmp_path) == {path: b"1"}


def test_clutter_is_left_out_and_gzipped_tiles_are_unpacked(tmp_path: Path) -> None:  # J35
    packed = gzip.compress(b"pnts")
    clutter = dict.fromkeys([".DS_Store", "t/._0.pnts", "__MACOSX/a", "t/Thumbs.db", ".git/config"], b"x")
    kept = {"a.json.gz": packed, "tileset.json": b"{}", ".zarray": b""}

    asset = LocalAsset(write_folder(tmp_path, {"t/0.PNTS": packed, **kept, **clutter}), no_progress)

    expected = AssetFiles({"t/0.PNTS": b"pnts", **kept})
    assert (asset.manifest.id, [asset.piece(0)]) == (expected.id, expected.pieces)
    with pytest.raises(AssetInvalid, match="1.pnts is gzipped and damaged"):
        LocalAsset(write_folder(tmp_path, {"1.pnts": packed[:-4]}), no_progress)


def test_ordinary_paths_are_portable() -> None:
    check_portable([".hidden", "a b/#1 %.png", "a b/A.png", "a/A.png", "com10", "console.log", "点云/r0.bin"])


def test_pages_and_server_scripts_are_active_content() -> None:
    for path in (
        "a.HTML",
        "a/b.svg",
        "a.php.png",
        ".htaccess",
        ".git/config",
        "a/Web.config",
        "a.xml",
        "a.html ",
        "a.html::$DATA",
        "a.js",
    ):
        assert find_active_content(["a.png", path]) == path
    assert find_active_content(["tileset.json", "a.gltf", "octree.bin", "html/a.png", "a.copc.laz"]) is None


@pytest.mark.parametrize("served", [{"a": b"12", "b": b"X"}, {"a": b"1", "b": b"23"}])
@pytest.mark.parametrize("into", ["", "new"])
def test_a_forged_download_leaves_nothing(tmp_path: Path, served: dict[str, bytes], into: str) -> None:  # J29
    with pytest.raises(AssetInvalid):
        Origin(AssetFiles({"a": b"12", "b": b"3"}), served).download(tmp_path / into)

    assert list(tmp_path.iterdir()) == []


def test_a_download_joins_other_files_but_replaces_none(tmp_path: Path) -> None:
    origin = Origin(AssetFiles({"a": b"1", "b/c": b""}))

    origin.download(write_folder(tmp_path, {"mine": b"0"}))
    (tmp_path / "a").write_bytes(b"edited")

    with pytest.raises(FileExistsError):
        origin.download(tmp_path)
    assert read_folder(tmp_path) == {"mine": b"0", "a": b"edited", "b/c": b""}


def test_a_request_is_not_repeated_sooner_than_the_server_asks() -> None:
    attempts = []

    def attempt() -> None:
        attempts.append(1)
        raise TryAgain(Unavailable("the disk is full"), 3600)

    with pytest.raises(Unavailable, match="the disk is full"):
        retry(attempt, 60)
    assert attempts == [1]
