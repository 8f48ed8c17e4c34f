"""Numbers as spreadsheets write them: with a decimal point or comma, and with or without thousands separators."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Literal

DecimalMark = Literal["point", "comma"]


def _syntax(mark: str, separator: str) -> re.Pattern[str]:
    """A JSON number (RFC 8259 section 6) whose digits may be grouped. 1_000, 007 and nan are texts."""
    grouped = rf"[1-9][0-9]{{0,2}}(?:[{separator} \u00a0\u202f'\u2019][0-9]{{3}})+"
    return re.compile(
        rf"(?P<whole>-?(?:0|[1-9][0-9]*|(?P<grouped>{grouped})))(?:[{mark}](?P<fraction>[0-9]+))?"
        r"(?P<exponent>[eE][+-]?[0-9]+)?"
    )


_SYNTAX: dict[DecimalMark, re.Pattern[str]] = {"point": _syntax(".", ","), "comma": _syntax(",", ".")}
_SEPARATOR = re.compile(r"[^-0-9]")
#: A file with commas between its cells comes from a country with a decimal point, and one with semicolons from one
#: with a decimal comma. Files with tabs come from everywhere.
_USUAL_MARKS: dict[str, DecimalMark] = {",": "point", ";": "comma"}


class NumberReader:
    """Reads the numbers of one file. 1,234 and 1.234 have two meanings each, so the other numbers must decide."""

    def __init__(self, mark: DecimalMark | None, separator: str, numbers: Iterable[str]) -> None:
        """`mark`: the user's choice. `separator`: between the cells. `numbers`: the cells of numeric columns."""
        self._usual = _USUAL_MARKS.get(separator)
        self._is_chosen = mark is not None
        marks = {mark} if mark is not None else set(map(_only_mark, numbers)) - {None}
        self._mark = marks.pop() if len(marks) == 1 else None
        self._is_mixed = len(marks) > 1

    def number(self, text: str) -> int | float | None:
        """Read a cell of a numeric column; None if it is no number. Raises ValueError if it has two meanings."""
        if "," not in text and "." not in text:
            return _parse(text, "point")
        values = {mark: value for mark in _SYNTAX if (value := _parse(text, mark)) is not None}
        if self._mark in values or self._is_chosen:
            return values.get(self._mark or "point")
        if len(values) < 2:
            return next(iter(values.values()), None)
        written: DecimalMark = "comma" if "," in text else "point"
        if written == self._usual and not self._is_mixed:
            return values[written]
        raise ValueError(
            f"{text} can mean {values['point']} or {values['comma']}; set the option `decimal` to point or comma"
        )

    def plain_number(self, text: str) -> int | float | None:
        """Read a cell that may be a text too, such as 192.168.100.200: thousands separators make it one, unless it
        has a fraction. Raises ValueError for 1.234 in a file that may have decimal commas."""
        if (self._mark or self._usual) != "comma":
            return _parse(text, "point", may_be_grouped="." in text)
        if "," in text:
            return _parse(text, "comma")
        number = _parse(text, "point", may_be_grouped=False)
        return number if number is None else self.number(text)


def _only_mark(text: str) -> DecimalMark | None:
    """The decimal mark of a number that can be read in only one way."""
    if "," not in text and "." not in text:
        return None
    marks = [mark for mark, syntax in _SYNTAX.items() if syntax.fullmatch(text)]
    return marks[0] if len(marks) == 1 else None


def _parse(text: str, mark: DecimalMark, may_be_grouped: bool = True) -> int | float | None:
    found = _SYNTAX[mark].fullmatch(text)
    if found is None or (found["grouped"] and not may_be_grouped):
        return None
    whole = _SEPARATOR.sub("", found["whole"]) if found["grouped"] else found["whole"]
    if found["fraction"] is None and found["exponent"] is None:
        return int(whole)
    return float(f"{whole}.{found['fraction'] or 0}{found['exponent'] or ''}")
