"""SQLite databases from other programs, for import tests: ordinary ones of every kind, and malicious ones."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import apsw

#: Every feature in one small file: names, keys, types, references, generated columns, and all that imports leave out.
SAMPLE = """
CREATE TABLE layer(id INTEGER PRIMARY KEY, name VARCHAR(20) NOT NULL, parent INTEGER REFERENCES layer(id));
INSERT INTO layer VALUES(1,'ground',NULL),(2,'pipelines',1),(-3,'below',1);
CREATE TABLE "shape.v2"(auth TEXT, code INTEGER_OR_TEXT, _hidden BOOLEAN, "Total" REAL, total_2 NUMERIC, note,
  layer INTEGER REFERENCES layer(id) ON DELETE CASCADE, PRIMARY KEY(auth, code));
INSERT INTO "shape.v2" VALUES('a',1,1,2.5,7,x'00ff',1),('a','x',0,3.0,7.25,'text',2),(NULL,NULL,NULL,NULL,NULL,9,NULL);
CREATE TABLE pair(a TEXT NOT NULL, b INTEGER NOT NULL, v BLOB, PRIMARY KEY(a,b)) WITHOUT ROWID;
INSERT INTO pair VALUES('x',1,x'0102'),('x',2,NULL),('y',9007199254740993,zeroblob(3));
CREATE TABLE bare(x, y);
INSERT INTO bare VALUES(1,1.0),('one',NULL),(NULL,x'');
CREATE TABLE money_full(id TEXT PRIMARY KEY, price DECIMAL(10,2), twice AS (price*2), text STORED_TEXT);
INSERT INTO money_full(id, price, text) VALUES('m',1.5,'ü'),('n',3,'');
CREATE TABLE broken(id INTEGER PRIMARY KEY, layer INTEGER REFERENCES layer(id), kept INTEGER REFERENCES layer(id));
INSERT INTO broken VALUES(1,99,1);
CREATE INDEX by_name ON layer(name);
CREATE INDEX partial ON layer(name) WHERE parent IS NULL;
CREATE INDEX computed ON layer(lower(name));
CREATE VIEW names AS SELECT name FROM layer;
CREATE TRIGGER loud AFTER INSERT ON layer BEGIN INSERT INTO bare VALUES('fired', 1); END;
CREATE VIRTUAL TABLE search USING fts5(body);
INSERT INTO search VALUES('words');
"""

#: Appended to the sample: rows that span several pages, and free pages.
OVERFLOW_AND_FREE_PAGES = """
CREATE TABLE long(id INTEGER PRIMARY KEY, body, code TEXT UNIQUE);
INSERT INTO long VALUES(1,zeroblob(9000),'a'),(2,hex(randomblob(8000)),'b'),(3,'short',hex(randomblob(1500)));
CREATE TABLE gone(body); INSERT INTO gone VALUES(zeroblob(40000)); DROP TABLE gone;
"""
#: Formats in which a file with the same rows may arrive.
FILE_FORMATS: Sequence[dict[str, Any]] = (
    {},
    {"page_size": 512},
    {"page_size": 65536},
    {"encoding": "UTF-16le"},
    {"page_size": 1024, "reserved": 64},
)


def create_database(
    path: Path, sql: str = SAMPLE, *, page_size: int = 4096, encoding: str = "UTF-8", reserved: int = 0
) -> Path:
    """Create a database with these statements."""
    connection = apsw.Connection(str(path))
    for pragma in (f"page_size={page_size}", f"encoding='{encoding}'", "foreign_keys=OFF"):
        connection.execute(f"PRAGMA {pragma}").fetchall()
    if reserved:
        connection.reserve_bytes(reserve=reserved)
    connection.execute(sql)
    connection.close()
    return path


def database_bytes(path: Path, sql: str) -> bytes:
    return create_database(path, sql).read_bytes()


Change = Callable[[random.Random, bytearray], None]


def random_offset(rng: random.Random, content: bytearray) -> int:
    """A random offset, more often in used parts of pages than in empty ones."""
    places = [rng.randrange(len(content)) for _ in range(20)]
    return next((at for at in places if content[at]), places[0])


def change_byte(rng: random.Random, content: bytearray) -> None:
    content[random_offset(rng, content)] = rng.randrange(256)


def flip_bits(rng: random.Random, content: bytearray) -> None:
    for _ in range(rng.randrange(1, 9)):
        content[random_offset(rng, content)] ^= 1 << rng.randrange(8)


def change_header(rng: random.Random, content: bytearray) -> None:
    content[rng.randrange(16, 100)] = rng.randrange(256)


def write_page_number(rng: random.Random, content: bytearray) -> None:
    """Write a page number at a random offset, so that pointers may form cycles or dead ends."""
    at = rng.randrange(100, len(content) - 4)
    content[at : at + 4] = rng.randrange(len(content) // 512 + 2).to_bytes(4, "big")


def truncate(rng: random.Random, content: bytearray) -> None:
    del content[rng.randrange(1, len(content)) :]


def swap_pages(rng: random.Random, content: bytearray) -> None:
    size = int.from_bytes(content[16:18], "big") or 1024
    size = 65536 if size == 1 else size
    one, other = (rng.randrange(max(1, len(content) // size)) * size for _ in "ab")
    content[one : one + size], content[other : other + size] = content[other : other + size], content[one : one + size]


CHANGES: Sequence[Change] = (change_byte, flip_bits, change_header, write_page_number, truncate, swap_pages)


def mutants(content: bytes, count: int, seed: int = 1) -> Iterator[bytes]:
    """`count` damaged versions of the file; half of them differ in one byte."""
    rng = random.Random(seed)
    for number in range(count):
        changed = bytearray(content)
        change = change_byte if number % 2 else rng.choice(CHANGES)
        change(rng, changed)
        yield bytes(changed)


def rows(path: Path, sql: str) -> list[Any]:
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    found: list[Any] = connection.execute(sql).fetchall()
    connection.close()
    return found
