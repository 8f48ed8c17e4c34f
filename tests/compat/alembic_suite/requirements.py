"""The features that Alembic's dialect tests may use. server/dbapi/README.md has the reasons for the closed ones."""

from __future__ import annotations

from alembic.testing.requirements import SuiteRequirements

from tests.compat.dialect_suites import set_requirements
from tests.compat.excluded_tests import reasons

#: In addition to those that are open by default for every dialect.
OPEN = frozenset(
    """autocommit_isolation fk_ondelete_is_reflected fk_onupdate_is_reflected
    reflects_fk_options reflects_pk_names""".split()
)
CLOSED = reasons("Requirements of Alembic that are closed")


class Requirements(SuiteRequirements):
    pass


set_requirements(Requirements, OPEN, CLOSED)
