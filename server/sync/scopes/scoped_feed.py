"""The feeds of the sessions that hold only a part of a project, and the passes that they need (SPEC P34).

Feeds that are up to date *follow*: one pass serves them all, and costs nothing for those that it does not concern. A
feed that is new, or whose client reads slowly, waits for a pass that catches up. The followers wait for that pass too,
so it gets little time. If it needs more, a *slow* pass repeats it beside the others. This module does no I/O and uses
no clock. Event loop thread only.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple

from ...common.errors import CursorGone, ShareliteError
from ...common.model import EncodedCommit
from ...processes.budget import Reservation
from ...schema.roles.scope import Scope
from ..sessions.changefeed import COMMIT_BYTES, FRAME_BYTES, Changefeed, FeedMessage, Wake, split_commit
from .commit_filter import MAX_COMMITS, MAX_SECONDS, TOO_MANY_CHANGES, FilteredCommits, PassRequest, ScopedCommit
from .filter_index import FilterIndex

#: A feed with more unsent bytes stops following until its client has read them.
MAX_QUEUED_BYTES = 1 << 20
#: Feeds times commits of a pass that catches up. The event loop queues each commit for each feed.
MAX_DELIVERIES = 50_000


class ResultMemory:
    """The memory of a pass's result. Feeds share its texts, so it is released when the last one has sent them."""

    def __init__(self, reservation: Reservation) -> None:
        self._reservation = reservation
        self._holders = 1

    def hold(self) -> None:
        self._holders += 1

    def release(self) -> None:
        self._holders -= 1
        if not self._holders:
            self._reservation.release()


class _QueuedCommit(NamedTuple):
    commit: ScopedCommit
    pieces: list[bytes]
    size: int
    memory: ResultMemory


class ScopedFeed:
    """The feed of one session. `wake` is called when it has something to send."""

    def __init__(self, feeds: ScopedFeeds, scope: Scope, user: str, cursor: int, wake: Wake) -> None:
        self.scope = scope
        self.user = user
        self.wake = wake
        #: The commits up to this version are filtered. While the feed follows, `ScopedFeeds.version` may be later.
        self.filtered = cursor
        self.digest = ""
        self._feeds = feeds
        self._queue: deque[_QueuedCommit] = deque()
        self._queued_bytes = 0
        self._problem: ShareliteError | None = None

    def frame(self, cursor: int, needed: int) -> FeedMessage | None:
        """See `SessionFeed`."""
        if self._problem is not None:
            raise self._problem
        feeds = self._feeds
        if feeds.is_following(self) and feeds.version > self.filtered:
            self.filtered = feeds.version
            self.digest = feeds.digest
        if self._queue:
            return self._take(cursor)
        if not feeds.is_following(self):
            feeds.catch_up(self)
        if cursor < needed and cursor < self.filtered:
            return _message(cursor, self.filtered, self.digest, [])
        if cursor < needed:
            feeds.wake_after_pass(self)
        return None

    def close(self) -> None:
        self._feeds.remove(self)
        while self._queue:
            self._pop()

    def fail(self, problem: ShareliteError) -> None:
        self._problem = problem
        self.close()
        self.wake()

    def receive(self, result: FilteredCommits, memory: ResultMemory) -> bool:
        """Queue this feed's part of a result. Returns whether it can take more."""
        if gone := result.gone(self.scope.digest, self.filtered):
            self.fail(gone)
            return False
        changes: dict[int, list[bytes]] = {version: [] for version in result.pushed.get(self.user, ())}
        for version, piece in result.changes.get(self.scope.digest, ()):
            changes.setdefault(version, []).append(piece)
        queued_before = self._queued_bytes
        for version, pieces in sorted(changes.items()):
            if version > self.filtered:
                commit = result.commits[version]
                size = len(commit.for_author) + sum(map(len, pieces)) + len(pieces) + 2
                memory.hold()
                self._queue.append(_QueuedCommit(commit, pieces, size, memory))
                self._queued_bytes += size
        if self._queued_bytes - queued_before > COMMIT_BYTES:
            self.fail(CursorGone(TOO_MANY_CHANGES))
            return False
        if result.version > self.filtered:
            self.filtered = result.version
            self.digest = result.digest
        self.wake()
        return self._queued_bytes <= MAX_QUEUED_BYTES

    def _take(self, cursor: int) -> FeedMessage:
        size = self._queue[0].size
        if size > FRAME_BYTES:
            large = self._pop()
            commit = EncodedCommit(large.commit.version, self._encode(large), large.commit.digest)
            return FeedMessage(split_commit(commit, {"from": cursor, "to": commit.version}), commit.version)
        taken = [self._pop()]
        while self._queue and (size := size + self._queue[0].size) <= FRAME_BYTES:
            taken.append(self._pop())
        last = taken[-1].commit
        version, digest = (last.version, last.digest) if self._queue else (self.filtered, self.digest)
        return _message(cursor, version, digest, map(self._encode, taken))

    def _pop(self) -> _QueuedCommit:
        queued = self._queue.popleft()
        self._queued_bytes -= queued.size
        queued.memory.release()
        return queued

    def _encode(self, queued: _QueuedCommit) -> bytes:
        commit = queued.commit
        head = commit.for_author if commit.by == self.user else commit.for_others
        return b"%b%b]}" % (head, b",".join(queued.pieces))


def _message(cursor: int, version: int, digest: str, commits: Iterable[bytes]) -> FeedMessage:
    head = b'{"type":"commits","from":%d,"to":%d,"digest":"%b"' % (cursor, version, digest.encode())
    return FeedMessage(((b'%b,"commits":[%b]}' % (head, b",".join(commits))).decode(),), version)


class PlannedPass(NamedTuple):
    """`scopes`: those that the index of the request must be given first, unless it has them. `feeds`: those that catch
    up; None for a pass that serves the followers."""

    request: PassRequest
    scopes: dict[str, Scope] | None
    feeds: list[ScopedFeed] | None
    is_slow: bool = False


class ScopedFeeds:
    """The scoped feeds of a project. They must all be closed when its contract changes.

    After `request_pass` or a commit, the caller runs the passes from `plan`, one at a time, and ends each with
    `deliver` or `fail`. It does the same with those from `plan_slow`, independently.
    """

    def __init__(self, changefeed: Changefeed, request_pass: Callable[[], None], catch_up_seconds: float) -> None:
        #: Up to which the commits are filtered for the followers, and its log digest.
        self.version = changefeed.version
        self.digest = changefeed.digest
        self._changefeed = changefeed
        self._request_pass = request_pass
        self._catch_up_seconds = catch_up_seconds
        self._following: set[ScopedFeed] = set()
        self._by_scope: dict[str, set[ScopedFeed]] = {}
        self._by_user: dict[str, set[ScopedFeed]] = {}
        #: Of the followers' scopes. `_is_indexed`: it has exactly these.
        self._index: FilterIndex | None = None
        self._is_indexed = False
        #: The feeds that wait for a pass that catches up, and for a slow one, in the order of their arrival.
        self._catching_up: dict[ScopedFeed, None] = {}
        self._far_behind: dict[ScopedFeed, None] = {}
        #: Followers whose session waits for its cursor to move.
        self._impatient: set[ScopedFeed] = set()
        self._has_served_followers = False

    @property
    def has_followers(self) -> bool:
        return bool(self._following)

    @property
    def needs_slow_pass(self) -> bool:
        return bool(self._far_behind)

    def is_following(self, feed: ScopedFeed) -> bool:
        return feed in self._following

    def catch_up(self, feed: ScopedFeed) -> None:
        if feed not in self._far_behind:
            self._catching_up[feed] = None
            self._request_pass()

    def wake_after_pass(self, feed: ScopedFeed) -> None:
        self._impatient.add(feed)

    def remove(self, feed: ScopedFeed) -> None:
        self._catching_up.pop(feed, None)
        self._far_behind.pop(feed, None)
        self._impatient.discard(feed)
        if feed in self._following:
            self._following.remove(feed)
            for feeds, name in ((self._by_scope, feed.scope.digest), (self._by_user, feed.user)):
                feeds[name].remove(feed)
                if not feeds[name]:
                    del feeds[name]
            self._is_indexed = self._is_indexed and feed.scope.digest in self._by_scope
            if not self._following:
                self._index = None

    def plan(self) -> PlannedPass | None:
        """The next pass. Followers and feeds that catch up take turns."""
        changefeed = self._changefeed
        if not self._following:
            self.version = changefeed.version
            self.digest = changefeed.digest
        for feed in list(self._catching_up):
            if feed.filtered >= self.version:
                self._follow(feed)
            elif feed.filtered < self.version - MAX_COMMITS:
                feed.fail(CursorGone(TOO_MANY_CHANGES))
        is_due = self.version < changefeed.version
        self._has_served_followers = is_due and not (self._catching_up and self._has_served_followers)
        if self._has_served_followers:
            return self._plan_for_followers()
        return self._plan_catch_up(is_slow=False)

    def plan_slow(self) -> PlannedPass | None:
        return self._plan_catch_up(is_slow=True)

    def _plan_catch_up(self, is_slow: bool) -> PlannedPass | None:
        feeds: list[ScopedFeed] = []
        after = self.version
        for feed in self._waiting(is_slow):
            oldest = min(after, feed.filtered)
            if not feeds or (len(feeds) + 1) * (self.version - oldest) <= MAX_DELIVERIES:
                feeds.append(feed)
                after = oldest
        if not feeds:
            return None
        recent = self._changefeed.commits_after(after) or ()
        seconds = MAX_SECONDS if is_slow else self._catch_up_seconds
        request = PassRequest(FilterIndex(feeds[0].scope.contract), after, self.version, self.digest, recent, seconds)
        return PlannedPass(request, {feed.scope.digest: feed.scope for feed in feeds}, feeds, is_slow)

    def _waiting(self, is_slow: bool) -> dict[ScopedFeed, None]:
        return self._far_behind if is_slow else self._catching_up

    def _plan_for_followers(self) -> PlannedPass:
        changefeed = self._changefeed
        scopes = None
        if self._index is None or not self._is_indexed:
            scopes = {digest: next(iter(feeds)).scope for digest, feeds in self._by_scope.items()}
            self._index = self._index or FilterIndex(next(iter(scopes.values())).contract)
            self._is_indexed = True
        recent = changefeed.commits_after(self.version) or ()
        request = PassRequest(self._index, self.version, changefeed.version, changefeed.digest, recent)
        return PlannedPass(request, scopes, None)

    def deliver(self, planned: PlannedPass, result: FilteredCommits, memory: ResultMemory) -> None:
        if planned.feeds is not None:
            for feed in self._still_waiting(planned):
                del self._waiting(planned.is_slow)[feed]
                if result.is_out_of_time and feed.filtered < result.first_cursor and not planned.is_slow:
                    self._far_behind[feed] = None
                elif not feed.receive(result, memory):
                    continue
                elif planned.is_slow:  # the followers may be further by now, or in the middle of a pass
                    self.catch_up(feed)
                else:
                    self._follow(feed)
            return
        concerned = self._following if result.first_cursor else self._impatient & self._following
        concerned = concerned.union(
            *[self._by_scope.get(scope, ()) for scope in (*result.changes, *result.first_cursors)],
            *[self._by_user.get(user, ()) for user in result.pushed],
        )
        self._impatient -= concerned
        self.version = result.version
        self.digest = result.digest
        for feed in concerned:
            if not feed.receive(result, memory):
                self.remove(feed)

    def fail(self, planned: PlannedPass, problem: ShareliteError) -> None:
        for feed in self._still_waiting(planned):
            feed.fail(problem)

    def _still_waiting(self, planned: PlannedPass) -> list[ScopedFeed]:
        if planned.feeds is None:
            return list(self._following)
        return [feed for feed in planned.feeds if feed in self._waiting(planned.is_slow)]

    def _follow(self, feed: ScopedFeed) -> None:
        self._catching_up.pop(feed, None)
        self._is_indexed = self._is_indexed and feed.scope.digest in self._by_scope
        self._following.add(feed)
        self._by_scope.setdefault(feed.scope.digest, set()).add(feed)
        self._by_user.setdefault(feed.user, set()).add(feed)
