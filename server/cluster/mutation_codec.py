"""Encodes mutations and outcomes for transfer between nodes. Types are preserved, and decoding never executes code.

The format is msgpack. Structs of `common/model.py` are encoded as their name and the fields that differ from the
defaults, so an older release rejects a new field only if it is used.
"""

from __future__ import annotations

from typing import Any

import msgpack
from msgspec import NODEFAULT, Struct
from msgspec.structs import fields

from ..common import model
from ..common.errors import BadRequest

VALUE = 1
TUPLE = 2
#: The types that can be transferred: the structs and named tuples of `common/model.py`.
TYPES: dict[str, type[Any]] = {
    name: kind
    for name, kind in vars(model).items()
    if isinstance(kind, type) and (issubclass(kind, Struct) or hasattr(kind, "_fields")) and kind is not Struct
}


#: The default of each field, or a marker that equals no value.
DEFAULTS: dict[str, dict[str, Any]] = {
    name: {field.name: field.default for field in fields(kind)}
    if issubclass(kind, Struct)
    else dict.fromkeys(kind._fields, NODEFAULT) | kind._field_defaults
    for name, kind in TYPES.items()
}


def encode(value: Any) -> bytes:
    """Raises BadRequest for values that are nested too deeply."""
    try:
        packed: bytes = msgpack.packb(value, default=_pack_extension, strict_types=True)
    except (ValueError, RecursionError) as problem:
        raise BadRequest(f"the mutation cannot be forwarded to the leader: {problem}") from None
    return packed


def decode(packed: bytes) -> Any:
    """Reverse `encode`. Raises ValueError, TypeError or KeyError for other input."""
    return msgpack.unpackb(packed, ext_hook=_unpack_extension, strict_map_key=False)


def _pack_extension(value: Any) -> msgpack.ExtType:
    name = type(value).__name__
    if TYPES.get(name) is type(value):
        values = {field: getattr(value, field) for field in DEFAULTS[name]}
        changed = {field: each for field, each in values.items() if each is not DEFAULTS[name][field]}
        return msgpack.ExtType(VALUE, encode([name, changed]))
    if type(value) is tuple:
        return msgpack.ExtType(TUPLE, encode(list(value)))
    raise ValueError(f"cannot encode a value of type {name}")


def _unpack_extension(code: int, packed: bytes) -> Any:
    content = decode(packed)
    if code == TUPLE:
        return tuple(content)
    name, fields = content
    return TYPES[name](**fields)
