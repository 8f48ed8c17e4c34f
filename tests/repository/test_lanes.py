"""The lane of a test follows from the resources that it names, and the long lane leaves no test out."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest

from scripts.test import LONG_LANES, LONG_PARTS, ROOT, long_part_of, python_test_files
from tests.support import in_process_cluster
from tests.support.server_process import ExampleServer
from tests.support.server_thread import ServerThread

#: These tests start nothing.
pytestmark = pytest.mark.quick


def resources(request: pytest.FixtureRequest) -> set[str]:
    return {mark.name for mark in request.node.iter_markers()} - {"quick", "slow", "parametrize"}


@pytest.fixture
def start_server() -> Callable[[], object]:
    return lambda: ExampleServer


def test_a_server_in_a_thread_is_not_expensive(request: pytest.FixtureRequest) -> None:
    assert ServerThread.__name__ and resources(request) == set()


def test_a_process_is_found_through_fixtures_and_base_classes(
    request: pytest.FixtureRequest, start_server: Callable[[], object]
) -> None:
    assert resources(request) == {"processes"}


@pytest.mark.parametrize(("server", "expected"), [(ExampleServer, {"processes"}), (ServerThread, set())])
def test_each_parameter_counts_for_its_own_case(
    request: pytest.FixtureRequest, server: type, expected: set[str]
) -> None:
    assert resources(request) == expected


def test_a_cluster_is_found_through_its_module(request: pytest.FixtureRequest) -> None:
    assert in_process_cluster.in_process_cluster.__name__ and resources(request) == {"cluster"}


def test_every_file_belongs_to_a_part_of_the_long_lane() -> None:
    assert {long_part_of(path) for path in python_test_files()} == set(LONG_PARTS)


def test_the_nightly_workflow_and_the_readme_list_every_part() -> None:
    parts = [lane.removeprefix("long-") for lane in LONG_LANES]
    table = (ROOT / "tests/README.md").read_text().partition("| part |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| `([\w-]+)`", table, re.MULTILINE) == parts
    assert re.findall(r"^ +- ([\w-]+)$", (ROOT / ".github/workflows/long.yml").read_text(), re.MULTILINE) == parts
