"""The feeds of scopes on a real pipeline, without sockets or threads (SPEC P34)."""

from __future__ import annotations

import copy
import json
import math
import random
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.common.errors import CursorGone
from sharelite.common.model import GrantedRole, Mutation, Sql, Statement
from sharelite.processes.budget import ByteBudget, Reservation
from sharelite.project.scope_passes import run_pass
from sharelite.schema.contract import Contract
from sharelite.schema.roles.scope import bind_scope
from sharelite.sync import wire_format
from sharelite.sync.log.project_log import read_commits
from sharelite.sync.scopes import commit_filter, scoped_feed
from sharelite.sync.scopes.scoped_feed import PlannedPass, ResultMemory, ScopedFeed, ScopedFeeds
from sharelite.sync.sessions.changefeed import Changefeed
from tests.support.building_site import ROWS
from tests.support.changing_site import (
    CHANGING_SITE,
    VIEWERS,
    Rows,
    Viewer,
    apply_changes,
    contractor,
    guest,
    not_empty,
    random_statements,
    read_rows,
)
from tests.support.lanes import seeds
from tests.support.write_pipelines import databases, new_pipeline, run_batch

SEEDS = seeds(2, 100)
CONTRACT = Contract.parse(CHANGING_SITE)
MEMORY = 1 << 30
GUEST = guest("gus")
CONTRACTOR = contractor("con", ["walls"], ["plans"])


class Site:
    """A project whose passes run when a test says so. Its changefeed keeps only three commits in memory."""

    def __init__(self, folder: Path, catch_up_seconds: float = math.inf) -> None:
        self.pipeline = new_pipeline(folder, CHANGING_SITE)
        self.data = databases(folder).data("read")
        self.log = databases(folder).log_reader()
        self.changefeed = Changefeed(1, tail_commits=3)
        self.feeds = ScopedFeeds(self.changefeed, lambda: None, catch_up_seconds)
        self.memory = ByteBudget("memory", MEMORY, MEMORY)
        #: The rows by version.
        self.history: dict[int, Rows] = {}
        self.push("ada", ROWS)

    def close(self) -> None:
        for each in (self.data, self.log, self.pipeline):
            each.close()

    def commit(self, mutation: Mutation) -> None:
        self.changefeed.announce(run_batch(self.pipeline, [mutation]).commits)
        self.history[self.changefeed.version] = read_rows(self.data)

    def sql(self, *statements: str) -> None:
        self.commit(Mutation("ada", Sql(tuple(map(Statement, statements)))))

    def push(self, user: str, changes: list[Any], **members: Any) -> None:
        push = {"id": [f"{self.changefeed.version:032x}", 1], "changes": changes, **members}
        self.commit(wire_format.decode_push(json.dumps(push), user))

    def run_pass(self, meanwhile: Any = None, data: apsw.Connection | None = None) -> bool:
        """`meanwhile` is called between the plan and the pass. Returns whether one was needed."""
        if (planned := self.feeds.plan()) is None:
            return False
        if meanwhile is not None:
            meanwhile()
        self.finish(planned, data)
        return True

    def finish(self, planned: PlannedPass, data: apsw.Connection | None = None) -> None:
        reservation = Reservation(self.memory, "")
        result = run_pass(planned, reservation, data or self.data, partial(read_commits, self.log, max_bytes=2000))
        memory = ResultMemory(reservation)
        self.feeds.deliver(planned, result, memory)
        memory.release()


class Store:
    """Checks its rows at every version that it passes."""

    def __init__(self, site: Site, viewer: Viewer, version: int | None = None) -> None:
        self.site = site
        self.viewer = viewer
        self.cursor = version or site.changefeed.version
        self.rows = copy.deepcopy(viewer.expected(site.history[self.cursor]))
        only = viewer.only and json.dumps(viewer.only)
        scope = bind_scope(CONTRACT, GrantedRole(viewer.role, json.dumps(viewer.parameters)), viewer.user, only or None)
        self.feed = ScopedFeed(site.feeds, scope, viewer.user, self.cursor, lambda: None)
        self.read()

    def read(self) -> list[Any]:
        """Take what the feed has. Returns the commits."""
        received: list[Any] = []
        while frame := self.feed.frame(self.cursor, self.site.changefeed.version):
            messages = [json.loads(text) for text in frame.texts]
            assert {(each["from"], each["to"]) for each in messages} == {(self.cursor, frame.cursor)}
            parts = "".join(message.get("data", "") for message in messages)
            commits = {each["v"]: each for each in ([json.loads(parts)] if parts else messages[0]["commits"])}
            for version in range(self.cursor + 1, frame.cursor + 1):
                apply_changes(self.rows, commits[version]["changes"] if version in commits else ())
                assert not_empty(self.rows) == self.viewer.expected(self.site.history[version])
            self.cursor = frame.cursor
            received += commits.values()
        return received

    def catch_up(self) -> list[Any]:
        received = self.read()
        while self.site.run_pass():
            received += self.read()
        assert self.cursor == self.site.changefeed.version
        return received


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with closing(Site(tmp_path)) as created:
        yield created


@pytest.mark.quick
@pytest.mark.parametrize("seed", SEEDS)
def test_the_feed_gives_the_rows_of_the_scope_at_every_version(site: Site, seed: int) -> None:  # P34
    rng = random.Random(seed)
    stores = [Store(site, viewer) for viewer in VIEWERS]

    def commit() -> None:
        site.sql(*random_statements(rng))

    for _ in range(100):
        commit()
        if rng.random() < 0.1:
            stores.pop(rng.randrange(len(stores))).feed.close()
            stores.append(Store(site, rng.choice(VIEWERS), rng.choice(list(site.history))))
        if rng.random() < 0.6:
            site.run_pass(rng.choice([None, commit]))
        rng.choice(stores).read()
    for store in [*stores, *(Store(site, viewer, 2) for viewer in VIEWERS)]:
        store.catch_up()
    assert site.changefeed.version > 50


def test_commits_without_visible_changes_only_move_the_cursor(site: Site) -> None:  # P32, P34
    store = Store(site, GUEST)
    site.sql("UPDATE element SET secret_cost='secret'")
    site.sql("DELETE FROM secret_invoice")
    assert store.catch_up() == []


def test_only_the_author_gets_id_tag_and_skipped_operations(site: Site) -> None:  # P39
    author = Store(site, CONTRACTOR)
    other = Store(site, GUEST)
    changes = [["u", "element", ["wall"], {"storey": "S3"}], ["u", "element", ["gone"], {"storey": "S3"}]]
    site.push("con", changes, tag="mine", missing="skip")
    site.push("con", [["u", "settings", [1], {"secret_budget": "secret"}]])
    first, second = author.catch_up()
    assert (first["tag"], first["skipped"], second["changes"]) == ("mine", [1], [])
    assert "id" in first and "id" in second
    assert [commit.keys() for commit in other.catch_up()] == [{"v", "at", "by", "kind", "changes"}]


def test_rows_can_swap_a_unique_value_and_with_it_their_referrers(site: Site) -> None:  # P34
    site.sql("UPDATE element SET code=id", "INSERT INTO label(id, code) SELECT id, code FROM element")
    store = Store(site, GUEST)
    for first, second in (("wall", "roof"), ("pipe", "secret-safe")):
        moves = ((first, "spare"), (second, first), ("spare", second))
        site.sql(*[f"UPDATE element SET code='{new}' WHERE code='{old}'" for old, new in moves])
    store.catch_up()
    assert set(store.rows["label"]) == {("wall",), ("roof",), ("secret-safe",)}


def test_a_cycle_of_references_does_not_keep_itself_in_a_scope(site: Site) -> None:  # P34
    site.sql(
        "INSERT INTO crew(id, lead, task) VALUES('w', 'gus', 't0')",
        "INSERT INTO task(id, after, crew) VALUES('t0', 't2', NULL), ('t1', 't0', 'w'), ('t2', 't1', NULL)",
    )
    store = Store(site, GUEST)
    Store(site, CONTRACTOR)  # its rules follow the references in the other direction
    site.sql("INSERT INTO task(id, after) VALUES('t3', 't0')")
    site.sql("UPDATE task SET crew=NULL")
    assert [len(commit["changes"]) for commit in store.catch_up()] == [1, 4]


def test_commits_that_data_db_lacks_are_filtered_too(site: Site) -> None:  # P34
    store = Store(site, GUEST)
    site.run_pass()
    with closing(apsw.Connection(":memory:")) as lagging:
        with lagging.backup("main", site.data, "main") as backup:
            backup.step()
        site.sql("UPDATE element SET layer='pipes' WHERE id='wall'")
        site.sql("UPDATE layer SET shown=0 WHERE id='pipes'")
        site.run_pass(data=lagging)
    assert len(store.read()) == 2


def test_a_slow_client_is_served_later_and_its_memory_is_released(site: Site) -> None:  # P34, W10
    store = Store(site, GUEST)
    for number in range(4):
        site.run_pass()
        site.sql(f"UPDATE layer SET name='{number}' || hex(zeroblob(300000)) WHERE id='walls'")
    assert not site.feeds.is_following(store.feed)
    assert len(store.catch_up()) == 4
    site.memory.take("another", MEMORY)


@pytest.mark.slow
def test_only_the_visible_part_of_a_commit_must_fit_the_feed(site: Site) -> None:  # P34
    without_costs = Store(site, GUEST)
    with_costs = Store(site, VIEWERS[4])
    site.sql("UPDATE element SET storey='S3', secret_cost=hex(zeroblob(4500000)) WHERE id='wall'")
    assert len(without_costs.catch_up()) == 1
    with pytest.raises(CursorGone):
        with_costs.read()


def test_too_many_rows_reset_only_the_scopes_that_they_leave(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:  # F1
    monkeypatch.setattr(commit_filter, "MAX_ROWS", 1)
    losing = Store(site, GUEST)
    keeping = Store(site, CONTRACTOR)
    site.sql("UPDATE layer SET shown=0 WHERE id='walls'")
    assert len(keeping.catch_up()) == 1
    with pytest.raises(CursorGone):
        losing.read()


def test_a_pass_that_runs_out_of_memory_resets_only_older_cursors(site: Site) -> None:  # F1, W11
    site.sql("UPDATE element SET secret_cost=hex(zeroblob(400000)) WHERE id='wall'")
    site.sql("UPDATE layer SET name='new'")
    site.memory.take("another", MEMORY)
    older = Store(site, GUEST, 2)
    newer = Store(site, GUEST, 3)
    assert len(newer.catch_up()) == 1
    with pytest.raises(CursorGone):
        older.read()


def test_followers_do_not_wait_for_a_long_catch_up(tmp_path: Path) -> None:  # P34, W25
    with closing(Site(tmp_path, catch_up_seconds=0)) as site:
        site.sql("UPDATE layer SET name='first' WHERE id='walls'")
        follower = Store(site, CONTRACTOR)
        late = Store(site, GUEST, 2)
        site.run_pass()
        slow = site.feeds.plan_slow()
        assert slow is not None and not late.read()
        site.sql("UPDATE layer SET name='second' WHERE id='walls'")
        assert len(follower.catch_up()) == 1
        site.finish(slow)
        assert len(late.read()) == 1 and not site.feeds.is_following(late.feed)
        site.run_pass()
        assert (slow := site.feeds.plan_slow()) is not None
        site.finish(slow)
        assert len(late.catch_up()) == 1 and site.feeds.is_following(late.feed)


def test_many_feeds_catch_up_in_several_passes(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:  # W25
    monkeypatch.setattr(scoped_feed, "MAX_DELIVERIES", 4)
    site.sql("UPDATE layer SET name='first' WHERE id='walls'")
    site.sql("UPDATE layer SET name='second' WHERE id='walls'")
    stores = [Store(site, GUEST, 2) for _ in range(3)]
    site.run_pass()
    assert [len(store.read()) for store in stores] == [2, 2, 0]
    assert len(stores[2].catch_up()) == 2
