"""A client connection as a state machine: hello, responses, resets, presence, limits. No socket, no clock."""

from __future__ import annotations

import json
from typing import Any

import pytest
from msgspec import Raw

from sharelite.common.errors import CursorGone, MutationOutcomeUnknown, NotFound, OutOfOrder, Unavailable
from sharelite.common.model import BUILT_IN_ROLES, EncodedCommit, GrantedRole, MutationId, Outcome, Rejection
from sharelite.config import Limits
from sharelite.sync.mutations.write_rights import FORBIDDEN
from sharelite.sync.scopes.client_rights import ClientRights
from sharelite.sync.sessions.changefeed import Changefeed
from sharelite.sync.sessions.client_session import ClientSession
from sharelite.sync.sessions.presence import MAX_DEPARTED, PresenceFeed
from sharelite.sync.sessions.session_actions import (
    AdmitMutation,
    Authenticate,
    CloseSession,
    Greeting,
    ReadLog,
    RefuseMutation,
    SessionRights,
    WakeSessions,
    WholeFeed,
)

ADA = "a" * 32
BOB = "b" * 32
EPOCH = "e" * 32
ADA_EDITS = {"user": "ada", "role": "editor", "can_edit": True}


def commit(version: int, id: list[Any] | None = None) -> EncodedCommit:
    return EncodedCommit(version, json.dumps({"v": version, "id": id, "changes": []}).encode())


def rights(user: str, role: str, readable: str | None = None) -> SessionRights:
    """`readable`: stands for the digest of a role that hides something."""
    return SessionRights(GrantedRole(role), role != "reader", ClientRights(user, role, readable=readable))


class Room:
    """A project with a feed and other clients, and the messages of its sessions."""

    def __init__(self, versions: int = 3, **limits: Any) -> None:
        self.limits = Limits(**limits)
        self.feed = Changefeed(0)
        self.audience = PresenceFeed(self.limits)
        self.commit(versions)

    def commit(self, count: int = 1, id: list[Any] | None = None) -> None:
        self.feed.announce([commit(self.feed.version + n, id) for n in range(1, count + 1)])

    def join(
        self, client: str = ADA, role: str = "editor", expires: float | None = None, **hello: Any
    ) -> ClientSession:
        session = ClientSession(self.limits, 0.0)
        assert isinstance(send(session, "hello", protocol=1, client=client, **hello), Authenticate)
        self.greet(session, role, expires)
        return session

    def greet(self, session: ClientSession, role: str = "editor", expires: float | None = None) -> None:
        user = "ada" if session.client == ADA else "bob"
        self.greet_with(session, rights(user, role, None if role in BUILT_IN_ROLES else role), expires)

    def greet_with(self, session: ClientSession, granted: SessionRights, expires: float | None = None) -> None:
        feed = WholeFeed(self.feed)
        self.audience.enter(session)
        session.greet(
            Greeting("p", EPOCH, Raw(b"{}"), "hash", self.feed, lambda _: feed, self.audience, granted, expires)
        )


def send(session: ClientSession, type: str, now: float = 1.0, **members: Any) -> Any:
    return session.receive(json.dumps({"type": type, **members}, separators=(",", ":")), now)


def push(session: ClientSession, counter: int = 1, now: float = 1.0) -> AdmitMutation:
    action = send(session, "push", now, id=[ADA, counter], changes=[["i", "t", [1], {}]])
    assert isinstance(action, AdmitMutation)
    return action


def received(session: ClientSession) -> list[dict[str, Any]]:
    """All pending messages of the session; a close appears as its code."""
    out: list[dict[str, Any]] = []
    while (item := session.take()) is not None:
        if isinstance(item, CloseSession):
            return [*out, {"type": "close", "code": item.code}]
        assert isinstance(item, str)
        out.append(json.loads(item))
    return out


def kinds(messages: list[dict[str, Any]]) -> list[str]:
    return [message["type"] for message in messages]


def goodbye(session: ClientSession) -> tuple[str, int]:
    last, close = received(session)[-2:]
    assert (last["type"], close["type"]) == ("goodbye", "close")
    return last["code"], close["code"]


def test_a_client_receives_welcome_and_the_missed_commits() -> None:  # F1
    welcome, commits = received(Room(3).join(cursor=1, epoch=EPOCH))
    assert (welcome["type"], welcome["version"], welcome["epoch"]) == ("welcome", 3, EPOCH)
    assert (welcome["user"], welcome["role"], welcome["client"]) == ("ada", "editor", ADA)
    assert [each["v"] for each in commits["commits"]] == [2, 3]


def test_a_client_without_a_cursor_receives_only_new_commits() -> None:  # F1
    room = Room(3)
    session = room.join()
    assert kinds(received(session)) == ["welcome"]
    room.commit()
    assert [each["v"] for each in received(session)[0]["commits"]] == [4]


def test_hello_must_arrive_within_ten_seconds() -> None:  # W5
    session = ClientSession(Limits(), 100.0)
    session.tick(109.9)
    assert session.take() is None
    session.tick(110.1)
    assert goodbye(session) == ("no_hello", 1008)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("garbage", ("bad_request", 1008)),
        ("[]", ("bad_request", 1008)),
        ("[" * 100_000, ("bad_request", 1008)),
        ('{"type":"nonsense"}', ("bad_request", 1008)),
        ('{"type":"ping"}', ("bad_request", 1008)),
        ('{"type":"push","id":["' + ADA + '",1],"changes":[]}', ("bad_request", 1008)),
        ('{"type":"hello","protocol":1,"client":"short"}', ("bad_request", 1008)),
        ('{"type":"hello","protocol":1,"client":"' + "A" * 32 + '"}', ("bad_request", 1008)),
        ('{"type":"hello","protocol":1,"client":"' + ADA + '","cursor":"1"}', ("bad_request", 1008)),
        ('{"type":"hello","protocol":2,"client":"' + ADA + '"}', ("protocol", 1008)),
        ('"' + "x" * 1024 * 1024 + '"', ("too_large", 1009)),
    ],
)
def test_a_first_message_other_than_hello_ends_the_session(text: str, code: tuple[str, int]) -> None:  # W5
    session = ClientSession(Limits(), 0.0)
    assert session.receive(text, 1.0) is None
    assert goodbye(session) == code


def test_messages_after_goodbye_are_ignored() -> None:  # W5
    session = Room().join()
    session.receive("garbage", 1.0)
    assert send(session, "push", id=[ADA, 1], changes=[]) is None
    assert kinds(received(session))[-2:] == ["goodbye", "close"]
    assert send(session, "ping") is None


def test_a_reset_does_not_revive_a_session_after_its_goodbye() -> None:  # P9
    session = Room().join()
    session.goodbye(NotFound("project", "p"))
    session.reset(CursorGone("a read of the log has ended only now"))
    assert send(session, "push", id=[ADA, 1], changes=[]) is None


def test_binary_messages_are_rejected() -> None:  # W5
    session = Room().join()
    session.receive_bytes()
    assert goodbye(session) == ("not_text", 1003)


def test_hello_twice_is_rejected() -> None:  # W5
    session = Room().join()
    send(session, "hello", protocol=1, client=ADA)
    assert goodbye(session)[0] == "bad_request"


@pytest.mark.parametrize("hello", [{"cursor": 9}, {"cursor": -1}, {"cursor": 1, "epoch": "f" * 32}])
def test_a_cursor_ahead_or_of_another_epoch_is_reset(hello: dict[str, Any]) -> None:  # F2
    assert kinds(received(Room(3).join(**hello))) == ["welcome", "reset"]


def test_a_cursor_older_than_memory_is_served_from_the_log() -> None:  # F1
    room = Room(3)
    room.feed = Changefeed(3)
    session = room.join(cursor=1)
    assert json.loads(str(session.take()))["type"] == "welcome"
    assert session.take() == ReadLog(1)
    session.receive_log([commit(2), commit(3)])
    assert [each["v"] for each in received(session)[0]["commits"]] == [2, 3]
    assert session.cursor == 3


def test_a_socket_can_send_hello_again_after_a_reset() -> None:  # F2
    room = Room(3)
    session = room.join(cursor=9)
    received(session)
    assert isinstance(send(session, "hello", protocol=1, client=ADA, cursor=2), Authenticate)
    room.greet(session)
    assert kinds(received(session)) == ["welcome", "commits"]


def test_the_client_gets_its_own_commit_as_response() -> None:  # W1
    room = Room(3)
    session = room.join(cursor=3)
    admit = push(session)
    room.commit(id=[ADA, 1])
    session.answer(admit.id, admit.seen, Outcome("committed", 4))
    messages = received(session)
    assert kinds(messages) == ["welcome", "commits"]
    assert messages[1]["commits"][0]["id"] == [ADA, 1]
    assert session.in_flight == 0


def test_a_commit_already_sent_in_the_feed_gets_no_second_response() -> None:  # W1
    room = Room(3)
    session = room.join(cursor=3)
    admit = push(session)
    room.commit(id=[ADA, 1])
    assert kinds(received(session)) == ["welcome", "commits"]
    session.answer(admit.id, admit.seen, Outcome("committed", 4))
    assert received(session) == []


def test_a_repeated_push_behind_the_cursor_is_answered_with_its_version() -> None:  # W1
    session = Room(3).join(cursor=3)
    admit = push(session)
    session.answer(admit.id, admit.seen, Outcome("committed", 2))
    assert received(session)[1] == {"type": "committed", "id": [ADA, 1], "version": 2}


def test_a_rejection_follows_the_commits_that_caused_it() -> None:  # W2
    room = Room(3)
    session = room.join(cursor=3)
    admit = push(session)
    room.commit(2)
    session.answer(admit.id, admit.seen, Outcome("rejected", 5, Rejection("conflict", "no")))
    welcome, commits, rejected = received(session)
    assert [each["v"] for each in commits["commits"]] == [4, 5]
    assert (rejected["type"], rejected["code"], rejected["version"]) == ("rejected", "conflict", 5)


@pytest.mark.parametrize(
    ("problem", "seconds"), [(OutOfOrder(1, 3), 0), (MutationOutcomeUnknown(), 0), (Unavailable("full"), 1)]
)
def test_an_unprocessed_push_is_reported_for_resending(problem: Any, seconds: float) -> None:  # W1
    session = Room().join()
    admit = push(session)
    session.answer(admit.id, admit.seen, problem)
    message = received(session)[1]
    assert (message["code"], message.get("retry_after")) == (problem.code, seconds)
    assert session.state == "live"


def test_unanswered_pushes_are_answered_after_a_reset() -> None:  # W1
    room = Room(3)
    session = room.join(cursor=3)
    before = push(session, 1)
    during = push(session, 2)
    received(session)
    room.commit(id=[ADA, 1])
    session.answer(before.id, before.seen, Outcome("committed", 4))
    room.feed.announce([EncodedCommit(5, b'{"v":5,"pad":"' + b"x" * 9_000_000 + b'"}')])
    assert isinstance(session.take(), ReadLog)
    session.receive_log([EncodedCommit(4, b'{"pad":"' + b"x" * 9_000_000 + b'"}')])
    session.answer(during.id, during.seen, Outcome("rejected", 5, Rejection("invalid", "no")))
    reset, committed, rejected = received(session)
    assert (reset["type"], committed["type"], rejected["type"]) == ("reset", "committed", "rejected")
    assert (committed["id"], rejected["id"]) == ([ADA, 1], [ADA, 2])


def test_a_push_completed_after_a_reset_is_answered_as_committed() -> None:  # W1
    room = Room(3)
    session = room.join(cursor=3)
    admit = push(session)
    room.commit(2)
    session.reset(CursorGone("test"))
    send(session, "hello", protocol=1, client=ADA, cursor=5)
    room.greet(session)
    session.answer(admit.id, admit.seen, Outcome("committed", 4))
    assert received(session)[-1] == {"type": "committed", "id": [ADA, 1], "version": 4}


def test_answers_that_a_client_does_not_read_are_limited() -> None:  # W9
    session = Room(in_flight=3).join(role="reader")
    for counter in (1, 2, 3):
        assert not session.is_full
        refuse = send(session, "push", id=[ADA, counter], changes=[])
        session.answer(refuse.id, refuse.seen, Outcome("rejected", 3, FORBIDDEN))
    assert session.is_full
    received(session)
    assert not session.is_full


def test_a_push_of_a_reader_is_rejected_without_passing_it_to_the_project() -> None:  # P3
    session = Room().join(role="reader")
    received(session)
    assert send(session, "push", id=[ADA, 1], changes="not even decoded") == RefuseMutation(MutationId(ADA, 1), 3)


def test_only_an_owner_pushes_without_stored_triggers() -> None:  # P3
    for role, rejected in (("owner", False), ("editor", True)):
        action = send(Room().join(role=role), "push", id=[ADA, 1], changes=[], triggers=False)
        assert (action.mutation.rejection is not None) == rejected


def test_a_push_without_an_id_ends_the_session() -> None:  # W1
    session = Room().join()
    assert send(session, "push", changes=[]) is None
    assert goodbye(session)[0] == "bad_request"


def test_members_of_a_push_can_have_any_order() -> None:  # W1
    session = Room().join()
    text = json.dumps({"id": [ADA, 1], "changes": [], "type": "push"})
    action = session.receive(text, 1.0)
    assert isinstance(action, AdmitMutation) and action.id == MutationId(ADA, 1)


def test_too_many_unanswered_pushes_pause_reading() -> None:  # W9
    session = Room(in_flight=2).join()
    first = push(session, 1)
    assert not session.is_full
    push(session, 2)
    assert session.is_full
    session.answer(first.id, first.seen, Outcome("no_op", 3))
    received(session)
    assert not session.is_full


def test_pushes_above_the_rate_are_rejected_and_a_flood_ends_the_session() -> None:  # W9
    session = Room(messages=10, messages_burst=3).join()
    for counter in (1, 2, 3):
        push(session, counter)
    assert send(session, "push", id=[ADA, 4], changes=[]) is None
    assert received(session)[-1]["code"] == "rate_limited"
    push(session, 4, now=2.0)
    for counter in range(5, 20):
        send(session, "push", 2.0, id=[ADA, counter], changes=[])
    assert goodbye(session) == ("rate_limited", 1013)


def test_pushes_are_not_counted_among_the_other_messages() -> None:  # W9
    session = Room(signals_burst=5).join()
    for counter in range(1, 50):
        text = json.dumps({"id": [ADA, counter], "changes": [], "type": "push"})
        assert isinstance(session.receive(text, 1.0), AdmitMutation)


def test_a_flood_of_other_messages_ends_the_session() -> None:  # W9
    session = Room(signals_burst=5).join()
    for _ in range(20):
        send(session, "ping")
    assert goodbye(session) == ("rate_limited", 1013)


def test_a_ping_is_answered() -> None:
    session = Room().join()
    send(session, "ping")
    assert kinds(received(session)) == ["welcome", "pong"]


def test_other_clients_receive_only_the_newest_presence() -> None:  # W3
    room = Room()
    ada = room.join(ADA)
    bob = room.join(BOB)
    received(ada), received(bob)
    for x in range(5):
        assert isinstance(send(ada, "presence", state={"x": x}), WakeSessions)
    assert received(ada) == []
    assert received(bob) == [{"type": "presence", "peers": {ADA: {"x": 4}}, "users": {ADA: ADA_EDITS}}]
    assert received(bob) == []


def test_clients_receive_presence_and_departures() -> None:  # W3
    room = Room()
    ada = room.join(ADA)
    send(ada, "presence", state=[1, None, {"__proto__": "é"}])
    bob = room.join(BOB)
    assert received(bob)[-1]["peers"] == {ADA: [1, None, {"__proto__": "é"}]}
    assert room.audience.leave(ada)
    assert received(bob) == [{"type": "presence", "peers": {ADA: None}, "users": {}}]
    assert kinds(received(room.join("c" * 32))) == ["welcome"]


def test_a_client_receives_all_presence_again_after_a_reset() -> None:  # W3
    room = Room(3)
    ada = room.join()
    bob = room.join(BOB)
    send(ada, "presence", state=1)
    received(bob)
    bob.reset(CursorGone("test"))
    send(bob, "hello", protocol=1, client=BOB)
    room.greet(bob)
    assert received(bob)[-1]["peers"] == {ADA: 1}


def test_clients_that_left_are_forgotten_even_if_another_one_stays_in_reset() -> None:  # W3
    room = Room(3)
    assert room.join(cursor=99).state == "reset"
    for number in range(200):
        guest = room.join(f"{number:032x}")
        send(guest, "presence", state=number)
        room.audience.leave(guest)
    bob = room.join(BOB)
    bob.presence_stamp = 1
    assert len(received(bob)[-1]["peers"]) <= MAX_DEPARTED


def test_closing_the_older_socket_of_a_client_keeps_its_presence() -> None:  # W3
    room = Room()
    older = room.join(ADA)
    bob = room.join(BOB)
    newer = room.join(ADA)
    send(newer, "presence", state=1)
    received(bob)
    assert not room.audience.leave(older)
    assert received(bob) == []


def test_departed_clients_are_forgotten_after_all_were_notified() -> None:  # W3
    room = Room()
    bob = room.join(BOB)
    for number in range(300):
        guest = room.join(f"{number:032x}")
        send(guest, "presence", state=number)
        received(bob)
        room.audience.leave(guest)
    assert len(room.audience._updates) < 130


def test_a_signal_is_delivered_but_not_stored() -> None:  # W3
    room = Room()
    ada = room.join(ADA)
    bob = room.join(BOB)
    received(ada), received(bob)
    assert isinstance(send(ada, "signal", topic="look", data={"at": [1, 2]}), WakeSessions)
    assert received(bob) == [{"type": "signal", "from": ADA, "by": ADA_EDITS, "topic": "look", "data": {"at": [1, 2]}}]
    assert received(ada) == []
    assert kinds(received(room.join("c" * 32))) == ["welcome"]


def test_the_server_sets_the_sender_of_a_message() -> None:  # W4
    room = Room()
    ada = room.join(ADA, role="reader")
    bob = room.join(BOB)
    received(bob)
    forged: dict[str, Any] = {
        "from": BOB,
        "by": {"user": "bob", "role": "owner"},
        "users": {ADA: {"user": "bob", "role": "owner"}},
    }
    send(ada, "signal", topic="look", data=1, **forged)
    send(ada, "presence", state=2, **forged)
    presence, signal = received(bob)
    assert (signal["from"], signal["by"]) == (ADA, {"user": "ada", "role": "reader", "can_edit": False})
    assert presence["users"] == {ADA: {"user": "ada", "role": "reader", "can_edit": False}}
    ada.set_rights(rights("ada", "editor"))
    assert received(bob)[0]["users"] == {ADA: ADA_EDITS}


def test_content_goes_only_to_those_who_read_everything_or_the_same() -> None:  # P36
    room = Room()
    roles = ("guest", "guest", "contractor", "reader")
    sender, *others = [room.join(f"{number:032x}", role) for number, role in enumerate(roles)]
    send(sender, "presence", state="draft")
    send(sender, "signal", topic="look")
    seen = [received(other)[1:] for other in others]
    assert [kinds(each) for each in seen] == [["presence", "signal"], ["presence"], ["presence", "signal"]]
    assert [each[0]["peers"][sender.client] for each in seen] == ["draft", {}, "draft"]
    send(sender, "presence", state="more")
    assert [len(received(other)) for other in others] == [1, 0, 1]


def test_what_a_client_has_read_with_a_wider_role_is_not_passed_on_under_a_narrower_one() -> None:  # P36
    room = Room()
    ada = room.join(ADA)
    guest = room.join(BOB, "guest")
    send(ada, "presence", state="secret")
    ada.set_rights(rights("ada", "guest", "guest"))
    send(ada, "signal", topic="secret")
    send(ada, "hello", protocol=1, client=ADA)
    room.greet(ada, "guest")
    (presence,) = received(guest)[1:]
    assert (presence["peers"], presence["users"][ADA]["role"]) == ({ADA: {}}, "guest")


def test_a_session_that_is_reset_gets_neither_signals_nor_commits_that_were_on_their_way() -> None:  # P35, P36
    room = Room(3)
    room.feed = Changefeed(3)
    ada = room.join(ADA)
    bob = room.join(BOB, cursor=1)
    assert (type(bob.take()), bob.take()) == (str, ReadLog(1))
    send(ada, "signal", topic="before")
    bob.set_rights(rights("bob", "guest", "guest"))
    send(ada, "signal", topic="after")
    bob.receive_log([commit(2), commit(3)])
    assert kinds(received(bob)) == ["rights", "reset"]


def test_a_commit_from_before_another_selection_is_still_answered() -> None:  # W1
    room = Room(3)
    session = room.join(cursor=3)
    admit = push(session)
    room.commit(id=[ADA, 1])
    session.answer(admit.id, admit.seen, Outcome("committed", 4))
    assert isinstance(send(session, "hello", protocol=1, client=ADA, cursor=4, only={"t": False}), Authenticate)
    room.greet(session)
    assert kinds(received(session)) == ["welcome", "welcome", "committed"]


def test_readers_share_a_rate_limit_that_does_not_affect_editors() -> None:  # W11
    room = Room(reader_presence_bytes=100)
    bob = room.join(BOB)
    received(bob)
    readers = [room.join(f"{number:032x}", role="reader") for number in range(20)]
    for reader in readers:
        send(reader, "signal", topic="t", data="x" * 97)
    assert len(received(bob)) == 4  # a burst of 4 s
    send(room.join(ADA), "signal", topic="t", data="x" * 97)
    assert len(received(bob)) == 1


def test_a_limited_number_of_readers_is_shown() -> None:  # W11
    room = Room(visible_readers=2)
    bob = room.join(BOB)
    received(bob)
    readers = [room.join(f"{number:032x}", role="reader") for number in range(3)]
    is_shown = [isinstance(send(reader, "presence", state=1), WakeSessions) for reader in readers]
    assert (is_shown, len(received(bob)[0]["peers"])) == ([True, True, False], 2)
    assert readers[2].tick(2.0) is None
    room.audience.leave(readers[0])
    assert isinstance(readers[2].tick(3.0), WakeSessions)
    assert received(bob)[0]["peers"] == {readers[0].client: None, readers[2].client: 1}


def test_signals_to_a_slow_client_are_bounded() -> None:  # W3
    room = Room(signals_burst=10_000)
    ada = room.join(ADA)
    bob = room.join(BOB)
    for number in range(1000):
        send(ada, "signal", topic="n", data=number)
    assert [message["data"] for message in received(bob)[1:]] == list(range(744, 1000))


def test_large_signals_count_as_several_in_the_queue_and_in_the_rate_limit() -> None:  # W3
    room = Room()
    ada = room.join(ADA)
    bob = room.join(BOB)
    for number in range(30):
        send(ada, "signal", topic=str(number), data="x" * 250_000)
    assert [int(message["topic"]) for message in received(bob)[1:]] == list(range(8, 24))
    assert goodbye(ada)[0] == "rate_limited"


@pytest.mark.parametrize(
    ("type", "members"),
    [
        ("presence", {"state": "x" * 5000}),
        ("signal", {"topic": "t", "data": "x" * 20_000}),
        ("signal", {"topic": "t" * 20_000}),
    ],
)
def test_presence_and_signals_are_limited_in_size(type: str, members: dict[str, Any]) -> None:  # W3
    session = Room(signal=10_000).join()
    send(session, type, **members)
    assert goodbye(session) == ("too_large", 1009)


def test_relayed_messages_are_valid_json() -> None:  # W3
    session = Room().join()
    session.receive('{"type":"presence","state":"\\ud800"}', 1.0)
    assert goodbye(session)[0] == "bad_request"


def test_an_expired_token_ends_the_session_and_a_renewed_one_keeps_it() -> None:  # P8
    session = Room().join(expires=100.0)
    assert send(session, "auth", token="new") == Authenticate("new", after_hello=False)
    received(session)
    session.renew(rights("ada", "reader"), 200.0)
    assert received(session) == [{"type": "rights", "user": "ada", "role": "reader"}]
    session.tick(150.0)
    assert session.state == "live"
    assert isinstance(send(session, "push", id=[ADA, 1], changes=[]), RefuseMutation)
    session.tick(200.1)
    assert goodbye(session) == ("unauthenticated", 1008)


def test_a_token_of_another_user_does_not_renew() -> None:  # P8
    session = Room().join(expires=100.0)
    session.renew(rights("mallory", "owner"), None)
    assert goodbye(session) == ("forbidden", 1008)


def test_shutdown_tells_the_client_when_to_reconnect() -> None:  # W5
    session = Room().join()
    session.shut_down(2.5)
    message, close = received(session)[-2:]
    assert (message["code"], message["retry_after"], close["code"]) == ("restart", 2.5, 1012)


def test_a_second_hello_cannot_change_the_user() -> None:  # P12
    room = Room(3)
    session = room.join(cursor=9)
    received(session)
    send(session, "hello", protocol=1, client=ADA, cursor=2)
    room.greet_with(session, rights("eve", "owner"))
    assert goodbye(session) == ("forbidden", 1008) and (session.user, session.sender.role) == ("ada", "editor")


def test_a_slow_handshake_does_not_time_out_after_hello() -> None:
    room = Room(3)
    session = ClientSession(Limits(), 0.0)
    send(session, "hello", protocol=1, client=ADA)
    session.tick(60.0)
    room.greet(session)
    assert kinds(received(session)) == ["welcome"]


def test_a_client_disconnected_during_the_handshake_gets_no_welcome() -> None:  # W5
    room = Room(3)
    session = ClientSession(Limits(), 0.0)
    send(session, "hello", protocol=1, client=ADA)
    session.shut_down(2.0)
    room.greet(session)
    assert goodbye(session) == ("restart", 1012) and session.state == "closed"
