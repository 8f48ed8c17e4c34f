"""Pairs the delete and the insert by which a commit describes a row that has moved to another list."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ...common.model import Change, Key, Moves

#: The key that each moved row had before its mutation, by table and present key.
FormerKeys = Mapping[tuple[str, Key], Key]


def find_moves(changes: Sequence[Change], former_keys: FormerKeys) -> Moves:
    """Return `Commit.moves`. It leaves out rows that the mutation has also inserted, deleted or replaced."""
    if not former_keys:
        return ()
    first: dict[tuple[str, Key], int] = {}
    last: dict[tuple[str, Key], int] = {}
    for index, change in enumerate(changes):
        if change.op != "u":
            first.setdefault((change.table, change.key), index)
            last[change.table, change.key] = index

    def has_net_change(op: str, name: tuple[str, Key]) -> bool:
        return name in first and changes[first[name]].op == changes[last[name]].op == op

    moves: dict[int, int] = {}
    for (table, key), former in former_keys.items():
        if has_net_change("d", (table, former)) and has_net_change("i", (table, key)):
            moves.setdefault(first[table, former], last[table, key])  # a new row can take the key and leave it too
    return tuple(moves.items())


def former_keys_of(changes: Sequence[Change], moves: Moves) -> FormerKeys:
    """Reverse `find_moves`."""
    return {(changes[insert].table, changes[insert].key): changes[delete].key for delete, insert in moves}
