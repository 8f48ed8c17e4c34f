"""Settings of a server, and the limits that protect clients from each other."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

KIB = 1024
MIB = 1024 * 1024


class Limits(Struct, frozen=True):
    """Limits for clients: sizes in bytes, rates per second, times in seconds.

    The `welcome` message tells clients those that they need.
    """

    #: One websocket message.
    frame: int = MIB
    #: One message of an editor. They are decoded on the event loop, so larger pushes go through `POST .../mutations`.
    push: int = 256 * KIB
    #: One mutation, encoded.
    mutation: int = 32 * MIB
    #: Any other request body.
    body: int = 8 * MIB
    #: Imports: size of a file, size of one uploaded part, and unfinished imports per user.
    file: int = 4 * 1024 * MIB
    piece: int = 8 * MIB
    imports: int = 16
    #: Time to receive a request body, plus one second per 100 KiB received.
    body_seconds: float = 30.0
    #: Request line and headers.
    header: int = 32 * KIB
    #: Unanswered pushes per socket. Beyond this, the server stops reading from it.
    in_flight: int = 256
    #: Messages per socket: sustained rate and burst.
    messages: int = 5_000
    messages_burst: int = 20_000
    #: HTTP requests, per user (per address without a token): sustained rate and burst.
    requests: int = 1_000
    requests_burst: int = 5_000
    #: HTTP requests in progress, including live events, per user (per address without a token).
    open_requests: int = 2_000
    signals: int = 100
    signals_burst: int = 200
    signal: int = 16 * KIB
    presence: int = 4 * KIB
    #: Presence and signals of all users without edit rights in one project: bytes per second in total, and how many of
    #: these users are shown.
    reader_presence_bytes: int = 64 * KIB
    visible_readers: int = 100
    #: Time until `hello` must arrive.
    hello_seconds: float = 10.0
    #: Seconds after which a client that does not read is disconnected. It can resume from its cursor.
    slow_seconds: float = 30.0
    #: Sockets per project, and per user (per address without a token) in total.
    sockets: int = 5_000
    sockets_per_user: int = 2_000
    #: Processes that run SQL from clients, with at most 640 MiB of memory each.
    sql_processes: int = 8
    #: Memory for request bodies, writes in progress and unread responses. One client or project gets half of it.
    transit_memory: int = 1024 * MIB
    #: Temporary files for rows that clients have not read yet. One project gets half of it.
    transit_disk: int = 8 * 1024 * MIB
    #: Memory for the contracts of open projects, counting only what each needs beyond its first 500 properties.
    contract_memory: int = 2048 * MIB
    #: Members and links of one project.
    members: int = 1_000
    links: int = 100
    #: Commits in one page of the log.
    commits: int = 1_000
    #: Projects open at once, with about nine files each. Beyond this, the least recently used one is closed.
    open_projects: int = 1_000
    #: Close projects that have been idle for this long.
    idle_seconds: float = 300.0


class SnapshotPolicy(Struct, frozen=True):
    """When projects are snapshotted automatically, and how long old snapshots are kept."""

    #: Take a snapshot after this long without a commit.
    quiet_seconds: float = 10.0
    #: The least pause before the next snapshot, if one has failed or was out of date when it was complete.
    min_interval_seconds: float = 60.0
    #: If commits never pause, take one when the newest snapshot has been out of date for this long.
    max_lag_seconds: float = 300.0
    #: Delete a snapshot that was never read this long after its successor appeared.
    keep_unread_seconds: float = 3600.0
    #: Delete any other replaced snapshot this long after it was last read.
    keep_read_seconds: float = 86_400.0
    #: Beyond this number, the oldest snapshots that are not being read are deleted first.
    max_snapshots: int = 1_000
    #: How often unreferenced chunks are deleted.
    sweep_seconds: float = 3600.0


class BackupPolicy(Struct, frozen=True):
    """When projects are backed up, and how long backups are kept.

    The newest snapshot always stays. Older ones are thinned out: one per ten minutes for an hour, one per hour for a
    day, then one per day. Logs are kept forever, except those of deleted projects and replaced logs.
    """

    #: Back up a project after this long without a commit.
    quiet_seconds: float = 3.0
    #: If commits never pause, back it up when a change has waited this long.
    max_lag_seconds: float = 60.0
    #: Delete older snapshots, deleted projects and replaced logs after this many days.
    days: float = 30.0
    max_snapshots: int = 200
    #: After this many days without use, keep only the log of a backed-up project on this server. None: keep everything.
    idle_days: float | None = None
    #: Keep unreferenced objects at least this long, for restores that are still reading them.
    grace_seconds: float = 86_400.0
    #: How often unreferenced objects are deleted.
    sweep_seconds: float = 90_000.0


class WebhookPolicy(Struct, frozen=True):
    """Where webhooks may send their events, when they send them, and how much is kept for them."""

    #: Networks that receivers may be in besides the public internet, such as `10.1.0.0/16` or `127.0.0.1`.
    networks: tuple[str, ...] = ()
    per_workspace: int = 10
    #: Send `project.changed` after this long without a commit, or when a commit has waited for `max_lag_seconds`.
    quiet_seconds: float = 2.0
    max_lag_seconds: float = 10.0
    #: Time for one request, from resolving the host to the status of the response.
    timeout_seconds: float = 10.0
    #: The pause before a retry doubles from a second up to this.
    max_backoff_seconds: float = 600.0
    #: Events that wait for one webhook. Beyond this, the oldest are dropped.
    max_pending: int = 10_000


class Settings(Struct, frozen=True):
    """Settings of one server.

    `hosts`: accepted values of the Host header (None: any). `origins`: additional web origins that browsers may call
    from. `personal_workspaces`: every user owns a workspace of their own.
    """

    data: Path
    contracts: Path | None = None
    origins: frozenset[str] = frozenset()
    hosts: frozenset[str] | None = None
    personal_workspaces: bool = False
    limits: Limits = Limits()
    snapshots: SnapshotPolicy = SnapshotPolicy()
    #: Where backups go (`storage/object_store.py`). None: no backups.
    backup: str | None = None
    backup_policy: BackupPolicy = BackupPolicy()
    webhooks: WebhookPolicy = WebhookPolicy()
    #: Sent to clients at shutdown, so that they do not all reconnect at once.
    retry_after: float = 2.0


#: Host names of a server that is reachable only from this machine. Any other name is a DNS rebinding attack.
LOOPBACK_HOSTS = frozenset({"localhost", "127.0.0.1", "[::1]"})
