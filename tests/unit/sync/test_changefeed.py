"""The feed: cursors, shared frames, the bounded tail, parts and resets."""

import json

import pytest

from sharelite.common.errors import CursorGone
from sharelite.common.model import EncodedCommit
from sharelite.pipeline.replica_applier import Delivered
from sharelite.sync.sessions.changefeed import FRAME_BYTES, BehindTail, Changefeed, build_frame


def commit(version: int, size: int = 0) -> EncodedCommit:
    return EncodedCommit(version, json.dumps({"v": version, "changes": [], "pad": "x" * size}).encode())


def versions(text: str) -> list[int]:
    return [each["v"] for each in json.loads(text)["commits"]]


def feed_with(first: int, last: int, **limits: int) -> Changefeed:
    feed = Changefeed(first - 1, "", **limits)
    feed.announce([commit(version) for version in range(first, last + 1)])
    return feed


def test_a_subscriber_receives_all_commits_after_its_cursor_in_order() -> None:  # F1
    feed = feed_with(1, 5)
    frame = feed.frame(2)
    assert frame is not None
    assert versions(frame.texts[0]) == [3, 4, 5]
    assert frame.cursor == 5
    assert feed.frame(5) is None


def test_subscribers_at_one_cursor_share_one_encoded_text() -> None:
    feed = feed_with(1, 3)
    assert feed.frame(1) is feed.frame(1)


def test_a_new_commit_is_in_the_next_frame_of_an_old_cursor() -> None:  # F1
    feed = feed_with(1, 3)
    feed.frame(1)
    feed.announce([commit(4)])
    frame = feed.frame(1)
    assert frame is not None and frame.cursor == 4


def test_a_new_commit_wakes_waiting_subscribers() -> None:  # F1
    feed = Changefeed(0)
    woken = []
    stays = feed.subscribe(lambda: woken.append("stays"))
    leaves = feed.subscribe(lambda: woken.append("leaves"))
    leaves.close()
    feed.announce([commit(1)])
    assert woken == ["stays"]
    stays.close()


def test_a_cursor_ahead_of_the_project_is_reset() -> None:  # F2
    with pytest.raises(CursorGone, match="ahead"):
        feed_with(1, 3).frame(9)


def test_the_tail_is_bounded_by_count_and_by_bytes() -> None:  # F1
    by_count = feed_with(1, 10, tail_commits=3)
    with pytest.raises(BehindTail):
        by_count.frame(6)
    assert by_count.frame(7) is not None
    by_bytes = Changefeed(0, tail_bytes=1000)
    by_bytes.announce([commit(1, 600), commit(2, 600)])
    with pytest.raises(BehindTail):
        by_bytes.frame(0)


def test_a_commit_larger_than_the_tail_leaves_it_empty_and_is_read_from_the_log() -> None:  # F1
    feed = Changefeed(0, tail_bytes=1000)
    feed.announce([commit(1, 5000)])
    with pytest.raises(BehindTail):
        feed.frame(0)
    assert feed.frame(1) is None


def test_commits_that_a_node_did_not_keep_while_catching_up_are_read_from_the_log() -> None:  # F1
    feed = feed_with(1, 2)
    delivered = Delivered(max_bytes=2500)
    for version in range(3, 8):
        delivered.add([commit(version, 1000)])
    delivered.add([])
    feed.announce(delivered.commits, delivered.omitted)
    for cursor in range(5):
        with pytest.raises(BehindTail):
            feed.frame(cursor)
    frame = feed.frame(5)
    assert frame is not None and versions(frame.texts[0]) == [6, 7]


def test_a_frame_holds_no_more_than_its_limit() -> None:
    feed = Changefeed(0)
    feed.announce([commit(version, 200_000) for version in range(1, 6)])
    frame = feed.frame(0)
    assert frame is not None
    assert versions(frame.texts[0]) == [1, 2]
    assert len(frame.texts[0]) <= FRAME_BYTES
    assert frame.cursor == 2


def test_a_commit_above_the_frame_limit_comes_in_parts() -> None:  # F1
    pad = '"ä😀\\' * 200_000
    feed = Changefeed(0)
    large = EncodedCommit(1, json.dumps({"v": 1, "pad": pad}, ensure_ascii=False).encode())
    feed.announce([large])
    frame = feed.frame(0)
    assert frame is not None and frame.cursor == 1
    parts = [json.loads(text) for text in frame.texts]
    assert [(part["part"], part["of"]) for part in parts] == [(k, len(parts)) for k in range(1, len(parts) + 1)]
    assert "".join(part["data"] for part in parts).encode() == large.json
    assert max(len(text.encode()) for text in frame.texts) <= 1024 * 1024


def test_a_commit_above_eight_mebibytes_is_a_reset() -> None:  # F1
    with pytest.raises(CursorGone, match="too large"):
        build_frame([commit(1, 8 * 1024 * 1024)], 0)


def test_commits_from_the_log_make_the_same_frame_as_those_in_memory() -> None:  # F1
    feed = feed_with(1, 4)
    assert build_frame([commit(version) for version in range(2, 5)], 1) == feed.frame(1)


def test_commits_must_be_consecutive() -> None:  # F1
    with pytest.raises(AssertionError):
        feed_with(1, 2).announce([commit(4)])
