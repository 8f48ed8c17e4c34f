"""Runs Python's own `test.test_sqlite3` against the driver: python -m tests.compat.sqlite3_suite.suite URL [PATTERN].

Each new database of the suite is a new project on the server at URL. The output has one line of JSON, [test, error],
for each test that did not pass, and {"run": count} at the end.
"""

from __future__ import annotations

import importlib
import json
import secrets
import sqlite3
import sys
import unittest
from fnmatch import fnmatchcase
from types import ModuleType
from typing import Any

import httpx

from sharelite import dbapi
from tests.compat.excluded_tests import reasons

#: test_backup, test_hooks and test_userfunctions run client code inside SQLite, which a server cannot do.
MODULES = ("test_dbapi", "test_dump", "test_factory", "test_regression", "test_transactions", "test_types")
#: The exceptions that server/dbapi/README.md lists with reasons.
LEFT_OUT = frozenset(reasons("Excluded tests of Python itself"))


class Databases:
    """Maps each file name of a test to a project. The suite deletes its files between tests."""

    def __init__(self, url: str) -> None:
        self._host = url.removeprefix("http://")
        self._http = httpx.Client(base_url=url, timeout=60)
        self._projects: dict[str, str] = {}

    def forget(self) -> None:
        self._projects.clear()

    def connect(self, database: Any, *args: Any, **options: Any) -> dbapi.Connection:
        name = str(database)
        if name == ":memory:" or name not in self._projects:
            made = self._http.post("/v1/projects", json={"name": secrets.token_hex(8)}).raise_for_status()
            self._projects[name] = made.json()["id"]
        options["timeout"] = max(20.0, options.get("timeout", 0.0))  # sqlite3 waits for a lock, the driver for a server
        return dbapi.connect(f"sharelite://{self._host}/{self._projects[name]}", *args, **options)


class Results(unittest.TestResult):
    """Stores the first error of each test."""

    def __init__(self, databases: Databases) -> None:
        super().__init__()
        self.problems: dict[str, str] = {}
        self._databases = databases

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self._databases.forget()

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        self._record(test, err)

    def addFailure(self, test: unittest.TestCase, err: Any) -> None:
        self._record(test, err)

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: Any) -> None:
        if err is not None:
            self._record(test, err)

    def _record(self, test: unittest.TestCase, err: Any) -> None:
        self.problems.setdefault(name_of(test), f"{err[0].__name__}: {err[1]}"[:300])


def name_of(test: unittest.TestCase) -> str:
    """Class and method."""
    return ".".join(test.id().split(".")[-2:])


def is_left_out(test: unittest.TestCase) -> bool:
    return any(fnmatchcase(name_of(test), pattern) for pattern in LEFT_OUT)


def stand_in(databases: Databases) -> ModuleType:
    """The driver as a module `sqlite3`."""
    module = ModuleType("sqlite3")
    constants = {name: value for name, value in vars(sqlite3).items() if name.startswith(("SQLITE_", "version"))}
    vars(module).update(constants)
    vars(module).update({name: getattr(dbapi, name) for name in dbapi.__all__}, connect=databases.connect)
    return module


def tests_of(suite: unittest.TestSuite) -> list[unittest.TestCase]:
    found: list[unittest.TestCase] = []
    for test in suite:
        found += tests_of(test) if isinstance(test, unittest.TestSuite) else [test]
    return found


def main(url: str, pattern: str = "") -> None:
    databases = Databases(url)
    results = Results(databases)
    sys.modules["sqlite3"] = stand_in(databases)
    for name in MODULES:
        tests = importlib.import_module(f"test.test_sqlite3.{name}")
        found = tests_of(unittest.defaultTestLoader.loadTestsFromModule(tests))
        unittest.TestSuite(test for test in found if pattern in test.id() and not is_left_out(test)).run(results)
    for problem in results.problems.items():
        print(json.dumps(problem))
    print(json.dumps({"run": results.testsRun}))


if __name__ == "__main__":
    main(*sys.argv[1:])
