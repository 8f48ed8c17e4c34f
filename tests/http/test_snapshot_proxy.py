"""Snapshots behind a caching proxy (nginx), read without a token: clients can detect wrong responses (SPEC R3)."""

from __future__ import annotations

import hashlib
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from scripts.system_tools import find_nginx
from sharelite.access.auth import Identity
from tests.support.free_ports import free_port
from tests.support.server_thread import TIMEOUT, ServerThread

CONFIGURATION = """
daemon off; master_process off; worker_processes 1; pid {folder}/nginx.pid; error_log {folder}/error.log warn;
events {{ worker_connections 256; }}
http {{
  access_log off; gzip on; gzip_types *; gzip_min_length 1;
  client_body_temp_path {folder}/body; proxy_temp_path {folder}/temp; fastcgi_temp_path {folder}/f;
  uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  proxy_cache_path {folder}/cache levels=1 keys_zone=snapshots:1m max_size=200m;
  server {{
    listen 127.0.0.1:{port};
    location /v1/snapshots/ {{
      proxy_pass http://127.0.0.1:{upstream};
      proxy_cache snapshots; proxy_cache_key $uri; proxy_cache_valid 200 1h;
      proxy_set_header Range ""; proxy_set_header If-Range ""; proxy_set_header If-Match "";
      proxy_http_version 1.1; proxy_set_header Connection "";
      proxy_set_header Host 127.0.0.1:{upstream};
      add_header X-Cache $upstream_cache_status always;
    }}
  }}
}}
"""
MISSING = "nginx is not installed: python scripts/install.py --for-tests installs it"


async def login(token: str | None, connection: Any) -> Identity | None:
    return Identity(token, admin=True) if token == "ann" else None


@contextmanager
def proxied(folder: Path, upstream: int) -> Iterator[str]:
    """Run nginx with a cache in front of a port. Yields its address."""
    nginx = find_nginx()
    assert nginx, MISSING
    port = free_port()
    configuration = folder / "nginx.conf"
    configuration.write_text(CONFIGURATION.format(folder=folder, port=port, upstream=upstream))
    process = subprocess.Popen([nginx, "-c", str(configuration), "-p", str(folder), "-e", str(folder / "error.log")])
    try:
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                socket.create_connection(("127.0.0.1", port), 1).close()
                break
            except OSError:
                assert process.poll() is None and time.monotonic() < deadline, (folder / "error.log").read_text()
        yield f"http://127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait(TIMEOUT)


class ProxiedProject:
    """A private project on a server, and the proxy in front."""

    def __init__(self, server: ServerThread, proxy: str) -> None:
        self.server = server
        self.proxy = proxy
        self.project = server.project()

    def publish(self, text: str) -> dict[str, Any]:
        changes = [["s", "note", [f"n{n}"], {"text": f"{n} {text}" * 200}] for n in range(100)]
        assert self.server.http.post(f"/v1/projects/{self.project}/mutations", json={"changes": changes}).is_success
        self.server.http.head(f"/v1/projects/{self.project}/db")
        snapshot: dict[str, Any] = self.server.http.get(f"/v1/projects/{self.project}/snapshot").json()
        return snapshot

    def get(self, url: str, **headers: str) -> httpx.Response:
        return httpx.get(self.proxy + url, headers={"accept-encoding": "gzip", **headers}, timeout=TIMEOUT)


@pytest.fixture(scope="module")
def proxied_project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ProxiedProject]:
    folder = tmp_path_factory.mktemp("proxy")
    with (
        ServerThread(folder / "data", token="ann", authenticate=login) as server,
        proxied(folder, server.port) as proxy,
    ):
        yield ProxiedProject(server, proxy)


def test_a_cache_serves_ranges_after_one_download(proxied_project: ProxiedProject) -> None:  # R3
    snapshot = proxied_project.publish("one")
    whole = proxied_project.get(snapshot["url"])
    assert (whole.status_code, whole.headers["x-cache"], len(whole.content)) == (200, "MISS", snapshot["size"])
    assert whole.headers["content-encoding"] == "identity"
    for start in (0, 60_000, snapshot["size"] - 100):
        part = proxied_project.get(snapshot["url"], range=f"bytes={start}-{start + 99}")
        assert (part.status_code, part.headers["x-cache"]) == (206, "HIT")
        assert part.content == whole.content[start : start + 100]
        assert part.headers["etag"] == f'"{snapshot["hash"]}"'


def test_a_cache_never_mixes_two_snapshots(proxied_project: ProxiedProject) -> None:  # R3
    first = proxied_project.publish("two")
    old = proxied_project.get(first["url"]).content
    second = proxied_project.publish("three")
    new = proxied_project.get(second["url"]).content
    for url, body, snapshot in ((first["url"], old, first), (second["url"], new, second)):
        assert proxied_project.get(url, range="bytes=4096-8191").content == body[4096:8192]
        pieces = [hashlib.sha256(body[n : n + 65_536]).digest() for n in range(0, len(body), 65_536)]
        assert hashlib.sha256(b"".join(pieces)).hexdigest() == snapshot["hash"]
    wrong = proxied_project.get(first["url"], range="bytes=0-99", **{"if-match": f'"{second["hash"]}"'})
    assert wrong.status_code == 412


def test_a_cache_can_ignore_signatures_in_its_key(proxied_project: ProxiedProject) -> None:  # R3
    snapshot = proxied_project.publish("four")
    assert proxied_project.get(snapshot["url"]).headers["x-cache"] == "MISS"
    bare = snapshot["url"].partition("?")[0]
    assert proxied_project.get(f"{bare}?s=another", range="bytes=0-9").headers["x-cache"] == "HIT"


def test_errors_are_not_cached(proxied_project: ProxiedProject) -> None:  # R3
    snapshot = proxied_project.publish("five")
    bare = snapshot["url"].partition("?")[0]
    assert proxied_project.get(f"{bare}?s=1.x").status_code == 403
    assert proxied_project.get(snapshot["url"], range="bytes=0-9").status_code == 206
