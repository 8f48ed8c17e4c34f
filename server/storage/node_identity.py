"""The identity of a data directory: `node.json`, written once and read at every start."""

from __future__ import annotations

import secrets
from pathlib import Path

import msgspec
from msgspec import Struct

from ..common.errors import Damaged, ShareliteError
from .files import Files

#: Increase it when older data directories can no longer be opened.
FORMAT = 4
#: Folders of a cluster node: its Raft journal, and the Raft journal of a cluster that it has left, while being removed.
JOURNAL = "raft"
LEFT_JOURNAL = "raft.left"


class ClusterIdentity(ShareliteError):
    """The data directory belongs to a cluster. The latest acknowledged commits may exist only in the cluster's Raft
    log."""

    code = "cluster_member"

    def __init__(self, data: Path) -> None:
        self.data = data

    def __str__(self) -> str:
        return (
            f"{self.data} belongs to a cluster node, and its journal may have commits that the other files lack. Start "
            "it with --cluster and its configuration, or see `sharelite cluster leave --help`"
        )


def in_cluster(data: Path) -> bool:
    """Whether a data directory belongs to a cluster node."""
    return any((data / JOURNAL).glob("*"))


def finish_leaving(files: Files, data: Path) -> None:
    """Finish removing the cluster files of a node that has left its cluster.

    Call it first at startup: the removal may have been interrupted, and stale files would describe another journal.
    """
    left = data / LEFT_JOURNAL
    if left.exists():
        for name in ("synced-index", "member"):
            files.remove(data / name)
        files.remove_folder(left)


class _Format(Struct):
    format: int


class NodeIdentity(Struct, frozen=True):
    """Identity of a node. `incarnation` increases when a node returns without its previous data."""

    format: int
    cluster: str
    node: str
    incarnation: int


def identity(files: Files, data: Path, cluster: str = "", node: str = "") -> NodeIdentity:
    """Read the identity of a data directory, creating it for the given cluster and node if there is none.

    Raises Damaged if its format is unknown or if it belongs to another cluster or node.
    """
    path = data / "node.json"
    content = files.read(path)
    if content is None:
        created = NodeIdentity(FORMAT, cluster or secrets.token_hex(16), node or secrets.token_hex(16), 1)
        files.write(path, msgspec.json.format(msgspec.json.encode(created)) + b"\n")
        return created
    try:
        found = msgspec.json.decode(content, type=_Format).format
        if found != FORMAT:
            advice = "use an empty data directory, or export the projects with the release that wrote them"
            raise Damaged(str(path), f"has format {found}, and this release reads format {FORMAT}: {advice}")
        stored = msgspec.json.decode(content, type=NodeIdentity)
    except msgspec.DecodeError as problem:
        raise Damaged(str(path), f"is not a valid node identity: {problem}") from None
    if cluster and (stored.cluster, stored.node) != (cluster, node):
        raise Damaged(
            str(path), f"belongs to node {stored.node} of cluster {stored.cluster}, not to {node} of {cluster}"
        )
    return stored


def update_identity(files: Files, data: Path, node: str, incarnation: int | None = None) -> NodeIdentity:
    """Change the node's name or incarnation."""
    stored = identity(files, data)
    created = NodeIdentity(FORMAT, stored.cluster, node, stored.incarnation if incarnation is None else incarnation)
    files.write(data / "node.json", msgspec.json.format(msgspec.json.encode(created)) + b"\n")
    return created
