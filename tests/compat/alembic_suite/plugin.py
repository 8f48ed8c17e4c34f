"""A pytest plugin for Alembic's test suite: SQLAlchemy's plugin with our requirements and our kind of database."""

from collections.abc import Iterator
from pathlib import Path

import alembic.ddl  # noqa: F401  the dialect registers with Alembic only if it is loaded
import pytest
from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: F403

from tests.compat import dialect_suites
from tests.compat.alembic_suite.requirements import CLOSED, Requirements


@pytest.fixture(autouse=True)
def set_up(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Call `setUp` and `tearDown`, which SQLAlchemy 2.1 no longer does. They write to the current folder."""
    monkeypatch.chdir(tmp_path)
    if hasattr(request.instance, "setUp"):
        request.instance.setUp()
    yield
    if hasattr(request.instance, "tearDown"):
        request.instance.tearDown()


def pytest_collection_finish(session: pytest.Session) -> None:
    dialect_suites.check_closed(Requirements(), CLOSED)
