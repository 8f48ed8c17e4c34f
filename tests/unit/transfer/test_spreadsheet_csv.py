"""CSV as spreadsheets write and read it (SPEC J6, J12)."""

from __future__ import annotations

import codecs
import re
import uuid
from datetime import date
from typing import Any

import apsw
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.schema.contract import Contract
from sharelite.transfer.csv import csv_format
from sharelite.transfer.csv.csv_numbers import DecimalMark
from sharelite.transfer.documents import InvalidDocument, as_utf8
from sharelite.transfer.import_documents import read_rows
from sharelite.transfer.new_keys import KeyFactory

TEXT = {"type": "string"}
PROPERTIES = {
    "name": TEXT,
    "size": {"type": "number"},
    "people": {"type": "integer"},
    "open": {"type": "boolean"},
    "price": {"type": ["number", "string"], "x-sql": {"declared": "DECIMAL(10,2)"}},
    "mixed": {"type": ["number", "string"]},
    "flag": {"type": ["integer", "string"], "x-sql": {"declared": "BOOLEAN"}},
    "tags": {"type": "array"},
    "day": {**TEXT, "format": "date"},
    "moment": {**TEXT, "format": "date-time"},
    "stamp": {"type": ["number", "string"], "x-sql": {"declared": "DATETIME"}},
}


def read(
    content: str | bytes, key: str = "id", kind: Any = TEXT, op: str = "i", decimal: DecimalMark | None = None
) -> list[list[Any]]:
    properties = PROPERTIES if key == "_rowid_" else {key: kind, **PROPERTIES}
    table = {"type": "array", "x-sql": {"key": key}, "items": {"type": "object", "properties": properties}}
    contract = Contract.parse({"type": "object", "properties": {"t": table}})
    raw = content.encode() if isinstance(content, str) else content
    found = read_rows(raw, "csv", contract, "t", op, KeyFactory(last_integer=7), decimal=decimal)
    return [row.changes[0] for row in found]


def cells(content: str | bytes, **options: Any) -> list[dict[str, Any]]:
    return [change[3] for change in read(content, **options)]


@pytest.mark.parametrize(
    "content",
    [
        'name,size\n"a;b, c",1.5\n',
        '\ufeffName;Size\r\n"a;b, c";1,5\r\n;\r\n;\r\n\r\n',
        '"name";"size";;\r"a;b, c";"1,5";;\r',
        "\ufeffsep=#\r\nname#size\r\na;b, c#1.5",
        '"sep=;"\nname;size\n"a;b, c";1,5\n',
        ',\nname,size\n"a;b, c","1,5"\n',
        as_utf8("name\tsize\r\na;b, c\t1,5\r\n\t\r\n".encode("utf-16"), None),
    ],
)
@pytest.mark.parametrize("key", ["id", "_rowid_"])
def test_separators_and_empty_margins_are_recognized(content: str | bytes, key: str) -> None:  # J6
    assert cells(content, key=key) == [{"name": "a;b, c", "size": 1.5}]


def test_errors_count_the_line_that_names_the_separator() -> None:  # J6
    with pytest.raises(InvalidDocument, match="line 3: has a value in a column without a name\n  line 4, /size"):
        read("sep=;\nname;size;\na;1;lost\nb;many;\n")


@pytest.mark.parametrize(
    ("separator", "written", "meant"),
    [
        (";", ["1,234", "-2,5E-03"], [1.234, -0.0025]),
        (";", ["1,234"], [1.234]),
        (";", ["700.000", "1.234.567,5", "1\u00a0000"], [700_000, 1_234_567.5, 1000]),
        (";", ["1.234", "1'000.5"], [1.234, 1000.5]),
        (",", ["1.234"], [1.234]),
        (",", ['"1,234"', '"2,000,000"'], [1234, 2_000_000]),
        ("\t", ["1,234", "0,125"], [1.234, 0.125]),
        ("\t", ["1.5", "2,5"], [1.5, 2.5]),
    ],
)
def test_the_numbers_of_a_file_show_its_decimal_mark(
    separator: str, written: list[str], meant: list[float]
) -> None:  # J6
    content = "\n".join(f"{name}{separator}{size}" for name, size in [("name", "size"), *enumerate(written)])
    assert [row["size"] for row in cells(content)] == meant


@pytest.mark.parametrize(
    ("content", "decimal"),
    [("name;people\na;700.000", "comma"), ('name,people\na,"700,000"', "point"), ("name\tpeople\na\t700.000", "comma")],
)
def test_a_number_with_two_meanings_is_not_guessed(content: str, decimal: DecimalMark) -> None:  # J6
    with pytest.raises(InvalidDocument, match="line 2, /people: 700.000 can mean .* `decimal`"):
        read(content)
    assert cells(content, decimal=decimal) == [{"name": "a", "people": 700_000}]


def test_texts_that_look_like_numbers_stay_texts() -> None:  # J6
    assert cells("name;price;mixed;open\n1,5;1.234,50;192.168.100.200;WAHR\n007;free;2,5;FALSE\n") == [
        {"name": "1,5", "price": 1234.5, "mixed": "192.168.100.200", "open": 1},
        {"name": "007", "price": "free", "mixed": 2.5, "open": 0},
    ]


def test_rows_without_an_id_get_one_of_the_right_kind() -> None:
    (one,), (other,) = (change[2] for change in read("name\na\nb\n"))
    assert one != other and re.fullmatch(r"[\w-]{22}", one)
    assert uuid.UUID(read("name\na\n", kind={**TEXT, "format": "uuid"})[0][2][0]).version == 4
    assert uuid.UUID(read("name\na\n", kind={**TEXT, "format": "uuid4"})[0][2][0]).version == 4
    assert re.fullmatch(r"[\w-]{21}", read("name\na\n", kind={**TEXT, "format": "nanoid"})[0][2][0])
    assert read("name\na\n", kind={"type": "integer"})[0][2] == [8]
    numbered = read("id,name\n,a\n20,b\n,c\n", kind={"type": "integer"})
    assert {change[3]["name"]: change[2] for change in numbered} == {"b": [20], "a": [21], "c": [22]}


@pytest.mark.parametrize("options", [{"key": "country"}, {"op": "s"}, {"kind": {**TEXT, "format": "ulid"}}])
def test_keys_are_not_invented_if_they_have_a_meaning_or_rows_are_updated(options: Any) -> None:
    with pytest.raises(InvalidDocument, match="is required"):
        read("name\na\n", **options)


def test_the_advice_for_a_chinese_file_works() -> None:  # J5
    content = "name\r\n北京 𠀀\r\n".encode("gb18030")
    with pytest.raises(InvalidDocument, match="line 2: .*gbk for Chinese"):
        read(content)
    assert cells(as_utf8(content, "GBK")) == [{"name": "北京 𠀀"}]


@given(st.lists(st.text("a=+-@' \t\r\n;,\"", max_size=5), max_size=5))
def test_an_export_for_excel_has_no_formulas_and_round_trips(texts: list[str]) -> None:  # J12
    connection = apsw.Connection(":memory:")
    connection.execute("CREATE TABLE t(name TEXT, mixed, people INTEGER)")
    connection.executemany("INSERT INTO t VALUES(?1, ?1, -1)", [(text,) for text in texts])
    heading = csv_format.CsvHeading
    headings = [heading("name", "TEXT", False), heading("mixed", "ANY", False), heading("people", "INTEGER", False)]
    exported = b"".join(csv_format.generate(connection, "t", headings, for_excel=True))
    assert exported.startswith(codecs.BOM_UTF8)
    by_commas = [cell.text for _, row in csv_format.read(exported.decode()) for cell in row[:2]]
    by_semicolons = re.split(r"[;\r\n]", exported.decode())
    assert [cell for cell in by_commas + by_semicolons if re.match(r'[ \t"]*[-+=@]', cell)] == []
    assert cells(exported) == [{"name": text, "mixed": text, "people": -1} for text in texts]


@pytest.mark.parametrize(
    ("column", "written", "meant"),
    [
        ("day", ["3/4/2026", "12/31/2026", "2026-01-02"], ["2026-03-04", "2026-12-31", "2026-01-02"]),
        ("day", ["03/04/2026", "31/12/2026"], ["2026-04-03", "2026-12-31"]),
        ("day", ["03.04.2026", "5/5/2026", "soon"], ["2026-04-03", "2026-05-05", "soon"]),
        ("day", ["2026/3/4 0:00", "2026年3月4日"], ["2026-03-04", "2026-03-04"]),
        ("moment", ["12/31/2026 12:05 AM", "2026-12-31T10:00:00Z"], ["2026-12-31T00:05:00", "2026-12-31T10:00:00Z"]),
        ("stamp", ["31.12.2026 14:30", '"31.12.2026"'], ["2026-12-31 14:30:00", "31.12.2026"]),
        ("name", ["31.12.2026"], ["31.12.2026"]),
    ],
)
def test_dates_are_stored_as_in_iso_8601(column: str, written: list[str], meant: list[str]) -> None:  # J6
    assert [row[column] for row in cells("\n".join([column, *written]))] == meant


@given(st.lists(st.dates(date(1900, 1, 1)), max_size=4), st.sampled_from(["%m/%d/%Y", "%d/%m/%Y", "%d.%m.%Y"]))
def test_a_date_is_read_correctly_or_not_at_all(days: list[date], form: str) -> None:  # J6
    content = "\n".join(["day", *(day.strftime(form) for day in days)])
    if "/" in form and all(day.day <= 12 for day in days) and any(day.day != day.month for day in days):
        with pytest.raises(InvalidDocument, match="can mean .* yyyy-mm-dd"):
            read(content)
    else:
        assert [row["day"] for row in cells(content)] == [day.isoformat() for day in days]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("day\n3/4/2026\n13/1/2026\n1/13/2026", "can mean 2026-03-04 or 2026-04-03"),
        ("day\n12/31/26", "four-digit year"),
        ("day\n31-Dec-2026", "in digits"),
        ("day\n30.02.2026", "not a valid date"),
        ("day\n2026/1/2 14:30", "without a time"),
        ("people\n4.00638E+12", "has lost its last digits"),
        ("size\n12%", "without a percent or currency format"),
        ("tags\nred", "must be JSON, such as"),
        ("name;mixed\na;1.234", "can mean 1.234 or 1234"),
    ],
)
def test_a_cell_that_cannot_be_read_with_certainty_is_an_error(content: str, message: str) -> None:  # J6
    with pytest.raises(InvalidDocument, match=f"line 2, /.*{message}"):
        read(content)


def test_a_column_for_numbers_and_texts_follows_the_decimal_mark() -> None:  # J6
    assert [row["mixed"] for row in cells("mixed;size\n1.234,50;0,5\n1.234;\n1.5;\n")] == [1234.5, 1234, 1.5]


def test_a_single_column_may_have_commas_without_quotes() -> None:  # J6
    assert cells("name\r\nMüller, Anna\r\n") == [{"name": "Müller, Anna"}]
    assert cells("size\r\n1,234\r\n") == [{"size": 1.234}]
    assert cells("name\r\na;b\r\n") == [{"name": "a;b"}]


def test_a_column_that_is_declared_boolean_gets_numbers() -> None:  # J6
    assert [row["flag"] for row in cells('flag\nFALSE\nWAHR\n"FALSE"\n2\n')] == [0, 1, "FALSE", 2]
