"""`sharelite shards init` writes and extends the shard table."""

from __future__ import annotations

from pathlib import Path

import pytest

from sharelite.shards.shard_table import ShardTable
from tests.support.command_line import error_of, output_of


def test_a_new_table_has_a_private_key(tmp_path: Path) -> None:
    table = tmp_path / "etc/shards.toml"
    printed = output_of(
        "shards", "init", table, "--shard", "0=http://10.0.0.1:81", "--shard", "1=http://a:1,http://b:1"
    )
    assert ShardTable(table).addresses == {0: ["http://10.0.0.1:81"], 1: ["http://a:1", "http://b:1"]}
    assert table.with_suffix(".key").stat().st_mode & 0o777 == 0o600
    assert f"--keys keys.json --port 81 --shard 0 --shard-table {table}" in printed


def test_adding_a_shard_keeps_the_rest_and_can_be_repeated(tmp_path: Path) -> None:
    table = tmp_path / "shards.toml"
    before = f'key = "{"ab" * 32}"\n[shards]\n0 = ["http://a:1"]  # in Beijing'
    table.write_text(before)
    for _ in range(2):
        output_of("shards", "init", table, "--shard", "1=http://b:1")
    assert table.read_text() == before + '\n1 = ["http://b:1"]\n'
    assert "already has the address http://b:1" in error_of("shards", "init", table, "--shard", "1=http://c:1")
    assert "already belongs to shard 0" in error_of("shards", "init", table, "--shard", "2=http://a:1")


@pytest.mark.parametrize(
    ("line", "message"), [("http://a", "NUMBER=URL"), ("1=http://a", "shard 0 is missing"), ("0=a:80", "http://host")]
)
def test_an_invalid_shard_writes_nothing(tmp_path: Path, line: str, message: str) -> None:
    assert message in error_of("shards", "init", tmp_path / "shards.toml", "--shard", line)
    assert list(tmp_path.iterdir()) == []
