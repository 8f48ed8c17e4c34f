"""`sharelite shards` and its routes, against shards in this process."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from pathlib import Path
from threading import Event

import httpx
import pytest

from sharelite.cli.commands.shards.remote_shards import RemoteShards
from sharelite.cli.remote_server import RemoteServer
from sharelite.common.errors import Unavailable
from sharelite.shards.rebalancing import RebalanceProgress, Rebalancer, RebalanceStopped, even_spread, slots_on
from sharelite.shards.shard_table import ShardTable, write_table
from tests.support.command_line import error_of, output_of
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.server_thread import TIMEOUT
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow


def url(shards: InProcessShards, number: int = 0) -> str:
    return f"http://127.0.0.1:{shards.ports[number]}"


def command(shards: InProcessShards, *arguments: object) -> tuple[object, ...]:
    return "shards", "--url", url(shards), *arguments


def slots(shards: InProcessShards) -> list[str]:
    return [shard["slots"] for shard in shards[0].http.get("/v1/shards").json()["shards"]]


@pytest.fixture(scope="module")
def steady(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    """For tests that move nothing."""
    with in_process_shards(tmp_path_factory.mktemp("steady")) as shards:
        yield shards


@pytest.fixture
def shards(tmp_path: Path) -> Iterator[InProcessShards]:
    with in_process_shards(tmp_path) as started:
        yield started


def test_the_status_shows_what_each_shard_has(steady: InProcessShards) -> None:
    project = steady.project(steady.workspace(1))
    with steady[1].open(project):
        status = json.loads(output_of(*command(steady, "status", "--json")))
    shard = status["shards"][1]
    assert [shard[name] for name in ("slots", "workspaces", "projects", "connections")] == ["80-ff", 1, 1, 1]
    assert status["problems"] == [] and list(status["sizes"]) == [project[:2]]
    assert output_of(*command(steady, "status")).splitlines()[2].split()[:5] == ["1", "ready", "128", "1", "1"]
    assert output_of(*command(steady, "status", "--slots")).splitlines()[1].split()[:2] == [project[:2], "1"]


def test_a_dry_run_moves_nothing(steady: InProcessShards) -> None:
    assert output_of(*command(steady, "drain", 1, "--dry-run")).splitlines()[1].split()[:3] == ["80-ff", "1", "0"]
    assert output_of(*command(steady, "rebalance", "--dry-run")) == "No slots need to move.\n"
    assert slots(steady) == ["00-7f", "80-ff"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("move", "7f-40", "--to", 1), "a range such as 40-7f"),
        (("move", "40", "--to", 2), "there is no shard 2"),
        (("drain", 0, 1), "no shard would be left"),
        (("drain", 1, "--check"), "slots 80-ff still have to move; run `sharelite shards drain 1` first"),
        (("rebalance", "--shards", 3, "--wait", "1s"), "has 2 shards, not 3"),
    ],
)
def test_an_impossible_goal_is_explained(steady: InProcessShards, arguments: tuple[object, ...], message: str) -> None:
    assert message in error_of(*command(steady, *arguments))


@pytest.mark.parametrize("body", [{"slots": "x", "to": 1}, {"slots": "40", "to": 9}, {"slots": "40"}])
def test_an_invalid_move_is_refused(steady: InProcessShards, body: object) -> None:
    assert steady[0].http.post("/v1/shards/moves", json=body).status_code == 400


def test_the_status_names_a_shard_that_is_down_or_set_up_wrongly(shards: InProcessShards) -> None:  # K24
    def restart_with(table: Path) -> str:
        shards.table = table
        shards.start(1)
        try:
            return error_of(*command(shards, "status"))
        finally:
            shards.stop(1)

    addresses = ShardTable(shards.table).addresses
    shards.stop(1)
    assert f"shard 1 does not answer ({url(shards, 1)}" in error_of(*command(shards, "status"))
    assert "Gave up after 1 s" in error_of(*command(shards, "drain", 1, "--wait", "1s"))
    write_table(shards.folder / "foreign.toml", addresses)
    assert "it has another key" in restart_with(shards.folder / "foreign.toml")
    write_table(shards.folder / "shards.longer", {**addresses, 2: ["http://127.0.0.1:1"]})
    assert "shard 1 has another shard table, which differs for shard 2" in restart_with(shards.folder / "shards.longer")


def test_a_rebalance_waits_for_the_shards_of_a_new_deployment(tmp_path: Path) -> None:  # K33
    shards = InProcessShards(tmp_path, 3)

    def start_next(progress: RebalanceProgress) -> None:
        if len(shards.serving) < 3:
            assert progress.obstacle
            shards.start(len(shards.serving))

    try:
        with RemoteServer(url(shards), None) as server:
            asyncio.run(Rebalancer(RemoteShards(server), even_spread(), TIMEOUT).run(start_next))
        assert slots(shards) == ["00-55", "56-aa", "ab-ff"]
    finally:
        for number in list(shards.serving):
            shards.stop(number)


def test_a_shard_is_drained_and_filled_again_while_people_edit(shards: InProcessShards) -> None:  # K33
    project = shards.project(shards.workspace(1))
    done = Event()
    acknowledged: list[str] = []

    def edit() -> None:
        for attempt in count():
            if done.wait(0.02):
                return
            counter = len(acknowledged) + 1
            body = {"id": ["e" * 32, counter], "changes": [["i", "note", [f"n{counter}"], {}]]}
            with suppress(httpx.TransportError):
                path = f"{url(shards, attempt % 2)}/v1/projects/{project}/mutations"
                answer = http.post(path, json=body)
                assert answer.status_code in (200, 421, 503), answer.text
                if answer.is_success:
                    acknowledged.append(f"n{counter}")

    def wait_for_an_edit() -> None:
        before = len(acknowledged)
        wait_for(lambda: editor.done() or len(acknowledged) > before)

    with httpx.Client(timeout=TIMEOUT) as http, ThreadPoolExecutor() as pool:
        editor = pool.submit(edit)
        try:
            wait_for_an_edit()
            for _ in range(2):
                assert "Shard 1 is empty, and safe to remove" in output_of(*command(shards, "drain", 1))
            assert "Shard 1 is empty" in output_of(*command(shards, "drain", 1, "--check"))
            assert slots(shards) == ["00-ff", ""] and not list((shards.folder / "shard-1/projects").glob("*/*.db"))
            wait_for_an_edit()
            output_of(*command(shards, "rebalance"))
            wait_for_an_edit()
        finally:
            done.set()
        editor.result()
    assert slots(shards) == ["00-7f", "80-ff"]
    rows = shards[1].http.post(f"/v1/projects/{project}/sql", json={"statements": ["SELECT id FROM note"]}).json()
    assert sorted(id for (id,) in rows["results"][0]["rows"]) == sorted(acknowledged)


def test_a_move_goes_on_after_lost_answers_and_a_restart_of_its_target(shards: InProcessShards) -> None:  # K33
    project = shards.project(shards.workspace(0))

    class FailingOnce(RemoteShards):
        has_failed = False

        async def move(self, slots: Sequence[str], target: int) -> None:
            await super().move(slots, target)
            if not self.has_failed:
                self.has_failed = True
                shards.stop(1)
                raise Unavailable("the router has died")

    obstacles = []

    def restart_target(progress: RebalanceProgress) -> None:
        obstacles.append(progress.obstacle)
        if len(obstacles) == 2:
            shards.start(1)

    with RemoteServer(url(shards), None) as server:
        asyncio.run(Rebalancer(FailingOnce(server), slots_on([project[:2]], 1), TIMEOUT).run(restart_target))
    assert shards[1].http.get(f"/v1/projects/{project}").status_code == 200


def test_a_command_does_not_repeat_a_move_that_was_cancelled(steady: InProcessShards) -> None:
    class Cancelled(RemoteShards):
        async def move(self, slots: Sequence[str], target: int) -> None:
            """It is accepted, and cancelled before the next status."""

    with RemoteServer(url(steady), None) as server, pytest.raises(RebalanceStopped, match="slots 40 was cancelled"):
        asyncio.run(Rebalancer(Cancelled(server), slots_on(["40"], 1), TIMEOUT).run(lambda progress: None))
    assert output_of(*command(steady, "cancel")) == "No slots are moving.\n"
