"""The JSON format of mutations and commits (docs/protocol.md).

Values are JSON null, strings and numbers, with three special forms: `{"$i": "..."}` for integers beyond 2^53, `{"$r":
3}` for a REAL with an integral value in an ANY column, `{"$b": "<base64>"}` for blobs. Mutations carry row values,
never SQL text.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, TypeVar

import msgspec
from msgspec import Raw, Struct

from ..common.errors import BadRequest, Rejected
from ..common.json_values import SAFE_INTEGER as SAFE_INTEGER
from ..common.json_values import commit_from_json
from ..common.json_values import decode_value as decode_value
from ..common.json_values import encode_value as encode_value
from ..common.model import (
    Change,
    Commit,
    Edit,
    EncodedCommit,
    Expectation,
    FunctionCall,
    Key,
    Mutation,
    MutationId,
    MutationRange,
    Operation,
    Rejection,
    Row,
    ValidationError,
)
from ..common.names import is_project_id, mutation_id
from ..schema.roles.scope import MAX_SELECTION_BYTES

#: Maximum number of operations in one mutation. Split larger ones into several mutations.
MAX_OPERATIONS = 200_000
#: Maximum number of mutations that one undo reverts.
MAX_REVERTED = 100_000

Types = Mapping[str, Mapping[str, str]]
T = TypeVar("T")


class DecodedPush(Struct):
    """A push after the first decoding step.

    The raw fields are decoded later and hashed exactly as sent (empty if missing). `acked`, `contract` and `only` can
    differ between retries and are not part of the hash.
    """

    id: Any = None
    acked: int = 0
    contract: str | None = None
    changes: Raw = Raw()
    expect: Raw = Raw()
    missing: str = "reject"
    triggers: bool = True
    tag: str | None = None
    call: str | None = None
    args: Raw = Raw()
    only: Raw = Raw()
    reverts: Raw = Raw()


class _PushId(Struct):
    id: Any = None


_decode_push = msgspec.json.Decoder(DecodedPush).decode
_decode_push_id = msgspec.json.Decoder(_PushId).decode
_decode = msgspec.json.Decoder().decode
encode_json = msgspec.json.Encoder().encode


def decode_push(raw: bytes | str, user: str, user_name: str | None = None) -> Mutation:
    """Decode a push. Raises BadRequest if the id is invalid, or if a malformed push has no readable id.

    Other errors are stored in `rejection`, so that the mutation is recorded and answered as rejected.
    """
    try:
        push = _decode_push(raw)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        return _reject_malformed(raw, user, f"the message is not a push: {problem}")
    id = mutation_id(push.id)
    acked = push.acked
    body_hash = _body_hash(push)
    try:
        if push.tag is not None and len(push.tag) > 256:
            raise Rejected("invalid", "tag: at most 256 characters")
        body = _decode_body(push)
        only = _decode_selection(push) if push.only else None
    except Rejected as rejected:
        return Mutation(user, Edit(()), id, push.contract, None, body_hash, rejected.rejection(), acked=acked)
    return Mutation(
        user, body, id, push.contract, push.tag, body_hash, size=len(raw), only=only, acked=acked, user_name=user_name
    )


def decode_push_id(raw: str) -> MutationId | None:
    """Decode only the id of a push. Raises BadRequest."""
    try:
        return mutation_id(_decode_push_id(raw).id)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        raise BadRequest(f"the message is not a push: {problem}") from None


def _reject_malformed(raw: bytes | str, user: str, why: str) -> Mutation:
    """Reject a malformed push under its id, if one can be read.

    Uses Python's JSON parser, which accepts lone surrogates. Browsers send those if a text was cut inside an emoji.
    """
    try:
        id = mutation_id(json.loads(raw)["id"])
    except (ValueError, TypeError, LookupError, RecursionError):
        id = None
    if id is None:
        raise BadRequest(why)
    digest = hashlib.sha256(raw if isinstance(raw, bytes) else raw.encode()).digest()
    return Mutation(user, Edit(()), id, None, None, digest[:16], Rejection("invalid", why))


def _body_hash(push: DecodedPush) -> bytes:
    digest = hashlib.sha256()
    for part in (push.changes, push.expect, push.args, push.reverts):
        digest.update(part)
        digest.update(b"\x00")
    options = [push.missing, push.tag, push.call]
    digest.update(encode_json(options if push.triggers else [*options, "no triggers"]))
    return digest.digest()[:16]


def _decode_body(push: DecodedPush) -> Edit | FunctionCall:
    if push.reverts:
        return _decode_undo(push)
    if push.call is not None:
        if not push.triggers:
            raise Rejected("invalid", "triggers: can be turned off only for row operations")
        args = _decode_field(push.args, "args") if bytes(push.args) else {}
        if not isinstance(args, dict):
            raise Rejected("invalid", "args: must be an object")
        return FunctionCall(push.call, args)
    if push.missing not in ("reject", "skip"):
        raise Rejected("invalid", 'missing: must be "reject" or "skip"')
    if not bytes(push.changes):
        raise Rejected("invalid", "changes: missing; a push needs `changes`, `call` or `reverts`")
    operations = _decode_items(push.changes, "changes", _operation)
    expectations = _decode_items(push.expect, "expect", _expectation) if bytes(push.expect) else ()
    return Edit(operations, expectations, "skip" if push.missing == "skip" else "reject", push.triggers)


def _decode_undo(push: DecodedPush) -> Edit:
    if push.call is not None or push.args or push.expect or push.only or push.missing != "reject" or not push.triggers:
        raise Rejected("invalid", "reverts: cannot be combined with call, args, expect, only, missing or triggers")
    reverts = _decode_items(push.reverts, "reverts", _mutation_range)
    if not reverts:
        raise Rejected("invalid", "reverts: must name at least one mutation")
    if sum(each.last - each.first + 1 for each in reverts) > MAX_REVERTED:
        raise Rejected("too_large", f"reverts: more than {MAX_REVERTED:,} mutations")
    return Edit(_decode_items(push.changes, "changes", _operation) if push.changes else (), reverts=reverts)


def _mutation_range(item: Any, index: int) -> MutationRange:
    match item:
        case [str(client), first, last] if type(first) is type(last) is int:
            if is_project_id(client) and 0 < first <= last < SAFE_INTEGER:
                return MutationRange(client, first, last)
    raise Rejected(
        "invalid",
        f"reverts/{index}: must be [client, first counter, last counter]",
        (ValidationError("is not a range of mutations", pointer=f"/reverts/{index}"),),
    )


def _decode_selection(push: DecodedPush) -> str | None:
    """The dry run reads the JSON, because it needs the contract for that."""
    if len(push.only) > MAX_SELECTION_BYTES:
        raise Rejected("invalid", f"only: has more than {MAX_SELECTION_BYTES:,} bytes")
    if _decode_field(push.only, "only") is None:
        return None
    if push.call is not None:
        raise Rejected("invalid", "only: a selection applies to row operations; call the function without it")
    return bytes(push.only).decode()


class _Item:
    """Stands for an element of an array that `_decode_items` has decoded."""


ITEM = _Item()


def _decode_items(raw: Raw, name: str, read: Callable[[Any, int], T]) -> tuple[T, ...]:
    """Decode an array, up to the first invalid element.

    msgspec keeps all other threads waiting while it decodes, except during calls of Python functions. With one call for
    each element, the event loop can run in between.
    """
    found: list[T] = []

    def add(_: type, value: Any) -> _Item:
        if len(found) == MAX_OPERATIONS:
            raise Rejected("too_large", f"{name}: more than {MAX_OPERATIONS:,} in one mutation")
        found.append(read(value, len(found)))
        return ITEM

    _decode_field(raw, name, partial(msgspec.json.decode, type=list[_Item], dec_hook=add))
    return tuple(found)


def _decode_field(raw: Raw, name: str, decode: Callable[[Raw], Any] = _decode) -> Any:
    """Decode one field. Rejects numbers that fit neither int64 nor double."""
    try:
        return decode(raw)
    except (msgspec.DecodeError, UnicodeError, RecursionError, ValueError) as problem:
        raise Rejected("invalid", f"{name}: {problem}") from None


def _operation(change: Any, index: int) -> Operation:
    if type(change) is list and 3 <= len(change) <= 5:
        op, table, key, values = (*change, None)[:4]
        if type(table) is str and type(key) is list:
            if op in ("i", "u", "s", "m") and type(values) is dict:
                return Operation(op, table, decode_key(key, table), decode_row(values, table, key))
            if op == "d":
                return Operation("d", table, decode_key(key, table), {})
    raise Rejected(
        "invalid",
        f'changes/{index}: must be ["i" | "u" | "s" | "m", table, key, {{columns}}] or ["d", table, key]',
        (ValidationError("is not an operation", pointer=f"/changes/{index}"),),
    )


def _expectation(item: Any, index: int) -> Expectation:
    match item:
        case ["=", str(table), list(key), dict(cells)]:
            return Expectation("=", table, decode_key(key, table), decode_row(cells, table, key))
        case ["absent", str(table), list(key)]:
            return Expectation("absent", table, decode_key(key, table), {})
        case ["since", str(table), list(key), int(version)] if not isinstance(version, bool):
            return Expectation("since", table, decode_key(key, table), {}, version)
    raise Rejected(
        "invalid",
        f'expect/{index}: must be ["=", table, key, {{}}], ["absent", table, key] or ["since", table, key, version]',
        (ValidationError("is not an expectation", pointer=f"/expect/{index}"),),
    )


def decode_key(values: list[Any], table: str) -> Key:
    try:
        return tuple([decode_value(value) for value in values])
    except ValueError as problem:
        raise Rejected("invalid", f"{table}: key: {problem}", (ValidationError(str(problem), table, values),)) from None


def decode_row(values: dict[str, Any], table: str, key: list[Any]) -> dict[str, Any]:
    """Decode the values of a row. Booleans are kept; the contract converts them."""
    out: dict[str, Any] = {}
    for column, value in values.items():
        try:
            out[column] = decode_value(value)
        except ValueError as problem:
            error = ValidationError(str(problem), table, key, "/" + column.replace(".", "/"))
            raise Rejected("invalid", f"{table}: {column}: {problem}", (error,)) from None
    return out


def encode_key(key: Key) -> list[Any]:
    return [encode_value(value) for value in key]


def encode_row(row: Row, types: Mapping[str, str]) -> dict[str, Any]:
    return {
        column: value
        if type(value) is str or (type(value) is int and -SAFE_INTEGER < value < SAFE_INTEGER)
        else encode_value(value, types.get(column) == "ANY")
        for column, value in row.items()
    }


def encode_change(change: Change, types: Types) -> list[Any]:
    table = types[change.table]
    key = encode_key(change.key)
    if change.op == "u":
        return ["u", change.table, key, encode_row(change.new or {}, table), encode_row(change.old or {}, table)]
    if change.op == "i":
        return ["i", change.table, key, encode_row(change.new or {}, table)]
    return ["d", change.table, key, None, encode_row(change.old or {}, table)]


def encode_commit(commit: Commit, types: Types) -> EncodedCommit:
    """Encode a commit for the log and all subscribers. `types`: column types by table and column."""
    out: dict[str, Any] = {"v": commit.version}
    if commit.id is not None:
        out["id"] = commit.id
    out |= {"at": commit.at, "by": commit.by, "kind": commit.kind}
    if commit.by_name is not None:
        out["by_name"] = commit.by_name
    if commit.tag is not None:
        out["tag"] = commit.tag
    if commit.skipped:
        out["skipped"] = commit.skipped
    if commit.moves:
        out["moves"] = commit.moves
    if commit.unreverted:
        out["unreverted"] = commit.unreverted
    if commit.kind == "schema":
        out |= {"contract": commit.contract, "contract_hash": commit.contract_hash, "steps": commit.steps}
        if commit.contract_number:
            out["contract_number"] = commit.contract_number
        if names := msgspec.to_builtins(commit.names):
            out["names"] = names
    if commit.base is not None:
        of = commit.base
        base: dict[str, Any] = {"hash": of.hash, "size": of.size, "row_digest": f"{of.row_digest:032x}"}
        if of.snapshot:
            base["snapshot"] = True
        out |= {"contract": commit.contract, "contract_hash": commit.contract_hash, "base": base}
    if commit.restored is not None:
        out["restored"] = commit.restored
    if commit.source is not None:
        out["source"] = msgspec.structs.asdict(commit.source)
    out["changes"] = [encode_change(change, types) for change in commit.changes]
    return EncodedCommit(commit.version, encode_json(out))


def decode_commit(encoded: bytes) -> Commit:
    """Decode a commit read from the log."""
    return commit_from_json(_decode(encoded))
