"""Infer a contract from a foreign SQLite file. The result is permissive: every row of the file is valid.

Names that a contract does not allow are changed, and `x-sql.name` keeps the original for exports. Anything that cannot
be imported unchanged is reported.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Literal

from msgspec import Struct

from ..common.errors import ContractInvalid, FileRejected, Rejected
from ..common.imported_schema import (
    ColumnPlan,
    SkippedItem,
    Survey,
    SurveyedColumn,
    SurveyedReference,
    SurveyedTable,
    TablePlan,
    affinity,
)
from .contract import Contract
from .contract_document import MAX_BYTES
from .contract_errors import Schema
from .contract_table import ROWID
from .tables.initial_values import initial_value
from .tables.table_options import ACTIONS, DECLARED, MAX_COLUMNS, MAX_NAME

Kind = Literal["string", "integer", "number", "bytes", "key", "scalar", "any"]

SCHEMAS: dict[Kind, Schema] = {
    "string": {"type": "string"},
    "integer": {"type": "integer"},
    "number": {"type": "number"},
    "bytes": {"type": "string", "contentEncoding": "base64"},
    "key": {"type": ["integer", "string"]},
    "scalar": {"type": ["integer", "number", "string"]},
    "any": {},
}
#: Column type that Sharelite declares for each kind. A different type in the file is kept in `x-sql.declared`.
DECLARED_TYPES: dict[Kind, str] = {
    "string": "TEXT", "integer": "INTEGER", "number": "REAL", "bytes": "BLOB", "key": "", "scalar": "", "any": "",
}  # fmt: skip
MAX_NAME_BYTES = 128


class InferenceResult(Struct, frozen=True):
    """The inferred contract, the copy plan of each table, and what could not be imported."""

    contract: Contract
    plans: tuple[TablePlan, ...]
    skipped: tuple[SkippedItem, ...]


def infer(survey: Survey) -> InferenceResult:
    """Infer the contract of a surveyed file. Raises FileRejected if no contract can describe it."""
    names = _map_names([table.name for table in survey.tables], _table_name)
    taken = {name.lower() + end for name in names.values() for end in ("", "_full")}
    tables = {table.name: _InferredTable(table, names[table.name], taken) for table in survey.tables}
    skipped = list(survey.skipped)
    links = {name: list(_supported_references(table, tables, skipped)) for name, table in tables.items()}
    _widen(tables, links, skipped)
    document = empty_contract()
    for name, table in tables.items():
        skipped += table.skipped()
        document["properties"][table.name] = table.schema(_references(table, links[name], tables))
    return InferenceResult(
        _parse_contract(document, survey), tuple(table.plan() for table in tables.values()), tuple(skipped)
    )


def empty_contract() -> Schema:
    """A contract without tables that SQL may extend."""
    return {"type": "object", "x-sql": {"inferred": True}, "properties": {}}


def _parse_contract(document: Schema, survey: Survey) -> Contract:
    wide = next((table.name for table in survey.tables if len(table.columns) >= MAX_COLUMNS), None)
    if wide is not None:
        raise FileRejected(f"table {wide!r} has more than {MAX_COLUMNS:,} columns, which is the limit of a contract")
    size = len(json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode())
    if size > MAX_BYTES:
        columns = sum(len(table.columns) for table in survey.tables)
        raise FileRejected(
            f"its contract would have {size:,} bytes ({len(survey.tables):,} tables, {columns:,} columns), and the "
            f"limit is {MAX_BYTES:,}: import fewer tables"
        )
    try:
        return Contract.parse(document)
    except ContractInvalid as invalid:
        raise FileRejected(f"it cannot be described by a contract: {invalid}") from invalid


class _InferredTable:
    """A table being converted. `kinds` is keyed by the column names of the file."""

    def __init__(self, source: SurveyedTable, name: str, taken: Collection[str]) -> None:
        """`taken`: names that indexes must not use."""
        self.source = source
        self.name = name
        self._indexes = {
            columns: index
            for columns, index in source.names
            if not index.startswith("_") and len(index) <= MAX_NAME and index.lower() not in taken
        }
        self.columns = {column.name: column for column in source.columns}
        self.names = _map_names([column.name for column in source.columns], _column_name)
        self.hidden = not _has_usable_key(source, self.columns)
        self.key = () if self.hidden else source.key
        self.kinds = {column.name: _infer_kind(column) for column in source.columns}
        for column in self.key:
            if self.kinds[column] not in ("string", "integer"):
                self.kinds[column] = "key"
        unique = [source.key] if self.hidden and source.key else []
        self.unique = [group for group in [*unique, *source.unique] if set(group) <= self.columns.keys()]

    def renamed(self, columns: Iterable[str]) -> list[str]:
        return [self.names[column] for column in columns]

    def schema(self, references: list[Schema]) -> Schema:
        sql: Schema = {"key": ROWID if self.hidden else self.renamed(self.key)}
        indexes = [group for group in self.source.indexes if set(group) <= self.columns.keys()]
        options = {
            "unique": [self._index(group) for group in self.unique if group != self.key],
            "index": [self._index(group) for group in indexes],
            "references": references,
            "primary": self.renamed(self.source.key) if self.hidden else [],
            "options": self.source.options,
        }
        sql |= {word: value for word, value in options.items() if value}
        if self.source.autoincrement and [self.kinds[column] for column in self.key] == ["integer"]:
            sql["autoincrement"] = True
        if self.name != self.source.name:
            sql["name"] = self.source.name
        properties = {self.names[column.name]: self._column(column) for column in self.source.columns}
        required = [self.names[column.name] for column in self.source.columns if self._required(column)]
        items: Schema = {"type": "object", **({"required": required} if required else {}), "properties": properties}
        return {"type": "array", "x-sql": sql, "items": items}

    def _index(self, group: tuple[str, ...]) -> Any:
        columns = self.renamed(group)
        return {"columns": columns, "name": self._indexes[group]} if group in self._indexes else columns

    def _required(self, column: SurveyedColumn) -> bool:
        if column.name in self.source.key:
            return column.name in self.key or ("WITHOUT ROWID" in self.source.options and not column.infinite)
        without = column.nulls or column.infinite or column.generated or self._has_unsupported_default(column)
        return column.required and not without

    def _column(self, column: SurveyedColumn) -> Schema:
        kind = self.kinds[column.name]
        sql: Schema = {"any": True} if kind == "any" else {}
        if self.names[column.name] != column.name:
            sql["name"] = column.name
        if column.declared != DECLARED_TYPES[kind] and DECLARED.fullmatch(column.declared):
            sql["declared"] = column.declared
        if (value := self._initial(column)) is not None:
            sql["initial"] = value
        return {**SCHEMAS[kind], **({"x-sql": sql} if sql else {})}

    def _initial(self, column: SurveyedColumn) -> Any:
        """Value that SQL stores if an INSERT omits the column. None if that is NULL or if a contract cannot express
        it."""
        kind = self.kinds[column.name]
        if column.default is None or column.generated or kind not in INITIAL:
            return None
        try:
            value = initial_value(column.default, {**SCHEMAS[kind], "x-sql": {"declared": column.declared}})
        except Rejected:
            return None
        return value if isinstance(value, INITIAL[kind]) else None

    def _has_unsupported_default(self, column: SurveyedColumn) -> bool:
        """Whether the column has a DEFAULT that a contract cannot express. Such a column cannot be required, because an
        INSERT that omits it would be rejected."""
        return column.default is not None and column.default.upper() != "NULL" and self._initial(column) is None

    def plan(self) -> TablePlan:
        columns = []
        for column in self.source.columns:
            other: Literal["any", "plain"] = "any" if "real" in column.held else "plain"
            form = "real" if self.kinds[column.name] == "number" else other
            columns.append(ColumnPlan(column.name, self.names[column.name], form))
        return TablePlan(self.source.name, self.name, tuple(columns), self.source.rows, self.hidden, self.source.rowid)

    def skipped(self) -> Iterable[SkippedItem]:
        if self.hidden and self.source.key:
            why = "it contains NULL, a real number, bytes or U+0000"
            yield SkippedItem(
                "key", self.source.name, f"({', '.join(self.source.key)}) is imported as unique, not as the key: {why}"
            )
        for column in self.source.columns:
            if self._has_unsupported_default(column):
                and_null = ", so the column may be NULL" if column.required else ""
                why = f"a contract cannot express {column.default}{and_null}"
                yield SkippedItem("default", f"{self.source.name}.{column.name}", why)
            if column.infinite:
                yield SkippedItem(
                    "infinity", f"{self.source.name}.{column.name}", f"{column.infinite:,} infinities become NULL"
                )


def _has_usable_key(table: SurveyedTable, columns: Mapping[str, SurveyedColumn]) -> bool:
    """Whether the file's key can be the key here: no NULL, REAL, bytes or U+0000, and no generated columns."""
    key = [columns[name] for name in table.key if name in columns]
    fits = all(
        column.held <= {"integer", "text"}
        and not (column.nulls or column.zeros or column.generated)
        and (column.held or _kind_from_declared(column.declared) not in ("bytes", "number"))
        for column in key
    )
    return bool(key) and len(key) == len(table.key) and fits


#: Kinds that can have an initial value, with its Python types. `dict` stands for the current time.
INITIAL: Mapping[Kind, tuple[type, ...]] = {
    "string": (str, dict), "integer": (int,), "number": (int, float), "scalar": (str, int, float, dict),
    "key": (str, int), "any": (str, int, float, dict),
}  # fmt: skip
#: Declared types that may hold fractions, even if all present values are integers.
FRACTIONS = re.compile(r"\s*(dec|num)", re.IGNORECASE)


def _infer_kind(column: SurveyedColumn) -> Kind:
    """Infer the kind from the stored values, or from the declared type if there are none.

    A column without a type accepts every value, and so does a BLOB column that holds other values.
    """
    held = column.held
    declared = affinity(column.declared)
    if not held:
        return _kind_from_declared(column.declared)
    if declared == "BLOB" and not column.generated and (not column.declared or held != {"blob"}):
        return "any"
    if "blob" in held:
        return "bytes" if held == {"blob"} else "any"
    if held == {"text"}:
        return "string"
    if held == {"integer"}:
        return "scalar" if FRACTIONS.match(column.declared) else "integer"
    if held == {"real"}:
        return "number"
    same = held == {"integer", "real"} and declared != "BLOB" and not column.precise
    return "number" if same else "scalar"


def _kind_from_declared(declared: str) -> Kind:
    match affinity(declared):
        case "TEXT":
            return "string"
        case "REAL":
            return "number"
        case "BLOB":
            return "bytes" if declared else "any"
    return "integer" if declared.upper() in ("INT", "INTEGER", "BIGINT") else "scalar"


class _InferredReference(Struct, frozen=True):
    source: SurveyedReference
    #: Column pairs, in the order of the target's key or unique set.
    pairs: tuple[tuple[str, str], ...]
    on_delete: str
    on_update: str


def _supported_references(
    table: _InferredTable, tables: Mapping[str, _InferredTable], skipped: list[SkippedItem]
) -> Iterable[_InferredReference]:
    """References that hold for all rows and that a contract can express."""
    for source in table.source.references:
        name = f"{table.source.name} ({', '.join(source.columns)}) to {source.table}"
        pairs = dict(zip(source.target, source.columns, strict=False))
        target = tables.get(source.table)
        ordered = _matching_key(target, source.target) if target is not None else None
        reason = _unsupported_reason(table, target, source, ordered)
        if reason is not None or ordered is None or target is None:
            skipped.append(SkippedItem("reference", name, reason or "its target is not a table of the file"))
            continue
        # SET DEFAULT becomes NO ACTION, because referring columns have no default.
        delete, update = (
            action if action in ACTIONS.values() else "NO ACTION" for action in (source.on_delete, source.on_update)
        )
        clears = any(
            table.columns[column].required or table._required(table.columns[column]) for column in source.columns
        )
        for event, action, declared in (("DELETE", delete, source.on_delete), ("UPDATE", update, source.on_update)):
            if action == "SET NULL" and clears:
                skipped.append(
                    SkippedItem("action", name, f"ON {event} SET NULL is not possible: a column is required")
                )
            elif action != declared:
                skipped.append(SkippedItem("action", name, f"a contract cannot express ON {event} {declared}"))
        kept = ["NO ACTION" if action == "SET NULL" and clears else action for action in (delete, update)]
        yield _InferredReference(source, tuple((pairs[column], column) for column in ordered), *kept)


def _matching_key(target: _InferredTable, columns: Sequence[str]) -> tuple[str, ...] | None:
    """Return the target's key or unique set that consists of these columns, in its own order."""
    groups = [target.key, *target.unique]
    return next((group for group in groups if group and sorted(group) == sorted(columns)), None)


def _unsupported_reason(
    table: _InferredTable, target: _InferredTable | None, source: SurveyedReference, ordered: tuple[str, ...] | None
) -> str | None:
    if target is None:
        return "its target is not imported"
    if ordered is None or len(source.columns) != len(source.target):
        return "its target is neither a key nor unique"
    if not set(source.columns) <= table.columns.keys():
        return "one of its columns is not imported"
    if source.broken is None:
        return "it could not be checked within the time limit"
    if source.broken:
        return f"{source.broken:,} rows refer to a row that does not exist"
    return None


def _widen(
    tables: Mapping[str, _InferredTable], links: Mapping[str, list[_InferredReference]], skipped: list[SkippedItem]
) -> None:
    """Give both ends of each reference the same type, widening until nothing changes. Drops references whose types are
    incompatible."""
    changed = True
    while changed:
        changed = False
        for name, references in links.items():
            for link in tuple(references):
                target = tables[link.source.table]
                levels = [_unify_types(tables[name], column, target, other) for column, other in link.pairs]
                changed = changed or "changed" in levels
                if "never" in levels:
                    references.remove(link)
                    where = f"{name} ({', '.join(link.source.columns)}) to {link.source.table}"
                    skipped.append(SkippedItem("reference", where, "its columns have different types"))


def _unify_types(
    table: _InferredTable, column: str, target: _InferredTable, other: str
) -> Literal["same", "changed", "never"]:
    kind = table.kinds[column]
    needed = target.kinds[other]
    if DECLARED_TYPES[kind] == DECLARED_TYPES[needed]:
        return "same"
    if not table.columns[column].held:
        kind = _key_compatible_kind(needed, column in table.key)
    elif DECLARED_TYPES[kind] == "" or DECLARED_TYPES[needed] == "":
        kind, needed = (_widened_kind(*each) for each in ((kind, column in table.key), (needed, other in target.key)))
    elif {kind, needed} == {"integer", "number"} and column not in table.key and other not in target.key:
        kind = needed = "number"
    if DECLARED_TYPES[kind] != DECLARED_TYPES[needed]:
        return "never"
    table.kinds[column] = kind
    target.kinds[other] = needed
    return "changed"


def _key_compatible_kind(kind: Kind, in_key: bool) -> Kind:
    return "key" if in_key and DECLARED_TYPES[kind] == "" else kind


def _widened_kind(kind: Kind, in_key: bool) -> Kind:
    if DECLARED_TYPES[kind] == "":
        return kind
    return "key" if in_key else "any" if kind == "bytes" else "scalar"


def _references(
    table: _InferredTable, links: Iterable[_InferredReference], tables: Mapping[str, _InferredTable]
) -> list[Schema]:
    words = {action: word for word, action in ACTIONS.items()}
    references: list[Schema] = []
    for link in links:
        target = tables[link.source.table]
        entry: dict[str, Any] = {
            "columns": table.renamed(column for column, _ in link.pairs),
            "table": target.name,
            "target": target.renamed(column for _, column in link.pairs),
        }
        actions = (("onDelete", link.on_delete), ("onUpdate", link.on_update))
        entry |= {word: words[action] for word, action in actions if action != "NO ACTION"}
        if entry not in references:
            references.append(entry)
    return references


def _map_names(names: Sequence[str], sanitize: Any) -> dict[str, str]:
    """Map each name to one that a contract allows. Valid names are kept."""
    sanitized = {name: sanitize(name) for name in names}
    taken: set[str] = set()
    out: dict[str, str] = {}
    for name in sorted(names, key=lambda name: (sanitized[name] != name, names.index(name))):
        if len(name) > MAX_NAME:
            raise FileRejected(f"the name {name[:40]!r}... has more than {MAX_NAME} characters")
        chosen = sanitized[name]
        number = 2
        while chosen.lower() in taken:
            chosen = f"{sanitized[name]}_{number}"
            number = number + 1
        taken.add(chosen.lower())
        out[name] = chosen
    return {name: out[name] for name in names}


def _table_name(name: str) -> str:
    sanitized = _column_name(name)
    return (
        sanitized + "_" if sanitized.lower().endswith("_full") or sanitized.lower().startswith("sqlite_") else sanitized
    )


def _column_name(name: str) -> str:
    """Replace dots (they separate nested properties) and control characters, and remove leading underscores
    (reserved)."""
    plain = "".join("-" if letter == "." or ord(letter) < 32 or ord(letter) == 127 else letter for letter in name)
    plain = plain.lstrip("_") or "column"
    while len(plain.encode()) > MAX_NAME_BYTES - 8:
        plain = plain[:-1]
    return plain
