"""Random projects and random edits in their scopes, and the two properties that the write check must have.

Keys come from small pools, so that edits often name rows that are hidden, missing or already taken.
"""

from __future__ import annotations

import copy
import json
from collections import Counter
from random import Random
from typing import Any

import httpx

from sharelite.access.auth import Identity
from sharelite.access.roles import read_claim
from sharelite.schema.contract import Contract
from sharelite.schema.roles.row_filter import RowMatcher
from sharelite.schema.roles.scope import bind_scope
from tests.support.building_site import MARKER, SITE

Rows = dict[tuple[str, tuple[Any, ...]], dict[str, Any]]

DOCUMENT = copy.deepcopy(SITE)
DOCUMENT["properties"]["element"]["items"]["properties"]["checks"]["maxItems"] = 3
DOCUMENT["x-access"]["foreman"] = {
    "layer": {"write": {"shown": True}},
    "element": {"write": {"layer": "$readable"}, "hide": ["secret_cost"]},
    "element.checks": {"read": {"done": False}},
    "comment": {"write": {"element": "$readable", "private": False}},
}
CONTRACT = Contract.parse(DOCUMENT)
#: By user, which is also the token.
CLAIMS: dict[str, Any] = {
    "ada": "owner",
    "ed": "editor",
    "gus": "guest",
    "fay": "foreman",
    "con": {"role": "contractor", "layers": ["l0", "l1"], "roots": ["f0", "f2"]},
}
SELECTION = {"element": {"storey": "S1"}, "comment": {"element": "$readable"}, "folder": {"name": ["a", None]}}
#: User and selection.
GRANTS: list[tuple[str, Any]] = [("con", None), ("fay", None), ("gus", None), ("con", SELECTION), ("ed", SELECTION)]
KEYS: dict[str, list[tuple[Any, ...]]] = {
    "layer": [(f"l{n}",) for n in range(4)],
    "element": [(f"e{n}",) for n in range(10)],
    "element.checks": [(f"e{n}", f"k{item}") for n in range(10) for item in range(4)],
    "comment": [(f"c{n}",) for n in range(10)],
    "folder": [(f"f{n}",) for n in range(8)],
    "secret_invoice": [(f"i{n}",) for n in range(3)],
}
ELEMENTS = [key for (key,) in KEYS["element"]]
VALUES: dict[str, dict[str, list[Any]]] = {
    "layer": {"name": ["a", "b"], "shown": [None, None, None, 0]},
    "element": {
        "layer": ["l0", "l0", "l0", "l1", "l1", "l2", "l3"],
        "storey": [None, None, "S2"],
        "status": [None, "built"],
        "code": [None] * 12 + list("ABCDEF"),
    },
    "element.checks": {"_order": ["a0", "a1"], "text": ["a", "b"], "done": [None, None, 1]},
    "comment": {"element": ELEMENTS, "author": ["con", "con", "gus", "ada"], "private": [None, None, 1]},
    "folder": {"parent": [None, *[key for (key,) in KEYS["folder"]]], "name": [None, "a", "b"]},
    "secret_invoice": {"element": ELEMENTS, "text": [MARKER]},
}


async def authenticate(token: str | None, connection: object) -> Identity | None:
    return Identity(token, {"default": CLAIMS[token]}) if token in CLAIMS else None


class RemoteProject:
    """A project on a server. `rows` follows its commits, and has no NULL cells."""

    def __init__(self, http: httpx.Client, id: str, rows: Rows) -> None:
        self._http = http
        self._at = f"/v1/projects/{id}"
        self.rows: Rows = {}
        self.restore(rows)

    def push(self, user: str, body: dict[str, Any]) -> dict[str, Any]:
        """The answer without its version."""
        bearer = {"authorization": f"Bearer {user}"}
        answer: dict[str, Any] = self._http.post(f"{self._at}/mutations", json=body, headers=bearer).json()
        version = answer.pop("version")
        if "error" not in answer and answer.get("changed", True):
            query = {"after": version - 1, "at_least": version}
            (commit,) = self._http.get(f"{self._at}/commits", params=query).json()["commits"]
            for op, table, key, new, *_ in commit["changes"]:
                cells = self.rows.pop((table, tuple(key)), {}) | (new or {})
                if op != "d":
                    self.rows[table, tuple(key)] = {name: cell for name, cell in cells.items() if cell is not None}
        return answer

    def restore(self, rows: Rows) -> None:
        assert "error" not in self.push("ada", {"changes": operations_between(self.rows, rows)})
        assert self.rows == rows


def operations_between(now: Rows, then: Rows) -> list[Any]:
    """Rows are moved away before their parents are deleted. Unique values come last, because they may have to wait."""
    inserts = [["i", table, key, row] for (table, key), row in then.items() if (table, key) not in now]
    updates: list[Any] = [
        ["u", table, key, {name: then[table, key].get(name)}]
        for (table, key), row in now.items()
        if (table, key) in then
        for name in row | then[table, key]
        if row.get(name) != then[table, key].get(name)
    ]
    updates.sort(key=lambda update: "code" in update[3])
    return [*inserts, *updates, *(["d", table, key] for table, key in now if (table, key) not in then)]


def targets(table: str, key: tuple[Any, ...], row: dict[str, Any]) -> list[tuple[str, tuple[Any, ...]]]:
    cells = dict(zip(CONTRACT.tables[table].key, key, strict=True)) | row
    links = CONTRACT.tables[table].foreign_keys
    return [(link.table, (cells[link.columns[0]],)) for link in links if link.columns[0] in cells]


def random_values(random: Random, table: str) -> dict[str, Any]:
    return {name: random.choice(values) for name, values in VALUES[table].items()}


def random_rows(random: Random) -> Rows:
    rows: Rows = {("layer", ("l0",)): {}, ("folder", ("f0",)): {}}
    for table, keys in KEYS.items():
        for key in keys:
            row = {name: cell for name, cell in random_values(random, table).items() if cell is not None}
            if table == "element" and random.random() < 0.3:
                row["secret_cost"] = f"{MARKER} {key[0]}"
            is_unique = "code" not in row or all(other.get("code") != row["code"] for other in rows.values())
            is_valid = is_unique and all(target in rows for target in targets(table, key, row)) and key[-1] != "k3"
            if is_valid and random.random() < (0.3 if table == "element.checks" else 0.85):
                rows.setdefault((table, key), row)
    return rows


def readable_rows(rows: Rows, user: str) -> Rows:
    """Without hidden cells."""
    scope = bind_scope(CONTRACT, read_claim(CLAIMS[user]), user)

    def find(table: str, columns: tuple[str, ...], key: tuple[Any, ...]) -> dict[str, Any] | None:
        return dict(zip(columns, key, strict=True)) | rows[table, key] if (table, key) in rows else None

    matcher = RowMatcher(find)
    return {
        (table, key): {name: cell for name, cell in row.items() if name not in rules.hidden}
        for (table, key), row in rows.items()
        if (rules := scope.tables.get(table)) and matcher.contains_key(rules.readable, CONTRACT.tables[table].key, key)
    }


def random_push(random: Random, visible: Rows, user: str, only: Any) -> dict[str, Any]:
    """It depends only on what the user sees, and prefers these rows."""
    tables = ["comment"] * 3 + ["element"] if user == "gus" else ["element", *KEYS.keys() - {"secret_invoice"}]

    def operation() -> list[Any]:
        table = random.choice(sorted(tables))
        op = random.choice("iiuuudds")
        likely = [key for key in KEYS[table] if ((table, key) in visible) != (op == "i")]
        key = random.choice(likely if likely and random.random() < 0.8 else KEYS[table])
        values = random_values(random, table) | ({"author": user} if table == "comment" and user == "gus" else {})
        if op == "u":
            values = dict([random.choice(list(values.items()))])
        return [op, table, key] if op == "d" else [op, table, key, values]

    push = {"changes": [operation() for _ in range(random.choice([1, 1, 1, 2, 3]))], "only": only}
    if random.random() < 0.15:
        _, table, key, *values = operation()
        push["expect"] = [["=", table, key, *values] if values else ["absent", table, key]]
    return push | {"missing": random.choice(["reject", "skip"])}


def check_inverse(project: RemoteProject, random: Random, pushes: int) -> Counter[str]:
    """Undo each accepted push with what its user could see, and keep every second one. Counts the answers."""
    answers = Counter[str]()
    for _ in range(pushes):
        user, only = random.choice(GRANTS)
        before = dict(project.rows)
        push = random_push(random, readable_rows(before, user), user, only)
        answer = project.push(user, push)
        answers[answer["error"]["code"] if "error" in answer else "no_op" if project.rows == before else "undone"] += 1
        if project.rows != before:
            inverse = operations_between(readable_rows(project.rows, user), readable_rows(before, user))
            assert "error" not in (answer := project.push(user, {"changes": inverse, "only": only})), (push, answer)
            assert project.rows == before, (user, push)
            if random.random() < 0.5:
                assert "error" not in project.push(user, push)
    return answers


def without_hidden_data(rows: Rows, user: str) -> Rows:
    """What a user reads, and the hidden rows without which that would be invalid or another scope."""
    kept = readable_rows(rows, user)
    names = list(kept)
    for name in names:  # the list grows during the loop
        for target in targets(*name, kept[name]):
            if target not in kept:
                kept[target] = {column: cell for column, cell in rows[target].items() if column != "code"}
                names.append(target)
    return kept


def check_twins(project: RemoteProject, twin: RemoteProject, random: Random, pushes: int) -> Counter[str]:
    """Send each push to a project and to a twin that lacks its hidden data. Counts the differences by cause."""
    differences = Counter[str]()
    for user, only in GRANTS[:4]:
        twin.restore({})
        twin.restore(without_hidden_data(project.rows, user))
        for _ in range(pushes // 4):
            visible = readable_rows(project.rows, user)
            assert readable_rows(twin.rows, user) == visible
            before = dict(twin.rows)
            push = random_push(random, visible, user, only)
            answer = project.push(user, push)
            assert MARKER not in json.dumps(answer), (user, push, answer)
            if (other := twin.push(user, push)) == answer:
                differences["none"] += 1
                continue
            cause = documented_cause(push["changes"], answer.get("error", {}), project.rows, visible)
            assert cause is not None, (user, push, answer, other)
            differences[cause] += 1
            twin.restore(before)
    return differences


def documented_cause(changes: list[Any], error: dict[str, Any], rows: Rows, visible: Rows) -> str | None:
    """The exception in SPEC P38 that explains a rejection."""
    hidden = {name: row for name, row in rows.items() if name not in visible}
    code = error.get("code")
    for op, table, key, *values in changes:
        if code == "exists" and op in "is" and (table, key) in hidden:
            return "key taken"
        wanted = values[0].get("code") if values else None
        if code == "unique" and wanted and any(row.get("code") == wanted for row in hidden.values()):
            return "unique value taken"
        has_hidden_items = any(name == table and other[0] == key[0] for name, other in hidden)
        if code == "invalid" and table == "element.checks" and has_hidden_items and "at most 3" in error["message"]:
            return "list full"
        if code == "forbidden" and op == "d" and (table, key) in visible and table != "element.checks":
            return "delete blocked"
    return None
