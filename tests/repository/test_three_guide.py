"""docs/three.md quotes the template `three`, which tests/browser/test_release_files.py runs."""

from __future__ import annotations

import re

from tests.support.server_process import ROOT


def without_indents(code: str) -> str:
    return re.sub(r"^ +", "", code, flags=re.MULTILINE)


def test_every_sample_is_a_part_of_the_template() -> None:
    samples = re.findall(r"^```ts ?(\S*)\n(.*?)^```$", (ROOT / "docs/three.md").read_text("utf-8"), re.M | re.S)
    assert samples
    for name, code in samples:
        source = (ROOT / "create-sharelite/templates/three" / name).read_text("utf-8")
        assert without_indents(code) in without_indents(source), name
