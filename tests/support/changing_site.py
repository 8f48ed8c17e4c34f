"""Random commits to a building site, and the rows that some scopes have of it, computed without the server's code."""

from __future__ import annotations

import copy
import random
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from sharelite.common.json_values import decode_value
from tests.support.building_site import SITE, TEXT, reference, table

#: By table and key, the cells that are not NULL, with those of the key.
Rows = dict[str, dict[tuple[Any, ...], dict[str, Any]]]
UPDATES = "element.notes._updates"
PARENT = "_parent.id"
CHECKS = f'"element.checks"("{PARENT}", id, _order)'

#: It adds a reference to a unique property, and references that can form cycles within a table and between two.
CHANGING_SITE = copy.deepcopy(SITE)
CHANGING_SITE["properties"] |= {
    "label": table({"code": {"type": "string", "x-sql": {"references": {"table": "element", "column": "code"}}}}),
    "task": table({"after": reference("task", onDelete="set null"), "crew": reference("crew", onDelete="set null")}),
    "crew": table({"task": reference("task", onDelete="set null"), "lead": TEXT}),
}
CHANGING_SITE["x-access"]["guest"] |= {
    "label": {"read": {"code": "$readable"}},
    "crew": {"read": {"lead": "$user"}},
    "task": {"read": [{"crew": "$readable"}, {"after": "$readable"}]},
}
CHANGING_SITE["x-access"]["contractor"] |= {"task": {"read": {"id": "t0"}}, "crew": {"read": {"task": "$readable"}}}
KEYS = {
    **dict.fromkeys(CHANGING_SITE["properties"], ("id",)),
    "settings": ("_id",),
    "element.checks": (PARENT, "id"),
    UPDATES: (PARENT, "id"),
}


def random_statements(rng: random.Random) -> list[str]:
    """The SQL of one mutation. Some are rejected or change nothing."""

    def text(*choices: str | None) -> str:
        chosen = rng.choice(choices)
        return "NULL" if chosen is None else f"'{chosen}'"

    def new(prefix: str, count: int = 6) -> str:
        return f"'{prefix}{rng.randrange(count)}'"

    def old(name: str, column: str = "id") -> str:
        """Of a row that exists, if the table has any."""
        offset = f"{rng.randrange(60)} % max(1, (SELECT count(*) FROM {name}))"
        return f"(SELECT {column} FROM (SELECT *, row_number() OVER (ORDER BY id) - 1 n FROM {name}) WHERE n={offset})"

    def element() -> str:
        cells = f"{old('layer')}, {text('S1', 'S2', None)}, 'secret {rng.randrange(9)}', {rng.randrange(6)}, 2.5"
        return f'element(id, layer, storey, secret_cost, "position.x", "position.y") VALUES({new("e", 9)}, {cells})'

    def change(name: str, assignment: str) -> str:
        return f"UPDATE {name} SET {assignment} WHERE id={old(name)}"

    def one() -> list[str]:
        user = text("gus", "con", "ada")
        flag = rng.choice(["0", "1", "NULL"])
        first, second = rng.sample(["'c0'", "'c1'", "'c2'"], 2)
        any_table = rng.choice(["layer", "element", "comment", "folder", "label", "task", "crew"])
        choices: list[str | list[str]] = [
            f"INSERT OR IGNORE INTO layer(id) VALUES({text('walls', 'pipes', 'doors')})",
            change("layer", f"shown={flag}"),
            change("layer", f"shown={flag}, name={new('n')}"),
            f"INSERT OR IGNORE INTO {element()}",
            f"INSERT OR IGNORE INTO {element()}",
            f"INSERT OR REPLACE INTO {element()}",
            change("element", f"layer={old('layer')}"),
            change("element", f"storey={text('S1', 'S2', None)}, secret_cost={new('secret')}"),
            change("element", f"secret_cost={new('secret')}"),
            change("element", f'"position.x"={rng.randrange(6)}'),
            f"UPDATE OR IGNORE element SET code={first} WHERE id={old('element')}",
            [
                f"UPDATE element SET code='spare' WHERE code={first}",
                f"UPDATE element SET code={first} WHERE code={second}",
                f"UPDATE element SET code={second} WHERE code='spare'",
            ],
            f"INSERT OR REPLACE INTO label(id, code) VALUES({new('l')}, {old('element', 'code')})",
            f"INSERT OR IGNORE INTO {CHECKS} VALUES({old('element')}, {new('k', 3)}, 'a0')",
            f'UPDATE "element.checks" SET done={flag} WHERE id={new("k", 3)}',
            f"INSERT OR REPLACE INTO comment(id, element, author) VALUES({new('c')}, {old('element')}, {user})",
            change("comment", f"private={flag}"),
            change("comment", f"element={old('element')}, text={new('n')}"),
            f"UPDATE OR IGNORE {any_table} SET id={new('t')} WHERE id={old(any_table)}",
            f"INSERT OR IGNORE INTO folder(id, parent) VALUES({new('f')}, {old('folder')})",
            f"INSERT OR IGNORE INTO folder(id) VALUES({text('plans', 'f0', 'other')})",
            change("folder", f"parent={rng.choice([old('folder'), 'NULL'])}"),
            f"INSERT OR IGNORE INTO task(id, after) VALUES({new('t')}, {old('task')})",
            change("task", f"after={old('task')}"),
            change("task", f"crew={rng.choice([old('crew'), 'NULL'])}"),
            f"INSERT OR REPLACE INTO crew(id, task, lead) VALUES({new('w', 3)}, {old('task')}, {user})",
            change("crew", f"lead={user}"),
            f"UPDATE settings SET {rng.choice(['title', 'secret_budget'])}={new('n')}",
            f"DELETE FROM {any_table} WHERE id={old(any_table)}",
        ]
        chosen = rng.choice(choices)
        return [chosen] if isinstance(chosen, str) else chosen

    return [statement for _ in range(rng.choice([1, 1, 2, 5])) for statement in one()]


def apply_changes(rows: Rows, changes: Iterable[list[Any]]) -> None:
    """Apply the changes of a commit as strictly as the client does."""
    for op, name, key, *sides in changes:
        new, old = [
            {column: decode_value(cell) for column, cell in (side or {}).items()} for side in (*sides, None)[:2]
        ]
        stored = rows.setdefault(name, {})
        key_cells = dict(zip(KEYS[name], key, strict=True))
        row = stored.pop(tuple(key), None)
        if op == "d":
            assert row == key_cells | old
        elif op == "i":
            assert row is None
            stored[tuple(key)] = key_cells | new
        else:
            assert row is not None and new and {column: row.get(column) for column in new} == old
            stored[tuple(key)] = {column: cell for column, cell in (row | new).items() if cell is not None}
        codes = [each["code"] for each in rows.get("element", {}).values() if "code" in each]
        assert len(codes) == len(set(codes)), "a reference keeps this unique in a scope's file"


def read_rows(connection: Any) -> Rows:
    """The rows of a project's or a scope's file."""
    rows: Rows = {}
    for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type='table'").fetchall():
        if name in KEYS:
            columns = [column for (column,) in connection.execute("SELECT name FROM pragma_table_info(?)", (name,))]
            for values in connection.execute(f'SELECT * FROM "{name}"'):
                row = {column: cell for column, cell in zip(columns, values, strict=True) if cell is not None}
                rows.setdefault(name, {})[tuple(row[column] for column in KEYS[name])] = row
    return rows


def not_empty(rows: Rows) -> Rows:
    return {name: found for name, found in rows.items() if found}


class Subset:
    """Collects the rows of a scope, table by table."""

    def __init__(self, rows: Rows) -> None:
        self.all = rows
        self.rows: Rows = {}

    def keep(self, name: str, test: Callable[[dict[str, Any]], object] = bool, hide: str = "") -> None:
        """Repeats until nothing is added, so that a test may ask about the same table."""
        kept = self.rows[name] = {}
        while added := {key: row for key, row in self.all.get(name, {}).items() if key not in kept and test(row)}:
            kept |= {
                key: {column: cell for column, cell in row.items() if column != hide} for key, row in added.items()
            }
        if name == "element":
            for nested in ("element.checks", UPDATES):
                self.keep(nested, lambda row: self.has("element", row[PARENT]))

    def has(self, name: str, value: object, column: str = "id") -> bool:
        return value is not None and any(row.get(column) == value for row in self.rows[name].values())

    def keep_comments(self, user: str) -> None:
        self.keep(
            "comment",
            lambda row: (
                row.get("author") == user or (self.has("element", row.get("element")) and not row.get("private"))
            ),
        )


class Viewer(NamedTuple):
    """A user with a grant and a selection. `select` finds their rows."""

    user: str
    role: str
    parameters: dict[str, Any]
    only: dict[str, Any] | None
    select: Callable[[Subset], None]

    def expected(self, rows: Rows) -> Rows:
        subset = Subset(rows)
        self.select(subset)
        return not_empty(subset.rows)


def guest(user: str, storey: str | None = None) -> Viewer:
    def select(part: Subset) -> None:
        part.keep("settings", hide="secret_budget")
        part.keep("layer", lambda row: row.get("shown", 1))
        part.keep("element", lambda row: part.has("layer", row.get("layer")), hide="secret_cost")
        part.keep_comments(user)
        part.keep("label", lambda row: part.has("element", row.get("code"), "code"))
        part.keep("crew", lambda row: row.get("lead") == user)
        part.keep("task", lambda row: part.has("crew", row.get("crew")) or part.has("task", row.get("after")))
        if storey is not None:
            readable = set(part.rows["element"])
            part.keep(
                "element", lambda row: (row["id"],) in readable and row.get("storey", "S1") == storey, "secret_cost"
            )

    return Viewer(user, "guest", {}, None if storey is None else {"element": {"storey": storey}}, select)


def contractor(user: str, layers: list[str], roots: list[str]) -> Viewer:
    def select(part: Subset) -> None:
        part.keep("settings", hide="secret_budget")
        part.keep("layer", lambda row: row.get("shown", 1))
        part.keep("element", lambda row: row.get("layer") in layers, hide="secret_cost")
        part.keep_comments(user)
        part.keep("folder", lambda row: row["id"] in roots or part.has("folder", row.get("parent")))
        part.keep("task", lambda row: row["id"] == "t0")
        part.keep("crew", lambda row: part.has("task", row.get("task")))

    return Viewer(user, "contractor", {"layers": layers, "roots": roots}, None, select)


def editor_of_area(user: str, low: int, high: int) -> Viewer:
    def select(part: Subset) -> None:
        for name in KEYS:
            part.keep(name)
        part.keep("element", lambda row: low <= row.get("position.x", -1) <= high and row.get("position.y", 0) >= 1)
        part.keep("comment", lambda row: part.has("element", row.get("element")))

    box = {"position.x": {"min": low, "max": high}, "position.y": {"min": 1}}
    return Viewer(user, "editor", {}, {"element": box, "comment": {"element": "$readable"}}, select)


VIEWERS = [
    guest("gus"),
    guest("gus", "S1"),
    contractor("con", ["walls"], ["plans"]),
    contractor("cat", ["pipes", "doors"], ["f0", "details"]),
    editor_of_area("ed", 1, 3),
    editor_of_area("ed", 3, 5),
]
