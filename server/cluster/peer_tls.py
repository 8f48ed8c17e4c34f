"""Mutual TLS 1.3 between nodes, with a certificate that is derived from the cluster key (SPEC K19).

Every node computes the same self-signed certificate and trusts no other, so there is nothing to distribute or renew.
TLS runs on memory buffers: the callers own the sockets, and limit those that have not authenticated yet.

Inside TLS, each message is prefixed with its length. The first message in each direction is a `PeerGreeting`.
"""

from __future__ import annotations

import secrets
import ssl
import tempfile
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from ..common.errors import ShareliteError, TooLarge
from ..processes.child_process import frame_message, split_messages
from .raft_port import Member

#: Maximum bytes of a message between Raft processes: a batch of entries or a manifest.
MAX_RAFT_FRAME = 4 << 20
#: Maximum bytes received before the other end is authenticated. A handshake takes 1 to 3 KiB.
MAX_HANDSHAKE_BYTES = 8 << 10
#: Bytes passed through OpenSSL at once. Its memory buffers never shrink.
_SLICE_BYTES = 64 << 10


class ConnectionRejected(ShareliteError):
    """The other end cannot be authenticated or breaks the protocol. `why` is logged and not sent to it."""

    code = "connection_rejected"

    def __init__(self, why: str) -> None:
        self.why = why

    def __str__(self) -> str:
        return f"connection closed: {self.why}"


class PeerGreeting(msgspec.Struct, frozen=True):
    """Who is speaking, and the id of the member that it expects at the other end."""

    sender: Member
    receiver: str


class PeerCredentials:
    """This node's identity and TLS settings. Each `purpose` has its own certificate; `limit` is the maximum size of a
    received message in bytes."""

    def __init__(
        self, key: bytes, cluster: str, me: Member, purpose: str = "raft", limit: int = MAX_RAFT_FRAME
    ) -> None:
        self.me = me
        self.limit = limit
        self.client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server.num_tickets = 0
        seed = HKDF(SHA256(), 32, None, f"sharelite {purpose} {cluster}".encode()).derive(key)
        _trust_only(Ed25519PrivateKey.from_private_bytes(seed), self.client, self.server)


class PeerSession:
    """One end of a connection, without I/O. The connecting end names the id of the member that it `expects`.

    Until `peer` is set, send what `handshake_bytes` returns: at the start and after each call of `receive`.
    """

    def __init__(self, credentials: PeerCredentials, expects: str | None = None) -> None:
        self._credentials = credentials
        self._expects = expects
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        context = credentials.server if expects is None else credentials.client
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=expects is None)
        self._is_encrypted = False
        self._unauthenticated_bytes = 0
        self._plain = bytearray()
        self.peer: Member | None = None
        if expects is not None:
            self._advance()

    def handshake_bytes(self) -> bytes:
        return self._outgoing.read()

    def seal(self, message: bytes) -> bytes:
        """The bytes to send for a message."""
        plain = memoryview(frame_message(message))
        sealed = []
        for start in range(0, len(plain), _SLICE_BYTES):
            self._tls.write(plain[start : start + _SLICE_BYTES])
            sealed.append(self._outgoing.read())
        return b"".join(sealed)

    def receive(self, data: bytes) -> list[bytes]:
        """Process received bytes, and return the messages that they complete. Raises ConnectionRejected."""
        if self.peer is None:
            self._unauthenticated_bytes += len(data)
            if self._unauthenticated_bytes > MAX_HANDSHAKE_BYTES:
                raise ConnectionRejected("the handshake is too long")
        try:
            for start in range(0, len(data), _SLICE_BYTES):
                self._incoming.write(data[start : start + _SLICE_BYTES])
                self._advance()
            messages = list(split_messages(self._plain, self._credentials.limit))
            if messages and self.peer is None:
                self._accept(msgspec.msgpack.decode(messages.pop(0), type=PeerGreeting))
        except ssl.SSLCertVerificationError:
            raise ConnectionRejected("the other end has another cluster key, or belongs to another cluster") from None
        except (ssl.SSLError, TooLarge, msgspec.DecodeError) as error:
            raise ConnectionRejected(str(error)) from None
        return messages

    def _advance(self) -> None:
        with suppress(ssl.SSLWantReadError):
            if not self._is_encrypted:
                self._tls.do_handshake()
                self._is_encrypted = True
                if self._expects is not None:
                    self._greet(self._expects)
            while self._incoming.pending:  # a read takes one whole record, of at most 16 KiB
                if not (record := self._tls.read(_SLICE_BYTES)):
                    raise ConnectionRejected("the other end has closed the session")
                self._plain += record

    def _greet(self, receiver: str) -> None:
        self._tls.write(frame_message(msgspec.msgpack.encode(PeerGreeting(self._credentials.me, receiver))))

    def _accept(self, greeting: PeerGreeting) -> None:
        me = self._credentials.me
        sender = greeting.sender
        if greeting.receiver != me.id or sender.node == me.node:
            raise ConnectionRejected(f"{sender.id} expected {greeting.receiver} at this address, but this is {me.id}")
        if self._expects is None:
            self._greet(sender.id)
        elif sender.id != self._expects:
            raise ConnectionRejected(f"another node answers at the address of {self._expects}")
        self.peer = sender


def _trust_only(key: Ed25519PrivateKey, *contexts: ssl.SSLContext) -> None:
    """Make the contexts present a certificate for this key, and require the same one from the other end."""
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "Sharelite node")])
    # Valid at any time, so that a wrong clock cannot split the cluster (RFC 5280 section 4.1.2.5).
    builder = x509.CertificateBuilder(
        issuer_name=name,
        subject_name=name,
        public_key=key.public_key(),
        serial_number=1,
        not_valid_before=datetime(1950, 1, 1, tzinfo=UTC),
        not_valid_after=datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC),
    )
    certificate = builder.sign(key, None).public_bytes(Encoding.PEM)
    # `ssl` loads keys only from files. The password stays in memory, so the file reveals nothing.
    password = secrets.token_hex().encode()
    encrypted_key = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(password))
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "node.pem")
        file.write_bytes(certificate + encrypted_key)
        for context in contexts:
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            context.check_hostname = False
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_cert_chain(file, password=password)
            context.load_verify_locations(cadata=certificate.decode())
