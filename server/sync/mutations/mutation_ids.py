"""Mutation ids: a mutation has one effect and one answer, however often it is sent (SPEC M3, M4, M5, M6)."""

from __future__ import annotations

from collections import OrderedDict

from ...common.errors import OutOfOrder, Rejected, Unavailable
from ...common.model import Mutation, MutationId, Outcome
from ..log.project_log import ProjectLog

#: Clients whose counters are cached. Larger than a batch, so that no entry is evicted while its batch runs.
MAX_CLIENTS = 10_000


class MutationIds:
    """Accepts the mutations of each client in counter order. Worker thread only."""

    def __init__(self, log: ProjectLog) -> None:
        self._log = log
        self._clients: OrderedDict[str, tuple[str, int]] = OrderedDict()
        #: The users of connected clients that can edit. They own these client ids, even if the log does not have them
        #: yet. Other threads may change this.
        self.client_users: dict[str, str] = {}
        #: Body hashes of mutations accepted since the last batch was logged. The log does not have them yet.
        self._accepted: dict[MutationId, bytes] = {}

    def admit(self, mutation: Mutation) -> Outcome | None:
        """Accept a new mutation (returns None), or return the outcome of one that was already answered.

        If an older copy of the log was restored, a client may have answers that the log lacks. Its counters then
        continue after those.

        Raises OutOfOrder, which records nothing. Raises Rejected `foreign_client`, `id_reused` or `expired_id`, which
        apply to this request only; the id keeps its outcome.
        """
        id = mutation.id
        if id is None:
            return None
        user, counter = self._client(id.client, mutation.user)
        if user != mutation.user:
            raise Rejected("foreign_client", f"client {id.client} belongs to another user; create a new client id")
        expected = max(counter, mutation.acked) + 1
        if counter < id.counter <= expected:
            self._remember(id.client, (user, id.counter))
            self._accepted[id] = mutation.body_hash
            return None
        if id.counter > counter:
            raise OutOfOrder(expected, id.counter)
        stored = self._log.outcome(id)
        body_hash = self._accepted.get(id) if stored is None else stored.body_hash
        if body_hash is None:
            raise Rejected("expired_id", f"counter {id.counter} is too old: its outcome is no longer stored")
        if body_hash != mutation.body_hash:
            raise Rejected("id_reused", f"counter {id.counter} was already used for another mutation; use the next one")
        if stored is None:
            raise Unavailable("this mutation is being processed")
        return stored.outcome

    def mark_logged(self) -> None:
        """Call this when the batch has been logged."""
        self._accepted.clear()

    def clear_cache(self) -> None:
        """Call this when the batch was not logged: read everything from the log again."""
        self._clients.clear()
        self._accepted.clear()

    def _client(self, client: str, user: str) -> tuple[str, int]:
        known = self._clients.get(client) or self._log.client(client)
        if known is None:
            return self.client_users.get(client, user), 0
        self._remember(client, known)
        return known

    def _remember(self, client: str, state: tuple[str, int]) -> None:
        self._clients[client] = state
        self._clients.move_to_end(client)
        if len(self._clients) > MAX_CLIENTS:
            self._clients.popitem(last=False)
