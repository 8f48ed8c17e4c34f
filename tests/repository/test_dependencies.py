"""The versions that the package declares."""

from __future__ import annotations

import re
import tomllib
from importlib.metadata import version
from pathlib import Path

from packaging.requirements import Requirement


def test_no_dependency_allows_an_older_minor_version_than_the_tested_one() -> None:
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text("utf-8"))["project"]
    for text in project["dependencies"] + project["optional-dependencies"]["sqlalchemy"]:
        requirement = Requirement(text)
        if requirement.marker is None or requirement.marker.evaluate():
            for lowest in re.findall(r">=([\d.]+)", text):
                assert f"{lowest}.0".split(".")[:2] == f"{version(requirement.name)}.0".split(".")[:2], text
