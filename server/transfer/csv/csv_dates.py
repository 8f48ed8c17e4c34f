"""Dates as spreadsheets write them, in the order of the user's country. Projects store them as in ISO 8601."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Literal

from ...schema.contract_column import Column

#: `date-time` has a T before the time, as in JSON Schema, and `timestamp` a space, as in SQL.
DateKind = Literal["date", "date-time", "timestamp"]

_FORMATS: dict[str, DateKind] = {"date": "date", "date-time": "date-time"}
_DECLARED: dict[str, DateKind] = {"DATE": "date", "DATETIME": "timestamp", "TIMESTAMP": "timestamp"}
_DATE = re.compile(
    r"(?P<first>[0-9]{1,4})(?P<mark>[-./年])(?P<second>[0-9]{1,2}|[A-Za-z]{3})[-./月](?P<third>[0-9]{1,4})日?"
    r"(?: (?P<hour>[0-9]{1,2}):(?P<minute>[0-9]{2})(?::(?P<seconds>[0-9]{2}))?(?: (?P<half>[AP]M))?)?"
)
_ADVICE = "give the cells the format yyyy-mm-dd"


def date_kind(column: Column) -> DateKind | None:
    """The kind of dates that a column is meant for, if any."""
    if column.form == "plain" and column.type == "TEXT":
        return _FORMATS.get(column.schema.get("format", ""))
    return _DECLARED.get((column.declared or "").upper()) if column.type == "ANY" else None


class DateReader:
    """Reads the dates of one file. 3/4/2026 has two meanings, so the other dates must decide."""

    def __init__(self, dates: Iterable[str]) -> None:
        """`dates`: the cells of the columns for dates."""
        readings = (_readings(found) for text in dates if (found := _DATE.fullmatch(text)) and found["mark"] in "/-")
        self._orders = {order for each in readings if len(each) == 1 for order in each} - {"ymd"}

    def iso_text(self, text: str, kind: DateKind) -> str:
        """Convert a date, and return any other text unchanged. Raises ValueError if the date is not certain."""
        found = _DATE.fullmatch(text.strip(" \t"))
        if found is None:
            return text
        readings = _readings(found)
        if len(readings) > 1 and len(self._orders) == 1:
            readings = {order: readings[order] for order in self._orders}
        moments = sorted(set(readings.values()))
        if not moments:
            raise ValueError(f"{text} is not a valid date in digits with a four-digit year; {_ADVICE}")
        if len(moments) > 1:
            raise ValueError(f"{text} can mean {moments[0].date()} or {moments[1].date()}; {_ADVICE}")
        (moment,) = moments
        if kind != "date":
            return moment.isoformat("T" if kind == "date-time" else " ")
        if moment.hour or moment.minute or moment.second:
            raise ValueError(f"must be a date without a time, not {text!r}")
        return moment.date().isoformat()


def _readings(found: re.Match[str]) -> dict[str, datetime]:
    """The valid meanings of a date, by the order of year, month and day. With dots, the month never comes first."""
    first, second, third = found.group("first", "second", "third")
    candidates = {"ymd": (first, second, third), "dmy": (third, second, first)}
    if found["mark"] != ".":
        candidates["mdy"] = (third, first, second)
    hour, minute, seconds = (int(part or 0) for part in found.group("hour", "minute", "seconds"))
    if found["half"]:
        hour = hour % 12 + (12 if found["half"] == "PM" else 0)
    readings = {}
    for order, (year, month, day) in candidates.items():
        try:
            if len(year) == 4:
                readings[order] = datetime(int(year), int(month), int(day), hour, minute, seconds)
        except ValueError:
            continue  # no such day in this order
    return readings
