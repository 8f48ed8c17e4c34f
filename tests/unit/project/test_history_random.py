"""Random histories of edits, contract upgrades and restores: every version can be read again (SPEC H)."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Container, Sequence
from pathlib import Path
from random import Random
from typing import Any

import apsw
import pytest
from msgspec.structs import replace

from sharelite.common.model import Change, Operation, Outcome
from sharelite.common.sql_syntax import quoted
from sharelite.project.project import Project
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.sync.log.schema_steps import run_steps
from sharelite.sync.stored_tables import read_tables
from tests.support.contract_files import insert
from tests.support.lanes import seeds
from tests.support.write_pipelines import SCENE, Client, delete, put
from tests.unit.project.test_project import open_project

pytestmark = pytest.mark.slow

SEEDS = seeds(1, 100)
STEPS = 25
FIRST = Contract.parse(SCENE).hash
#: Rows by table and key, without NULLs.
State = dict[tuple[str, Any], dict[str, Any]]


def state(connection: apsw.Connection) -> State:
    found: State = {}
    for shape in read_tables(connection).values():
        names = ", ".join(map(quoted, shape.all))
        for row in connection.execute(f"SELECT {names} FROM {quoted(shape.table)}"):
            values = zip(shape.columns, row[len(shape.key) :], strict=True)
            found[shape.table, row[: len(shape.key)]] = {name: value for name, value in values if value is not None}
    return found


def apply_changes(before: State, changes: Sequence[Change]) -> State:
    after = copy.deepcopy(before)
    for change in changes:
        name = (change.table, change.key)
        if change.op == "d":
            assert after.pop(name) == change.old
        else:
            row = {**after.get(name, {}), **(change.new or {})}
            assert change.op == "i" or {k: after[name].get(k) for k in change.old or {}} == change.old
            after[name] = {column: value for column, value in row.items() if value is not None}
    return after


def edits(random: Random) -> list[Operation]:
    """Layers with conflicting names, notes that cascades delete, and a singleton."""
    some: list[Operation] = []
    for _ in range(random.randint(1, 4)):
        layer = random.choice("lmn")
        note = random.choice("abcde")
        some.append(
            random.choice(
                [
                    put("layer", layer, title=random.choice(["x", "y", None])),
                    put("layer", layer),
                    delete("layer", layer),
                    put("note", note, text=random.choice("pqr"), size=random.choice([1, 2.5, None])),
                    put("note", note, layer=random.choice(["l", "m", None]), any=random.choice([1, 1.0, "1"])),
                    put("note.points", (note, random.choice("vw")), x=random.random()),
                    delete("note", note),
                    Operation("u", "scene", (1,), {"title": random.choice(["one", "two", None])}),
                ]
            )
        )
    return some


NAMES = {"note": ["note", "memo"], "text": ["text", "words", "body"], "points": ["points", "corners"]}


def contract(random: Random) -> Contract:
    """A contract with or without one property and an optional object, with other names, and with sizes as texts."""
    document = copy.deepcopy(SCENE)
    note = document["properties"].pop("note")
    properties = note["items"]["properties"]
    if random.random() < 0.5:
        properties["later"] = {"type": "string"}
    if random.random() < 0.5:
        document["properties"]["camera"] = {"type": "object", "properties": {"x": {"type": "number"}}}
    if random.random() < 0.3:
        properties["size"] = {"type": "string"}
    for former, schema in (("note", note), ("text", properties.pop("text")), ("points", properties.pop("points"))):
        name = random.choice(NAMES[former])
        schema["x-sql"] = {"renamedFrom": [each for each in NAMES[former] if each != name]}
        (document["properties"] if former == "note" else properties)[name] = schema
    return Contract.parse(document)


def upgraded(before: State, old: Contract, new: Contract) -> State:
    """The state after an upgrade."""
    connection = apsw.Connection(":memory:")
    for step in create_steps(old):
        connection.execute(step)
    for (table, key), row in before.items():
        insert(connection, table, dict(zip(old.tables[table].key, key, strict=True)) | row)
    run_steps(connection, plan(old, new).steps)
    return state(connection)


@pytest.mark.parametrize("seed", SEEDS)
def test_every_version_of_a_random_history_can_be_read(seed: int, tmp_path: Path) -> None:  # H1, H4, H5
    asyncio.run(_random_history(tmp_path, Random(seed)))


@pytest.mark.parametrize("seed", SEEDS)
def test_every_version_after_a_random_cut_can_be_read(seed: int, tmp_path: Path) -> None:  # H14, H16
    asyncio.run(_random_history(tmp_path, Random(seed), drops_after={8, 18}))


async def _random_history(folder: Path, random: Random, drops_after: Container[int] = ()) -> None:
    async with open_project(folder) as (project, ann):
        known = {1: await project.read(state)}
        contracts = {1: project.contract}
        for number in range(STEPS):
            before = project.version
            step = random.random()
            if step < 0.7:
                await _batch(project, ann, random)
            elif step < 0.85:
                await project.upgrade(contract(random), "ann", lose_data=True)
            else:
                await _roll_back(project, known, contracts, random)
            if project.version > before:
                known[project.version] = await project.read(state)
                contracts[project.version] = project.contract
            if number in drops_after:
                await project.history.drop(random.randint(min(known), project.version))
                await project.history.erase_dropped()
                known = {version: rows for version, rows in known.items() if version >= project.history.first_version}
        for _ in range(2):
            start, end = sorted(random.choices(sorted(known), k=2))
            changes = [change for change, _ in await project.history.diff(start, end)]
            then = upgraded(known[start], contracts[start], contracts[end])
            assert apply_changes(then, changes) == known[end], (start, end)
        for version in random.sample(sorted(known), min(2, len(known))):
            await project.history.snapshot(version)
            assert await project.readers.query(lambda then: state(then.connection), version) == known[version], version


async def _batch(project: Project, ann: Client, random: Random) -> list[Outcome]:
    """Several mutations in one group commit, so that some versions are inside of an entry. All were written for the
    first contract."""
    mutations = [replace(ann.mutation(*edits(random)), contract=FIRST) for _ in range(random.randint(1, 3))]
    return await asyncio.gather(*map(project.mutate, mutations))


async def _roll_back(project: Project, known: dict[int, State], contracts: dict[int, Contract], random: Random) -> None:
    version = random.choice(sorted(known))
    now = await project.read(state)
    tables = project.contract.tables
    await project.history.rollback(version, "ann", skip_invalid=True)
    expected = upgraded(known[version], contracts[version], project.contract)
    expected |= {name: {} for name in now if tables[name[0]].singleton and name not in expected}
    assert await project.read(state) == expected, version
