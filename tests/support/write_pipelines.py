"""Write pipelines on real files: a contract, a folder, and a client that sends mutations."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

from sharelite.cluster.single_node import SingleNode
from sharelite.common.model import (
    Change,
    Edit,
    Expectation,
    FunctionCall,
    Mutation,
    MutationId,
    Operation,
    Outcome,
    Sql,
    Statement,
)
from sharelite.pipeline.interfaces import Replicator
from sharelite.pipeline.write_pipeline import BatchResult, WritePipeline
from sharelite.project.open_pipeline import commit_first_version, create_translation
from sharelite.project.snapshots.snapshot_publisher import Publisher
from sharelite.schema.contract import Contract
from sharelite.storage.checksums import VFS
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.storage.snapshots.chunk_store import ChunkStore
from sharelite.storage.snapshots.chunk_worker import ChunkMaker
from sharelite.storage.snapshots.snapshot_store import ManifestCache, Snapshots
from sharelite.sync import stored_tables, wire_format
from sharelite.sync.log import digests
from sharelite.sync.mutations.server_functions import Function, ServerFunction
from tests.support.in_process_workers import InProcessChunkMaker
from tests.support.pipeline_internals import PipelineInternals

T = TypeVar("T")

PROJECT = "a" * 32
EPOCH = "e" * 32

#: Every kind of table: reference (cascade), tree, unique, nested list, singleton; REAL and ANY columns.
SCENE: dict[str, Any] = {
    "type": "object",
    "properties": {
        "scene": {"type": "object", "properties": {"title": {"type": "string", "default": "untitled"}}},
        "layer": {
            "type": "array",
            "x-sql": {"tree": "parent"},
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {
                    "id": {"type": "string"},
                    "title": {"type": "string", "x-sql": {"unique": True}},
                    "parent": {"type": "string"},
                },
            },
        },
        "note": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {
                    "id": {"type": "string"},
                    "layer": {"type": "string", "x-sql": {"references": "layer", "onDelete": "cascade"}},
                    "text": {"type": "string", "maxLength": 20, "default": ""},
                    "size": {"type": "number", "minimum": 0, "maximum": 100, "default": 12},
                    "done": {"type": "boolean", "default": False},
                    "any": {"type": ["string", "number"]},
                    "points": {
                        "type": "array",
                        "maxItems": 3,
                        "items": {
                            "type": "object",
                            "required": ["id"],
                            "properties": {"id": {"type": "string"}, "x": {"type": "number"}},
                        },
                    },
                },
            },
        },
    },
}


class Client:
    """Sends mutations to a pipeline and counts them."""

    def __init__(self, pipeline: WritePipeline, name: str = "b" * 32, user: str = "ann", start: int = 1) -> None:
        self.pipeline = pipeline
        self.name = name
        self.user = user
        self._counter = itertools.count(start)

    def mutation(
        self, *operations: Operation, missing: Any = "reject", expect: tuple[Expectation, ...] = ()
    ) -> Mutation:
        body = Edit(operations, expect, missing)
        name = MutationId(self.name, next(self._counter))
        return Mutation(self.user, body, name, body_hash=repr(operations).encode()[-16:])

    def do(self, *operations: Operation, **more: Any) -> Outcome:
        return only_outcome(run_batch(self.pipeline, [self.mutation(*operations, **more)]))

    def sql(self, text: str, *params: Any) -> Outcome:
        return only_outcome(run_batch(self.pipeline, [Mutation(self.user, Sql((Statement(text, params),)))]))

    def call(self, name: str, **args: Any) -> Outcome:
        return only_outcome(run_batch(self.pipeline, [Mutation(self.user, FunctionCall(name, args))]))


def run_batch(pipeline: WritePipeline, batch: Sequence[Mutation]) -> BatchResult:
    """Take a batch through the write path and block until it ends, also inside a running event loop."""

    async def call_here(function: Callable[..., T], /, *args: object) -> T:
        return function(*args)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, pipeline.run(batch, call_here)).result()


def only_outcome(result: BatchResult) -> Outcome:
    (answer,) = result.answers
    assert isinstance(answer, Outcome), answer
    return answer


def code(outcome: Outcome) -> str:
    assert outcome.rejection is not None, outcome
    return outcome.rejection.code


def insert(table: str, key: Any, **values: Any) -> Operation:
    return Operation("i", table, _key(key), values)


def update(table: str, key: Any, **values: Any) -> Operation:
    return Operation("u", table, _key(key), values)


def put(table: str, key: Any, **values: Any) -> Operation:
    return Operation("s", table, _key(key), values)


def delete(table: str, key: Any) -> Operation:
    return Operation("d", table, _key(key), {})


def _key(key: Any) -> tuple[Any, ...]:
    return key if isinstance(key, tuple) else (key,)


def databases(folder: Path, vfs: str = VFS) -> ProjectDatabases:
    return ProjectDatabases(Files(vfs), folder, PROJECT)


def publisher(
    pipeline: WritePipeline,
    files: ProjectDatabases,
    folder: Path,
    chunk_maker: ChunkMaker | None = None,
) -> Publisher:
    """The snapshot publisher of the only project in a folder."""
    inner_files = files._files
    snapshots = Snapshots(inner_files, folder, ManifestCache())
    chunks = ChunkStore(inner_files, folder / "chunks")
    return Publisher(pipeline, files, snapshots, chunks, chunk_maker or InProcessChunkMaker())


def new_pipeline(
    folder: Path,
    contract: Mapping[str, Any] = SCENE,
    *,
    functions: Mapping[str, Function] | None = None,
    replicator: Replicator | None = None,
    files: ProjectDatabases | None = None,
) -> WritePipeline:
    """A pipeline on a new project with this contract, at version 1."""
    registered = {name: ServerFunction(name, function, seconds=1.0) for name, function in (functions or {}).items()}
    pipeline = WritePipeline(
        files or databases(folder), replicator or SingleNode(), registered, EPOCH, create_translation
    )
    commit_first_version(pipeline, Contract.parse(dict(contract)), "ann")
    return pipeline


def reopen_pipeline(folder: Path, contract: Mapping[str, Any] = SCENE) -> WritePipeline:
    """A pipeline on existing files, as after a restart."""
    pipeline = WritePipeline(databases(folder), SingleNode(), {}, "", create_translation)
    pipeline.set_contract(Contract.parse(dict(contract)))
    return pipeline


@contextmanager
def reading(folder: Path) -> Iterator[Any]:
    connection = databases(folder).data("read")
    try:
        yield connection
    finally:
        connection.close()


def rows(folder: Path, sql: str, *params: Any) -> list[Any]:
    with reading(folder) as connection:
        found: list[Any] = connection.execute(sql, params).fetchall()
        return found


def changes(result: BatchResult) -> list[Change]:
    return [change for commit in result.commits for change in wire_format.decode_commit(commit.json).changes]


def row_digest(folder: Path) -> int:
    """The row digest, recomputed from the stored rows."""
    with reading(folder) as connection:
        return digests.database_digest(connection, stored_tables.read_tables(connection).values())


def trace_statements(pipeline: WritePipeline, ran: list[str]) -> None:
    """Record every statement that the dry run executes from now on."""

    def note(cursor: Any, sql: str, bindings: Any) -> bool:
        ran.append(sql)
        return True

    PipelineInternals(pipeline).executor.dry_runner._connection.exec_trace = note
