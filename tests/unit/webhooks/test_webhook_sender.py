"""Requests to hostile receivers, and the addresses that they may have (SPEC F8)."""

from __future__ import annotations

import asyncio
import socket
import ssl
import threading
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from sharelite.common.errors import BadRequest
from sharelite.config import Limits
from sharelite.webhooks.webhook_addresses import AllowedAddresses
from sharelite.webhooks.webhook_registry import WebhookRecord
from sharelite.webhooks.webhook_sender import DeliveryResult, WebhookSender
from tests.support.webhook_receiver import QUICK, Behaviour, WebhookReceiver, webhook_receiver

PRIVATE = """0.0.0.0 10.0.0.1 100.100.100.200 127.0.0.2 168.63.129.16 169.254.169.254 172.16.0.1 192.0.0.192 192.168.1.1
    224.0.0.1 255.255.255.255 :: ::1 ::7f00:1 ::ffff:10.0.0.1 64:ff9b::a00:1 64:ff9b:1::1 2001::1 2002:a00:1::
    fd00:ec2::254 fe80::1%eth0 fec0::1 ff0e::1""".split()


def send(receiver: WebhookReceiver, *urls: str, seconds: float = 60) -> list[DeliveryResult]:
    async def send_all() -> list[DeliveryResult]:
        sender = WebhookSender(replace(QUICK, timeout_seconds=seconds), Limits())
        try:
            webhooks = [WebhookRecord("", "", url, receiver.secret, "", 0, "") for url in urls]
            return [await sender.send(webhook, "msg_1", '{"text":"港"}') for webhook in webhooks]
        finally:
            sender.close()

    receiver.secret = "whsec_c2VjcmV0"
    return asyncio.run(send_all())


def test_only_public_addresses_and_the_operators_networks_are_allowed() -> None:  # F8
    allowed = AllowedAddresses(["10.1.0.0/16"])
    assert [address for address in PRIVATE if address in allowed] == []
    assert all(
        each in allowed for each in ("10.1.2.3", "::ffff:10.1.2.3", "8.8.8.8", "2606:4700::1", "64:ff9b::808:808")
    )


@pytest.mark.parametrize(
    "url",
    ["", "a.example", "http://", "http://a b/", "http://a/\r\nx:", "http://u:p@a/", "http://a:99999", "http://[::1]/"],
)
def test_invalid_urls_are_refused(url: str) -> None:
    with pytest.raises(BadRequest, match="^url: "):
        AllowedAddresses([]).check_url(url)


def test_a_request_goes_to_the_address_that_was_checked(monkeypatch: pytest.MonkeyPatch) -> None:  # F8
    answers = [["127.0.0.2", "127.0.0.1"], ["127.0.0.2"]]

    def resolve(host: str, *_: Any, **__: Any) -> list[Any]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, 0)) for address in answers.pop(0)]

    with webhook_receiver() as receiver:
        monkeypatch.setattr(socket, "getaddrinfo", resolve)
        monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
        url = f"http://rebinding.example:{receiver.port}"
        first, second = send(receiver, url, url)
    assert first.ok and "no public address" in str(second.problem)
    assert [attempt.host for attempt in receiver.attempts] == [url.removeprefix("http://")]


def test_hanging_name_servers_of_a_workspace_delay_no_other(monkeypatch: pytest.MonkeyPatch) -> None:  # F7
    proceed = threading.Event()

    def resolve(host: str, *_: Any, **__: Any) -> list[Any]:
        if host != "acme.example":
            proceed.wait(60)
        return []

    async def scenario(sender: WebhookSender) -> None:
        def post(workspace: str, host: str) -> asyncio.Task[DeliveryResult]:
            webhook = WebhookRecord("", workspace, f"http://{host}.example", "", "", 0, "")
            return asyncio.create_task(sender.send(webhook, "msg_1", "{}"))

        hanging = [post("evil", host) for host in ("a", "b", "c", "acme")]
        assert "no public address" in str((await post("acme", "acme")).problem)
        assert not any(each.done() for each in hanging)
        proceed.set()
        await asyncio.gather(*hanging)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr("sharelite.webhooks.webhook_sender.RESOLVER_THREADS", 2)
    with closing(WebhookSender(QUICK, Limits())) as sender:
        asyncio.run(scenario(sender))


@pytest.mark.parametrize(
    ("behaviour", "status"),
    [
        pytest.param(b"", None, id="closed"),
        pytest.param(b"HTTP/1.1 200 OK\r\n" + b"x: y\r\n" * 20_000 + b"\r\n", None, id="long headers"),
        pytest.param(b"HTTP/1.1 100 Go\r\n\r\n" * 4_000 + b"HTTP/1.1 200 OK\r\n\r\n", None, id="interim responses"),
        pytest.param(b"HTTP/1.1 200 OK\r\ncontent-length: 1000000000000\r\n\r\n", 200, id="endless body"),
    ],
)
def test_only_the_beginning_of_a_response_is_read(behaviour: Behaviour, status: int | None) -> None:
    with webhook_receiver() as receiver:
        receiver.default = behaviour
        (result,) = send(receiver, receiver.url)
    assert (result.ok, result.status) == (status == 200, status)


def test_a_request_has_a_time_limit() -> None:
    with webhook_receiver() as receiver:
        receiver.default = "hang"
        (result,) = send(receiver, receiver.url, seconds=0.2)
    assert "no response within 0.2 s" in str(result.problem)


def test_the_certificate_must_be_for_the_host_in_the_url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=localhost")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (tmp_path / "tls.pem").write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(pem) + private)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "tls.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "tls.pem"))

    with webhook_receiver(tls) as receiver:
        named, other = send(receiver, f"https://localhost:{receiver.port}", f"https://127.0.0.1:{receiver.port}")

    assert named.ok and "is not trusted" in str(other.problem)


def test_retry_after_is_a_limited_number_of_seconds_or_a_date() -> None:  # F10
    seconds = {
        b"7": 7,
        b"9" * 5000: 3600,
        b"Fri, 31 Dec 1999 23:59:59 GMT": 0,
        b"Thu, 31 Dec 2099 23:59:59 GMT": 3600,
        b"Thu, 31 Dec 99999 23:59:59 GMT": None,
        b"nan": None,
        b"-1": None,
    }
    with webhook_receiver() as receiver:
        receiver.script.extend(b"HTTP/1.1 503 Busy\r\nRetry-After: %s\r\n\r\n" % header for header in seconds)
        results = send(receiver, *[receiver.url] * len(seconds))
    assert [result.retry_after for result in results] == list(seconds.values())
