"""Waits for the sockets of the Raft process."""

from __future__ import annotations

import selectors
from collections.abc import Callable

#: An error or the end of a connection also counts as one of these events.
READ = selectors.EVENT_READ
WRITE = selectors.EVENT_WRITE


class Poller:
    """Replaces PySyncObj's poller, which raises KeyError on Windows if a callback closes another ready socket."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()

    def subscribe(self, descriptor: int, callback: Callable[[int, int], None], events: int) -> None:
        """Call `callback(descriptor, events)` when the socket is ready. Replaces an earlier subscription."""
        self.unsubscribe(descriptor)
        self._selector.register(descriptor, events, callback)

    def unsubscribe(self, descriptor: int) -> None:
        if descriptor in self._selector.get_map():
            self._selector.unregister(descriptor)

    def poll(self, seconds: float) -> None:
        for key, events in self._selector.select(seconds):
            # If an earlier callback has changed the subscription, the next poll reports the events that still apply.
            if self._selector.get_map().get(key.fd) is key:
                key.data(key.fd, events)
