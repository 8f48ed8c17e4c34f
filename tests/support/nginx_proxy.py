"""An nginx in front of a server, with and without a cache of snapshot slices, as in a CDN."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from scripts.system_tools import find_nginx
from tests.support.free_ports import free_port
from tests.support.server_process import TIMEOUT

#: Caches slices of 64 KiB under the URL without its signature, and removes `Authorization`.
CONFIGURATION = """
{user} daemon off; worker_processes 1; pid {folder}/pid; error_log {folder}/error.log;
events {{ worker_connections 64; }}
http {{
  access_log {folder}/access.log;
  client_body_temp_path {folder}/body; proxy_temp_path {folder}/proxy; fastcgi_temp_path {folder}/f;
  uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  proxy_cache_path {folder}/cache keys_zone=snapshots:1m;
  gzip on; gzip_types *;
  server {{
    listen 127.0.0.1:{port};
    location ~ [.]db$ {{
      slice 64k; proxy_set_header Range $slice_range; proxy_set_header Authorization "";
      proxy_cache snapshots; proxy_cache_key $uri$slice_range; proxy_cache_valid 200 206 1h; proxy_http_version 1.1;
      proxy_cache_use_stale error timeout http_502 http_504;
      add_header x-cache $upstream_cache_status;
      proxy_pass {upstream};
    }}
    location / {{ proxy_pass {upstream}; proxy_set_header Host $http_host; }}
  }}
}}
"""
#: Forwards everything, without a cache.
PLAIN = """
{user} daemon off; worker_processes 1; pid {folder}/pid; error_log {folder}/error.log;
events {{ worker_connections 64; }}
http {{
  access_log off; gzip on; gzip_types *;
  client_body_temp_path {folder}/body; proxy_temp_path {folder}/proxy; fastcgi_temp_path {folder}/f;
  uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  server {{
    listen 127.0.0.1:{port};
    location / {{ proxy_pass {upstream}; proxy_http_version 1.1; proxy_set_header Host $http_host; }}
  }}
}}
"""
LOCATION = "location / {{ proxy_pass {upstream}; proxy_http_version 1.1; proxy_set_header Host $http_host; }}"
#: As root, nginx would run its workers as a user that cannot write to the test's folder.
USER = "user root;" if os.geteuid() == 0 else ""


def caching_proxy(upstream: str, folder: Path) -> AbstractContextManager[str]:
    """A caching proxy for the duration of the `with`. Yields its address."""
    return _running(CONFIGURATION, upstream, folder)


def plain_proxy(upstream: str, folder: Path) -> AbstractContextManager[str]:
    """A proxy without a cache for the duration of the `with`. Yields its address."""
    return _running(PLAIN.replace(LOCATION, f"{LOCATION} large_client_header_buffers 4 32k;"), upstream, folder)


def documented_proxy(location: str, upstream: str, folder: Path) -> AbstractContextManager[str]:
    """A proxy with a `location` block from the documentation, which names a server at port 8080. Lines before
    that block belong to the `http` block."""
    braced = location.replace("{", "{{").replace("}", "}}").replace("http://127.0.0.1:8080", "{upstream}")
    shared, keyword, block = braced.replace("/var/cache/nginx", "{folder}").partition("location ")
    assert LOCATION in PLAIN and "{upstream}" in block
    text = PLAIN.replace(LOCATION, keyword + block).replace("  server {{", shared + "  server {{")
    return _running(text, upstream, folder)


def generated_proxy(generated: str, folder: Path) -> AbstractContextManager[str]:
    """A proxy with the output of `sharelite shards nginx --listen 127.0.0.1:8000`."""
    braced = (
        generated.replace("{", "{{").replace("}", "}}").replace("listen 127.0.0.1:8000;", "listen 127.0.0.1:{port};")
    )
    return _running(PLAIN.partition("  server {{")[0] + braced + "}}", "", folder)


@contextmanager
def _running(text: str, upstream: str, folder: Path) -> Iterator[str]:
    path = find_nginx()
    assert path, "no nginx: `make test` finds or installs one"
    folder.mkdir()
    port = free_port()
    configuration = folder / "nginx.conf"
    configuration.write_text(text.format(user=USER, folder=folder, port=port, upstream=upstream))
    process = subprocess.Popen([path, "-p", str(folder), "-c", str(configuration)], stdin=subprocess.DEVNULL)
    try:
        wait_for_port(port, process)
        yield f"http://127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait(TIMEOUT)


def wait_for_port(port: int, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline and process.poll() is None:
        try:
            socket.create_connection(("127.0.0.1", port), 1).close()
            return
        except OSError:
            time.sleep(0.02)
    raise AssertionError("nginx did not start")
