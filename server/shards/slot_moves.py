"""The messages with which an operator starts, watches and cancels moves. All of them go to the target of the move."""

from __future__ import annotations

from typing import ClassVar, Literal

from msgspec import Struct

from .shard_client import ShardMessage

#: waiting   another slot is being copied first
#: copying   the source still serves the slot; the move can be cancelled
#: pausing   the source gives up the slot, and the target fetches the rest
#: cleaning  the target serves the slot, and the source still has its files
MoveState = Literal["waiting", "copying", "pausing", "cleaning"]


class MoveProgress(Struct, frozen=True):
    """The unfinished slots, such as `40-7f`, that come from one shard and have the same state. The numbers are 0 until
    the copy begins. `problem` says why the last attempt failed; the target tries again by itself."""

    slots: str
    source: int
    target: int
    state: MoveState
    projects: int = 0
    projects_done: int = 0
    bytes: int = 0
    bytes_done: int = 0
    problem: str | None = None


class ReceiveSlots(ShardMessage[None], frozen=True):
    """Record that these slots, such as `("40", "41")`, are to move here from the shard `source`. A background job then
    moves them. Slots that are already here, or on their way from `source`, are skipped."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0

    slots: tuple[str, ...]
    source: int


class CancelMoves(ShardMessage[None], frozen=True):
    """Cancel the moves to this shard whose source has not given up the slot yet."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0


class FetchMoves(ShardMessage[list[MoveProgress]], frozen=True):
    """The unfinished moves to this shard."""

    needs_leader: ClassVar[bool] = True


class ClaimAllSlots(ShardMessage[None], frozen=True):
    """To shard 0 of a new deployment: own all slots. It does nothing if shard 0 has or had slots. It fails unless every
    other shard answers, and none has ever had one."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
