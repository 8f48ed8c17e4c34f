"""Opening and closing projects: the state machine under random events, compared to a model (SPEC L15)."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test

from sharelite.catalog.project_lifecycle import (
    GRACE_SECONDS,
    MAX_CLOSING,
    CloseProject,
    EnterProject,
    OpenProject,
    ProjectGone,
    ProjectLifecycles,
    RejectUse,
    TooManyOpen,
)
from sharelite.common.errors import NotFound, Unavailable

MAX_OPEN = 2
IDLE = 60.0
NAMES = "abcd"
BROKEN = OSError("the disk says no")
STOPPED = Unavailable("it stopped")


class World(RuleBasedStateMachine):
    """The I/O shell of the state machine: the projects it has open, who waits for them and who holds them."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 0.0
        self.busy: set[str] = set()
        self.lifecycles = ProjectLifecycles(MAX_OPEN, IDLE, self.busy.__contains__)
        self.opening: list[str] = []
        self.open: list[str] = []
        self.closing: list[str] = []
        self.waiting = dict.fromkeys(NAMES, 0)
        self.holders: list[tuple[str, int]] = []
        #: Holders whose project was closed while they held it.
        self.left_behind: list[tuple[str, int]] = []
        self.close_deadlines: dict[str, float] = {}
        self.retired: set[str] = set()
        self.gone: set[str] = set()
        self.ended = False

    @rule(name=st.sampled_from(NAMES))
    def use(self, name: str) -> None:
        if name in self.gone:
            return  # The catalog no longer knows it.
        try:
            if self.lifecycles.use(name, self.now):
                assert name in self.open and name not in self.close_deadlines
                self.holders.append((name, self.lifecycles.generation(name)))
            else:
                assert name not in self.open or name in self.close_deadlines
                self.waiting[name] += 1
        except TooManyOpen:
            assert len(self.opening) + len(set(self.open) - set(self.close_deadlines)) == MAX_OPEN
        except OSError:
            assert self.lifecycles.state(name) == "failed"
        except (NotFound, Unavailable):
            assert self.ended or name in self.retired
        self.act()

    @precondition(lambda self: any(self.waiting.values()))
    @rule(data=st.data())
    def give_up(self, data: st.DataObject) -> None:
        name = data.draw(st.sampled_from([name for name, number in self.waiting.items() if number]))
        self.waiting[name] -= 1
        self.lifecycles.cancel_wait(name)
        self.act()

    @precondition(lambda self: self.holders or self.left_behind)
    @rule(data=st.data())
    def leave(self, data: st.DataObject) -> None:
        name, generation = data.draw(st.sampled_from(self.holders + self.left_behind))
        holder_set = self.holders if (name, generation) in self.holders else self.left_behind
        holder_set.remove((name, generation))
        self.lifecycles.leave(name, generation, self.now)
        self.act()

    @precondition(lambda self: self.opening)
    @rule(works=st.booleans(), data=st.data())
    def opening_ends(self, works: bool, data: st.DataObject) -> None:
        name = data.draw(st.sampled_from(self.opening))
        self.opening.remove(name)
        if works:
            self.open.append(name)
            self.lifecycles.opened(name, self.now)
        else:
            self.lifecycles.failed(name, BROKEN, self.now)
        self.act()

    @precondition(lambda self: self.closing)
    @rule(data=st.data())
    def closing_ends(self, data: st.DataObject) -> None:
        name = data.draw(st.sampled_from(self.closing))
        self.closing.remove(name)
        self.lifecycles.closed(name, self.now)
        self.act()

    @precondition(lambda self: self.open)
    @rule(data=st.data())
    def stops(self, data: st.DataObject) -> None:
        name = data.draw(st.sampled_from(self.open))
        self.close_deadlines.setdefault(name, self.now + GRACE_SECONDS)
        self.lifecycles.stopped(name, STOPPED, self.now)
        self.act()

    @rule(name=st.sampled_from(NAMES))
    def works(self, name: str) -> None:
        self.busy ^= {name} & set(self.open)

    @precondition(lambda self: not self.ended)
    @rule(name=st.sampled_from(NAMES), really=st.sampled_from([False, False, True]))
    def retire(self, name: str, really: bool) -> None:
        if really and name not in self.retired:
            self.retired.add(name)
            if name in self.open:
                self.close_deadlines.setdefault(name, self.now + GRACE_SECONDS)
            self.lifecycles.retire(name, NotFound("project", name), self.now)
            self.act()

    @rule(seconds=st.sampled_from([0.1, 1.0, GRACE_SECONDS, IDLE]))
    def advance_time(self, seconds: float) -> None:
        self.now += seconds
        self.lifecycles.tick(self.now)
        self.act()

    @rule(really=st.sampled_from([False] * 9 + [True]))
    def end(self, really: bool) -> None:
        if really and not self.ended:
            self.ended = True
            for name in self.open:
                self.close_deadlines[name] = self.now
            self.lifecycles.end(Unavailable("the end"), self.now)
            self.act()

    @invariant()
    def open_projects_are_limited(self) -> None:
        kept = [name for name in self.open if self.lifecycles.state(name) == "open"]
        assert len(self.opening) + len(kept) <= MAX_OPEN

    @invariant()
    def closed_projects_leave_no_state(self) -> None:
        for name in NAMES:
            state = self.lifecycles.state(name)
            assert (state == "opening") == (name in self.opening)
            assert (state == "open") == (name in self.open and name not in self.close_deadlines)
            assert (state == "closing") == (
                name in self.closing or (name in self.open and name in self.close_deadlines)
            )
            assert state != "failed" or not self.waiting[name]

    def act(self) -> None:
        for action in self.lifecycles.take():
            self.do(action)

    def do(self, action: Any) -> None:
        name = action.project
        match action:
            case OpenProject():
                assert name not in [*self.opening, *self.open, *self.closing] and name not in self.gone
                self.opening.append(name)
            case CloseProject():
                current_holders = [holder for holder in self.holders if holder[0] == name]
                due = self.close_deadlines.pop(name, None)
                assert not current_holders or (due is not None and due <= self.now)
                assert due is not None or name not in self.busy
                self.open.remove(name)
                self.busy.discard(name)
                self.closing.append(name)
                self.left_behind += current_holders
                self.holders = [holder for holder in self.holders if holder[0] != name]
            case EnterProject():
                assert name in self.open and self.waiting[name]
                self.holders += [(name, self.lifecycles.generation(name))] * self.waiting[name]
                self.waiting[name] = 0
            case RejectUse():
                assert self.waiting[name]
                self.waiting[name] = 0
            case ProjectGone():
                assert name not in [*self.opening, *self.open, *self.closing]
                self.gone.add(name)

    def teardown(self) -> None:
        """After all holders have left and all tasks have ended, nothing waits and nothing is open."""
        for _ in range(100):
            for holder in [*self.holders, *self.left_behind]:
                self.lifecycles.leave(*holder, self.now)
            self.holders = []
            self.left_behind = []
            self.busy.clear()
            self.act()
            for name in list(self.opening):
                self.opening.remove(name)
                self.open.append(name)
                self.lifecycles.opened(name, self.now)
                self.act()
            for name in list(self.closing):
                self.closing.remove(name)
                self.lifecycles.closed(name, self.now)
                self.act()
            self.now += IDLE
            self.lifecycles.tick(self.now)
            self.act()
        assert not any(self.waiting.values()) and not self.opening + self.open + self.closing
        assert (
            all(self.lifecycles.state(name) in (None, "failed") for name in NAMES)
            and not self.lifecycles.failed_projects()
        )
        assert self.retired <= self.gone


@pytest.mark.slow
def test_random_events_match_the_model() -> None:  # L15
    run_state_machine_as_test(World)


def lifecycles(most: int = MAX_OPEN, busy: str = "") -> ProjectLifecycles:
    return ProjectLifecycles(most, IDLE, busy.__contains__)


def open_projects(machine: ProjectLifecycles, *names: str, now: float = 0.0) -> None:
    """Open these projects without a holder."""
    for name in names:
        assert not machine.use(name, now)
        machine.opened(name, now)
        machine.leave(name, machine.generation(name), now)
    machine.take()


def test_the_least_recently_used_project_is_closed_first() -> None:  # L15
    machine = lifecycles()
    open_projects(machine, "a", "b")
    assert machine.use("a", 1.0)
    machine.leave("a", machine.generation("a"), 1.0)
    machine.use("c", 2.0)
    assert machine.take() == [CloseProject("b"), OpenProject("c")]


def test_projects_in_use_are_not_closed() -> None:  # L15
    machine = lifecycles(busy="a")
    open_projects(machine, "a", "b")
    machine.use("b", 1.0)
    with pytest.raises(TooManyOpen, match="2 projects are open"):
        machine.use("c", 1.0)
    assert machine.take() == [] and machine.state("c") is None


def test_a_project_used_while_closing_reopens() -> None:  # L15
    machine = lifecycles()
    open_projects(machine, "a")
    machine.tick(IDLE - 1)
    assert machine.take() == []
    machine.tick(IDLE)
    assert machine.take() == [CloseProject("a")]
    assert not machine.use("a", IDLE)
    assert machine.take() == []
    machine.closed("a", IDLE)
    assert machine.take() == [OpenProject("a")]
    machine.opened("a", IDLE)
    assert machine.take() == [EnterProject("a")]


def test_a_failed_open_is_retried_after_a_delay() -> None:  # L15
    machine = lifecycles()
    machine.use("a", 0.0)
    machine.failed("a", BROKEN, 0.0)
    assert machine.take() == [OpenProject("a"), RejectUse("a", BROKEN)]
    with pytest.raises(OSError, match="the disk"):
        machine.use("a", 0.1)
    assert machine.take() == [] and not machine.use("a", 0.5) and machine.take() == [OpenProject("a")]


def test_a_stopped_project_reopens_automatically() -> None:
    machine = lifecycles()
    open_projects(machine, "a")
    machine.use("a", 1.0)
    machine.stopped("a", STOPPED, 1.0)
    assert machine.take() == [] and machine.failed_projects() == {"a": STOPPED}
    machine.leave("a", machine.generation("a"), 2.0)
    assert machine.take() == [CloseProject("a")]
    machine.closed("a", 2.0)
    assert machine.state("a") == "failed" and machine.failed_projects() == {"a": STOPPED}
    machine.tick(3.0)
    assert machine.take() == [OpenProject("a")]
    machine.opened("a", 3.0)
    assert machine.failed_projects() == {}


def test_a_stuck_user_delays_the_reopening_only_for_seconds() -> None:
    machine = lifecycles()
    open_projects(machine, "a")
    machine.use("a", 0.0)
    old = machine.generation("a")
    machine.stopped("a", STOPPED, 0.0)
    assert not machine.use("a", 1.0)
    machine.tick(GRACE_SECONDS)
    assert machine.take() == [CloseProject("a")]
    machine.closed("a", 6.0)
    machine.opened("a", 6.0)
    machine.leave("a", old, 7.0)
    assert machine.take() == [OpenProject("a"), EnterProject("a")]
    machine.tick(6.0 + IDLE)
    assert machine.take() == [], "the later holder still has the project"


def test_idle_projects_are_closed_a_few_at_a_time() -> None:  # L15
    machine = lifecycles(most=10)
    open_projects(machine, *"abcde")
    machine.tick(IDLE)
    assert machine.take() == [CloseProject(name) for name in "abcde"[:MAX_CLOSING]]
    machine.closed("a", IDLE)
    assert machine.take() == [CloseProject("abcde"[MAX_CLOSING])]


def test_a_deleted_project_disappears_after_its_last_use() -> None:  # L15
    machine = lifecycles()
    open_projects(machine, "a")
    machine.use("a", 0.0)
    machine.retire("a", NotFound("project", "a"), 0.0)
    with pytest.raises(NotFound):
        machine.use("a", 0.0)
    assert machine.take() == []
    machine.leave("a", machine.generation("a"), 1.0)
    machine.closed("a", 1.0)
    assert machine.take() == [CloseProject("a"), ProjectGone("a")] and machine.state("a") is None
