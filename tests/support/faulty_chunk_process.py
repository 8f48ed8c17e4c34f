"""Runs the snapshot process on a disk that kills it at step N, or is full from that step on."""

from __future__ import annotations

from sharelite.storage.snapshots import chunk_process
from tests.support.faulty_disk import FaultyFiles, Steps


def main(folder: str, step: str, fault: str) -> None:
    chunk_process.main(folder, FaultyFiles(Steps(int(step), "kill" if fault == "kill" else "full")))
