"""Parses one HTTP/1.1 message, and writes it again for the next hop. There is no I/O here.

The router writes the framing of each message itself, from what it has parsed. So a shard cannot find a second request
where the router saw one (RFC 9112 section 11.2).
"""

from __future__ import annotations

import re
from http import HTTPStatus

import httptools
import msgspec

from ..common.errors import ShareliteError
from ..config import KIB
from ..shards.router_trust import CLIENT_HEADER

#: RFC 9110 section 7.6.1. Trailers are dropped too.
HOP_BY_HOP = frozenset(
    b"connection keep-alive proxy-authenticate proxy-authorization proxy-connection te trailer transfer-encoding "
    b"upgrade".split()
)
STATUS_LINES = {status.value: f"HTTP/1.1 {status.value} {status.phrase}\r\n".encode() for status in HTTPStatus}
CHUNKED = b"transfer-encoding: chunked\r\n"
UPGRADE = b"connection: upgrade\r\nupgrade: websocket\r\n"
CLOSE = b"connection: close\r\n"
#: The router does not know the allowed origins. Its own responses have no secrets, so every page may read them.
OWN_HEADERS = (
    b"cache-control: no-store\r\nx-content-type-options: nosniff\r\n"
    b"access-control-allow-origin: *\r\naccess-control-expose-headers: retry-after\r\n"
)

PLAIN_HEAD = re.compile(
    rb"HTTP/1\.1 20[01] [^\r]*+\r\n(?:content-length: ([0-9]{1,9})\r\n|(?!%b)[a-z-]++: [^\r]*+\r\n)*\r\n"
    % b"|".join(name + b":" for name in sorted(HOP_BY_HOP))
)


class Refused(ShareliteError):
    """The router answers a request with an error."""

    def __init__(self, status: int, code: str, message: str) -> None:
        self.status = status
        self.code = code
        self.message = message


class _SecondMessage(Exception):
    """Stops the parser."""


class _Message:
    """The `on_` methods are the callbacks of httptools. They only collect."""

    #: Headers that are not passed on as they are, and those that the router reads as well.
    REMOVED: frozenset[bytes]
    NOTED: frozenset[bytes]
    _parser: httptools.HttpRequestParser | httptools.HttpResponseParser

    def __init__(self) -> None:
        self.noted: dict[bytes, bytes] = {}
        self.has_head = False
        self.is_complete = False
        #: Whether bytes follow that belong neither to this message nor to its websocket.
        self.has_surplus = False
        self.is_upgrade = False
        self.keeps_alive = False
        self._lines = bytearray()
        self._body: list[bytes] = []

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise _SecondMessage

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.has_head:
            return
        name = name.lower()
        if name in self.NOTED:
            self.noted[name] = self.noted[name] + b"," + value if name in self.noted else value
            if name in self.REMOVED:
                return
        self._lines += b"%b: %b\r\n" % (name, value)

    def on_body(self, body: bytes) -> None:
        self._body.append(body)

    def headers(self) -> bytes:
        """The lines for the next hop, without Transfer-Encoding."""
        lines = bytes(self._lines)
        if b"connection" in self.noted:
            named = {name.strip() for name in self.noted[b"connection"].lower().split(b",")} - HOP_BY_HOP
            if named := named - {b"close", b"content-length", b"host"}:
                return b"".join(line for line in lines.splitlines(True) if line.partition(b":")[0] not in named)
        return lines

    def take_body(self, as_chunks: bool) -> bytes:
        """What has arrived since the last call. Do not call it again once it has returned the end."""
        body = b"".join(self._body)
        self._body.clear()
        if not as_chunks:
            return body
        return (b"%x\r\n%b\r\n" % (len(body), body) if body else b"") + (b"0\r\n\r\n" if self.is_complete else b"")

    def close(self) -> None:
        """The parser and this object refer to each other, so they would wait for the garbage collector."""
        del self._parser


class ClientRequest(_Message):
    """After a websocket handshake, all further bytes count as its body."""

    REMOVED = HOP_BY_HOP | {CLIENT_HEADER, b"x-forwarded-for", b"x-forwarded-proto"}
    NOTED = REMOVED | {b"content-length", b"access-control-request-method"}
    _parser: httptools.HttpRequestParser

    def __init__(self, max_head_bytes: int) -> None:
        super().__init__()
        self.method = b""
        self.target = b""
        self.version = ""
        self.head_bytes = 0
        self._max_head_bytes = max_head_bytes
        #: Bytes since the last piece of the body. This also limits trailers and the extensions of chunks.
        self._overhead = 0
        self._parser = httptools.HttpRequestParser(self)

    def feed(self, data: bytes) -> None:
        """Raises Refused."""
        start = 0
        while start < len(data) and not self.has_surplus:
            if self.is_upgrade:
                self._body.append(data[start:])
                return
            piece = data[start : start + self._max_head_bytes - self._overhead]
            self._overhead += len(piece)
            if not self.has_head:
                self.head_bytes = self._overhead
            try:
                self._parser.feed_data(piece)
                start += len(piece)
            except httptools.HttpParserUpgrade as upgrade:
                self.is_upgrade = True
                start += upgrade.args[0]
            except httptools.HttpParserError:
                if not self.is_complete:
                    raise Refused(400, "bad_request", "the request is not HTTP") from None
                self.has_surplus = True
            if self._overhead >= self._max_head_bytes:
                if not self.is_complete:
                    raise Refused(431, "too_large", f"headers: at most {self._max_head_bytes / KIB:g} KiB")
                self.has_surplus = True

    def on_url(self, url: bytes) -> None:
        self.target += url

    def on_headers_complete(self) -> None:
        self.has_head = True
        self.method = self._parser.get_method()
        self.version = self._parser.get_http_version()
        self.keeps_alive = self.version == "1.1" and self._parser.should_keep_alive()
        self._overhead = 0

    def on_body(self, body: bytes) -> None:
        self._body.append(body)
        self._overhead = 0

    def on_message_complete(self) -> None:
        self.is_complete = True

    @property
    def is_chunked(self) -> bool:
        return b"transfer-encoding" in self.noted

    @property
    def is_preflight(self) -> bool:
        return self.method == b"OPTIONS" and b"access-control-request-method" in self.noted

    def head(self) -> bytes:
        """The head for a shard, without the empty line. Raises Refused."""
        if self.version not in ("1.1", "1.0") or not self.target.startswith(b"/") or b"#" in self.target:
            raise Refused(400, "bad_request", "expected HTTP/1.1 and a path that begins with a slash")
        framing = b""
        if self.is_chunked:
            if self.version != "1.1" or self.noted[b"transfer-encoding"].strip().lower() != b"chunked":
                raise Refused(400, "bad_request", "the only supported Transfer-Encoding is chunked, with HTTP/1.1")
            framing = CHUNKED
        if self.is_upgrade:
            if self.noted.get(b"upgrade", b"").strip().lower() != b"websocket":
                raise Refused(426, "bad_request", "connections can only be upgraded to websocket")
            if self.method != b"GET" or framing or self.noted.get(b"content-length", b"0") != b"0":
                raise Refused(400, "bad_request", "a websocket handshake must be a GET without a body")
            framing = UPGRADE
        return b"%b %b HTTP/1.1\r\n%b%b" % (self.method, self.target, self.headers(), framing)


class ShardResponse(_Message):
    """After the status 101, all further bytes count as its body."""

    REMOVED = HOP_BY_HOP
    NOTED = REMOVED | {b"content-length", b"content-type", b"retry-after"}
    _parser: httptools.HttpResponseParser

    def __init__(self, is_for_head: bool) -> None:
        super().__init__()
        self.status = 0
        #: Whether a `100 Continue` has arrived and is still to be passed on.
        self.has_continue = False
        self._is_for_head = is_for_head
        self._parser = httptools.HttpResponseParser(self)

    def feed(self, data: bytes) -> None:
        """Raises httptools.HttpParserError."""
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self.is_upgrade = True
            self._body.append(data[upgrade.args[0] :])

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        if self.status < 200 and self.status != 101:
            self.has_continue |= self.status == 100
            self.noted.clear()
            self._lines.clear()
        else:
            self.has_head = True
            self.is_complete = self._is_for_head
            self.keeps_alive = self._parser.should_keep_alive()

    def on_message_complete(self) -> None:
        self.is_complete = self.has_head

    @property
    def is_wrong_shard(self) -> bool:
        """The other 421, for a host name that is not allowed, is final and has no Retry-After."""
        return self.status == 421 and b"retry-after" in self.noted

    @property
    def has_known_length(self) -> bool:
        return b"content-length" in self.noted or self._is_for_head or self.status in (101, 204, 304)

    @property
    def ends_with_connection(self) -> bool:
        return not self.has_known_length and b"transfer-encoding" not in self.noted

    def head(self, more: bytes) -> bytes:
        line = STATUS_LINES.get(self.status) or b"HTTP/1.1 %d \r\n" % self.status
        return b"%b%b%b\r\n" % (line, self.headers(), more)


def is_plain_response(data: bytes) -> bool:
    """Whether this is one whole, successful response that needs no change. Most are, and not parsing them saves a third
    of the router's work."""
    head = PLAIN_HEAD.match(data)
    return head is not None and head[1] is not None and head.end() + int(head[1]) == len(data)


def own_response(request: ClientRequest, status: int, content: object, more: bytes) -> bytes:
    """A response of the router itself, with `content` as JSON."""
    body = msgspec.json.encode(content)
    head = b"content-type: application/json\r\ncontent-length: %d\r\n" % len(body)
    if status == 503:
        head += b"retry-after: 1\r\n"
    return b"".join(
        [STATUS_LINES[status], head, OWN_HEADERS, more, b"\r\n", b"" if request.method == b"HEAD" else body]
    )
