"""Verifies the logs, databases, snapshots and chunks of a data directory (SPEC L10). Read-only; repairs nothing."""

from __future__ import annotations

import hashlib
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
from msgspec import Struct

from ..common.errors import Damaged
from ..common.names import CATALOG_ID
from ..storage.files import Files
from ..storage.project_databases import ProjectDatabases
from ..storage.snapshots.chunk_store import ChunkStore
from ..storage.snapshots.manifest import CHUNK, parse_name, read_manifest
from ..storage.snapshots.snapshot_store import BASE_SNAPSHOT, FOLDER
from ..sync.log import digests
from ..sync.log.apply_changes import POSITION, describe_file_error
from ..sync.log.dropped_history import file_hash
from ..sync.log.log_recovery import catch_up_with_log
from ..sync.log.project_log import ENTRIES_AFTER, ProjectLog, published_snapshots, read_log_start
from ..sync.stored_tables import read_tables

#: The projects of a slot that is moving need not have files here.
NAMES = """
SELECT id, name FROM project WHERE substr(id, 1, 2) NOT IN (SELECT id FROM slot WHERE state!='owned') ORDER BY name
"""
#: Chunks that are hashed at the same time.
CONCURRENCY = 4


class Finding(Struct, frozen=True):
    """Damage that was found. `versions`: the affected snapshots."""

    project: str
    what: str
    versions: tuple[int, ...] = ()


class VerifiedProject(Struct, frozen=True):
    """The folder of a project, and its name for messages."""

    id: str
    name: str
    folder: Path


#: Reports progress: the current task and its number of steps, then (None, 1) after each step.
Progress = Callable[[str | None, int], None]


class Verifier:
    """Verifies one data directory. No server may be using it."""

    def __init__(self, data: Path, progress: Progress) -> None:
        self._data = data
        self._progress = progress
        self._files = Files()
        self.findings: list[Finding] = []
        #: The snapshots that need each chunk, and the chunk's expected length: (project, version, length).
        self._references: dict[bytes, list[tuple[str, int, int]]] = defaultdict(list)
        self.unreferenced = 0
        #: The names of the verified projects, by id.
        self.projects: dict[str, str] = {}

    def run(self, replay: bool) -> list[Finding]:
        """Verify everything. `replay`: also rebuild each database from its log, and compare the rows."""
        projects = list(self._all_projects())
        self.projects = {project.id: project.name for project in projects}
        self._progress("projects", len(projects))
        for project in projects:
            self._verify_project(project, replay)
            self._progress(None, 1)
        self._verify_chunks()
        return self.findings

    def _all_projects(self) -> Iterator[VerifiedProject]:
        catalog = VerifiedProject(CATALOG_ID, "the catalog", self._data / "catalog")
        yield catalog
        names: dict[str, str] = {}
        try:
            with closing(self._databases(catalog).data("read")) as reader:
                names = dict(reader.execute(NAMES).fetchall())  # type: ignore[arg-type]
        except (apsw.Error, Damaged) as problem:
            self._report(catalog, f"data.db cannot be read: {problem}")
        for id in self._files.folders(self._data / "projects"):
            yield VerifiedProject(id, names.get(id) or id, self._data / "projects" / id)
        for id in sorted(names.keys() - set(self._files.folders(self._data / "projects"))):
            self.findings.append(Finding(names[id], "has no files"))

    def _verify_project(self, project: VerifiedProject, replay: bool) -> None:
        for check in (
            self._verify_log,
            self._verify_database,
            self._verify_snapshots,
            *([self._verify_replay] if replay else []),
        ):
            try:
                check(project)
            except (apsw.Error, Damaged, OSError, ValueError) as problem:
                self._report(project, describe_file_error(problem))

    def _verify_log(self, project: VerifiedProject) -> None:
        """Verify the chain of digests over all log entries."""
        with closing(self._databases(project).log_reader()) as reader:
            self._check_integrity(project, reader, "log.db")
            before: tuple[int, bytes] | None = None
            for seq, _, _, digest, body in reader.execute(ENTRIES_AFTER, (0,)):
                if before is None and seq > 1:  # the entries before this one were dropped
                    if digests.chain(digests.START, body) != digest:
                        self._report(project, f"log.db: entry {seq} does not match its digest")
                    before = (seq, digest)
                    continue
                last, chained = before or (0, digests.START)
                if seq != last + 1:
                    self._report(project, f"log.db: entry {last + 1} is missing")
                elif digests.chain(chained, body) != digest:
                    self._report(project, f"log.db: entry {seq} does not match its digest")
                before = (seq, digest)

    def _verify_database(self, project: VerifiedProject) -> None:
        """Run SQLite's integrity check, compare the row digest, and check that the position belongs to the log."""
        if not (project.folder / "data.db").exists():
            return
        databases = self._databases(project)
        with closing(databases.data("read")) as reader, closing(databases.log_reader()) as log:
            self._check_integrity(project, reader, "data.db")
            position: Any = reader.execute(POSITION).fetchone()
            seq = int.from_bytes(position[0], "big")
            if digests.database_digest(reader, read_tables(reader).values()) != int.from_bytes(position[3], "big"):
                self._report(project, "data.db: the rows do not match their digest")
            row: Any = log.execute("SELECT digest FROM entries WHERE seq=?", (seq,)).fetchone()
            if seq and (row is None or row[0] != position[2]):
                self._report(project, f"data.db is at entry {seq}, which is not in its log")

    def _verify_snapshots(self, project: VerifiedProject) -> None:
        """Verify the manifests, and collect their chunks for `_verify_chunks`."""
        with closing(self._databases(project).log_reader()) as reader:
            start = read_log_start(reader)
            # A snapshot that is rebuilt from the base of a cut has the same rows in other bytes.
            logged = {} if start else {snapshot.seq: snapshot.hash for snapshot in published_snapshots(reader)}
        for base in (start.rows, start.carryover) if start else ():
            if file_hash(path := self._databases(project).base_path(base.hash)) != base.hash:
                self._report(project, f"{path.name} does not match its hash")
        for path in project.folder.glob(f"base-*{BASE_SNAPSHOT}"):
            manifest = read_manifest(path)
            for index in range(manifest.count()):
                self._references[manifest.chunk(index)].append((project.name, 1, manifest.length(index)))
        for path in sorted((project.folder / FOLDER).glob("*")):
            name = parse_name(path.name)
            if name is None:
                continue
            try:
                manifest = read_manifest(path)
            except Damaged as problem:
                self.findings.append(Finding(project.name, str(problem), (name.version,)))
                continue
            mismatch = ""
            if manifest.hash != name.hash or manifest.count() != -(-manifest.size // CHUNK):
                mismatch = "belongs to another snapshot"
            elif logged.get(name.seq, name.hash) != name.hash:  # the log does not mention every snapshot
                mismatch = "does not match the log"
            if mismatch:
                self.findings.append(Finding(project.name, f"{path.name} {mismatch}", (name.version,)))
            for index in range(manifest.count()):
                needs = (project.name, name.version, manifest.length(index))
                self._references[manifest.chunk(index)].append(needs)

    def _verify_replay(self, project: VerifiedProject) -> None:
        """Rebuild the database from the log and compare its rows with the existing one, if any."""
        if not (project.folder / "data.db").exists():
            return
        with tempfile.TemporaryDirectory(prefix="sharelite-verify-") as name:
            for path in project.folder.iterdir():
                if path.is_file() and not path.name.startswith(("data.db", "search-")):
                    shutil.copyfile(path, Path(name) / path.name)
            databases = ProjectDatabases(
                self._files, Path(name), project.id, ChunkStore(self._files, self._data / "chunks")
            )
            log = ProjectLog(databases.log(), project.id, "", str(databases.log_path))
            try:
                writer = catch_up_with_log(databases, log)
                with closing(self._databases(project).data("read")) as reader:
                    position: Any = reader.execute(POSITION).fetchone()
                same = writer.position.seq == int.from_bytes(position[0], "big")
                if same and writer.row_digest != int.from_bytes(position[3], "big"):
                    self._report(project, "data.db: the rows differ from those that the log produces")
            finally:
                databases.close()

    def _verify_chunks(self) -> None:
        folder = self._data / "chunks"
        stored = {path.name for path in folder.glob("[!.]*")}
        self.unreferenced = len(stored - {chunk.hex() for chunk in self._references})
        self._progress("chunks", len(self._references))
        with ThreadPoolExecutor(CONCURRENCY) as pool:
            for chunk, problem in zip(self._references, pool.map(self._check_chunk, self._references), strict=True):
                versions: dict[str, set[int]] = defaultdict(set)
                for name, version, _ in self._references[chunk] if problem else ():
                    versions[name].add(version)
                for name, affected in versions.items():
                    self.findings.append(Finding(name, f"chunk {chunk.hex()} {problem}", tuple(sorted(affected))))
                self._progress(None, 1)

    def _check_chunk(self, chunk: bytes) -> str:
        try:
            content = (self._data / "chunks" / chunk.hex()).read_bytes()
        except FileNotFoundError:
            return "is missing"
        except OSError as problem:
            return f"cannot be read: {problem.strerror}"
        is_intact = hashlib.sha256(content).digest() == chunk and len(content) == self._references[chunk][0][2]
        return "" if is_intact else "does not match its hash"

    def _check_integrity(self, project: VerifiedProject, reader: apsw.Connection, file: str) -> None:
        for (line,) in reader.execute("PRAGMA integrity_check(10)"):
            if line != "ok":
                self._report(project, f"{file}: {line}")

    def _databases(self, project: VerifiedProject) -> ProjectDatabases:
        return ProjectDatabases(self._files, project.folder, project.id)

    def _report(self, project: VerifiedProject, what: str) -> None:
        self.findings.append(Finding(project.name, what))
