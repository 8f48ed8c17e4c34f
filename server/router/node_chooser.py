"""Chooses the node for a request: by its URL, the slot map, and which nodes answer."""

from __future__ import annotations

import asyncio
import posixpath
import time
import zlib
from collections import Counter
from collections.abc import Callable
from urllib.parse import parse_qs, unquote

from msgspec import Struct

from ..catalog.catalog_records import SlotRecord
from ..common.errors import Unavailable
from ..shards.request_slots import slot_of_request
from ..shards.shard_client import ShardClient, ShardUnavailable
from ..shards.shard_table import ShardTable
from ..shards.slot_map import FetchSlots, SlotMap, SlotMoving
from .http_messages import ClientRequest, Refused
from .shard_node import MIN_PROBE_INTERVAL, RouterTiming, ShardNode

#: The slots are fetched at least this often, so that a second claim to one is noticed.
REFRESH_SECONDS = 10.0


class Destination(Struct, frozen=True):
    """The owner of `slot`, or `shard`, or any shard. In the last case, one client keeps getting the same."""

    path: str
    slot: str | None
    shard: int | None
    client: str


def destination_of(request: ClientRequest, client: str) -> Destination:
    """Raises Refused."""
    raw_path, _, query = request.target.decode("latin-1").partition("?")
    path = unquote(raw_path)
    if "internal" in path and posixpath.normpath("/" + path.lstrip("/")).split("/")[1] == "internal":
        raise Refused(404, "not_found", "routers do not relay requests for /internal/")
    if request.is_preflight:  # all shards give the same answer, and a page needs it to read that its own is down
        return Destination(path, None, None, client)
    slot = slot_of_request(request.method.decode(), path)
    if slot is not None or "shard" not in (options := parse_qs(query, keep_blank_values=True)):
        if path == "/v1/cluster" and request.method == b"POST":  # all clusters may have a node of that name
            raise Refused(400, "bad_request", "each shard is its own cluster; choose one with --shard N or ?shard=N")
        return Destination(path, slot, None, client)
    number = options["shard"][-1]
    if not (number.isascii() and number.isdecimal() and len(number) <= 3):
        raise Refused(400, "bad_request", "query: shard: expected the number of a shard")
    return Destination(path, None, int(number), client)


class NodeChooser:
    """`max_waiting` returns how many requests may wait for a shard that seems stuck."""

    def __init__(
        self, table: ShardTable, timing: RouterTiming, needs_authentication: bool, max_waiting: Callable[[], int]
    ) -> None:
        self.table = table
        self.timing = timing
        self.max_waiting = max_waiting
        #: Requests without a response so far, by shard; None for those without a known one.
        self.waiting = Counter[int | None]()
        self.nodes: dict[int, list[ShardNode]] = {}
        #: The best node of each shard that has a usable one.
        self.best: dict[int, ShardNode] = {}
        self._needs_authentication = needs_authentication
        self._client = ShardClient(table)
        self._slot_map = SlotMap(lambda: self.nodes, self._fetch_slots)
        self._refreshed_at = time.monotonic()
        #: Nodes that have left the table, until their last connection has ended.
        self._removed: list[ShardNode] = []

    async def start(self) -> None:
        """Ask every node once."""
        self._follow_table()
        await asyncio.wait([node.probes.next_run() for node in self.all_nodes()])
        await self._slot_map.refresh()

    def all_nodes(self) -> list[ShardNode]:
        return [node for nodes in self.nodes.values() for node in nodes]

    def shard_of(self, destination: Destination) -> int | None:
        """As far as is known without asking."""
        if destination.slot is not None:
            return self._slot_map.known_owner(destination.slot)
        if destination.shard is not None or not self.best:
            return destination.shard
        shards = sorted(shard for shard, node in self.best.items() if not node.timeouts) or sorted(self.best)
        return shards[zlib.crc32(destination.client.encode()) % len(shards)]

    async def find(self, destination: Destination, is_in_doubt: bool, until: float) -> ShardNode:
        """Asks the shards if necessary, or if the last choice `is_in_doubt`. Waits for a move `until` that time. Raises
        Unavailable, Refused."""
        self._follow_table()
        shard = self.shard_of(destination)
        if shard is not None and shard in self.best and not is_in_doubt:
            return self.best[shard]
        if destination.slot is not None:
            shard = await self._find_owner(destination.slot, until)
        elif destination.shard is None or destination.shard in self.nodes:
            if is_in_doubt:  # the node that has refused is being probed
                await asyncio.sleep(MIN_PROBE_INTERVAL)
            await self._probe(list(self.nodes) if destination.shard is None else [destination.shard])
            shard = self.shard_of(destination)
        else:
            raise Refused(404, "not_found", f"the shard table has no shard {destination.shard}")
        if shard is None:
            raise Unavailable(f"no shard answers{self._problems()}")
        if shard not in self.best:
            raise Unavailable(self._problem(shard))
        return self.best[shard]

    async def _find_owner(self, slot: str, until: float) -> int:
        while True:
            try:
                return await self._slot_map.find_again(slot)
            except SlotMoving as move:
                if move.target not in self.best:
                    raise Unavailable(f"slot {slot} has moved, and {self._problem(move.target)}") from None
                if time.monotonic() > until:
                    raise
            except Unavailable as problem:
                raise Unavailable(problem.why + self._problems()) from None

    async def _fetch_slots(self, shard: int) -> list[SlotRecord]:
        await self._probe([shard])
        if shard not in self.best:
            raise ShardUnavailable(shard, self._problem(shard))
        return await self._client.request_node(shard, self.best[shard].url, FetchSlots(), self.timing.answer)

    async def _probe(self, shards: list[int]) -> None:
        """Unless one of the shards has a usable node, probe until it has. Nodes that hang are not waited for."""
        if any(shard in self.best for shard in shards):
            return
        nodes = [node for shard in shards for node in self.nodes.get(shard, ()) if not node.timeouts]
        probes = {node.probes.next_run() for node in nodes}
        while probes and not any(shard in self.best for shard in shards):
            _, probes = await asyncio.wait(probes, return_when=asyncio.FIRST_COMPLETED)

    def suspect(self, shard: int) -> None:
        """Probe the nodes of a shard now: one has died, or the leader may have changed."""
        for node in self.nodes.get(shard, ()):
            node.probes.next_run()

    def refresh_soon(self) -> None:
        self._refreshed_at = time.monotonic()
        self._slot_map.refresh_soon(list(self.best))

    def _problem(self, shard: int) -> str:
        if shard not in self.nodes:
            return f"shard {shard} is missing from the router's shard table"
        reasons = dict.fromkeys(node.problem for node in self.nodes[shard] if node.problem)
        return f"shard {shard} is unavailable: {'; '.join(reasons)}"

    def _problems(self) -> str:
        return "".join([f" ({self._problem(shard)})" for shard in self.nodes if shard not in self.best][:3])

    def _choose_best(self, shard: int) -> None:
        usable = [node for node in self.nodes.get(shard, ()) if node.problem is None]
        if not usable:
            self.best.pop(shard, None)
            return
        if shard not in self.best:  # it may have come back with other slots
            self._slot_map.refresh_soon([shard])
        self.best[shard] = max(usable, key=lambda node: node.rank)

    def _follow_table(self) -> None:
        addresses = self.table.addresses
        if addresses == {shard: [node.url for node in nodes] for shard, nodes in self.nodes.items()}:
            return
        former = {(node.shard, node.url): node for node in self.all_nodes()}
        self.nodes = {
            shard: [former.get((shard, url)) or self._new_node(shard, url) for url in urls]
            for shard, urls in addresses.items()
        }
        self._removed += set(former.values()) - set(self.all_nodes())
        for shard in list(self.best):
            self._choose_best(shard)

    def _new_node(self, shard: int, url: str) -> ShardNode:
        return ShardNode(shard, url, self._client, self.timing, self._needs_authentication, self._choose_best)

    async def check(self) -> None:
        """Call this regularly."""
        self._follow_table()
        for node in [*self.all_nodes(), *self._removed]:
            node.probes.next_run()
            node.close_idle()
        if time.monotonic() - self._refreshed_at > REFRESH_SECONDS:
            self.refresh_soon()
        for node in list(self._removed):
            node.close_idle(0)
            if not node.connections:
                await node.probes.close()
                self._removed.remove(node)

    async def close(self) -> None:
        nodes = [*self.all_nodes(), *self._removed]
        self.nodes = {}  # so that probes and fetches do not start each other again
        for node in nodes:
            await node.probes.close()
            node.disconnect()
        await self._slot_map.close()
        await self._client.close()
