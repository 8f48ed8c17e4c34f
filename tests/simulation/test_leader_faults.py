"""Leaders that crash or are deposed at random, with mutations in flight (SPEC K5)."""

from __future__ import annotations

import random
import threading
from pathlib import Path
from typing import Any

import pytest

from sharelite.cluster import proposal_batch
from sharelite.common.model import Mutation, MutationId, Outcome
from sharelite.sync.log import log_entry as entries
from tests.support.memory_cluster import MemoryCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.waiting import wait_for
from tests.support.write_pipelines import PROJECT, Client, insert, put, row_digest, run_batch, update
from tests.unit.cluster.test_replicators import Nodes

STEPS = 120


class Chaos:
    """Three nodes and three clients. Each client resends its mutation until it is answered."""

    def __init__(self, body: Nodes, memory: MemoryCluster, seed: int) -> None:
        self.body = body
        self.memory = memory
        self.rng = random.Random(seed)
        self.leader = "a"
        self.clients = {name: Client(body.pipeline("a"), name * 32) for name in "def"}
        self.waiting: dict[str, Mutation] = {}
        self.answered: dict[MutationId, Outcome] = {}
        for node in "bc":
            body.follower(node, 1)

    def step(self) -> None:
        roll = self.rng.random()
        if roll < 0.1:
            self.lead(self.rng.choice("abc"))
        elif roll < 0.14:  # as after a crash
            self.body.pipelines.pop(self.leader).close()
            self.body.pipeline(self.leader)
        elif roll < 0.2:
            self.body.pipelines[self.rng.choice("abc")].catch_up()
        else:
            self.send(self.rng.choice("def"), loses=roll > 0.93)

    def lead(self, node: str) -> None:
        self.memory.elect(node)
        self.follow(node)

    def follow(self, node: str) -> None:
        self.leader = node
        wait_for(lambda: self.body.nodes[node].leading)

    def send(self, name: str, loses: bool) -> None:
        """`loses`: the leader is deposed while the mutation is in flight; it may be committed or not."""
        successor = self.rng.choice("abc")
        mutation = self.waiting[name] = self.waiting.get(name) or self.mutation(name)
        deposing = threading.Timer(0.02, self.depose, (successor, self.rng.random() < 0.5))
        if loses:
            self.memory.hold()
            deposing.start()
        (answer,) = run_batch(self.body.pipelines[self.leader], [mutation]).answers
        if loses:
            deposing.join()
            self.follow(successor)
        if isinstance(answer, Outcome):
            assert mutation.id is not None
            self.answered[mutation.id] = answer
            del self.waiting[name]

    def depose(self, successor: str, arrives: bool) -> None:
        with self.memory.lock:
            if arrives:
                self.memory.release()
            self.memory.holding = False
            self.memory.lead(successor)

    def mutation(self, name: str) -> Mutation:
        """Of one row, or so large that it is sent in parts."""
        if self.rng.random() < 0.2:
            return self.clients[name].mutation(*[put("note", f"n{row}", any="x" * 50) for row in range(60)])
        kind = self.rng.choice([put, insert, update])
        row = f"n{self.rng.randrange(4)}"
        return self.clients[name].mutation(kind("note", row, text=f"{self.rng.random():.9f}"))

    def check(self, node: str) -> Any:
        """Check that every acknowledged mutation is there and none is pending. Returns the state to compare."""
        pipeline = self.body.pipelines[node]
        cluster = self.body.nodes[node]
        wait_for(lambda: cluster.delivered >= self.memory.log.records[-1].index)
        pipeline.catch_up()
        pipeline.update_data()
        for name, answer in self.answered.items():
            kept = PipelineInternals(pipeline).log.outcome(name)
            assert kept is not None and (kept.outcome.kind, kept.outcome.version) == (answer.kind, answer.version)
        assert not cluster.apply_queue(PROJECT).is_pending(cluster.delivered) and cluster.queued_bytes == 0
        assert pipeline.row_digest == row_digest(self.body.folder / node)
        return pipeline.position, pipeline.row_digest


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_acknowledged_mutations_survive_any_leader_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:  # K5
    monkeypatch.setattr(entries, "PART_BYTES", 1500)
    monkeypatch.setattr(proposal_batch, "TARGET_BYTES", 1500)
    with MemoryCluster("a", "b", "c").running() as memory:
        body = Nodes(tmp_path, memory)
        wait_for(lambda: body.nodes["a"].leading)
        chaos = Chaos(body, memory, seed)
        for _ in range(STEPS):
            chaos.step()
        assert len({chaos.check(node) for node in "abc"}) == 1
        body.close()
