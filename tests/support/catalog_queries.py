"""Looks into the catalog of a server in this process."""

from __future__ import annotations

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectRecord


def ready_projects(catalog: Catalog, workspace: str = "default") -> list[ProjectRecord]:
    """The projects of a workspace that can be used, oldest first."""
    return [record for record in catalog.projects.scan(workspace=workspace) if record.state == "ready"]
