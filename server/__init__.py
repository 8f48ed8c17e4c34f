"""Sharelite: a back end for editors that keep their whole state in one SQLite database per project."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .dbapi import *  # noqa: F403
    from .transfer.assets.asset_client import open_assets as open_assets

__version__ = "0.1.0"
#: The names of the DB-API driver (PEP 249 and extensions). The driver is imported on first use.
DRIVER = frozenset(
    """BINARY Binary Connection ConnectionLost Cursor DATETIME DataError DatabaseError Date DateFromTicks Error
    IntegrityError InterfaceError InternalError LEGACY_TRANSACTION_CONTROL NUMBER NotSupportedError OperationalError
    OutcomeUnknown ProgrammingError ROWID ResultLost Row STRING Time TimeFromTicks Timestamp TimestampFromTicks
    TransactionConflict Untrusted Warning apilevel complete_statement connect feed paramstyle sqlite_version
    sqlite_version_info threadsafety""".split()
)


def __getattr__(name: str) -> Any:
    if name in DRIVER:
        return getattr(import_module(".dbapi", __name__), name)
    if name == "open_assets":
        return import_module(".transfer.assets.asset_client", __name__).open_assets
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
