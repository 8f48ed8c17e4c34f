"""The messages that this shard answers for the callers of other shards."""

from __future__ import annotations

from functools import partial

from ..service import catalog_access
from ..service.spanning import catalog_lists, project_copies, project_lists
from . import embedded, embedded_forwarding
from .http.backend import Backend
from .http.routes import project_routes


def answer_other_shards(server: Backend) -> None:
    services = server.services
    handle = services.shards.handle
    api = partial(embedded.EmbeddedApi, lambda: services)
    handle(project_lists.ListProjectKeys, partial(project_lists.answer_project_keys, services))
    handle(project_routes.DescribeProjects, partial(project_routes.describe_for_shard, server))
    handle(embedded.FetchProjectDetails, partial(embedded.details_for_shard, services))
    handle(catalog_access.FindProjectName, partial(catalog_access.find_for_shard, services))
    handle(catalog_lists.ListWorkspaces, partial(catalog_lists.answer_workspaces, services))
    handle(catalog_lists.ListImports, partial(catalog_lists.answer_imports, services))
    handle(project_copies.PrepareCopy, partial(project_copies.prepare_copy, services))
    handle(project_copies.FetchCopyChunks, partial(project_copies.read_copy_chunks, services))
    handle(embedded_forwarding.EmbeddedShardCall, partial(embedded_forwarding.answer_shard_call, api))
