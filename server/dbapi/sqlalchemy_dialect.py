"""The SQLAlchemy dialect: `create_engine("sharelite://:token@host:port/acme/Plan")`, or `sharelites://` with TLS.

It extends SQLAlchemy's SQLite dialect. Addresses, transactions, schema changes and reflection differ.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.util import find_spec
from typing import Any, cast
from urllib.parse import quote

from sqlalchemy import URL, exc
from sqlalchemy.dialects.sqlite.base import SQLiteDialect
from sqlalchemy.engine.characteristics import ConnectionCharacteristic
from sqlalchemy.engine.default import DefaultDialect
from sqlalchemy.engine.interfaces import DBAPIConnection, DBAPICursor, Dialect
from sqlalchemy.engine.reflection import cache
from sqlalchemy.types import NUMERIC, NullType

from ..common.sql_syntax import first_word
from .connection import LEVELS, Connection
from .driver_statements import DDL
from .exceptions import ConnectionLost

MODES = frozenset({*LEVELS.values(), "read_only"})
#: SQLAlchemy's dialect is untyped.
_SQLite: Any = SQLiteDialect
#: Arguments of `connect` that can be set in the query of the address, and their types.
OPTIONS: dict[str, type] = {"timeout": float, "cached_statements": int}


class BeginMode(ConnectionCharacteristic):
    """The execution option `sharelite_begin`: how transactions begin on a connection."""

    transactional = True

    def reset_characteristic(self, dialect: Dialect, dbapi_connection: DBAPIConnection) -> None:
        cast(Connection, dbapi_connection).mode = cast(ShareliteDialect, dialect).mode

    def set_characteristic(self, dialect: Dialect, dbapi_connection: DBAPIConnection, value: Any) -> None:
        cast(Connection, dbapi_connection).mode = validate_mode(value)

    def get_characteristic(self, dialect: Dialect, dbapi_connection: DBAPIConnection) -> Any:
        return cast(Connection, dbapi_connection).mode


class ShareliteDialect(_SQLite):  # type: ignore[misc]
    """`begin`: how transactions begin by default: `deferred`, `immediate` or `read_only`."""

    name = "sharelite"
    driver = "sharelite"
    supports_statement_cache = True
    default_isolation_level = "SERIALIZABLE"
    connection_characteristics = DefaultDialect.connection_characteristics.union({"sharelite_begin": BeginMode()})

    def __init__(self, begin: str = "deferred", **options: Any) -> None:
        super().__init__(**options)
        self.mode = validate_mode(begin)
        if find_spec("alembic") is not None:  # a program may import it only after it has created its engine
            from . import alembic_impl  # noqa: F401  importing it registers the dialect with Alembic

    @classmethod
    def import_dbapi(cls) -> Any:
        return sys.modules[__package__ or ""]

    def create_connect_args(self, url: URL) -> tuple[Sequence[str], dict[str, Any]]:
        """`?host=host2:port` adds a host, `?ca=FILE` names trusted certificates. Raises ArgumentError."""
        more = {name: value for name, value in url.query.items() if name not in ("host", "ca")}
        unknown = more.keys() - OPTIONS.keys()
        if unknown:
            known = ", ".join(["host", "ca", *OPTIONS])
            raise exc.ArgumentError(f"unknown option {sorted(unknown)[0]!r} in the address; known are {known}")
        return [address(url)], {name: OPTIONS[name](str(value)) for name, value in more.items()}

    def connect(self, *arguments: Any, **options: Any) -> Any:
        connection = self.loaded_dbapi.connect(*arguments, **{"autocommit": False, **options})
        connection.mode = self.mode
        return connection

    def get_isolation_level_values(self, dbapi_connection: Any) -> list[str]:
        return ["SERIALIZABLE", "AUTOCOMMIT"]

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"

    def get_isolation_level(self, dbapi_connection: Any) -> str:
        return "AUTOCOMMIT" if dbapi_connection.autocommit is True else "SERIALIZABLE"

    def get_default_isolation_level(self, dbapi_conn: Any) -> str:
        return "SERIALIZABLE"

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return bool(dbapi_conn.autocommit is True)

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        version: str = connection.exec_driver_sql("SELECT sqlite_version()").scalar()
        return tuple(map(int, version.split(".")))

    def do_ping(self, dbapi_connection: Any) -> bool:
        """Reconnect if the connection broke. Raises ConnectionLost if no server answers."""
        dbapi_connection.ping()
        return True

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        return isinstance(e, ConnectionLost) or (isinstance(connection, Connection) and connection.closed)

    def do_execute(self, cursor: DBAPICursor, statement: str, parameters: Any, context: Any = None) -> None:
        _commit_before_ddl(cursor, statement)
        super().do_execute(cursor, statement, parameters, context)

    def do_execute_no_params(self, cursor: DBAPICursor, statement: str, context: Any = None) -> None:
        _commit_before_ddl(cursor, statement)
        super().do_execute_no_params(cursor, statement, context)

    @cache
    def get_table_names(self, connection: Any, schema: str | None = None, **options: Any) -> Any:
        return [name for name in super().get_table_names(connection, schema, **options) if not name.startswith("_")]

    @cache
    def get_view_names(self, connection: Any, schema: str | None = None, **options: Any) -> Any:
        """Omits the `<table>_full` views, which the server creates and drops together with their tables."""
        return [name for name in super().get_view_names(connection, schema, **options) if not name.endswith("_full")]

    @cache
    def get_columns(self, connection: Any, table_name: str, schema: str | None = None, **options: Any) -> Any:
        """Take the declared types and NOT NULL from the contract, because SQLite's tables do not have them."""
        found = super().get_columns(connection, table_name, schema, **options)
        items = self._part(connection, table_name).get("items", {})
        for column in found:
            definition = items.get("properties", {}).get(column["name"], {})
            if declared := definition.get("x-sql", {}).get("declared"):
                column["type"] = self._resolve_type_affinity(declared)
            elif isinstance(column["type"], NUMERIC):  # the type ANY, which SQLAlchemy does not know
                column["type"] = NullType()
            if column["name"] in items.get("required", ()) and "default" not in definition:
                column["nullable"] = False
        return found

    @cache
    def get_pk_constraint(self, connection: Any, table_name: str, schema: str | None = None, **options: Any) -> Any:
        """Includes keys that only the contract records, because they cannot identify rows in a project (BLOB)."""
        found = super().get_pk_constraint(connection, table_name, schema, **options)
        sql = self._part(connection, table_name).get("x-sql", {})
        columns = found["constrained_columns"] or sql.get("primary", [])
        return {"name": _constraint_name(sql, "key", columns), "constrained_columns": columns}

    @cache
    def get_indexes(self, connection: Any, table_name: str, schema: str | None = None, **options: Any) -> Any:
        """Omits the indexes that the server creates for unique constraints and references."""
        found = super().get_indexes(connection, table_name, schema, **options)
        return [index for index in found if not index["name"].startswith("_")]

    @cache
    def get_unique_constraints(
        self, connection: Any, table_name: str, schema: str | None = None, **options: Any
    ) -> Any:
        # the extra argument gives this call its own entry in the reflection cache
        found = super().get_indexes(connection, table_name, schema, include_auto_indexes=True, **options)
        sql = self._part(connection, table_name).get("x-sql", {})
        groups = [index["column_names"] for index in found if index["unique"] and index["name"].startswith("_")]
        constraints = [
            {"name": _constraint_name(sql, "unique", columns), "column_names": columns}
            for columns in groups
            if columns != sql.get("primary")
        ]
        return sorted(constraints, key=lambda each: each["name"] or "~")

    @cache
    def get_foreign_keys(self, connection: Any, table_name: str, schema: str | None = None, **options: Any) -> Any:
        """Omits `deferrable` and `initially`: the server always checks references at the end of a commit.

        SQLAlchemy looks for the actions in the table's SQL, and misses those in the definition of a column.
        """
        found = super().get_foreign_keys(connection, table_name, schema, **options)
        sql = self._part(connection, table_name).get("x-sql", {})
        rows = (
            connection.exec_driver_sql(
                f"PRAGMA foreign_key_list({self.identifier_preparer.quote_identifier(table_name)})"
            )
            .mappings()
            .all()
        )
        by_reference = {}
        for row in rows:
            columns = tuple(other["from"] for other in rows if other["id"] == row["id"])
            actions = {"ondelete": row["on_delete"], "onupdate": row["on_update"]}
            by_reference[row["table"], columns] = {
                name: action for name, action in actions.items() if action != "NO ACTION"
            }
        for each in found:
            each["name"] = _constraint_name(sql, "references", each["constrained_columns"])
            each["options"] = by_reference[each["referred_table"], tuple(each["constrained_columns"])]
        return found

    @cache
    def get_table_options(self, connection: Any, table_name: str, schema: str | None = None, **options: Any) -> Any:
        """The options as they were declared: in SQLite's schema, every table of a project is STRICT."""
        super().get_table_options(connection, table_name, schema, **options)  # raises NoSuchTableError
        sql = self._part(connection, table_name).get("x-sql", {})
        found = {"sqlite_autoincrement": True} if sql.get("autoincrement") else {}
        if "STRICT" in sql.get("options", ""):
            found["sqlite_strict"] = True
        if "WITHOUT ROWID" in sql.get("options", ""):
            found["sqlite_with_rowid"] = False
        return found

    @cache
    def get_schema_names(self, connection: Any, **options: Any) -> list[str]:
        """Only `main`. SQLite's list would reveal the path of the server's file."""
        return ["main"]

    def _part(self, connection: Any, table_name: str) -> Any:
        """The part of the contract that defines a table."""
        return connection.connection.dbapi_connection.contract()["properties"].get(table_name, {})


class SafeDialect(ShareliteDialect):
    """The dialect of `sharelites://` addresses, which use TLS."""

    supports_statement_cache = True


def validate_mode(mode: Any) -> str:
    """Raises ArgumentError."""
    if mode not in MODES:
        raise exc.ArgumentError(f"{mode!r} is not a transaction mode; use one of {', '.join(sorted(MODES))}")
    return str(mode)


def address(url: URL) -> str:
    """Convert an SQLAlchemy URL to an address of the driver. Raises ArgumentError."""
    if not url.host:
        raise exc.ArgumentError("the address has no host: sharelite://:token@host:port/project")
    first = (f"[{url.host}]" if ":" in url.host else url.host) + (f":{url.port}" if url.port else "")
    more = url.query.get("host", ())
    hosts = ",".join([first, *([more] if isinstance(more, str) else more)])
    token = url.password or url.username
    scheme = url.drivername.partition("+")[0]
    ca = f"?ca={quote(str(url.query['ca']))}" if "ca" in url.query else ""
    project = quote(url.database or "", safe="")
    return f"{scheme}://{quote(str(token), safe='') + '@' if token else ''}{hosts}/{project}{ca}"


def _constraint_name(options: dict[str, Any], kind: str, columns: Sequence[str]) -> str | None:
    """Look up a constraint in the options of its table. References list their columns in the order of the target."""
    names = [each for each in options.get("constraintNames", []) if each["kind"] == kind]
    return next((each["name"] for each in names if sorted(each["columns"]) == sorted(columns)), None)


def _commit_before_ddl(cursor: Any, statement: str) -> None:
    """Commit the open transaction before DDL, which is a commit of its own, as in MySQL and Oracle."""
    if first_word(statement) in DDL and cursor.connection.in_transaction:
        cursor.connection.commit()
