"""The options that set and list the fields of `Limits`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches
from typing import Any, get_args, get_type_hints

import click

from ..config import GIB, KIB, MIB, Limits

SIZES = {"TiB": 1024 * GIB, "GiB": GIB, "MiB": MIB, "KiB": KIB}
COUNTS = {"": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9, "TB": 10**12, **SIZES}
TIMES = {"": 1, "s": 1, "min": 60, "h": 3600}
VALUE = re.compile(r"([0-9]{1,16}(?:\.[0-9]+)?) ?([A-Za-z]*)")
UNLIMITED = "none"
#: The least and the greatest value, for limits that cannot be any positive number.
RANGES = {"sql_processes": (2, 1024), "idle_seconds": (0.1, 10**9), "workspace_share": (0.01, 1)}
MAX_VALUE = 2**53


def parse_limits(context: click.Context, option: click.Parameter, settings: Sequence[str]) -> Limits:
    """The default limits, changed by settings such as `quota_bytes=2GiB`."""
    types = get_type_hints(Limits)
    values: dict[str, Any] = {}
    for setting in settings:
        name, _, text = setting.partition("=")
        if name not in types:
            similar = "".join(f"did you mean {each}? " for each in get_close_matches(name, types, 1))
            raise click.BadParameter(f"there is no limit {name!r}; {similar}--list-limits shows all")
        values[name] = _parse_value(name, text, types[name])
    return Limits(**values)


def _parse_value(name: str, text: str, kind: Any) -> float | None:
    is_optional = type(None) in get_args(kind)
    if is_optional and text == UNLIMITED:
        return None
    units = TIMES if name.endswith("_seconds") else COUNTS
    match = VALUE.fullmatch(text)
    if match is None or match[2] not in units:
        examples = "30, 30s or 5min" if units is TIMES else "500, 64KiB or 2GiB"
        raise click.BadParameter(f"{name}: expected a value like {examples}{f', or {UNLIMITED}' * is_optional}")
    value = float(match[1]) * units[match[2]]
    least, most = RANGES.get(name, (0.001 if kind is float else 1, MAX_VALUE))
    if not least <= value <= most:
        raise click.BadParameter(f"{name}: must be from {least:,} to {most:,}")
    return value if kind is float else int(value)


def list_limits(context: click.Context, option: click.Parameter, is_set: bool) -> None:
    """Print each limit with its default and its meaning, and exit."""
    if is_set:
        for name, hint in get_type_hints(Limits, include_extras=True).items():
            _, description = get_args(hint)
            click.echo(f"{f'{name}={_format_value(getattr(Limits(), name))}':35} {description}")
        context.exit()


def _format_value(value: float) -> str:
    return next((f"{value // size}{unit}" for unit, size in SIZES.items() if value % size == 0), f"{value:g}")
