"""Interactive transactions of SQL websockets on a follower: they run on the leader (SPEC Q21)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

import msgspec

from ...errors import MutationOutcomeUnknown, NotProcessed, ShareliteError, Unavailable
from ...replication.forwarded_requests import FROM_WEBSOCKET, JSON, forward_to_leader
from ...sql.sql_requests import Mode
from ...sql.transaction_lease import LeaseExpired

if TYPE_CHECKING:
    from ...auth import Identity
    from ...replication.cluster_node import ClusterNode

#: Time limit for a rollback on the leader. Afterwards the transaction times out there.
ROLLBACK_SECONDS = 5.0
HEADERS = (JSON, (FROM_WEBSOCKET.encode(), b"1"))
LEADER_LOST = "the cluster lost its leader, which rolled the transaction back"


class RemoteRejection(ShareliteError):
    """An error response of the leader."""

    def __init__(self, body: bytes) -> None:
        self.response: dict[str, Any] = msgspec.json.decode(body)
        self.code = str(self.response["error"]["code"])
        self.message = str(self.response["error"]["message"])


class LeaderClient:
    """The leader of the cluster, as the interface for one project. Responses are JSON."""

    def __init__(self, node: ClusterNode, project: str) -> None:
        self._node = node
        self._project = project

    async def request(
        self, identity: Identity, method: str, path: str, body: bytes = b"", wait_until_visible: bool = False
    ) -> bytes:
        """Send a request on behalf of a user. `path` is relative to the project. `wait_until_visible`: wait until this
        node has applied the result. Raises RemoteRejection, NotLeading (nothing happened), MutationOutcomeUnknown,
        ForwardedError."""
        address = f"/v1/projects/{self._project}{path}"
        index, status, _, response = await forward_to_leader(
            self._node, identity, method, address, body, headers=HEADERS
        )
        if status >= 400:
            raise RemoteRejection(response)
        if wait_until_visible:
            await self._node.wait_until_visible(self._project, index)
        return response

    async def define(self, identity: Identity, body: bytes) -> bytes:
        """Run statements that change tables."""
        return await self.request(identity, "POST", "/sql", body, wait_until_visible=True)

    async def commit(self, identity: Identity, transaction: str, id: Any, tag: str | None) -> bytes:
        """Commit a transaction, or return its outcome if it is gone. `transaction` comes from the client and may be any
        text."""
        body = msgspec.json.encode({"id": id, "tag": tag})
        return await self.request(
            identity, "POST", f"/transactions/{quote(transaction, safe='')}/commit", body, wait_until_visible=True
        )


class RemoteTransaction:
    """One transaction on the leader."""

    def __init__(self, leader: LeaderClient, id: str) -> None:
        self._leader = leader
        self.id = id
        #: The reason why it has ended.
        self.ended: LeaseExpired | None = None

    @classmethod
    async def begin(cls, leader: LeaderClient, identity: Identity, mode: Mode) -> tuple[RemoteTransaction, bytes]:
        """Returns the transaction and the leader's response. Raises as `LeaderClient.request`, but not
        MutationOutcomeUnknown: if the transaction has begun and was lost, the leader rolls it back. Cancelling the
        caller rolls it back, too."""

        async def begin_on_leader() -> tuple[RemoteTransaction, bytes]:
            response = await leader.request(identity, "POST", "/transactions", msgspec.json.encode({"mode": mode}))
            return cls(leader, msgspec.json.decode(response)["transaction"]), response

        beginning = asyncio.ensure_future(begin_on_leader())
        try:
            return await asyncio.shield(beginning)
        except MutationOutcomeUnknown:
            raise Unavailable("the cluster lost its leader; begin the transaction again") from None
        except asyncio.CancelledError:
            with suppress(ShareliteError):
                transaction, _ = await beginning
                await transaction.rollback(identity)
            raise

    async def run(self, identity: Identity, body: bytes) -> bytes:
        """Run statements. Raises RemoteRejection, LeaseExpired."""
        if self.ended is not None:
            raise self.ended
        try:
            return await self._leader.request(identity, "POST", f"/transactions/{self.id}/sql", body)
        except RemoteRejection as rejection:
            if rejection.response.get("transaction") == "gone" or rejection.code == LeaseExpired.code:
                self.ended = LeaseExpired(LEADER_LOST)
                rejection.response["transaction"] = "gone"
            raise
        except NotProcessed:
            self.ended = LeaseExpired(LEADER_LOST)
            raise self.ended from None

    async def commit(self, identity: Identity, id: Any, tag: str | None) -> bytes:
        """Commit and end the transaction. Raises as `LeaderClient.request`."""
        self.ended = LeaseExpired("it has already been committed or rejected")
        return await self._leader.commit(identity, self.id, id, tag)

    async def rollback(self, identity: Identity) -> None:
        """Roll back the transaction if it has not ended. If the leader is unreachable, it times out there."""
        if self.ended is None:
            self.ended = LeaseExpired("it was rolled back")
            with suppress(NotProcessed, RemoteRejection, TimeoutError):
                async with asyncio.timeout(ROLLBACK_SECONDS):
                    await self._leader.request(identity, "DELETE", f"/transactions/{self.id}")
