"""Opens the write pipeline of a project and creates the first version of a new one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..common.model import Change, ContractChange
from ..pipeline.interfaces import Inbox, Replicator
from ..pipeline.schema_change import schema_change
from ..pipeline.write_pipeline import WritePipeline
from ..schema.contract import Contract
from ..schema.evolution.edit_translation import Translation
from ..schema.evolution.renames import follow_changes
from ..schema.tables.table_ddl import create_steps, singletons
from ..storage.project_databases import ProjectDatabases
from ..sync.mutations.server_functions import ServerFunction


def open_pipeline(
    databases: ProjectDatabases,
    replicator: Replicator,
    functions: Mapping[str, ServerFunction],
    epoch: str,
    inbox: Inbox | None = None,
) -> WritePipeline:
    """Open a project's files and bring data.db up to date with the log. Blocks: call it on a worker."""
    databases.resync()
    try:
        return WritePipeline(databases, replicator, functions, epoch, create_translation, inbox, Contract.parse)
    except BaseException:
        databases.close()
        raise


def create_translation(former: dict[str, Any], current: Contract, changes: Sequence[ContractChange]) -> Translation:
    """Translate edits that were made under an older contract into the current one."""
    assert isinstance(current, Contract), "a project follows a contract"
    old = Contract.parse(former)
    return Translation(old, current, follow_changes(old.tables, changes))


def commit_first_version(pipeline: WritePipeline, contract: Contract, by: str, by_name: str | None = None) -> None:
    """Commit the first version of a new project: its contract and singletons."""
    first: Sequence[Change] = singletons(contract)
    pipeline.change_schema(schema_change(contract, create_steps(contract), {}), by, first=first, by_name=by_name)
