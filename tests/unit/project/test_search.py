"""Search indexes return the same rows as a full scan (SPEC T)."""

from __future__ import annotations

import asyncio
import json
import re
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from functools import partial
from pathlib import Path
from random import Random
from secrets import token_hex
from typing import Any

import apsw
import pytest

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import Rejected
from sharelite.common.model import Key, Statement
from sharelite.project.no_replication import NoReplication
from sharelite.project.open_pipeline import open_pipeline
from sharelite.project.project import Project
from sharelite.project.search.project_search import SearchQuery, find
from sharelite.project.sql import project_sql
from sharelite.schema.canonical_json import canonical
from sharelite.schema.contract import Contract
from sharelite.schema.tables.tokenizer import BLOCK_BYTES, register_tokenizer
from sharelite.sync.history.changed_rows import changed_keys
from tests.support.in_process_workers import workers_on
from tests.support.lanes import seeds
from tests.support.pipeline_internals import PipelineInternals
from tests.support.write_pipelines import EPOCH, Client, databases, delete, new_pipeline, publisher, put

TEXT = {"type": "string"}
NUMBER = {"type": "number"}
SEEDS = seeds(2, 100)
Files = dict[Path, bytes]
NUMBERS = [0, 1, 2.5, -3, 0.1, 16777217, 1e300, -1e300]
WORDS = "oak elm ash oaken elmwood fir pine pin rank Ähre".split()


def table(sql: dict[str, Any], **properties: Any) -> dict[str, Any]:
    return {
        "type": "array",
        "x-sql": sql,
        "items": {"type": "object", "required": ["id"], "properties": {"id": TEXT, **properties}},
    }


def trees(**more: Any) -> Contract:
    """Texts, a point with a default, bounding boxes, geometries and nested rows."""
    point = {"type": "object", "properties": {"x": NUMBER, "y": {**NUMBER, "default": 1}}}
    ring = table({"fulltext": ["word"]}, word=TEXT)
    properties = {
        "tree": table(
            {"fulltext": ["rank", "tags"], "spatial": ["at.x", "at.y"]},
            tags={"type": "array", "items": TEXT},
            **{"rank": {**TEXT, "default": "fir"}, "at": point, "rings": ring, **more},
        ),
        "wall": table({"spatial": list("abcdef")}, **dict.fromkeys("abcdef", NUMBER)),
        "pipeline": table({"spatial": "line"}, line={"type": "object"}),
    }  # fmt: skip
    return Contract.parse({"type": "object", "properties": properties})


@asynccontextmanager
async def open_project(folder: Path, contract: Contract) -> AsyncIterator[tuple[Project, Client]]:
    pool = ThreadPoolExecutor(4)
    files = databases(folder)
    new = not files.data_path.exists()
    pipeline = (
        new_pipeline(folder, contract.document, files=files) if new else open_pipeline(files, SingleNode(), {}, EPOCH)
    )
    pipeline.set_contract(contract)
    project = Project(pipeline, files, workers_on(pool), contract, publisher(pipeline, files, folder), NoReplication())
    try:
        yield project, Client(pipeline, token_hex(16))
    finally:
        await project.close()
        pool.shutdown()


class RandomEditor:
    """Edits rows at random, and compares searches with full scans."""

    def __init__(self, project: Project, ann: Client, random: Random) -> None:
        self.project = project
        self.ann = ann
        self.random = random

    async def edit(self) -> None:
        pick = self.random.choice
        key = self.random.choice("pqrs")
        numbers = self.random.choices(NUMBERS, k=6)
        words = " ".join(self.random.choices(WORDS, k=2))
        line = {"type": "LineString", "coordinates": [numbers[:2], numbers[2:4]]}
        row = pick([
            put("tree", key, rank=pick([words, None]), tags=canonical([words]), **{"at.x": pick([numbers[0], None])}),
            put("tree", key, **{"at.y": pick([numbers[0], None])}),
            put("tree.rings", (key, pick("12")), _order="a", word=words),
            put("wall", key, **dict(zip("abcdef", numbers, strict=True))),
            put("wall", key, f=None),
            put("pipeline", key, line=canonical(line)),
        ])  # fmt: skip
        await self.project.mutate(self.ann.mutation(row if pick("aab") == "a" else delete(row.table, row.key)))

    async def check(self) -> None:
        word = self.random.choice(WORDS)[:3]
        corners = [sorted(self.random.choices(NUMBERS, k=2)) for _ in "xyz"]
        for text, axes in ((word, 0), (word, 2), (None, 2), (None, 3)):
            box = tuple(corner[end] for end in (0, 1) for corner in corners[:axes])
            found = await find(self.project, SearchQuery(text, box))
            expected = await self.project.read(partial(scan, text=text, box=box))
            assert sorted((hit.table, hit.key) for hit in found.rows) == sorted(expected), (text, box)
            assert found.version == self.project.version


def scan(data: apsw.Connection, text: str | None, box: tuple[float, ...]) -> list[tuple[str, Key]]:
    """The same search as a full scan."""
    return list(matching_rows(data, text, box))


def matching_rows(data: apsw.Connection, text: str | None, box: tuple[float, ...]) -> Iterator[tuple[str, Key]]:
    for id, rank, tags, x, y in data.execute('SELECT id, rank, tags, "at.x", "at.y" FROM tree_full'):
        if contains_prefix(text, rank, tags) and (not box or intersects([x, y], [x, y], box)):
            yield "tree", (id,)
    for parent, id, word in data.execute('SELECT "_parent.id", id, word FROM "tree.rings_full"'):
        if text and not box and contains_prefix(text, word):
            yield "tree.rings", (parent, id)
    for id, *sides in data.execute("SELECT * FROM wall_full"):
        if not text and intersects(sides[:3], sides[3:], box):
            yield "wall", (id,)
    for id, line in data.execute("SELECT * FROM pipeline_full"):
        ends = json.loads(line)["coordinates"] if line else []
        if not text and ends and intersects(ends[0], ends[1], box):
            yield "pipeline", (id,)


def contains_prefix(text: str | None, *columns: str | None) -> bool:
    plain = " ".join(column or "" for column in columns).lower().replace("ä", "a")
    return text is None or any(word.startswith(text.lower().replace("ä", "a")) for word in re.findall(r"\w+", plain))


def intersects(one: Sequence[Any], other: Sequence[Any], box: tuple[float, ...]) -> bool:
    half = len(box) // 2
    pairs = list(zip(one, other, box[:half], box[half:], strict=False))
    return None not in (*one, *other) and all(min(a, b) <= high and max(a, b) >= low for a, b, low, high in pairs)


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_search_equals_a_full_scan(tmp_path: Path, seed: int) -> None:  # T1
    """Across edits, restores, upgrades, restarts, and lost or damaged indexes."""
    random = Random(seed)
    contract = trees()

    async def day(contract: Contract, number: int) -> tuple[Contract, Files]:
        """A day of edits. Returns the contract at its end, and the files at noon."""
        async with open_project(tmp_path, contract) as (project, ann):
            editor = RandomEditor(project, ann, random)
            morning = project.version
            noon = random.randrange(6)
            for hour in range(6):
                await asyncio.gather(*[editor.edit() for _ in range(random.randrange(12))])
                await editor.check()
                if hour == noon:
                    files = {path: path.read_bytes() for path in tmp_path.glob("*.db*")}
            await project.history.rollback(random.randint(morning, project.version), "ann")
            await editor.check()
            later = trees(**{f"more{number}": TEXT}, rank={**TEXT, "default": random.choice(["oak", "elm"])})
            await project.upgrade(later, "ann", lose_data=True)
            await editor.check()
        return later, files

    contract = trees()
    for number in range(4):
        evening, files = asyncio.run(day(contract, number))
        contract = evening if damage_files(files, random) else contract


def damage_files(noon: Files, random: Random) -> bool:
    """Change the files between two days: not at all, remove or damage the indexes, or reset them or everything else to
    noon, as after a power loss. Returns whether the project still has its latest state."""
    search = {path: content for path, content in noon.items() if path.name.startswith("search")}
    back: Files = {}
    match night := random.choice(["quiet", "gone", "none", "behind", "ahead", "ahead"]):
        case "gone":
            for path in search:
                path.unlink(missing_ok=True)
        case "none":
            min(search).write_bytes(b"not a database" * 1000)
        case "behind":
            back = search
        case "ahead":
            back = {path: content for path, content in noon.items() if path not in search}
    for path, content in back.items():
        path.write_bytes(b"" if path.name.endswith("-shm") else content)
    return night != "ahead"


def test_indexes_are_rebuilt_after_lost_versions(tmp_path: Path) -> None:  # T1
    """As on a node whose log was behind after a power loss, and which continues with the log of the others."""

    async def written(*args: str) -> list[Key]:
        async with open_project(tmp_path, trees()) as (project, ann):
            for word in args:
                await project.mutate(ann.mutation(put("tree", word, rank=word)))
            return [hit.key for hit in (await find(project, SearchQuery("oak"))).rows]

    assert asyncio.run(written("elm")) == []
    before = {path: path.read_bytes() for name in ("data", "log") for path in tmp_path.glob(f"{name}.db*")}
    assert asyncio.run(written("oak")) == [("oak",)]
    for path, content in before.items():
        path.write_bytes(content)
    assert asyncio.run(written("ash", "fir")) == []


def test_a_rewritten_table_is_indexed_again(tmp_path: Path) -> None:  # T1
    """Its rows may have different rowids afterwards."""

    async def scenario() -> None:
        async with open_project(tmp_path, trees(age={"type": "integer"})) as (project, ann):
            for word in ("oak", "elm", "ash"):
                await project.mutate(ann.mutation(put("tree", word, rank=word)))
            assert (await find(project, SearchQuery("oak"))).rows[0].key == ("oak",)
            await project.upgrade(trees(age=TEXT), "ann", lose_data=True)
            assert (await find(project, SearchQuery("oak"))).rows[0].key == ("oak",)

    asyncio.run(scenario())


@pytest.mark.slow
def test_a_long_statement_does_not_block_other_clients(tmp_path: Path) -> None:  # Q7
    """Determining whether it uses a search index takes half a second."""

    async def scenario() -> None:
        async with open_project(tmp_path, trees()) as (project, _):
            statement = Statement("SELECT * FROM tree_fulltext " + "a " * 500_000)
            searching = asyncio.create_task(project_sql.uses_search_index(project, [statement]))
            await asyncio.sleep(0)
            assert not searching.done()
            assert await searching

    asyncio.run(scenario())


def test_indexes_of_another_release_are_rebuilt(tmp_path: Path) -> None:  # T1
    async def scenario() -> None:
        async with open_project(tmp_path, trees()) as (project, ann):
            await project.mutate(ann.mutation(put("tree", "a", rank="oak")))
            other = apsw.Connection(str(tmp_path / "search-1.db"))
            other.execute("CREATE TABLE _stamp(version, columns, of, its, own)")
            other.close()
            assert (await find(project, SearchQuery("oak"))).rows

    asyncio.run(scenario())


def test_a_search_does_not_wait_for_versions_beyond_the_log(tmp_path: Path) -> None:  # T1
    async def scenario() -> None:
        async with open_project(tmp_path, trees()) as (project, _):
            assert changed_keys(databases(tmp_path).log_reader(), 1, project.version + 1, ["tree"]) is None

    asyncio.run(scenario())


def test_indexes_of_damaged_rows_are_deleted(tmp_path: Path) -> None:  # T1
    """The disk changed a row before it was indexed. The rows are rebuilt from the log."""

    async def scenario() -> None:
        async with open_project(tmp_path, trees()) as (project, ann):
            await project.mutate(ann.mutation(put("tree", "a", rank="oak")))
            other = apsw.Connection(str(tmp_path / "data.db"))
            other.execute("UPDATE tree SET rank='elm'")
            other.close()
            assert (await find(project, SearchQuery("elm"))).rows
            async with project.exclusive():
                await project.run_exclusive(
                    partial(PipelineInternals(project).pipeline.rebuild, "a row is not what was written")
                )
            assert not (await find(project, SearchQuery("elm"))).rows
            assert (await find(project, SearchQuery("oak"))).rows

    asyncio.run(scenario())


@pytest.mark.slow
@pytest.mark.parametrize("filler", ["elm ", "树", "é,"])
def test_a_long_text_is_indexed_in_blocks(tmp_path: Path, filler: str) -> None:  # T2
    text = filler * (3 * BLOCK_BYTES // len(filler.encode()) - 1) + " old oak"

    async def scenario() -> None:
        async with open_project(tmp_path, trees()) as (project, ann):
            await project.mutate(ann.mutation(put("tree", "a", rank=text)))
            assert (await find(project, SearchQuery("oak"))).rows
            statement = "SELECT highlight(tree_fulltext, 0, '[', ']') FROM tree_fulltext('\"old oak\"')"
            with closing(databases(tmp_path).search()) as search:
                register_tokenizer(search)
                assert search.execute(statement).get == text.replace("old oak", "[old oak]")

    asyncio.run(scenario())


def test_defaults_cannot_fill_the_disk_with_indexes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.project.search.search_file.SPARE_BYTES", 0)

    async def scenario() -> None:
        async with open_project(tmp_path, trees(rank={**TEXT, "default": "x" * 100_000})) as (project, ann):
            await project.mutate(ann.mutation(*[put("tree", str(number)) for number in range(100)]))
            with pytest.raises(Rejected, match="search indexes of this project would exceed"):
                await find(project, SearchQuery("oak"))
            assert not list(tmp_path.glob("search-*"))

    asyncio.run(scenario())


def test_a_word_of_many_marks_is_indexed_in_linear_time() -> None:  # W11
    connection = apsw.Connection(":memory:")
    register_tokenizer(connection)
    word = "a" + "\u05b1" * 16_000 + "\u05b0" * 16_000  # sorting them takes quadratic time
    start = time.thread_time()
    connection.execute("CREATE VIRTUAL TABLE words USING fts5(text, tokenize=sharelite)")
    connection.execute("INSERT INTO words VALUES (?)", (f"{word} " * 4,))
    assert time.thread_time() - start < 1.5
