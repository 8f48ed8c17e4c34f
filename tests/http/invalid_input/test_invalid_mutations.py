"""Invalid mutations: each gets one clear response, is not applied partially, and does not affect the other project."""

from __future__ import annotations

import secrets

import pytest

from tests.http.invalid_input.conftest import Target

NEW = ["i", "node", ["new"]]
TAKEN = [
    ["s", "node", ["root"], {"name": "root"}],
    ["s", "node", ["leaf"], {"name": "leaf", "parent": "root"}],
    ["s", "seat", ["s1"], {"line": 1, "number": 1, "guest": "ada"}],
    ["s", "seat", ["s2"], {"line": 1, "number": 2, "guest": "bob"}],
]
#: changes, error code, table and pointer of the first validation error.
REJECTED = {
    "unknown table": ([["i", "missing", ["a"], {}]], "invalid", "missing", None),
    "a prototype as table": ([["i", "__proto__", ["a"], {}]], "invalid", "__proto__", None),
    "internal table": ([["u", "_sharelite", [1], {"epoch": "x"}]], "invalid", "_sharelite", None),
    "SQLite table": ([["d", "sqlite_schema", [1]]], "invalid", "sqlite_schema", None),
    "unknown column": ([[*NEW, {"name": "x", "colour": 1}]], "invalid", "node", "/colour"),
    "a prototype as column": ([[*NEW, {"name": "x", "__proto__": 1}]], "invalid", "node", "/__proto__"),
    "SQL as column": ([[*NEW, {"name": "x", 'size" = 1 --': 1}]], "invalid", "node", '/size" = 1 --'),
    "too many key values": ([["i", "node", ["a", "b"], {"name": "x"}]], "invalid", "node", None),
    "no key value": ([["i", "node", [], {"name": "x"}]], "invalid", "node", None),
    "a key of another type": ([["i", "node", [7], {"name": "x"}]], "invalid", "node", None),
    "a null in the key": ([["i", "node", [None], {"name": "x"}]], "invalid", "node", None),
    "U+0000 in the key": ([["i", "node", ["a\0b"], {"name": "x"}]], "invalid", "node", None),
    "another key in the row": ([[*NEW, {"id": "other", "name": "x"}]], "invalid", "node", None),
    "a wrong type": ([[*NEW, {"name": "x", "size": "big"}]], "invalid", "node", "/size"),
    "a fraction as integer": ([[*NEW, {"name": "x", "size": 1.5}]], "invalid", "node", "/size"),
    "below the minimum": ([[*NEW, {"name": "x", "size": -1}]], "invalid", "node", "/size"),
    "text too long": ([[*NEW, {"name": "x" * 21}]], "invalid", "node", "/name"),
    "deep in the tree": ([[*NEW, {"name": "x", "style.color": "red"}]], "invalid", "node", "/style/color"),
    "an object as value": ([[*NEW, {"name": {"first": "x"}}]], "invalid", "node", "/name"),
    "missing required": ([[*NEW, {"size": 1}]], "invalid", "node", "/name"),
    "a broken reference": ([[*NEW, {"name": "x", "parent": "ghost"}]], "reference", "node", "/parent"),
    "its own ancestor": ([["u", "node", ["root"], {"parent": "leaf"}]], "cycle", "node", "/parent"),
    "an existing row": ([["i", "node", ["root"], {"name": "again"}]], "exists", "node", None),
    "missing row": ([["u", "node", ["ghost"], {"name": "x"}]], "not_found", "node", None),
    "duplicate unique value": ([["u", "seat", ["s2"], {"number": 1}]], "unique", "seat", None),
    "not an operation": ([["x", "node", ["a"], {}]], "invalid", None, "/changes/0"),
    "incomplete operation": ([["i", "node"]], "invalid", None, "/changes/0"),
    "valid and invalid operation": ([[*NEW, {"name": "x"}], [*NEW, {"name": "y"}]], "exists", "node", None),
}
#: Values beyond JSON, a double or an int64; "goodbye" where the server cannot parse the message at all.
UNREADABLE = {
    "5,000 digits": '[["i","node",["new"],{"name":"x","size":' + "1" * 5000 + "}]]",
    "1e400": '[["i","node",["new"],{"name":"x","weight":1e400}]]',
    "NaN": '[["i","node",["new"],{"name":"x","weight":NaN}]]',
    "Infinity": '[["i","node",["new"],{"name":"x","weight":-Infinity}]]',
    "beyond 64 bits": '[["i","node",["new"],{"name":"x","size":9223372036854775808}]]',
    "beyond 64 bits, tagged": '[["i","node",["new"],{"name":"x","size":{"$i":"9223372036854775808"}}]]',
    "lone surrogate": '[["i","node",["new"],{"name":"\\ud800"}]]',
    "lone surrogate in a key": '[["i","node",["\\udc00"],{"name":"x"}]]',
    "invalid base64": '[["i","node",["new"],{"name":{"$b":"***"}}]]',
    "100,000 brackets": "[" * 100_000,
    "100,000 closed brackets": "[" * 100_000 + "]" * 100_000,
    "not a list": '{"i":"node"}',
    "null": "null",
}
ACCEPTED = {
    "two rows swap a unique value": [["u", "seat", ["s1"], {"guest": "bob"}], ["u", "seat", ["s2"], {"guest": "ada"}]],
    "a composite unique moves as one": [
        ["u", "seat", ["s1"], {"line": 2, "number": 2}],
        ["u", "seat", ["s2"], {"line": 1, "number": 1}],
    ],
    "U+0000 in a text": [["u", "node", ["leaf"], {"name": "a\0b"}]],
    "a whole number as fraction": [["u", "node", ["leaf"], {"weight": 3}]],
}


@pytest.fixture(scope="module", autouse=True)
def taken(target: Target) -> None:
    with target.window() as window:
        assert window.push(TAKEN)["type"] == "commits"


@pytest.mark.parametrize("case", REJECTED)
def test_an_invalid_mutation_is_rejected_with_reason_and_location(target: Target, case: str) -> None:
    changes, code, table, pointer = REJECTED[case]
    rows = target.rows()
    with target.window() as window:
        answer = window.push(changes)
        assert (answer["type"], answer["code"]) == ("rejected", code), answer
        first = answer["errors"][0]
        assert (first.get("table"), pointer and first.get("pointer")) == (table, pointer), answer
        assert answer["message"] and window.push([["d", "node", ["missing"]]])["type"] == "no_op"
    assert target.rows() == rows and target.neighbour_is_undisturbed()


@pytest.mark.parametrize("case", UNREADABLE)
def test_an_unreadable_message_is_reported(target: Target, case: str) -> None:
    rows = target.rows()
    with target.window() as window:
        answer = window.push(UNREADABLE[case])
        assert (answer["type"], answer["code"]) in {("rejected", "invalid"), ("goodbye", "bad_request")}, answer
        assert answer["message"]
    assert target.rows() == rows and target.neighbour_is_undisturbed()


@pytest.mark.parametrize("case", ACCEPTED)
def test_unusual_but_valid_values_are_accepted(target: Target, case: str) -> None:
    with target.window() as window:
        assert window.push(ACCEPTED[case])["type"] == "commits"


def test_deleting_a_parent_deletes_its_subtree_in_one_commit(target: Target) -> None:
    with target.window() as window:
        chain = [["i", "node", [f"c{n}"], {"name": "c", **({"parent": f"c{n - 1}"} if n else {})}] for n in range(50)]
        assert window.push(chain)["type"] == "commits"
        commit = window.push([["d", "node", ["c0"]]])["commits"][-1]
        assert sorted(change[2][0] for change in commit["changes"]) == sorted(f"c{n}" for n in range(50))


def test_a_reused_id_with_another_body_is_rejected(target: Target) -> None:
    with target.window() as window:
        first = window.push([["s", "node", ["twice"], {"name": "once"}]])["commits"][-1]
        again = window.push([["s", "node", ["twice"], {"name": "once"}]], counter=1)
        assert (again["type"], again["version"]) == ("committed", first["v"])
        other = window.push([["s", "node", ["twice"], {"name": "other"}]], counter=1)
        assert (other["type"], other["code"]) == ("rejected", "id_reused")


def test_a_repeated_mutation_gets_the_same_rejection(target: Target) -> None:
    with target.window() as window:
        bad = [["i", "node", ["new"], {"name": 7}]]
        assert window.push(bad) == window.push(bad, counter=1)


def test_a_gap_in_the_counters_is_rejected_and_nothing_is_recorded(target: Target) -> None:
    with target.window() as window:
        early = window.push([["s", "node", ["early"], {"name": "early"}]], counter=2)
        assert (early["type"], early["code"]) == ("rejected", "out_of_order")
        assert window.push([["d", "node", ["missing"]]], counter=1)["type"] == "no_op"
        assert window.push([["s", "node", ["early"], {"name": "early"}]], counter=2)["type"] == "commits"


@pytest.mark.parametrize("id", [["short", 1], ["A" * 32, 1], ["a" * 32, 0], ["a" * 32, 1.5], ["a" * 32], "a", 7, None])
def test_an_invalid_id_ends_the_connection_with_a_reason(target: Target, id: object) -> None:
    with target.window() as window:
        window.send({"type": "push", "id": id, "changes": []})
        answer = window.receive()
        assert (answer["type"], answer["code"]) == ("goodbye", "bad_request") and "id" in answer["message"]


def test_a_mutation_with_too_many_operations_is_rejected(target: Target) -> None:
    body = {"id": [secrets.token_hex(16), 1], "changes": [["d", "node", ["missing"]]] * 200_001}
    status, answer = target.server.request("POST", f"/v1/projects/{target.project}/mutations", body)
    assert (status, answer["error"]["code"]) == (413, "too_large") and "200,000" in answer["error"]["message"]


def test_a_mutation_of_33_mib_is_rejected_by_its_size(target: Target) -> None:
    body = b'{"changes":[["i","node",["big"],{"name":"' + b"x" * (33 << 20) + b'"}]]}'
    status, answer = target.server.request("POST", f"/v1/projects/{target.project}/mutations", body)
    assert (status, answer["error"]["code"]) == (413, "too_large")
    assert target.neighbour_is_undisturbed()


def test_a_push_above_one_mebibyte_ends_the_connection(target: Target) -> None:
    with target.window() as window:
        window.send('{"type":"push","changes":"' + "x" * (1 << 20) + '"}')
        assert window.close_code() == 1009
    assert target.neighbour_is_undisturbed()
