"""Alembic's dialect tests, run on our server."""

from alembic.testing.suite import *  # noqa: F403
