"""Malicious names and paths."""

from __future__ import annotations

import pytest

from tests.http.invalid_input.conftest import CONTRACT, Target

NAMES = {
    "nothing": "",
    "spaces": "   ",
    "parent folder": "..",
    "a path": "../../etc/passwd",
    "a slash": "a/b",
    "a backslash": "a\\b",
    "NUL": "a\0b",
    "line break": "a\nb",
    "an escape": "a\x1b[31mb",
    "300 bytes": "x" * 300,
    "300 bytes of 100 letters": "\u4e2d" * 100,
    "right-to-left override": "a\u202eb",
    "invisible": "a\u200bb",
    "Cyrillic among Latin": "p\u0430ypal",
    "lone surrogate": "\ud800",
}
PATHS = (
    "/v1/projects/..",
    "/v1/projects/%2e%2e/db",
    "/v1/projects/..%2f..%2fetc%2fpasswd",
    "/v1/projects/a%00b/db",
    "/client/../../pyproject.toml",
    "/client/%2e%2e/%2e%2e/errors.py",
    "/client/..%5c..%5cerrors.py",
    "//etc/passwd",
    "/demo/%2e%2e/%2e%2e/%2e%2e/etc/passwd",
    "/v1/projects/ffffffffffffffffffffffffffffffff/db",
    "/v1/projects/" + "x" * 3000,
)
BODIES = {
    "nothing": b"",
    "truncated object": b"{",
    "a list": b"[]",
    "null": b"null",
    "no UTF-8": b"\xff\xfe",
    "a number as name": b'{"name":7}',
    "100,000 brackets": b"[" * 100_000,
    "NaN": b'{"name":NaN}',
}


@pytest.mark.parametrize("case", NAMES)
def test_an_invalid_name_is_rejected_with_a_reason(target: Target, case: str) -> None:
    status, answer = target.server.request("POST", "/v1/projects", {"name": NAMES[case], "contract": CONTRACT})
    assert status in (400, 422) and answer["error"]["code"] in ("invalid", "bad_request"), answer
    assert answer["error"]["message"] and target.neighbour_is_undisturbed()


@pytest.mark.parametrize("name", ["Abused", "ABUSED", "\uff41bused", "abused"])
def test_a_name_that_looks_like_an_existing_one_is_rejected(target: Target, name: str) -> None:
    status, answer = target.server.request("POST", "/v1/projects", {"name": name, "contract": CONTRACT})
    assert (status, answer["error"]["code"]) == (409, "already_exists"), answer


@pytest.mark.parametrize("path", PATHS, ids=range(len(PATHS)))
def test_path_traversal_is_impossible(target: Target, path: str) -> None:
    status, answer = target.server.request("GET", path)
    assert status in (400, 404, 405, 414), (status, answer)
    assert b"root:" not in answer if isinstance(answer, bytes) else answer["error"]["message"]


@pytest.mark.parametrize("case", BODIES)
def test_an_invalid_body_is_a_bad_request(target: Target, case: str) -> None:
    status, answer = target.server.request("POST", "/v1/projects", BODIES[case])
    assert status in (400, 422) and answer["error"]["message"], (status, answer)


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example", ""])
def test_a_server_on_loopback_accepts_only_its_own_host_names(target: Target, host: str) -> None:
    status, _ = target.server.request("GET", "/v1/projects", headers={"Host": host})
    assert status in (400, 403, 421)


def test_invalid_names_leave_no_files(target: Target) -> None:
    folders = {path.name for path in (target.server.data / "projects").iterdir()}
    assert folders == {target.project, target.neighbour}
