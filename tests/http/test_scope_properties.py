"""Random edits in scopes: each can be undone, and none reveals hidden data (SPEC P37, P38)."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

import pytest

from sharelite.app import create_app
from tests.conftest import LONG
from tests.support.lanes import seeds
from tests.support.random_scope_edits import (
    DOCUMENT,
    RemoteProject,
    authenticate,
    check_inverse,
    check_twins,
    random_rows,
)
from tests.support.server_thread import ServerThread

SEEDS = seeds(2, 20)
PUSHES = 200 if LONG else 60


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("properties") / "data"
    with ServerThread(data, create_app(data, authenticate=authenticate), token="ada") as serving:
        yield serving


@pytest.mark.quick
@pytest.mark.parametrize("seed", SEEDS)
def test_the_inverse_of_an_accepted_edit_restores_the_whole_project(server: ServerThread, seed: int) -> None:  # P37
    random = Random(seed)
    project = RemoteProject(server.http, server.project(contract=DOCUMENT), random_rows(random))
    answers = check_inverse(project, random, PUSHES)
    assert min(answers["undone"], answers["forbidden"]) >= 5, answers


@pytest.mark.quick
@pytest.mark.parametrize("seed", SEEDS)
def test_projects_that_differ_only_in_hidden_data_answer_alike(server: ServerThread, seed: int) -> None:  # P38
    random = Random(seed)
    project = RemoteProject(server.http, server.project(contract=DOCUMENT), random_rows(random))
    twin = RemoteProject(server.http, server.project(contract=DOCUMENT), {})
    assert check_twins(project, twin, random, PUSHES)["none"] > PUSHES / 2
