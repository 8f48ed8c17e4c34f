"""Object names and document types of a backup (see DESIGN.md, Backup). Does no I/O.

`project.json` is the only object of a project that is ever overwritten. It lists everything that belongs to the
project. Objects not listed there are garbage or part of an upload in progress.
"""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec
from msgspec import Struct

from ..common.errors import Damaged
from ..common.names import DEFAULT_WORKSPACE, with_workspace
from ..storage.snapshots.manifest import CHUNK, Manifest

FORMAT = 1
ROOT = "sharelite.json"
GARBAGE = "garbage.json"
CHUNKS = "chunks/"
PROJECTS = "projects/"
#: Followed by the number of a shard other than 0: its part of the backup, and an empty object that is cheap to list.
SHARDS = "shards/"
SHARD_NUMBERS = "shard-numbers/"
#: Exists if the assets in the backup are copies. Without it, a server uses them, and only that server collects them.
ASSET_COPIES = "asset-copies.json"
#: Maximum difference between the clocks of the server and the storage. S3 rejects requests at 15 minutes.
CLOCK_SECONDS = 60.0

T = TypeVar("T")


class LogSegment(Struct, frozen=True):
    """Log entries `first` to `last`. `version` and `digest` are those after the last entry. `size` is the size of the
    object in bytes."""

    name: str
    first: int
    last: int
    version: int
    digest: str
    size: int


class StoredSnapshot(Struct, frozen=True):
    """A snapshot of the rows after entry `seq`, taken at `at` (ms since 1970)."""

    name: str
    seq: int
    version: int
    at: int
    size: int
    hash: str


class StoredStart(Struct, frozen=True):
    """The start record of a log whose history was dropped. It stands for the entries up to `seq`; `version` is the one
    after them, and `base_version` that of the cut. `files` names the objects that list the chunks of its base and its
    carryover."""

    seq: int
    version: int
    base_version: int
    record: bytes
    files: tuple[str, ...]


class FormerLog(Struct, frozen=True):
    """A log that was replaced at `at` (ms since 1970) because an earlier version was restored."""

    epoch: str
    at: int
    log: tuple[LogSegment, ...]
    snapshots: tuple[StoredSnapshot, ...]
    start: StoredStart | None = None


class StoredMember(Struct, frozen=True):
    """A member of a project, for restoring it after its deletion."""

    user: str
    role: str
    name: str | None = None


class BackupIndex(Struct, frozen=True):
    """The content of `project.json`.

    `updated` is the time of the last commit, and `at` the time of this write, in ms since 1970. `first` is the digest
    of entry 1: a restored log keeps it, while another project's log has a different one. `base` names the object that
    lists the chunks of the imported file on which the log is based. `moved` is set once another shard has the project
    in its part of the backup, and for the catalog of a shard without slots. Such a copy expires like a deleted one.
    """

    format: int
    id: str
    name: str
    epoch: str
    seq: int = 0
    version: int = 0
    digest: str = ""
    first: str = ""
    updated: int = 0
    at: int = 0
    contract: str | None = None
    public: bool | str = False
    created: int = 0
    by: str = ""
    workspace: str = DEFAULT_WORKSPACE
    title: str = ""
    meta: str = "{}"
    members: tuple[StoredMember, ...] = ()
    deleted: int | None = None
    moved: int | None = None
    base: str | None = None
    log: tuple[LogSegment, ...] = ()
    snapshots: tuple[StoredSnapshot, ...] = ()
    former: tuple[FormerLog, ...] = ()
    start: StoredStart | None = None

    @property
    def label(self) -> str:
        """For lists and messages: the name or the title, after the workspace unless that is the default one."""
        return with_workspace(self.workspace, self.name or self.title or self.id)

    @property
    def expires(self) -> bool:
        """Whether garbage collection removes this copy after the retention period."""
        return self.deleted is not None or self.moved is not None

    def object_names(self) -> set[str]:
        """Names of all objects of this project that must be kept, except chunks."""
        logs = (self.log, *(each.log for each in self.former))
        snapshots = (self.snapshots, *(each.snapshots for each in self.former))
        names = {segment.name for log in logs for segment in log} | {
            snapshot.name for group in snapshots for snapshot in group
        }
        starts = (self.start, *(each.start for each in self.former))
        names |= {name for start in starts if start is not None for name in start.files}
        return names | ({self.base} if self.base else set())


class Garbage(Struct, frozen=True):
    """Objects that were unreferenced at the last garbage collection."""

    format: int
    names: list[str]


class ChunkList(Struct, frozen=True):
    """A snapshot or imported file as a list of chunks. `chunk_size` applies to all chunks but the last."""

    format: int
    project: str
    size: int
    chunks: list[str]
    chunk_size: int = CHUNK
    epoch: str = ""
    seq: int = 0
    version: int = 0
    at: int = 0
    hash: str = ""


def start_seq(log: BackupIndex | FormerLog) -> int:
    """The last entry that was dropped from a log; 0 if it has all of them."""
    return 0 if log.start is None else log.start.seq


def start_version(log: BackupIndex | FormerLog) -> int:
    """The last version whose commit was dropped from a log; 0 if it has all of them."""
    return 0 if log.start is None else log.start.base_version


def index_key(project: str) -> str:
    return f"{PROJECTS}{project}/project.json"


def snapshot_key(manifest: Manifest) -> str:
    return f"{PROJECTS}{manifest.project}/snapshots/{manifest.epoch}-{manifest.seq}-{manifest.version}.json"


def base_key(project: str, hash: str) -> str:
    return f"{PROJECTS}{project}/snapshots/base-{hash}.json"


def segment_key(project: str, epoch: str, first: int, last: int) -> str:
    return f"{PROJECTS}{project}/log/{epoch}-{first}-{last}.gz"


def chunk_key(digest: str) -> str:
    return f"{CHUNKS}{digest[:2]}/{digest}"


def chunk_list(manifest: Manifest) -> ChunkList:
    chunks = [manifest.chunk(index).hex() for index in range(manifest.count())]
    return ChunkList(
        FORMAT, manifest.project, manifest.size, chunks, CHUNK, manifest.epoch, manifest.seq, manifest.version,
        manifest.at, manifest.hash,
    )  # fmt: skip


def encode(document: Struct) -> bytes:
    """Serialise with indentation, so that people can read it."""
    return msgspec.json.format(msgspec.json.encode(document), indent=1) + b"\n"


def decode(content: bytes, type: type[T], name: str) -> T:
    """Parse a document. Raises Damaged if this release cannot read it."""
    try:
        found: Any = msgspec.json.decode(content, type=type)
    except (msgspec.DecodeError, UnicodeDecodeError) as problem:
        raise Damaged(name, f"is damaged: {problem}") from None
    if found.format != FORMAT:
        raise Damaged(name, f"has format {found.format}, but this release reads format {FORMAT}")
    read: T = found
    return read
