"""The changefeed of a project: recent commits in memory, ready to send, and the subscribers to wake.

A subscriber holds only its cursor; subscribers with the same cursor share one encoded message. Older commits come from
the log (`Project.commits`) through `build_frame`. This module does no I/O and uses no clock.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

import msgspec
from msgspec import Struct

from ...common.errors import CursorGone, ShareliteError
from ...common.model import EncodedCommit

#: Maximum size of the commits in one message. A single larger commit is split into parts.
FRAME_BYTES = 512 * 1024
#: Larger commits are not sent, because loading the database again is cheaper.
COMMIT_BYTES = 8 * 1024 * 1024
#: Characters per part. The message stays below 1 MiB even if each is escaped or takes four bytes.
PART_CHARACTERS = 192 * 1024
TAIL_BYTES = 4 * 1024 * 1024
TAIL_COMMITS = 4096
#: Number of cursors whose messages are cached.
MAX_CACHED_FRAMES = 8

Wake = Callable[[], None]


class BehindTail(ShareliteError):
    """The commits after this cursor are no longer in memory, but still in the log."""

    code = "cursor_too_old"

    def __init__(self, cursor: int, oldest: int) -> None:
        self.message = f"version {cursor + 1} is no longer in memory; the oldest is {oldest}"


class FeedMessage(Struct, frozen=True, gc=False):
    """Encoded messages, and the cursor after them."""

    texts: tuple[str, ...]
    cursor: int


class Subscription:
    """A registered subscriber. `close` removes it."""

    __slots__ = ("_feed", "wake")

    def __init__(self, feed: Changefeed, wake: Wake) -> None:
        self._feed = feed
        self.wake = wake

    def close(self) -> None:
        self._feed.unsubscribe(self)


class Changefeed:
    """The live commits of one project. Event loop thread only."""

    def __init__(
        self, version: int, digest: str = "", tail_bytes: int = TAIL_BYTES, tail_commits: int = TAIL_COMMITS
    ) -> None:
        #: Version and log digest of the last commit.
        self.version = version
        self.digest = digest
        self._tail: dict[int, EncodedCommit] = {}
        self._oldest = version + 1
        self._bytes = 0
        self._limits = (tail_bytes, tail_commits)
        self._frames: dict[int, FeedMessage] = {}
        self._subscriptions: set[Subscription] = set()

    @property
    def has_subscribers(self) -> bool:
        """Whether there are any subscribers."""
        return bool(self._subscriptions)

    def announce(self, commits: Sequence[EncodedCommit], omitted: int = 0) -> None:
        """Add the commits that follow `version`, which must be durable and applied, and wake all subscribers.

        `omitted`: the number of commits before them that are only in the log.
        """
        if omitted:
            self._tail.clear()
            self._bytes = 0
            self.version += omitted
            self._oldest = self.version + 1
        for commit in commits:
            assert commit.version == self.version + 1, f"version {commit.version} announced after {self.version}"
            self.version = commit.version
            self.digest = commit.digest
            self._tail[commit.version] = commit
            self._bytes += len(commit.json)
        max_bytes, max_commits = self._limits
        while self._bytes > max_bytes or len(self._tail) > max_commits:
            self._bytes -= len(self._tail.pop(self._oldest).json)
            self._oldest += 1
        self._frames.clear()
        self.wake()

    def drop(self, version: int) -> None:
        """Discard the commits up to a version, because they were dropped from the history."""
        while self._oldest <= min(version, self.version):
            self._bytes -= len(self._tail.pop(self._oldest).json)
            self._oldest += 1
            self._frames.clear()

    def wake(self) -> None:
        """Wake all subscribers."""
        for subscription in tuple(self._subscriptions):
            subscription.wake()

    def frame(self, cursor: int) -> FeedMessage | None:
        """Return the next message after `cursor`, or None if it is up to date. Raises CursorGone or BehindTail."""
        if cursor == self.version:
            return None
        frame = self._frames.get(cursor)
        if frame is None:
            if not 0 <= cursor <= self.version:
                raise CursorGone(f"version {cursor} is ahead of the project, which is at {self.version}")
            if cursor + 1 < self._oldest:
                raise BehindTail(cursor, self._oldest)
            frame = build_frame((self._tail[version] for version in range(cursor + 1, self.version + 1)), cursor)
            while len(self._frames) >= MAX_CACHED_FRAMES:
                del self._frames[next(iter(self._frames))]
            self._frames[cursor] = frame
        return frame

    def commits_after(self, cursor: int) -> list[EncodedCommit] | None:
        """The commits after a version, or None if some are only in the log."""
        if cursor + 1 < self._oldest:
            return None
        return [self._tail[version] for version in range(cursor + 1, self.version + 1)]

    def subscribe(self, wake: Wake) -> Subscription:
        subscription = Subscription(self, wake)
        self._subscriptions.add(subscription)
        return subscription

    def unsubscribe(self, subscription: Subscription) -> None:
        self._subscriptions.discard(subscription)


def build_frame(commits: Iterable[EncodedCommit], cursor: int) -> FeedMessage:
    """Build a message from the commits after `cursor`, with as many as fit, but at least one. Raises CursorGone."""
    included: list[EncodedCommit] = []
    size = 0
    for commit in commits:
        size += len(commit.json) + 1
        if included and size > FRAME_BYTES:
            break
        included.append(commit)
    last = included[-1]
    if len(last.json) > FRAME_BYTES:
        return FeedMessage(split_commit(last, {}), last.version)
    texts = b",".join([commit.json for commit in included])
    text = b'{"type":"commits","digest":"%b","commits":[%b]}' % (last.digest.encode(), texts)
    return FeedMessage((text.decode(),), cursor + len(included))


def split_commit(commit: EncodedCommit, members: Mapping[str, int]) -> tuple[str, ...]:
    """Split one large commit into several messages, each with these further members. Their `data` fields join to the
    commit's JSON text. Raises CursorGone."""
    version = commit.version
    json = commit.json
    digest = commit.digest
    if len(json) > COMMIT_BYTES:
        raise CursorGone(f"the commit of version {version} is too large for the feed")
    text = json.decode()
    slices = [text[start : start + PART_CHARACTERS] for start in range(0, len(text), PART_CHARACTERS)]
    head = {"type": "commits", **members, "digest": digest, "version": version}
    return tuple(
        msgspec.json.encode({**head, "part": part, "of": len(slices), "data": data}).decode()
        for part, data in enumerate(slices, 1)
    )
