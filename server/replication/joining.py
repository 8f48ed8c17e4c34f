"""Determines a node's identity before its Raft process starts (SPEC K10, K12).

A node without a journal may be founding a cluster, joining one, or have lost its data. In the last case its votes and
acknowledgements would count twice, so it asks the other nodes first and returns as a new member.
"""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

from ..cluster.cluster_config import ClusterConfig
from ..cluster.node_links import NodeLinks, RemoteError, Unreachable
from ..cluster.node_messages import NodeMessage
from ..storage.files import Files
from ..storage.node_identity import NodeIdentity, update_identity

logger = logging.getLogger(__name__)

REQUEST_SECONDS = 2.0
RETRY_SECONDS = 0.1
REPORT_SECONDS = 10.0


class FetchIncarnations(NodeMessage[dict[str, int]], frozen=True):
    """The highest incarnation of each node that the receiver knows."""


async def resolve_identity(
    config: ClusterConfig, stored: NodeIdentity, files: Files, data: Path, links: NodeLinks
) -> tuple[NodeIdentity, bool]:
    """Return the identity to use, and whether the node joins an existing cluster. Waits for the other nodes."""
    journal = data / "raft"
    if journal.exists() and any(journal.iterdir()):
        return stored, config.joins or stored.incarnation > 1  # a later incarnation never founds a cluster
    links.handle(FetchIncarnations, _no_incarnations)
    others = [name for name in config.nodes if name != config.node]
    answers: dict[str, dict[str, int]] = {}
    reported_at = 0.0
    while len(answers) < len(others):
        for name in others:
            if name not in answers:
                try:
                    answers[name] = await links.request(name, FetchIncarnations(), REQUEST_SECONDS)
                except (Unreachable, RemoteError) as problem:
                    logger.debug("%s", problem)
        highest = max((incarnations.get(config.node, 0) for incarnations in answers.values()), default=0)
        if highest >= stored.incarnation:
            logger.warning("this node has lost its journal; it rejoins the cluster as a new member")
            return update_identity(files, data, config.node, highest + 1), True
        if config.joins and any(answers.values()):
            return stored, True
        if len(answers) < len(others):
            if (now := asyncio.get_running_loop().time()) - reported_at > REPORT_SECONDS:
                waiting = ", ".join(sorted(set(others) - set(answers)))
                logger.warning("this node has no journal and cannot start before these nodes answer: %s", waiting)
                reported_at = now
            await asyncio.sleep(RETRY_SECONDS)
    return stored, config.joins


async def _no_incarnations(node: str, request: FetchIncarnations) -> dict[str, int]:
    """Answer while this node does not know any incarnations yet."""
    return {}
