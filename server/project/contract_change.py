"""Upgrades a project to another contract with one schema commit."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import apsw
from msgspec import Struct, structs

from ..common.cancellation import uncancelled
from ..common.errors import MAX_ERRORS, Rejected
from ..common.model import NameChanges, ValidationError
from ..pipeline.schema_change import schema_change
from ..pipeline.write_pipeline import WritePipeline
from ..schema.contract import Contract
from ..schema.contract_column import describe_value
from ..schema.contract_errors import Schema
from ..schema.evolution.contract_upgrade import plan, summary
from ..schema.evolution.edit_translation import with_row_changes
from ..schema.evolution.renames import match_names
from ..schema.evolution.upgrade_losses import Loss
from ..sync.log.apply_changes import contract_number
from ..sync.wire_format import encode_key
from .sql.sql_definitions import check_triggers, derive_contract, is_rebuild
from .workers import Workers

if TYPE_CHECKING:
    from .project import Project


class UpgradeReport(Struct, frozen=True):
    """What an upgrade changes, or why it is not possible.

    `losses`: how many values of which properties would be lost, which the user must confirm; `lost`: the first of
    these values for each property. `problem` and `errors`: why existing rows violate the contract, in a dry run.
    """

    version: int
    summary: tuple[str, ...] = ()
    steps: tuple[str, ...] = ()
    losses: tuple[str, ...] = ()
    lost: tuple[ValidationError, ...] = ()
    problem: str | None = None
    errors: tuple[ValidationError, ...] = ()


@uncancelled
async def upgrade_contract(
    project: Project,
    pipeline: WritePipeline,
    workers: Workers,
    target: Contract | str,
    by: str,
    lose_data: bool,
    dry_run: bool = False,
    versions: Sequence[tuple[str, Schema]] = (),
    by_name: str | None = None,
) -> UpgradeReport:
    """Upgrade to `target`: a contract, or a statement that derives it from the current one. `versions`: see
    `Project.upgrade`. Raises Rejected or Unavailable."""
    async with project.exclusive():
        await project.catch_up()
        if isinstance(target, str):
            contract = await derive_contract(workers.queries, project.id, project.contract, target)
            if (over_quota := workers.over_quota()) and len(str(contract.document)) > len(
                str(project.contract.document)
            ):
                raise over_quota  # tables, columns and indexes can still be dropped
        else:
            contract = target
        number = await project.read(contract_number) if versions else 0
        skipped = _skipped_versions(project.contract.hash, number, contract, versions)
        is_same = contract.hash == project.contract.hash
        if is_same and not skipped:
            return UpgradeReport(project.version)
        names = await workers.run_on_pipeline_thread(_match_names, project.contract, skipped, contract)
        if is_same and names == NameChanges():
            return UpgradeReport(project.version)
        if isinstance(target, str) and is_rebuild(target):
            # REBUILD renames nothing, even if a new column has a former name of a removed one.
            names = NameChanges(columns={table: dict.fromkeys(columns) for table, columns in names.columns.items()})
        names = await workers.run_on_pipeline_thread(with_row_changes, project.contract, contract, names)
        upgrade = plan(project.contract, contract, names)
        losses, lost = await project.read(lambda connection: lost_values(connection, upgrade.losses))
        lines = tuple(summary(project.contract, contract, names)) or ("change only rules, options or descriptions",)
        report = UpgradeReport(project.version, lines, tuple(upgrade.steps), (*upgrade.reasons, *losses), tuple(lost))
        change = schema_change(contract, upgrade.steps, upgrade.to_check, names)
        if dry_run:
            try:
                await check_triggers(workers.queries, project.id, contract)
                await project.run_exclusive(partial(pipeline.try_schema, change))
            except Rejected as rejected:
                return structs.replace(report, problem=str(rejected), errors=rejected.errors)
            return report
        if report.losses and not lose_data:
            raise Rejected("destructive", f"this upgrade loses data: {'; '.join(report.losses)}", report.lost)
        project.reserve_memory_for(contract)
        await check_triggers(workers.queries, project.id, contract)
        result = await project.run_exclusive(
            partial(pipeline.change_schema, change, by, first=upgrade.changes, by_name=by_name)
        )
        project.contract = contract
        project.announce(result)
        return structs.replace(report, version=project.version)


def _skipped_versions(digest: str, number: int, new: Contract, versions: Sequence[tuple[str, Schema]]) -> list[Schema]:
    """The documents between the project's contract and the new one. A project from the backup of another server may
    have another number; it then counts as the latest version with its hash."""
    numbers = [at for at, each in enumerate([*(each for each, _ in versions), new.hash], 1) if each == digest]
    start = number if number in numbers else max(numbers, default=len(versions))
    return [document for _, document in versions[start:]]


def _match_names(old: Contract, skipped: Sequence[Schema], new: Contract) -> NameChanges:
    return match_names(old.tables, *(Contract.parse(document).tables for document in skipped), new.tables)


def lost_values(connection: apsw.Connection, losses: Iterable[Loss]) -> tuple[list[str], list[ValidationError]]:
    """Find the values that an upgrade would delete: their number for each property, and the first of them."""
    reasons = list[str]()
    errors = list[ValidationError]()
    for loss in losses:
        rows: list[Any] = connection.execute(f"{loss.query} LIMIT {MAX_ERRORS}").fetchall()
        if not rows:
            continue
        count = rows[0][0]
        column = loss.column
        name = loss.table if column is None else f"{loss.table}.{column.name}"
        reasons.append(f"{name}: {count:,} {'row' if column is None else 'value'}{'s' * (count > 1)} {loss.why}")
        for _, value, *key in rows:
            message = f"{'the row' if column is None else describe_value(value)} {loss.why}"
            pointer = None if column is None else column.pointer
            errors.append(ValidationError(message, loss.table, encode_key(tuple(key)), pointer))
    return reasons, errors
