"""Versions and release notes. tests/browser/test_release_files.py installs and uses the files."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from scripts.install import ROOT
from scripts.release import release_notes, version

CHANGELOG = "# Changelog\n\n## 0.1.10\n\nLater.\n\n## 0.1.1 (2027-01-05)\n\n### Fixed\n\n- A.\n\n## 0.1.0\n\nFirst.\n"


def test_the_packages_have_one_version_which_the_changelog_describes() -> None:
    assert release_notes((ROOT / "CHANGELOG.md").read_text(encoding="utf-8"), version()).strip()


def test_a_package_with_another_version_stops_the_release(tmp_path: Path) -> None:
    for name in ("pyproject.toml", "server/__init__.py", "client-js/package.json", "create-sharelite/package.json"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "client-js/package.json").write_text('{"version": "0.0.1"}')
    with pytest.raises(SystemExit, match="client-js/package.json has 0.0.1"):
        version(tmp_path)


def test_the_release_notes_are_one_section_of_the_changelog() -> None:
    assert release_notes(CHANGELOG, "0.1.1") == "### Fixed\n\n- A.\n"


def test_a_version_without_a_section_stops_the_release() -> None:
    with pytest.raises(SystemExit, match="## 0.2.0"):
        release_notes(CHANGELOG, "0.2.0")


@pytest.mark.parametrize("engine", ["sql.js", "@sqlite.org/sqlite-wasm"])
def test_the_client_requires_the_exact_version_whose_wasm_file_it_contains(engine: str) -> None:  # G2
    required = json.loads((ROOT / "client-js/package.json").read_bytes())["dependencies"][engine]
    assert required == json.loads((ROOT / "node_modules" / engine / "package.json").read_bytes())["version"]
