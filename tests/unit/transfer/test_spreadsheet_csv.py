"""CSV as spreadsheets write and read it (SPEC J700 to J705)."""

from __future__ import annotations

import codecs
import re
import uuid
from typing import Any

import apsw
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.schema.contract import Contract
from sharelite.transfer import csv_format
from sharelite.transfer.csv_numbers import DecimalMark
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
def test_separators_and_empty_margins_are_recognized(content: str | bytes, key: str) -> None:  # J700, J703
    assert cells(content, key=key) == [{"name": "a;b, c", "size": 1.5}]


def test_errors_count_the_line_that_names_the_separator() -> None:  # J700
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
) -> None:  # J701
    content = "\n".join(f"{name}{separator}{size}" for name, size in [("name", "size"), *enumerate(written)])
    assert [row["size"] for row in cells(content)] == meant


@pytest.mark.parametrize(
    ("content", "decimal"),
    [("name;people\na;700.000", "comma"), ('name,people\na,"700,000"', "point"), ("name\tpeople\na\t700.000", "comma")],
)
def test_a_number_with_two_meanings_is_not_guessed(content: str, decimal: DecimalMark) -> None:  # J701
    with pytest.raises(InvalidDocument, match="line 2, /people: 700.000 can mean .* `decimal`"):
        read(content)
    assert cells(content, decimal=decimal) == [{"name": "a", "people": 700_000}]


def test_texts_that_look_like_numbers_stay_texts() -> None:  # J701
    assert cells("name;price;mixed;open\n1,5;1.234,50;192.168.100.200;WAHR\n007;free;2,5;FALSE\n") == [
        {"name": "1,5", "price": 1234.5, "mixed": "192.168.100.200", "open": 1},
        {"name": "007", "price": "free", "mixed": 2.5, "open": 0},
    ]


def test_rows_without_an_id_get_one_of_the_right_kind() -> None:  # J702
    (one,), (other,) = (change[2] for change in read("name\na\nb\n"))
    assert one != other and re.fullmatch(r"[\w-]{22}", one)
    assert uuid.UUID(read("name\na\n", kind={**TEXT, "format": "uuid"})[0][2][0]).version == 4
    assert read("name\na\n", kind={"type": "integer"})[0][2] == [8]
    numbered = read("id,name\n,a\n20,b\n,c\n", kind={"type": "integer"})
    assert {change[3]["name"]: change[2] for change in numbered} == {"b": [20], "a": [21], "c": [22]}


@pytest.mark.parametrize("options", [{"key": "country"}, {"op": "s"}])
def test_keys_are_not_invented_if_they_have_a_meaning_or_rows_are_updated(options: Any) -> None:  # J702
    with pytest.raises(InvalidDocument, match="is required"):
        read("name\na\n", **options)


def test_the_advice_for_a_chinese_file_works() -> None:  # J24
    content = "name\r\n北京 𠀀\r\n".encode("gb18030")
    with pytest.raises(InvalidDocument, match="line 2: .*gbk for Chinese"):
        read(content)
    assert cells(as_utf8(content, "GBK")) == [{"name": "北京 𠀀"}]


@given(st.lists(st.text("a=+-@' \t\r\n;,\"", max_size=5), max_size=5))
def test_an_export_for_excel_has_no_formulas_and_round_trips(texts: list[str]) -> None:  # J704, J705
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
