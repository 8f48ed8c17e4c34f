"""Sends one signed request to a receiver that may be hostile (https://www.standardwebhooks.com).

It uses h11 instead of an HTTP client, which would resolve the host again after its addresses were checked.
"""

from __future__ import annotations

import asyncio
import base64
import hmac
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from email.utils import mktime_tz, parsedate_tz
from functools import cache
from http import HTTPStatus

import certifi
import h11
from msgspec import Struct

from ..config import Limits, WebhookPolicy
from ..processes.budget import SharedThreads
from .webhook_addresses import NOT_ALLOWED, AllowedAddresses, Receiver
from .webhook_registry import SECRET_PREFIX, WebhookRecord

#: Bytes that are read to find the status. The body of a response is never read.
MAX_RESPONSE_BYTES = 64 * 1024
#: Addresses of one host that are tried.
MAX_ADDRESSES = 3
#: Look-ups cannot be cancelled, so they have threads of their own, which start on demand.
RESOLVER_THREADS = 256
MAX_RETRY_AFTER_SECONDS = 3600


class DeliveryResult(Struct, frozen=True, omit_defaults=True):
    """`status`: of the receiver's response, if there was one. `problem`: null if it has accepted the event.
    `retry_after`: the seconds that it has asked to wait."""

    ok: bool
    status: int | None
    problem: str | None
    retry_after: float | None = None


class AddressNotAllowed(Exception):
    """Also for a host that does not exist, so that tenants cannot find out the names in the operator's network."""


class WebhookSender:
    """Event loop's thread. Raises ValueError for an invalid network in the policy."""

    def __init__(self, policy: WebhookPolicy, limits: Limits) -> None:
        self.allowed = AllowedAddresses(policy.networks)
        self._seconds = policy.timeout_seconds
        self._resolver = ThreadPoolExecutor(RESOLVER_THREADS, "resolve")
        self._resolver_threads = SharedThreads(self._resolver, RESOLVER_THREADS, limits.workspace_share)
        self._tls_context = cache(_tls_context)
        #: By workspace and host, so that a name server that hangs takes one thread of the workspace.
        self._lookups: dict[tuple[str, str], asyncio.Future[list[str]]] = {}

    def close(self) -> None:
        self._resolver.shutdown(wait=False, cancel_futures=True)

    async def send(self, webhook: WebhookRecord, id: str, body: str) -> DeliveryResult:
        """Redirects are failures, as the specification recommends."""
        receiver = Receiver.parse(webhook.url)
        signature = signature_headers(webhook.secret, id, body)
        try:
            async with asyncio.timeout(self._seconds):
                addresses = await self._resolve(webhook.workspace, receiver.host)
                response = await self._post(receiver, addresses, signature, body.encode())
        except AddressNotAllowed:
            problem = f"{receiver.host} {NOT_ALLOWED}"
        except TimeoutError:
            problem = f"no response within {self._seconds:g} s; respond first, and do slow work afterwards"
        except ssl.SSLCertVerificationError as error:
            problem = f"the certificate of {receiver.host} is not trusted: {error.verify_message}"
        except OSError as error:
            problem = f"the connection to {receiver.authority} failed ({type(error).__name__})"
        except h11.RemoteProtocolError:
            problem = "the receiver sent no valid HTTP response, or its headers are too long"
        else:
            return _result(response)
        return DeliveryResult(False, None, problem)

    async def _post(
        self, receiver: Receiver, addresses: list[str], signature: dict[str, str], content: bytes
    ) -> h11.Response:
        headers = {
            "host": receiver.authority,
            "user-agent": "Sharelite",
            "content-type": "application/json",
            "content-length": str(len(content)),
            "connection": "close",
            **signature,
        }
        http = h11.Connection(h11.CLIENT, MAX_RESPONSE_BYTES)
        request = h11.Request(method="POST", target=receiver.target, headers=list(headers.items()))
        reader, writer = await self._connect(receiver, addresses)
        try:
            if writer.is_closing():  # uvloop would raise RuntimeError
                raise ConnectionResetError
            writer.write(http.send(request) + http.send(h11.Data(content)) + http.send(h11.EndOfMessage()))
            received = 0
            while not isinstance(event := http.next_event(), h11.Response):
                if event is h11.NEED_DATA and received < MAX_RESPONSE_BYTES:
                    data = await reader.read(4096)
                    received += len(data)
                    http.receive_data(data)
                    await asyncio.sleep(0)  # buffered data arrives without a pause
                elif not isinstance(event, h11.InformationalResponse):
                    raise h11.RemoteProtocolError("no final response")
            return event
        finally:
            writer.transport.abort()

    async def _connect(
        self, receiver: Receiver, addresses: list[str]
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        context = await asyncio.to_thread(self._tls_context) if receiver.is_secure else None
        name = receiver.host if receiver.is_secure else None
        *others, last = addresses[:MAX_ADDRESSES]
        for address in others:
            with suppress(OSError):  # including the timeout
                async with asyncio.timeout(self._seconds / MAX_ADDRESSES):
                    return await asyncio.open_connection(address, receiver.port, ssl=context, server_hostname=name)
        return await asyncio.open_connection(last, receiver.port, ssl=context, server_hostname=name)

    async def _resolve(self, workspace: str, host: str) -> list[str]:
        """The allowed addresses of a host. Raises AddressNotAllowed if there are none."""
        key = workspace, host
        if key not in self._lookups:
            threads = self._resolver_threads.of(workspace)
            self._lookups[key] = asyncio.get_running_loop().run_in_executor(threads, _addresses_of, host)
            self._lookups[key].add_done_callback(lambda _: self._lookups.pop(key))
        addresses = [address for address in await asyncio.shield(self._lookups[key]) if address in self.allowed]
        if not addresses:
            raise AddressNotAllowed
        return addresses


def signature_headers(secret: str, id: str, body: str) -> dict[str, str]:
    timestamp = str(int(time.time()))
    key = base64.b64decode(secret.removeprefix(SECRET_PREFIX))
    signature = base64.b64encode(hmac.digest(key, f"{id}.{timestamp}.{body}".encode(), "sha256")).decode()
    return {"webhook-id": id, "webhook-timestamp": timestamp, "webhook-signature": f"v1,{signature}"}


def _result(response: h11.Response) -> DeliveryResult:
    status = response.status_code
    if 200 <= status < 300:
        return DeliveryResult(True, status, None)
    if status == HTTPStatus.GONE:
        advice = "this disables the webhook until it accepts a test event"
    else:
        advice = "redirects are not followed, so use the final URL" if status // 100 == 3 else "expected 200 to 299"
    retry_after = _retry_after(dict(response.headers).get(b"retry-after", b"").decode("latin-1"))
    return DeliveryResult(False, status, f"the receiver responded with the status {status}; {advice}", retry_after)


def _retry_after(header: str) -> float | None:
    """Seconds or a date (RFC 9110 section 10.2.3); None for anything else."""
    if header.isdecimal():
        return min(float(header), MAX_RETRY_AFTER_SECONDS)
    with suppress(ValueError, OverflowError, IndexError):
        if (date := parsedate_tz(header)) is not None:
            return min(max(mktime_tz(date) - time.time(), 0), MAX_RETRY_AFTER_SECONDS)
    return None


def _addresses_of(host: str) -> list[str]:
    """Empty if the host is unknown. Blocks."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return []
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


def _tls_context() -> ssl.SSLContext:
    """Trusts the system's certificates, which `SSL_CERT_FILE` can replace, and certifi's: some systems have none."""
    context = ssl.create_default_context()
    context.load_verify_locations(certifi.where())
    return context
