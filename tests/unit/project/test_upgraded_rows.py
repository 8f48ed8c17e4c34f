"""Edits and rollbacks across upgrades that store values or change tables by SQL (SPEC C13, C14, H5)."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sharelite.common.errors import Rejected
from sharelite.schema.contract import Contract
from sharelite.schema.contract_inference import empty_contract
from sharelite.sync.mutations.function_transaction import Transaction
from sharelite.transfer.import_documents import read_rows
from sharelite.transfer.new_keys import KeyFactory
from tests.support.write_pipelines import Client, delete, insert, new_pipeline, put, rows, update
from tests.unit.project.test_reused_names import FIRST, Editor, editing, item
from tests.unit.schema.test_renames import ID, TXT, contract, table, text

SIZE = {"type": ["number", "null"], "default": 5}
SIZED = item(name=TXT, size=SIZE)
EMPTY = Contract.parse(empty_contract())
CREATE = "CREATE TABLE item(id TEXT PRIMARY KEY, name TEXT)"


async def redefine(editor: Editor, *statements: str) -> None:
    for sql in statements:
        await editor.project.redefine(sql, "ann", lose_data=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [SIZED, "ALTER TABLE item ADD size REAL DEFAULT 5", "ALTER TABLE item ADD size REAL NOT NULL DEFAULT 5"],
    ids=["nullable", "DEFAULT", "NOT NULL DEFAULT"],
)
def test_rows_from_before_a_new_property_get_its_initial_value(tmp_path: Path, change: Any) -> None:  # C13
    async def run() -> None:
        async with editing(tmp_path, EMPTY if isinstance(change, str) else FIRST) as editor:
            await redefine(editor, *([CREATE] if isinstance(change, str) else []))
            stamp = editor.stamp
            first = (await editor.write(insert("item", "1"), insert("item", "2"))).version
            await (redefine(editor, change) if isinstance(change, str) else editor.upgrade(change))
            assert not list(await editor.project.history.diff(first, editor.project.version))
            await editor.write(insert("item", "offline"), stamp=stamp)
            assert [row["size"] for row in await editor.rows()] == [5, 5, 5]
            await editor.write(update("item", "1", size=7), delete("item", "2"))
            await editor.project.history.rollback(first, "ann")
            assert await editor.rows() == [{"id": id, "name": None, "size": 5} for id in "12"]

    asyncio.run(run())


@pytest.mark.slow
def test_a_rollback_keeps_the_time_in_a_new_property(tmp_path: Path) -> None:  # C13
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            first = (await editor.write(insert("item", "1"), insert("item", "2"))).version
            await editor.upgrade(item(name=TXT, at={**TXT, "x-sql": {"initial": {"now": "date"}}}))
            await editor.write(update("item", "1", at="2001-01-01"), delete("item", "2"))
            await editor.project.history.rollback(first, "ann")
            kept, restored = await editor.rows()
            assert kept["at"] == "2001-01-01" < restored["at"]

    asyncio.run(run())


@pytest.mark.parametrize("size", [5, 7, None])
def test_a_rollback_resets_a_new_singleton_to_its_defaults(tmp_path: Path, size: int | None) -> None:  # H5
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            first = editor.project.version
            await editor.upgrade(contract(item=table({**ID, "name": TXT}), page=text(size=SIZE, title=TXT)))
            await editor.write(update("page", 1, size=size, title="x"))
            await editor.project.history.rollback(first, "ann")
            assert await editor.rows("page") == [{"_id": 1, "size": 5, "title": None}]

    asyncio.run(run())


def test_an_upsert_stores_nullable_defaults_only_in_a_new_row(tmp_path: Path) -> None:
    async def run() -> None:
        async with editing(tmp_path, SIZED) as editor:
            await editor.write(put("item", "1"), put("item", "2", size=None), put("item", "2", name="x"))
            assert [row["size"] for row in await editor.rows()] == [5, None]

    asyncio.run(run())


def test_a_server_function_stores_nullable_defaults(tmp_path: Path) -> None:
    def add(transaction: Transaction, args: Any) -> None:
        transaction.insert("item", ("1",), {})
        transaction.insert("item", ("2",), {"size": None})

    with closing(new_pipeline(tmp_path, SIZED.document, functions={"add": add})) as pipeline:
        Client(pipeline).call("add")
        assert rows(tmp_path, "SELECT size FROM item ORDER BY id") == [(5,), (None,)]


@pytest.mark.parametrize(("content", "cells"), [(b"id\n1", {"size": 5}), (b"id,size\n1,", {})])
def test_a_csv_file_without_the_column_stores_its_nullable_default(content: bytes, cells: Any) -> None:
    (row,) = read_rows(content, "csv", SIZED, "item", "i", KeyFactory())
    assert row.changes[0][3] == cells


def test_rebuild_does_not_move_values_to_a_column_with_their_former_name(tmp_path: Path) -> None:  # Q14
    async def run() -> None:
        async with editing(tmp_path, EMPTY) as editor:
            await redefine(editor, CREATE, "ALTER TABLE item RENAME name TO title")
            await editor.write(insert("item", "1", title="x"))
            with pytest.raises(Rejected, match=r"item\.title: 1 value cannot be kept"):
                await redefine(editor, "ALTER TABLE item REBUILD (id TEXT PRIMARY KEY, name TEXT)")

    asyncio.run(run())


def test_an_edit_for_a_contract_that_the_log_has_lost_is_rejected(tmp_path: Path) -> None:  # C14
    async def run() -> None:
        async with editing(tmp_path, FIRST) as editor:
            rejection = (await editor.write(insert("item", "1", name="x"), stamp=f"{SIZED.hash}@9")).rejection
            assert rejection and rejection.code == "contract_changed"

    asyncio.run(run())
