"""The internals of a write pipeline, for tests that damage it, stop it or compare its state.

Other tests use public interfaces, so only this file has to change with the pipeline.
"""

from __future__ import annotations

from typing import Any

import apsw

from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.project.project import Project
from sharelite.sync.log.project_log import last_position


class PipelineInternals:
    """`log`, `files` and `executor` of an open project or of a pipeline."""

    def __init__(self, owner: Project | WritePipeline) -> None:
        self.pipeline: WritePipeline = owner._pipeline if isinstance(owner, Project) else owner
        self.log: Any = self.pipeline._log
        self.files: Any = self.pipeline._files
        self.executor: Any = self.pipeline._executor

    @property
    def row_digest(self) -> int:
        return self.pipeline.row_digest

    @property
    def rows(self) -> apsw.Connection:
        """The connection that writes the rows."""
        connection: apsw.Connection = self.files.database._connection
        return connection

    @property
    def entries(self) -> apsw.Connection:
        """The connection that writes the log."""
        connection: apsw.Connection = self.log._connection
        return connection

    def damage_rows(self, sql: str) -> None:
        """Change rows without a log entry. The pipeline knows that its digest differs from that of other nodes."""
        self.rows.execute(sql)
        self.files.database.row_digest += 1

    def damage_log(self, *replacements: tuple[bytes, bytes], after: int = 0) -> None:
        """Replace bytes in the entries of later versions than `after`."""
        found: Any = self.entries.execute("SELECT seq, body FROM entries WHERE version > ?", (after,)).fetchall()
        for seq, body in found:
            for old, new in replacements:
                body = body.replace(old, new)
            self.entries.execute("UPDATE entries SET body=? WHERE seq=?", (body, seq))

    def delete_version(self, version: int) -> None:
        """Remove the entry of a version from the log, as if it had never been synced."""
        self.entries.execute("DELETE FROM entries WHERE version=?", (version,))
        self.log.position = last_position(self.entries)

    def break_log(self) -> None:
        """The next write fails, as after an I/O error."""
        self.entries.close()
