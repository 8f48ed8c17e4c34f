"""Alembic support. The SQLAlchemy dialect imports this module only if Alembic is installed."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from alembic.ddl.sqlite import SQLiteImpl
from alembic.migration import MigrationContext
from alembic.operations import Operations
from alembic.util import CommandError
from sqlalchemy import Column, DefaultClause, Table, TextClause, literal_column
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.schema import CreateTable
from sqlalchemy.types import NullType, UserDefinedType


class RebuildTable(CreateTable):
    """`ALTER TABLE ... REBUILD`, which gives a table a new definition and keeps its rows."""


@compiles(RebuildTable)
def _compile_rebuild(element: RebuildTable, compiler: Any, **options: Any) -> str:
    name = compiler.preparer.format_table(element.element)
    definition = compiler.visit_create_table(element, **options).partition(f"CREATE TABLE {name} ")[2]
    return f"ALTER TABLE {name} REBUILD {definition}"


class Untyped(UserDefinedType[Any]):
    """For columns without a type, which SQLAlchemy reflects but cannot create."""

    cache_ok = True

    def get_col_spec(self, **options: Any) -> str:
        return ""


class ShareliteImpl(SQLiteImpl):
    """Alembic's SQLite implementation, except that the server rebuilds tables.

    On SQLite, a batch copies the rows to a new table and drops the old one. Here that would break the references to the
    table, and lose what other clients write meanwhile.
    """

    __dialect__ = "sharelite"
    transactional_ddl = False

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        #: A batch has no hook to replace its copying, so its statements are skipped up to the final rename.
        self._skips_copy = False

    def prep_table_for_batch(self, batch_impl: Any, table: Table) -> None:
        """Carry out the batch, except for its new indexes. The only step that rows can make fail comes first."""
        new = batch_impl.new_table
        copied = {key for key, transfer in batch_impl.column_transfers.items() if "expr" in transfer}
        dropped = [column for column in table.c if column.key not in copied]
        final_names = [(column, column.name) for column in new.c]
        taken = {name.lower() for name in (*table.c.keys(), *(name for _, name in final_names))}
        for column in new.c:
            if column.key in copied:
                column.name = table.c[column.key].name
            elif column.name.lower() in (old.name.lower() for old in table.c):
                column.name = _unused_name(column.name, taken)
        for column in dropped:  # REBUILD does not delete values
            new.append_column(Column(column.name, column.type, key=_unused_name(column.name, taken)))
        for column in new.c:
            if isinstance(column.type, NullType):
                column.type = Untyped()
            default = column.server_default
            if isinstance(default, DefaultClause) and isinstance(default.arg, TextClause):
                default.arg = literal_column(default.arg.text)  # in a text, ':name' would become NULL
        new.name = table.name
        self._exec(RebuildTable(new))

        for index in table.indexes:
            if index.name not in batch_impl.indexes:
                self.drop_index(index)
        batch_impl.indexes.clear()  # they still exist
        for column in dropped:
            self.drop_column(table.name, column, schema=table.schema)
        self._rename_columns(table, {column.name: name for column, name in final_names if column.name != name}, taken)
        for column, name in final_names:
            column.name = name
        self._skips_copy = True

    def rename_table(self, old_table_name: str, new_table_name: Any, schema: Any = None) -> None:
        super().rename_table(old_table_name, new_table_name, schema)
        self._skips_copy = False

    def alter_column(self, table_name: str, column_name: str, **changes: Any) -> None:
        """SQLite can only rename a column. Other changes are a batch of one operation."""
        is_rename = changes.get("type_") is changes.get("nullable") is None
        if is_rename and changes.get("server_default", False) is False:
            super().alter_column(table_name, column_name, name=changes.get("name"), schema=changes.get("schema"))
            return
        with self._batch(table_name) as batch:
            batch.alter_column(table_name, column_name, **changes)

    def add_constraint(self, const: Any, **options: Any) -> None:
        if const._create_rule is not None:  # it belongs to a type, such as the CHECK of an Enum
            super().add_constraint(const, **options)
            return
        if const.name is None:  # a batch requires a name
            const.name = "_".join([const.table.name, *const.columns.keys(), const.__visit_name__])
        with self._batch(const.table.name) as batch:
            batch.add_constraint(const)

    def drop_constraint(self, const: Any, **options: Any) -> None:
        if const._create_rule is None:
            with self._batch(const.table.name) as batch:
                batch.drop_constraint(const)

    def correct_for_autogen_constraints(
        self, conn_unique_constraints: Any, conn_indexes: Any, metadata_unique_constraints: Any, metadata_indexes: Any
    ) -> None:
        """A unique constraint on the primary key has no effect, so the server does not keep it."""
        super().correct_for_autogen_constraints(  # type: ignore[no-untyped-call]
            conn_unique_constraints, conn_indexes, metadata_unique_constraints, metadata_indexes
        )
        for constraint in list(metadata_unique_constraints):
            if constraint.columns.keys() == constraint.table.primary_key.columns.keys():
                metadata_unique_constraints.discard(constraint)

    def correct_for_autogen_foreignkeys(self, conn_fks: Any, metadata_fks: Any) -> None:
        """Every reference is deferred, so what a model says about that is no difference."""
        models = {tuple(column.name for column in each.columns): each for each in metadata_fks}
        for reference in conn_fks:
            if (model := models.get(tuple(column.name for column in reference.columns))) is not None:
                reference.deferrable = model.deferrable
                reference.initially = model.initially

    def _exec(self, *arguments: Any, **options: Any) -> Any:
        return None if self._skips_copy else super()._exec(*arguments, **options)

    def _rename_columns(self, table: Table, names: dict[str, str], taken: set[str]) -> None:
        """A column whose name another one wants moves out of the way first."""
        wanted = {name.lower() for name in names.values()}
        between = {old: _unused_name(old, taken) for old in names if old.lower() in wanted}
        for old, new in [*between.items(), *((between.get(old, old), new) for old, new in names.items())]:
            self.alter_column(table.name, old, name=new, schema=table.schema)

    @contextmanager
    def _batch(self, table_name: str) -> Iterator[Any]:
        if self.connection is None or self.as_sql:
            raise CommandError(
                f"this change needs the definition of {table_name}; with --sql, use batch_alter_table with copy_from"
            )
        operations = Operations(MigrationContext.configure(self.connection))
        with operations.batch_alter_table(table_name, recreate="always") as batch:
            yield batch.impl


def _unused_name(name: str, taken: set[str]) -> str:
    """Derive a temporary name, and add it to the lower-case names in `taken`."""
    while name.lower() in taken:
        name += "_"
    taken.add(name.lower())
    return name
