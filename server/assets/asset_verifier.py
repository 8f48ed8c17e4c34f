"""Verifies the stored assets of a data directory's projects (SPEC J30). Blocking.

A damaged object is removed. It has the right size, so otherwise the server would serve it, and never ask for it again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from functools import partial

from ..catalog.data_verifier import CONCURRENCY, Finding, Progress
from ..common.errors import Damaged
from ..storage.assets.asset_manifest import AssetInvalid, AssetManifest
from ..storage.assets.asset_store import COMPLETE, MANIFEST, AssetStore, Pin
from ..storage.object_store import ObjectNotFound, ObjectStoreError, in_parallel

MAX_LISTED = 10
MISSING = "missing"
DAMAGED = "damaged, and now removed"


class AssetVerifier:
    """`projects`: names by id. The pins of other projects may belong to another server, and are ignored."""

    def __init__(self, store: AssetStore, projects: Mapping[str, str], progress: Progress) -> None:
        self._store = store
        self._projects = projects
        self._progress = progress
        #: The number of assets that were never complete.
        self.unfinished = 0

    def run(self) -> list[Finding]:
        """Raises ObjectStoreError."""
        shared: dict[str, list[Pin]] = defaultdict(list)
        for pin in self._store.pins():
            if pin.project in self._projects:
                shared[pin.folder].append(pin)
        self._progress("assets", len(shared))
        findings = []
        for pins in shared.values():
            names = sorted({self._projects[pin.project] for pin in pins})
            findings += [Finding(name, problem) for problem in self._verify(pins[0]) for name in names]
            self._progress(None, 1)
        return findings

    def _verify(self, pin: Pin) -> list[str]:
        objects = self._store.objects
        was_complete = objects.stat(pin.folder + COMPLETE) is not None
        try:
            manifest = self._store.manifest(pin)
        except Damaged:
            self._store.mark_complete(pin)  # it may have been, and then its pieces are not abandoned
            objects.delete(pin.folder + MANIFEST)
            return [f"asset {pin.id}: its manifest did not match the id, and was removed"]
        if manifest is None:
            self.unfinished += not was_complete
            return [f"asset {pin.id}: its manifest is missing"] if was_complete else []
        numbers = range(len(manifest.pieces))
        found: dict[str, list[int]] = defaultdict(list)
        for number, state in enumerate(in_parallel(partial(self._check, pin, manifest), numbers, CONCURRENCY)):
            found[state].append(number)
        if not was_complete and found[MISSING]:
            self.unfinished += 1
            del found[MISSING]
        elif not was_complete and found[DAMAGED]:
            self._store.mark_complete(pin)
        for number in found[DAMAGED]:
            objects.delete(f"{pin.folder}{number}")
        return [
            f"asset {pin.id} ({manifest.paths[0]}): {_list_pieces(affected)}: {state}"
            for state, affected in found.items()
            if state and affected
        ]

    def _check(self, pin: Pin, manifest: AssetManifest, number: int) -> str:
        """What is wrong with a piece; empty if nothing is."""
        try:
            manifest.check_piece(number, self._store.objects.get(f"{pin.folder}{number}"))
        except ObjectNotFound:
            return MISSING
        except AssetInvalid:
            return DAMAGED
        except ObjectStoreError as problem:
            return f"cannot be read: {problem.why}"
        return ""


def _list_pieces(numbers: list[int]) -> str:
    more = f" and {len(numbers) - MAX_LISTED:,} more" if len(numbers) > MAX_LISTED else ""
    return f"piece{'s' * (len(numbers) > 1)} {', '.join(map(str, numbers[:MAX_LISTED]))}{more}"
