"""How commands send changes to a server."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from sharelite.cli import remote_server
from sharelite.cli.remote_server import RemoteServer, ServerError

REFUSED = b'{"error": {"code": "unauthenticated", "message": "a valid token is required", "errors": []}}'


class ProxyWithLimit(BaseHTTPRequestHandler):
    """Answers like nginx if the body exceeds its limit."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(413)
        self.end_headers()
        self.wfile.write(b"<html>413 Request Entity Too Large</html>")


class RequiresToken(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(401)
        self.end_headers()
        self.wfile.write(REFUSED)


class LosesTheFirstAnswer(BaseHTTPRequestHandler):
    answers = 0

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        type(self).answers += 1
        if self.answers > 1:
            self.send_response(401)
            self.send_header("content-length", str(len(REFUSED)))
            self.end_headers()
            self.wfile.write(REFUSED)
        self.close_connection = True


@pytest.fixture
def url(request: pytest.FixtureRequest) -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), request.param) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("url", [LosesTheFirstAnswer], indirect=True)
def test_a_lost_answer_is_reported_even_if_the_next_request_is_refused(
    url: str, monkeypatch: pytest.MonkeyPatch
) -> None:  # J5
    monkeypatch.setattr(remote_server, "RETRY_SECONDS", 0)
    with RemoteServer(url, None) as server, pytest.raises(ServerError, match="may have been written. a valid token"):
        server.push("plan", {"changes": []})


@pytest.mark.parametrize("url", [RequiresToken], indirect=True)
@pytest.mark.parametrize("token", [None, "wrong"])
def test_a_user_without_a_token_learns_how_to_give_one(url: str, token: str | None) -> None:
    with RemoteServer(url, token) as server, pytest.raises(ServerError, match="a valid token is required") as refusal:
        server.request("GET", "/v1/shards")
    assert ("SHARELITE_TOKEN" in refusal.value.message) == (token is None)


@pytest.mark.parametrize("url", [ProxyWithLimit], indirect=True)
def test_the_limit_of_a_proxy_is_explained(url: str) -> None:
    with RemoteServer(url, None) as server:
        with pytest.raises(ServerError, match="raise its limit"):
            server.push("plan", {"changes": []})
        with pytest.raises(ServerError, match="raise its limit"):
            server.sql("plan", "SELECT 1")
