"""The cluster configuration of a node."""

from __future__ import annotations

from pathlib import Path

import pytest

from sharelite.cluster.cluster_config import (
    ClusterConfig,
    InvalidClusterConfig,
    NodeAddress,
    new_key,
    read_cluster_config,
    to_toml,
)

NODE = '[nodes.a]\nraft = "127.0.0.1:1"\npeer = "127.0.0.1:2"\nurl = "http://127.0.0.1:3"\n'
OTHER = '[nodes.b]\nraft = "127.0.0.1:1"\npeer = "127.0.0.1:4"\nurl = "http://127.0.0.1:5"\n'
KEY = "0" * 64


def test_a_configuration_round_trips(tmp_path: Path) -> None:
    key = new_key()
    nodes = {name: NodeAddress(f"[::1]:{at}", f"127.0.0.1:{at}", "http://x") for at, name in enumerate("abc", 1)}
    config = ClusterConfig("c1", "b", bytes.fromhex(key), nodes, True)
    (tmp_path / "cluster.key").write_text(key + "\n")
    (tmp_path / "cluster.toml").write_text(to_toml(config, "cluster.key"))
    assert read_cluster_config(tmp_path / "cluster.toml", {}) == config
    assert read_cluster_config(tmp_path / "cluster.toml", {"SHARELITE_CLUSTER_KEY": KEY}).key == bytes(32)


@pytest.mark.parametrize(
    ("content", "why"),
    [
        ("cluster =", "Invalid value"),
        (f'cluster = "c"\nnode = "b"\nkey = "{KEY}"\n{NODE}', r"no \[nodes.b\]"),
        (f'cluster = "c"\nnode = "a"\n{NODE}', "the key is missing"),
        (f'cluster = "c"\nnode = "a"\nkey = "short"\n{NODE}', "64 hexadecimal"),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\nport = 1\n{NODE}', "port"),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE.replace(":2", ":99999")}', "nodes.a.peer"),
        (
            f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE.replace(":2", ":1")}',
            "nodes.a.peer.* nodes.a.raft",
        ),
        (
            f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE}{OTHER}',
            "nodes.b.raft.* already the address of nodes.a.raft",
        ),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE}{NODE}', "nodes"),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE.replace("http://", "")}', "nodes.a.url"),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY}"\n{NODE}https = true', "https"),
        (f'cluster = "c"\nnode = "a"\nkey = "{KEY[2:]}"\n{NODE}', "key: .* 64 hexadecimal digits, got 62"),
        (f'cluster = "c"\nnode = "a"\nkey_file = "none"\n{NODE}', "key_file .*none: No such file.*; copy it"),
        (f'cluster = "c"\nkey = "{KEY}"\n{NODE}', "missing required field `node`"),
    ],
)
def test_an_invalid_configuration_is_rejected_with_the_field(tmp_path: Path, content: str, why: str) -> None:
    (tmp_path / "cluster.toml").write_text(content)
    with pytest.raises(InvalidClusterConfig, match=why):
        read_cluster_config(tmp_path / "cluster.toml", {})


def test_a_node_listens_where_its_configuration_sends_clients() -> None:
    """Unless a TLS proxy is in front of it."""
    urls = {"http://10.0.0.1:81": 81, "http://[::1]:99/": 99, "http://a.example": None, "https://a.example:1": None}
    assert {url: NodeAddress("", "", url).port for url in urls} == urls
