"""Names that later contracts use for other tables and properties (SPEC C11, C13, C14)."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from sharelite.common.errors import Rejected
from sharelite.common.model import Expectation, Outcome
from sharelite.project.project import Project
from sharelite.project.sql.project_sql import StatementRejected
from sharelite.schema.contract import Contract
from sharelite.sync.history.row_history import row_commits
from tests.support.contract_files import database, rows
from tests.support.lanes import seeds
from tests.support.write_pipelines import Client, put
from tests.unit.project.test_project import open_project
from tests.unit.schema.test_renames import ID, SCHEMA, TXT, contract, table, text, was

pytestmark = pytest.mark.slow


def item(**properties: Any) -> Contract:
    return contract(item=table({**ID, **properties}))


FIRST = item(name=TXT)
RENAMED = item(title=was(TXT, "name"))
REUSED = item(title=TXT, name=TXT)
#: Swaps `a` and `b`, and ends with the first contract.
SWAP = [item(a=TXT, b=TXT), item(c=was(TXT, "a"), b=TXT), item(c=TXT, a=was(TXT, "b")), item(a=TXT, b=was(TXT, "c"))]


class Editor:
    def __init__(self, project: Project, client: Client) -> None:
        self.project = project
        self._client = client

    @property
    def stamp(self) -> str:
        """Valid directly after an upgrade."""
        return f"{self.project.contract.hash}@{self.project.version}"

    async def upgrade(self, *contracts: Contract) -> None:
        for each in contracts:
            await self.project.upgrade(each, "ann", lose_data=True)

    async def write(self, *operations: Any, stamp: str | None = None, **more: Any) -> Outcome:
        return await self.project.mutate(replace(self._client.mutation(*operations, **more), contract=stamp))

    async def rows(self, name: str = "item") -> list[dict[str, Any]]:
        return await self.project.read(lambda connection: rows(connection, name))


@asynccontextmanager
async def editing(folder: Path, first: Contract) -> AsyncIterator[Editor]:
    async with open_project(folder) as (project, ann):
        editor = Editor(project, ann)
        await editor.upgrade(first)
        yield editor


def test_an_old_edit_and_a_rollback_reach_the_renamed_property(tmp_path: Path) -> None:  # C14
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            first = (await editor.write(put("item", "1", name="first"))).version
            await editor.upgrade(RENAMED, REUSED)
            await editor.write(put("item", "1", name="new"))
            offline = (await editor.write(put("item", "1", name="offline"), stamp=FIRST.hash)).version
            assert await editor.rows() == [{"id": "1", "title": "offline", "name": "new"}]
            changes = await editor.project.history.contract_changes()
            page = await editor.project.readers.log(
                lambda log: row_commits(log, "item", ("1",), offline + 1, 10, "title", changes)
            )
            assert [commit["v"] for commit in page.commits] == [offline, first]
            await editor.project.history.rollback(first, "ann")
            assert await editor.rows() == [{"id": "1", "title": "first", "name": None}]

    asyncio.run(run())


@pytest.mark.parametrize("again", [FIRST, REUSED], ids=["the same contract", "another contract"])
def test_a_dropped_property_does_not_return_with_its_name(tmp_path: Path, again: Contract) -> None:  # C14
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            stamp = editor.stamp
            first = (await editor.write(put("item", "1", name="first"))).version
            await editor.upgrade(item(), again)
            rejection = (await editor.write(put("item", "1", name="offline"), stamp=stamp)).rejection
            assert rejection and rejection.message.endswith("item no longer has the property name")
            if again is FIRST:
                await editor.project.history.rollback(first, "ann")
                assert await editor.rows() == [{"id": "1", "name": "first"}]
            else:
                with pytest.raises((Rejected, StatementRejected), match="'first' cannot be kept"):
                    await editor.project.history.rollback(first, "ann")

    asyncio.run(run())


def test_the_version_tells_apart_two_periods_with_one_contract(tmp_path: Path) -> None:  # C13
    async def run() -> None:
        async with editing(tmp_path, SWAP[0]) as editor:
            stamp = editor.stamp
            await editor.upgrade(*SWAP[1:], SWAP[0])
            await editor.write(put("item", "before", a="x"), stamp=stamp)
            await editor.write(put("item", "now", a="x"), stamp=SWAP[0].hash)
            assert await editor.rows() == [{"id": "before", "a": None, "b": "x"}, {"id": "now", "a": "x", "b": None}]

    asyncio.run(run())


def test_an_expectation_sees_changes_from_before_a_rename(tmp_path: Path) -> None:  # M10, C14
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            unchanged = Expectation("since", "item", ("1",), {}, editor.project.version)
            await editor.write(put("item", "1", name="first"))
            await editor.upgrade(contract(task=was(table({**ID, "name": TXT}), "item")))
            outcome = await editor.write(put("item", "1", name="late"), expect=(unchanged,), stamp=FIRST.hash)
            assert outcome.rejection and outcome.rejection.code == "conflict"

    asyncio.run(run())


def test_what_only_a_skipped_version_drops_is_kept(tmp_path: Path) -> None:  # C11
    async def run() -> None:
        async with editing(tmp_path, item(name=TXT, note=TXT)) as editor:
            await editor.write(put("item", "1", name="name", note="note"))
            versions = [(each.hash, each.document) for each in (editor.project.contract, RENAMED)]
            await editor.project.upgrade(item(title=TXT, name=TXT, note=TXT), "ann", versions=versions)
            assert await editor.rows() == [{"id": "1", "title": "name", "name": None, "note": "note"}]

    asyncio.run(run())


class Part:
    """A table, list, object or property with an identity that does not depend on its name."""

    def __init__(self, kind: str, id: int, members: dict[str, Part]) -> None:
        self.kind = kind
        self.id = id
        self.members = members


class Product:
    """A contract that keeps renaming, dropping and adding parts, with only four names to choose from."""

    NAMES = ("a", "b", "c", "d")

    def __init__(self, random: Random) -> None:
        self._random = random
        self._ids = itertools.count()
        self.root = Part("root", -1, {name: self._part("table") for name in "ab"})
        self.contract = self._contract(None, "")

    def _part(self, kind: str) -> Part:
        kinds = {"table": ["property", "object", "list"], "property": []}.get(kind, ["property", "property"])
        return Part(kind, next(self._ids), dict(zip(self.NAMES, map(self._part, kinds), strict=False)))

    def change(self, may_drop: bool) -> None:
        tables = list(self.root.members.values())
        nested = [part for each in tables for part in each.members.values() if part.members]
        parent = self._random.choice([self.root, *tables, *nested])
        name = self._random.choice(sorted(parent.members))
        free = [each for each in self.NAMES if each not in parent.members]
        renamed = None
        if free and self._random.random() < 0.7:
            renamed = parent.members[self._random.choice(free)] = parent.members.pop(name)
        elif may_drop and len(parent.members) > 1 and self._random.random() < 0.5:
            del parent.members[name]
        elif len(free) > 1:
            parent.members[self._random.choice(free)] = self._part(parent.members[name].kind)
        self.contract = self._contract(renamed, name)

    def _contract(self, renamed: Part | None, former: str) -> Contract:
        def schema(part: Part) -> dict[str, Any]:
            members = {name: schema(each) for name, each in part.members.items()}
            indexed = {**TXT, "x-sql": {"index": True}}
            found = {"property": indexed, "object": text(**members)}.get(part.kind) or table({**ID, **members})
            return was(found, former) if part is renamed else found

        tables = {name: schema(each) for name, each in self.root.members.items()}
        return Contract.parse({"type": "object", "title": str(next(self._ids)), "properties": tables})

    def cells(self) -> dict[int, tuple[str, tuple[str, ...], str]]:
        """Table, key and column of each property."""
        found: dict[int, tuple[str, tuple[str, ...], str]] = {}
        for top, each in self.root.members.items():
            for name, part in each.members.items():
                if part.kind == "property":
                    found[part.id] = top, ("1",), name
                for inner, leaf in part.members.items():
                    is_list = part.kind == "list"
                    found[leaf.id] = (
                        (f"{top}.{name}", ("1", "1"), inner) if is_list else (top, ("1",), f"{name}.{inner}")
                    )
        return found


@pytest.mark.parametrize("seed", seeds(1, 4))
@pytest.mark.parametrize("skips", [False, True], ids=["every version", "skipped versions"])
def test_values_stay_with_their_property_through_random_renames(
    tmp_path: Path, seed: int, skips: bool
) -> None:  # C11, C14
    random = Random(seed)
    product = Product(random)
    first = product.cells()

    async def run() -> None:
        async def values() -> dict[int, Any]:
            stored = {name: await editor.rows(name) for name in editor.project.contract.tables}
            found = {id: row[column] for id, (name, _, column) in product.cells().items() for row in stored[name]}
            return {id: value for id, value in found.items() if value is not None}

        async with editing(tmp_path, product.contract) as editor:
            stamp = editor.stamp
            inserts = [put(name, key, **{column: f"first {id}"}) for id, (name, key, column) in first.items()]
            version = (await editor.write(*inserts)).version
            versions = []
            for left in reversed(range(25)):
                versions.append((product.contract.hash, product.contract.document))
                product.change(may_drop=not skips)
                if not skips or not left or random.random() < 0.1:
                    await editor.project.upgrade(product.contract, "ann", lose_data=True, versions=versions)
            kept = first.keys() & product.cells().keys()
            assert await values() == {id: f"first {id}" for id in kept}
            schema = await editor.project.read(lambda connection: connection.execute(SCHEMA).fetchall())
            assert set(database(product.contract).execute(SCHEMA)) == {
                each for each in schema if each[1] != "_sharelite"
            }
            for id, (name, key, column) in first.items():
                outcome = await editor.write(put(name, key, **{column: f"offline {id}"}), stamp=stamp)
                assert outcome.kind == ("committed" if id in kept else "rejected")
            assert await values() == {id: f"offline {id}" for id in kept}
            await editor.project.history.rollback(version, "ann", skip_invalid=True)
            assert await values() == {id: f"first {id}" for id in kept}

    asyncio.run(run())
