"""Follow and write projects from within the application that embeds the server, without a socket (SPEC W14).

Everything runs on the event loop of the running server.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing

from ..access.auth import LOCAL, Identity
from ..common.model import Commit, Result, Statement
from ..service.feed_access import FeedAccess
from ..service.project_access import ProjectAccess
from ..service.services import Services
from ..service.sql_access import SqlAccess
from ..sync.wire_format import decode_commit


async def follow(services: Services, project: str, after: int | None) -> AsyncGenerator[Commit]:
    """See `FeedAccess.follow`."""
    async with aclosing(FeedAccess(_access(services, project, LOCAL.user)).follow(after)) as commits:
        async for commit in commits:
            yield decode_commit(commit.json)


async def run(
    services: Services, project: str, statements: tuple[Statement, ...], user: str, tag: str | None
) -> tuple[int, tuple[Result, ...]]:
    """See `SqlAccess.run_for_values`."""
    return await SqlAccess(_access(services, project, user)).run_for_values(statements, tag)


def _access(services: Services, project: str, user: str) -> ProjectAccess:
    """A project as in `ProjectIndex.resolve`. The application owns all of them. Raises NotFound."""
    return ProjectAccess(services, Identity(user, admin=True), services.catalog.projects.resolve(project))
