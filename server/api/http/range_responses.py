"""What the responses for snapshots and assets share: immutable files that are sent in pieces, or as byte ranges."""

from __future__ import annotations

import asyncio
from typing import Protocol

from starlette.responses import Response
from starlette.types import Receive, Send

from ...storage.snapshots.byte_ranges import RangeResponse
from . import error_responses

#: Proxies that compress everything (nginx with `gzip_types *`) skip responses with an explicit encoding.
IDENTITY_ENCODING = (b"content-encoding", b"identity")
MAX_AGE = 31_536_000
#: Pieces that are sent before other connections get a turn. A fast client never makes us wait.
PIECES_PER_YIELD = 4
#: Clients that take longer than this to read a piece are disconnected.
PIECE_SECONDS = 60.0


class BodyPieces(Protocol):
    @property
    def more(self) -> bool: ...

    async def next(self) -> bytes: ...


async def send_pieces(pieces: BodyPieces, piece: bytes, receive: Receive, send: Send) -> None:
    """Send `piece` and all following ones at the client's pace. Raises TimeoutError if the client does not read."""
    disconnected = asyncio.ensure_future(_wait_for_disconnect(receive))
    try:
        number = 0
        while not disconnected.done():
            number += 1
            async with asyncio.timeout(PIECE_SECONDS):
                await send({"type": "http.response.body", "body": piece, "more_body": pieces.more})
            if not pieces.more:
                return
            if number % PIECES_PER_YIELD == 0:
                await asyncio.sleep(0)
            piece = await pieces.next()
    finally:
        disconnected.cancel()


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


def range_error(response: RangeResponse, size: int, tag: str) -> Response:
    """The response with the status 412 or 416. `tag`: the ETag without quotes."""
    if response.status == 412:
        rejection = error_responses.plain("precondition_failed", f"this file has the ETag {tag}")
    else:
        rejection = error_responses.plain(
            "range_not_satisfiable", f"the file has {size:,} bytes; request one range within it, such as bytes=0-4095"
        )
        rejection.headers["content-range"] = f"bytes */{size}"
    rejection.headers["etag"] = f'"{tag}"'
    return rejection
