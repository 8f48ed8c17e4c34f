"""A receiver of webhooks that verifies signatures with the package `standardwebhooks`, and misbehaves on request."""

from __future__ import annotations

import ssl
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Literal, NamedTuple

import httpx
from standardwebhooks.webhooks import Webhook

from sharelite.config import WebhookPolicy
from tests.support.waiting import wait_for

#: Reaches receivers on this machine, without pauses.
QUICK = WebhookPolicy(("127.0.0.1",), quiet_seconds=0, max_lag_seconds=0, timeout_seconds=60, max_backoff_seconds=0.05)
#: A status, no response until the receiver ends, or bytes to send instead of a response.
Behaviour = int | Literal["hang"] | bytes


class Attempt(NamedTuple):
    id: str
    event: dict[str, Any]
    behaviour: Behaviour
    path: str
    host: str


class WebhookReceiver:
    """Each request takes the next behaviour from `script`, or `default`. A redirect leads to `/elsewhere`."""

    def __init__(self) -> None:
        self.script: deque[Behaviour] = deque()
        self.default: Behaviour = 204
        self.attempts: list[Attempt] = []
        self.port = 0
        self.secret = ""
        #: The path of its webhook in the API.
        self.webhook = ""
        self.ended = threading.Event()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}/hooks?key=1"

    def subscribe(self, http: httpx.Client, workspace: str = "default", **body: Any) -> None:
        added = http.post(f"/v1/workspaces/{workspace}/webhooks", json={"url": self.url, **body})
        assert added.status_code == 201, added.text
        self.secret = added.json()["secret"]
        self.webhook = f"/v1/workspaces/{workspace}/webhooks/{added.json()['id']}"

    def state(self, http: httpx.Client) -> dict[str, Any]:
        path, _, id = self.webhook.rpartition("/")
        return next(dict(each["state"]) for each in http.get(path).json()["webhooks"] if each["id"] == id)

    def accepted(self, project: str) -> list[dict[str, Any]]:
        """Type and data of the accepted events of a project, each id once."""
        events = {each.id: each.event for each in list(self.attempts) if each.behaviour == 204}
        found = [{"type": each["type"], **each["data"]} for each in events.values()]
        return [each for each in found if each.get("project") == project]

    def wait_for(self, project: str, type: str, **data: Any) -> dict[str, Any]:
        wanted = {"type": type, **data}.items()
        return wait_for(lambda: next((each for each in self.accepted(project) if each.items() >= wanted), None), 60)


@contextmanager
def webhook_receiver(tls: ssl.SSLContext | None = None) -> Iterator[WebhookReceiver]:
    receiver = WebhookReceiver()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            event = Webhook(receiver.secret).verify(body, dict(self.headers))
            try:
                behaviour = receiver.script.popleft()
            except IndexError:
                behaviour = receiver.default
            receiver.attempts.append(
                Attempt(self.headers["webhook-id"], event, behaviour, self.path, self.headers["host"])
            )
            if behaviour == "hang":
                receiver.ended.wait()
                return
            if isinstance(behaviour, int):
                behaviour = b"HTTP/1.1 %d Status\r\nlocation: /elsewhere\r\n\r\n" % behaviour
            with suppress(OSError):  # the sender does not read all of a long response
                self.wfile.write(behaviour)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        receiver.port = server.server_port
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield receiver
        finally:
            receiver.ended.set()
            server.shutdown()
            thread.join()
