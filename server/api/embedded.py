"""Follow and write projects from within the application that embeds the server, without a socket (SPEC Q20).

Everything runs on the event loop of the running server.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING

from ..errors import CursorGone, Restoring, Unavailable
from ..model import Commit, Mutation, Outcome, Result, Sql, Statement
from ..project.project_sql import StatementRejected, check, read_results
from ..sql.sql_requests import SqlRequest
from ..sync.wire_format import decode_commit

if TYPE_CHECKING:
    from ..catalog.catalog import Catalog
    from ..catalog.catalog_records import ProjectRecord
    from .http.backend import Backend

PAGE_COMMITS = 100


def find_project(catalog: Catalog, project: str) -> ProjectRecord:
    """A project by name or id. Raises NotFound."""
    return catalog.projects.by_name(project) or catalog.projects.get(project)


async def follow(backend: Backend, project: str, after: int | None) -> AsyncGenerator[Commit]:
    """Yields every commit after a version (None: from now on) once and in order. Does not end by itself.

    A slow consumer only keeps its cursor, no queue. Raises CursorGone if the version is newer than the project or the
    project was restored, NotFound once it is deleted, Unavailable when the server shuts down.
    """
    record = find_project(backend.catalog, project)
    cursor = after
    epoch = None
    while True:
        async with backend.catalog.hold(record.id) as opened, backend.watch(opened) as event:
            if epoch not in (None, opened.epoch):
                raise CursorGone("the project was restored")
            epoch = opened.epoch
            cursor = opened.version if cursor is None else cursor
            while opened.failure is None:
                backend.catalog.projects.get(record.id)
                if isinstance(backend.catalog.withdrawn.get(record.id), Restoring):
                    raise CursorGone("the project is being restored")
                if backend.stopping:
                    raise Unavailable("the server is shutting down")
                event.clear()
                page = await opened.commits(cursor, PAGE_COMMITS)
                for commit in page:
                    yield decode_commit(commit.json)
                    cursor = commit.version
                if not page:
                    await event.wait()


async def run(
    catalog: Catalog, project: str, statements: tuple[Statement, ...], user: str, tag: str | None
) -> tuple[int, tuple[Result, ...]]:
    """Run statements as one mutation, or as one read if none of them can write. Returns the version and the result of
    each statement. Raises StatementRejected (with the code and errors of the rejection), NotProcessed, NotFound."""
    check(SqlRequest(statements))
    record = find_project(catalog, project)
    async with catalog.hold(record.id) as opened:
        read = await read_results(opened, statements)
        if read is not None:
            return read
        outcome: Outcome = await opened.mutate(Mutation(user, Sql(statements, answered=True), tag=tag))
    if outcome.rejection is not None:
        raise StatementRejected(outcome)
    return outcome.version, outcome.results or ()
