"""The wire format of pushes and commits. The TypeScript tests use the same vectors (SPEC Q1, W1)."""

from __future__ import annotations

import json
import threading
import time
from pathlib import Path
from typing import Any

import apsw
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.common.errors import BadRequest, Rejected
from sharelite.common.model import Change, Commit, Edit, MutationId
from sharelite.sync.mutations.change_capture import ChangeCapture
from sharelite.sync.stored_tables import read_tables
from sharelite.sync.wire_format import (
    MAX_OPERATIONS,
    decode_commit,
    decode_push,
    decode_value,
    encode_change,
    encode_commit,
    encode_value,
)

VECTORS = Path(__file__).resolve().parents[3] / "tests/vectors"
VALUES = json.loads((VECTORS / "values.json").read_text())
CAPTURE = json.loads((VECTORS / "capture.json").read_text())["cases"]
CLIENT = "a" * 32


def _stored(column: str, sql: str) -> Any:
    connection = apsw.Connection(":memory:")
    connection.execute(f"CREATE TABLE t(x {column}) STRICT; INSERT INTO t VALUES({sql})")
    row: Any = connection.execute("SELECT x FROM t").fetchone()
    return row[0]


@pytest.mark.parametrize("vector", VALUES["values"], ids=lambda vector: vector["name"])
def test_values_are_encoded_as_in_the_test_vectors(vector: dict[str, Any]) -> None:  # Q1
    stored = _stored(vector["column"], vector["sql"])
    wire = encode_value(stored, vector["column"] == "ANY")
    assert json.loads(msgspec.json.encode(wire)) == vector["wire"]
    connection = apsw.Connection(":memory:")
    connection.execute(f"CREATE TABLE t(x {vector['column']}) STRICT")
    for form in (vector["wire"], *vector.get("also", [])):
        connection.execute("DELETE FROM t").fetchall()
        connection.execute("INSERT INTO t VALUES(?)", (decode_value(form),))
        row: Any = connection.execute("SELECT x FROM t").fetchone()
        assert row[0] == stored and type(row[0]) is type(stored)


@pytest.mark.parametrize("wire", VALUES["rejected"], ids=repr)
def test_invalid_values_are_rejected(wire: Any) -> None:  # Q1
    with pytest.raises(ValueError):
        decode_value(wire["wire"] if isinstance(wire, dict) and "wire" in wire else wire)


@pytest.mark.parametrize("case", CAPTURE, ids=lambda case: case["name"])
def test_change_capture_matches_the_test_vectors(case: dict[str, Any]) -> None:  # M1
    connection = apsw.Connection(":memory:")
    connection.execute("PRAGMA foreign_keys=ON; PRAGMA recursive_triggers=ON")
    for sql in (*case["schema"], *case["setup"]):
        connection.execute(sql)
    known = read_tables(connection)
    capture = ChangeCapture(connection, max(len(shape.key) for shape in known.values()))
    for shape in known.values():
        capture.watch(shape)
    types = {name: shape.types for name, shape in known.items()}
    seq = 0
    for sql, expected in zip(case["statements"], case["changes"], strict=True):
        try:
            connection.execute(sql)
        except apsw.Error:
            assert expected == []
        changes, seq = capture.changes_since(seq)
        assert json.loads(msgspec.json.encode([encode_change(change, types) for change in changes])) == expected


values = st.one_of(
    st.none(),
    st.integers(-(2**63), 2**63 - 1),
    st.floats(allow_nan=False, allow_infinity=False),
    st.text(st.characters(exclude_categories=["Cs"])),
    st.binary(max_size=20),
)


@given(values)
def test_values_keep_their_types(value: Any) -> None:  # Q1
    back = decode_value(msgspec.json.decode(msgspec.json.encode(encode_value(value))))
    assert back == value and type(back) is type(value)


@given(st.dictionaries(st.text(max_size=5), values, max_size=4), st.lists(values, min_size=1, max_size=3))
def test_a_commit_round_trips_through_its_bytes(row: dict[str, Any], key: list[Any]) -> None:  # L5
    changes = (Change("i", "t", tuple(key), row, None), Change("u", "t", tuple(key), row, row))
    commit = Commit(7, 123, "ann", "edit", changes, MutationId(CLIENT, 3), "drag")
    assert decode_commit(encode_commit(commit, {"t": dict.fromkeys(row, "ANY")}).json) == commit


def push(changes: str, **more: Any) -> Any:
    rest = "".join(f', "{name}": {json.dumps(value)}' for name, value in more.items())
    return decode_push(f'{{"type": "push", "id": ["{CLIENT}", 1], "changes": {changes}{rest}}}', "ann")


@pytest.mark.parametrize(
    "changes",
    [
        '[["u", "t", ["a"], {"x": ' + "1" * 5000 + "}]]",
        '[["u", "t", ["a"], {"x": 1e400}]]',
        '[["u", "t", ["a"], {"x": [1]}]]',
        '[["u", "t", ["a"], {"x": {"$z": 1}}]]',
        '[["u", "t", "a", {"x": 1}]]',
        '[["x", "t", ["a"], {"x": 1}]]',
        '[["u", "t", ["a"]]]',
        '{"a": 1}',
        "[1]",
        "null",
    ],
)
def test_a_push_with_an_invalid_body_is_rejected_under_its_id(changes: str) -> None:  # M3
    mutation = push(changes)
    assert mutation.id == (CLIENT, 1)
    assert mutation.rejection is not None and mutation.rejection.code == "invalid" and mutation.rejection.message


@pytest.mark.slow
def test_a_push_with_too_many_operations_is_rejected() -> None:  # M15
    mutation = push("[" + ",".join(['["d","t",["a"]]'] * (MAX_OPERATIONS + 1)) + "]")
    assert mutation.rejection is not None and mutation.rejection.code == "too_large"


@pytest.mark.slow
def test_other_threads_run_while_a_large_push_is_decoded() -> None:
    changes = "[" + ",".join(['["d","t",["a"]]'] * (MAX_OPERATIONS + 1)) + "]"
    decoding = threading.Thread(target=push, args=[changes])
    ticks = 0
    decoding.start()
    while decoding.is_alive():
        time.sleep(0.001)
        ticks += 1
    assert ticks > 15


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"{",
        b"[" * 100_000,
        b'{"changes": NaN}',
        b'{"changes": [["u","t",["\\ud800"],{}]]}',
        b'{"id": 7, "changes": []}',
        b'{"id": ["short", 1], "changes": []}',
        b'{"id": ["' + b"a" * 32 + b'", 0], "changes": []}',
        b'{"id": ["' + b"a" * 32 + b'", 1e30], "changes": []}',
        b"\xff\xfe",
    ],
)
def test_a_message_without_a_readable_id_is_a_bad_request(raw: bytes) -> None:  # W1
    with pytest.raises(BadRequest) as caught:
        decode_push(raw, "ann")
    assert str(caught.value)


@pytest.mark.parametrize(
    "fault", ['"tag": "half of an emoji: \\ud83d"', '"call": "f", "args": {"text": "\\ude00"}', '"tag": 7']
)
def test_a_partly_unreadable_push_is_rejected_under_its_id(fault: str) -> None:  # W1
    text = f'{{"type":"push","id":["{CLIENT}",1],{fault}}}'
    mutation = decode_push(text, "ann")
    assert mutation.id == (CLIENT, 1) and mutation.rejection is not None and mutation.rejection.code == "invalid"
    assert mutation == decode_push(text.encode(), "ann")


def test_the_hash_of_a_push_covers_its_content() -> None:  # M4
    one = push('[["d","t",["a"]]]')
    two = push('[["d","t",["b"]]]')
    assert one.body_hash == push('[["d","t",["a"]]]').body_hash != two.body_hash
    assert push('[["d","t",["a"]]]', tag="drag").body_hash != one.body_hash


def test_a_column_can_be_called_proto() -> None:  # Q1
    mutation = push('[["u", "t", ["a"], {"__proto__": 1}]]')
    assert isinstance(mutation.body, Edit) and dict(mutation.body.operations[0].values) == {"__proto__": 1}


def test_rejected_is_a_sharelite_error() -> None:
    assert Rejected("invalid", "why").rejection().code == "invalid"
