"""Stored triggers, defined by name in the top-level `x-sql` of a contract."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any

from ..contract_errors import ContractErrors, join
from ..vocabulary import CONTRACT_OPTIONS

MAX_TRIGGER_LENGTH = 16 << 10
_NAME = r"""(?:[^\W\d][\w$]*|"(?:[^"]|"")+"|'(?:[^']|'')+'|`(?:[^`]|``)+`|\[[^\]]+\])"""
_HEAD = re.compile(rf"\s*CREATE\s+TRIGGER\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:{_NAME}\s*\.\s*)?{_NAME}\s*", re.IGNORECASE)


def check_definitions(sql: Any, tables: Collection[str], errors: ContractErrors) -> None:
    """Check `inferred` and the form of the trigger statements. SQLite checks their content later."""
    if not isinstance(sql, dict) or not sql.keys() <= CONTRACT_OPTIONS.keys() or sql.get("inferred", True) is not True:
        errors.add("/x-sql", "`x-sql` at the top level can only have `inferred` (true) and `triggers`")
        return
    triggers = sql.get("triggers", {})
    if not isinstance(triggers, dict):
        errors.add("/x-sql/triggers", "`triggers` must map names to statements")
        return
    taken = {name.lower() for name in tables}
    for name, text in triggers.items():
        where = join("/x-sql", "triggers", name)
        if name.startswith("_") or name.lower().startswith("sqlite_") or name.lower() in taken:
            errors.add(where, f"{name!r} is reserved or is the name of a table")
        elif not isinstance(text, str) or len(text) > MAX_TRIGGER_LENGTH or not text.startswith(_head(name)):
            errors.add(
                where,
                f"must be a statement of at most {MAX_TRIGGER_LENGTH:,} characters that starts with {_head(name)!r}",
            )


def trigger_definition(name: str, text: str) -> str:
    """Normalise the text of a trigger, as stored by SQLite, for the contract."""
    found = _HEAD.match(text)
    assert found is not None, "SQLite stores a trigger as its CREATE statement"
    return _head(name) + text[found.end() :].strip()


def trigger_changes(old: Mapping[str, str], new: Mapping[str, str], rebuilt: bool) -> tuple[list[str], list[str]]:
    """Return the names of triggers to drop, and the statements that create new ones. `rebuilt` recreates all triggers,
    because their tables have changed."""
    if rebuilt:
        return list(old), list(new.values())
    dropped = [name for name, text in old.items() if new.get(name) != text]
    return dropped, [text for name, text in new.items() if old.get(name) != text]


def _head(name: str) -> str:
    doubled = name.replace('"', '""')
    return f'CREATE TRIGGER "{doubled}" '
