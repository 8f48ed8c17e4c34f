"""`sharelite serve --limit`."""

from __future__ import annotations

import click
import pytest

from sharelite.cli.commands.serve import serve
from sharelite.config import GIB, Limits
from tests.support.command_line import output_of


def limits_of(*settings: str) -> object:
    return serve.make_context("serve", ["data", *[f"--limit={each}" for each in settings]]).params["limits"]


def test_limits_have_units() -> None:  # W26
    limits = limits_of("quota_bytes=1.5GiB", "idle_seconds=2min", "quota_projects=none")
    assert limits == Limits(quota_bytes=3 * GIB // 2, idle_seconds=120, quota_projects=None)


def test_every_limit_is_listed_as_it_can_be_set() -> None:  # W26
    settings = [line.split()[0] for line in output_of("serve", "--list-limits").splitlines()]
    assert len(settings) == len(Limits.__struct_fields__) and limits_of(*settings) == Limits()


@pytest.mark.parametrize(
    ("setting", "advice"),
    [
        ("quota_byte=1", "did you mean quota_bytes"),
        ("frame=none", "64KiB"),
        ("idle_seconds=1GiB", "5min"),
        ("links=0", "from 1"),
    ],
)
def test_an_invalid_limit_is_explained(setting: str, advice: str) -> None:  # W26
    with pytest.raises(click.BadParameter, match=advice):
        limits_of(setting)
