"""A pytest plugin for SQLAlchemy's test suite: its own plugin with our requirements and our kind of database."""

import re
from fnmatch import fnmatchcase
from typing import Any

import pytest
from sqlalchemy import CheckConstraint
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.testing import provision
from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: F403

from tests.compat import dialect_suites
from tests.compat.excluded_tests import reasons
from tests.compat.sqlalchemy_suite.requirements import CLOSED, Requirements


@provision.temp_table_keyword_args.for_db("sharelite")
def no_temporary_tables(cfg: Any, eng: Any) -> dict[str, Any]:
    return {}


@compiles(CheckConstraint, "sharelite")
def left_out(element: Any, compiler: Any, **options: Any) -> None:
    """Omit CHECK constraints, which no contract has. The suite uses them in tables that reflection tests need."""


def pytest_collection_finish(session: pytest.Session) -> None:
    dialect_suites.check_closed(Requirements(), CLOSED)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests that the README lists. Fails if one of its lines matches no test."""
    names = {item: re.sub(r"_sharelite\+[^:]*", "", item.nodeid.partition("::")[2]) for item in items}
    wanted = {pattern: pattern.replace("[", "[[]") for pattern in reasons("Excluded tests")}
    for pattern, glob in wanted.items():
        assert any(fnmatchcase(name, glob) for name in names.values()), f"there is no test {pattern}"
    out = {item for item, name in names.items() if any(fnmatchcase(name, glob) for glob in wanted.values())}
    config.hook.pytest_deselected(items=list(out))
    items[:] = [item for item in items if item not in out]
