"""Prometheus metrics of a router. They have their own port, because a router cannot verify tokens."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from prometheus_client import CollectorRegistry, start_http_server
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from .router_server import Router


class _RouterCollector(Collector):
    """Reads plain counters from another thread, so that a request pays nothing for them."""

    def __init__(self, router: Router) -> None:
        self._router = router

    def collect(self) -> Iterator[Metric]:
        router = self._router
        yield GaugeMetricFamily("sharelite_router_connections", "Open connections of clients", len(router.clients))
        yield CounterMetricFamily("sharelite_router_requests", "Requests and websocket handshakes", router.requests)
        errors = CounterMetricFamily("sharelite_router_errors", "Errors that the router has answered", labels=["code"])
        for code, count in dict(router.errors).items():
            errors.add_metric([code], count)
        yield errors
        up = GaugeMetricFamily("sharelite_router_nodes_up", "Nodes that get requests", labels=["shard"])
        for shard, nodes in router.nodes.nodes.items():
            up.add_metric([str(shard)], sum(node.problem is None for node in nodes))
        yield up


@contextmanager
def serving_metrics(router: Router, host: str, port: int) -> Iterator[None]:
    """Raises OSError."""
    registry = CollectorRegistry()
    registry.register(_RouterCollector(router))
    server, _ = start_http_server(port, host, registry)
    with server:
        try:
            yield
        finally:
            server.shutdown()
