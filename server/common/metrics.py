"""Prometheus metrics of one server. Each server has its own registry, so that several can run in one process.

No label has one value per project, user or address.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    Counter,
    Gauge,
    Histogram,
    ProcessCollector,
    generate_latest,
)

CONTENT_TYPE = CONTENT_TYPE_LATEST
LATENCY_BUCKETS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0)


class Metrics:
    """All metrics of one server."""

    def __init__(self, is_shard: bool = False) -> None:
        self._registry = registry = CollectorRegistry()
        ProcessCollector("sharelite", registry=registry)  # only on Linux
        self.requests = Counter(
            "sharelite_requests", "HTTP requests answered", ("method", "route", "status"), registry=registry
        )
        self.request_seconds = Histogram(
            "sharelite_request_seconds",
            "Time to answer an HTTP request",
            ("route",),
            buckets=LATENCY_BUCKETS,
            registry=registry,
        )
        self.sockets = Gauge("sharelite_sockets", "Open websockets", registry=registry)
        self.connected_projects = Gauge(
            "sharelite_projects_connected", "Projects with at least one websocket", registry=registry
        )
        self.projects = Gauge(
            "sharelite_projects", "Projects by state: opening, open, closing, failed", ("state",), registry=registry
        )
        self.stopped = Counter(
            "sharelite_projects_stopped", "Projects that stopped after an I/O error", registry=registry
        )
        self.sockets_closed = Counter(
            "sharelite_sockets_closed", "Websockets that the server closed, by reason", ("code",), registry=registry
        )
        self.mutations = Counter(
            "sharelite_mutations",
            "Mutations by result: committed, no_op or the code of the rejection",
            ("answer",),
            registry=registry,
        )
        self.fanout_seconds = Histogram(
            "sharelite_fanout_seconds",
            "Time to send new commits to all websockets of a project",
            buckets=LATENCY_BUCKETS,
            registry=registry,
        )
        asset_bytes = Counter(
            "sharelite_asset_bytes", "Bytes of assets: received or sent", ("direction",), registry=registry
        )
        self.asset_bytes_received = asset_bytes.labels("received")
        self.asset_bytes_sent = asset_bytes.labels("sent")
        on_shards = registry if is_shard else None
        self.misdirected = Counter(
            "sharelite_shard_misdirected", "Requests refused with 421: another shard has the slot", registry=on_shards
        )
        self._moved_slots = Counter("sharelite_shard_moved_slots", "Slots that have moved here", registry=on_shards)
        self._moved_bytes = Counter(
            "sharelite_shard_moved_bytes", "Bytes of the projects that have moved here", registry=on_shards
        )
        self._gauges: dict[str, Gauge] = {}
        self.committed = self.mutations.labels("committed")
        self.no_ops = self.mutations.labels("no_op")

    def set_cluster(self, leading: bool, term: int, delivered: int, waiting: int, differing: int) -> None:
        """Set the metrics of this cluster node."""
        gauges = {
            "leading": ("Whether this node leads its cluster", leading),
            "term": ("Raft term", term),
            "delivered": ("Index of the newest Raft entry that was delivered to this node", delivered),
            "waiting_bytes": ("Bytes that were delivered but not yet written to the project files", waiting),
            "differing_projects": ("Projects whose rows differ from those of the cluster", differing),
        }
        self._set("cluster", gauges)

    def set_shard(self, number: int, owned: int, arriving: int, leaving: int) -> None:
        """Set the metrics of this shard."""
        gauges = {
            "number": ("Number of the shard that this server belongs to", number),
            "owned_slots": ("Slots that this shard serves", owned),
            "arriving_slots": ("Slots that are moving to this shard", arriving),
            "leaving_slots": ("Slots that this shard has given up, and whose files it still has", leaving),
        }
        self._set("shard", gauges)

    def count_move(self, slots: int, size: int) -> None:
        self._moved_slots.inc(slots)
        self._moved_bytes.inc(size)

    def _set(self, prefix: str, gauges: Mapping[str, tuple[str, float]]) -> None:
        for name, (text, value) in gauges.items():
            name = f"sharelite_{prefix}_{name}"
            if name not in self._gauges:
                self._gauges[name] = Gauge(name, text, registry=self._registry)
            self._gauges[name].set(value)

    def set_backup(self, behind: float, waiting: int, failing: bool) -> None:
        """Set the metrics of the backup."""
        gauges = {
            "behind_seconds": ("Age of the oldest change that is missing from the backup", behind),
            "waiting_projects": ("Projects with changes that are missing from the backup", waiting),
            "failing": ("Whether the backup is unreachable or contains a different log of a project", failing),
        }
        self._set("backup", gauges)

    def set_projects(self, projects: Mapping[Any, int]) -> None:
        """Set the number of projects in each state."""
        for state, number in projects.items():
            self.projects.labels(state).set(number)

    def render(self) -> bytes:
        """Render the metrics in the Prometheus text format."""
        return generate_latest(self._registry)
