"""Decides which updates of a shared text are valid, and in which order they apply (SPEC Y6, Z1).

pycrdt 0.14 loses letters if it gets updates out of order. client-js/src/text/structure.ts has the same rules.
"""

from __future__ import annotations

import heapq
from bisect import bisect_right
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from typing import Literal, NamedTuple

from ...sync.text.yjs_update import (
    BINARY,
    COLLECTED,
    DELETED,
    FORMAT,
    MAX_DEPTH,
    STRING,
    TYPE,
    VALUES,
    XML_ELEMENT,
    XML_TEXT,
    ItemId,
    YjsItem,
    YjsUpdate,
)

#: `other`: outside of the text. Editors keep data of their own in other roots.
Holds = Literal["blocks", "nodes", "characters", "attribute", "other"]
ALLOWED: Mapping[Holds, set[tuple[int, int | None]]] = {
    "blocks": {(TYPE, XML_ELEMENT)},
    "nodes": {(TYPE, XML_ELEMENT), (TYPE, XML_TEXT)},
    "characters": {(STRING, None), (FORMAT, None)},
    "attribute": {(VALUES, None), (BINARY, None)},
}


class ItemList(NamedTuple):
    """The children of a type, or the values of one of its keys."""

    parent: ItemId | str
    key: str | None
    holds: Holds
    depth: int


class PlacedItem(NamedTuple):
    """`within` is None if the item, or a type around it, was deleted and discarded."""

    item: YjsItem
    within: ItemList | None


class TextStructure:
    """The items of a text, without their content. `invalid`: the ids of the updates that were rejected."""

    def __init__(self, is_rich: bool, on_read: Callable[[str], None]) -> None:
        """`on_read` gets the id of each update before it is parsed, which takes most of the time."""
        self._on_read = on_read
        self.invalid: list[str] = []
        self._roots: Mapping[str, Holds] = {"default": "blocks"} if is_rich else {"text": "characters"}
        self._items: defaultdict[int, list[PlacedItem]] = defaultdict(list)
        #: A heap for each author: the clock that an update waits for, its id, and what else it needs.
        self._waiting: defaultdict[int, list[tuple[int, str, YjsUpdate, dict[int, int]]]] = defaultdict(list)

    def add(self, rows: Mapping[str, bytes]) -> dict[str, YjsUpdate]:
        """Return the updates that apply now, in order. The others are invalid, or wait for one that they build on."""
        candidates: deque[tuple[str, YjsUpdate, dict[int, int]]] = deque()
        for id, data in rows.items():
            self._on_read(id)
            try:
                update = YjsUpdate(data)
                candidates.append((id, update, update.needs()))
            except ValueError:
                self.invalid.append(id)
        applied = {}
        while candidates:
            id, update, needs = candidates.popleft()
            if self._must_wait(id, update, needs):
                continue
            try:
                self._add_update(update)
            except ValueError:
                self.invalid.append(id)
                continue
            applied[id] = update
            for author in update.items:
                waiting = self._waiting[author]
                while waiting and waiting[0][0] <= self._clock(author):
                    candidates.append(heapq.heappop(waiting)[1:])
        return applied

    def _must_wait(self, id: str, update: YjsUpdate, needs: dict[int, int]) -> bool:
        while needs:
            author, clock = needs.popitem()
            if clock > self._clock(author):
                heapq.heappush(self._waiting[author], (clock, id, update, needs))
                return True
        return False

    def _clock(self, author: int) -> int:
        items = self._items[author]
        return items[-1].item.end if items else 0

    def _add_update(self, update: YjsUpdate) -> None:
        """Add all items, or none and raise ValueError."""
        counts = {author: len(self._items[author]) for author in update.items}
        queues = {author: deque(items) for author, items in update.items.items()}
        try:
            for author, queue in queues.items():
                while queue:
                    self._add_next(author, queues)
        except ValueError:
            for author, count in counts.items():
                del self._items[author][count:]
            raise
        for author, count in counts.items():
            update.orphans += [item for item, within in self._items[author][count:] if within is None]

    def _add_next(self, author: int, queues: Mapping[int, deque[YjsItem]]) -> None:
        """Add the next item of an author, after the items of others that it refers to."""
        stack = {author: queues[author].popleft()}
        while stack:
            author, item = stack.popitem()
            missing = next((id.author for id in item.references if id.clock >= self._clock(id.author)), None)
            if missing is None:
                self._add_item(item)
            elif missing == author or missing in stack:
                raise ValueError("items refer to each other")
            else:
                stack[author] = item
                stack[missing] = queues[missing].popleft()

    def _add_item(self, item: YjsItem) -> None:
        known = self._clock(item.author)
        if item.end <= known:
            return
        lists = {self._find(id).within for id in (item.left, item.right) if id} or {self._list_of(item)}
        if item.clock < known:  # the rest of the item follows its known part
            lists.add(self._find(ItemId(item.author, known - 1)).within)
        within = None if None in lists else lists.pop()
        if within is not None:
            if lists or within.depth > MAX_DEPTH:
                raise ValueError("an item is in two places, or nested too deeply")
            if item.kind != DELETED and within.holds != "other" and (item.kind, item.type) not in ALLOWED[within.holds]:
                raise ValueError("editors cannot show this content here")
        self._items[item.author].append(PlacedItem(item, within))

    def _list_of(self, item: YjsItem) -> ItemList | None:
        """The list of an item that has no neighbours."""
        if item.parent is None:
            return None
        if isinstance(item.parent, str):
            holds = self._roots.get(item.parent, "other")
            depth = 1
        else:
            parent, outer = self._find(item.parent)
            if outer is None or parent.kind in (COLLECTED, DELETED):
                return None
            if parent.kind != TYPE:
                raise ValueError("the parent of an item is not a type")
            holds = "other" if outer.holds == "other" else "characters" if parent.type == XML_TEXT else "nodes"
            depth = outer.depth + 1
        return ItemList(item.parent, item.key, holds if item.key is None or holds == "other" else "attribute", depth)

    def _find(self, id: ItemId) -> PlacedItem:
        items = self._items[id.author]
        return items[bisect_right(items, id.clock, key=lambda placed: placed.item.end)]
