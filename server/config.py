"""Settings of a server, and the limits that protect clients from each other."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

from msgspec import Struct
from msgspec.structs import replace

KIB = 1024
MIB = 1024 * KIB
GIB = 1024 * MIB


class Limits(Struct, frozen=True):
    """Limits for clients and workspaces: sizes in bytes, rates per second, times in seconds.

    `sharelite serve --list-limits` prints the descriptions. A client is a user, or an address if there is no token. The
    `welcome` message tells clients the limits that they need.
    """

    # The default quotas; None is unlimited. Like the next three limits, they do not apply to the workspace `default`.
    quota_projects: Annotated[int | None, "Projects of a workspace"] = 10_000
    quota_bytes: Annotated[int | None, "Rows, history and assets of a workspace"] = 10 * GIB
    quota_open_projects: Annotated[int | None, "Projects of a workspace in use on one node"] = 250
    quota_connections: Annotated[int | None, "Sockets and event streams of a workspace on one node"] = 5_000
    workspace_share: Annotated[float, "The part of each total that one workspace can use, up to 1"] = 0.75
    catalog_changes: Annotated[int | None, "New projects, titles, members and links of a workspace per second"] = 20
    catalog_changes_burst: Annotated[int, "The same in a burst"] = 2_000

    frame: Annotated[int, "One websocket message"] = MIB
    #: These are decoded on the event loop.
    push: Annotated[int, "One websocket message of an editor; larger mutations use HTTP"] = 256 * KIB
    mutation: Annotated[int, "One mutation, encoded"] = 32 * MIB
    body: Annotated[int, "Any other request body"] = 8 * MIB
    decoded_body: Annotated[int, "The memory of a JSON body after decoding"] = 384 * MIB
    csv_file: Annotated[int, "A CSV file that is added to a table"] = 8 * MIB
    file: Annotated[int, "A file to import"] = 4 * GIB
    piece: Annotated[int, "One uploaded part of such a file"] = 8 * MIB
    asset: Annotated[int, "One asset: a file or a folder that rows refer to"] = 64 * GIB
    project_assets: Annotated[int, "All assets of a project"] = 256 * GIB
    assets: Annotated[int, "Their number"] = 20_000
    asset_pieces: Annotated[int, "Pieces of assets that are received at once, with 4 MiB each"] = 16
    asset_pieces_per_user: Annotated[int, "The same for one client"] = 4
    asset_reserve: Annotated[int, "Free space on the data disk that assets and moves leave for commits"] = GIB
    asset_bucket_seconds: Annotated[float, "Time that the bucket of assets may be silent; it is tried twice"] = 10.0
    imports: Annotated[int, "Unfinished imports of a user"] = 16
    running_imports: Annotated[int, "Databases that are converted at once, and as many CSV files"] = 2
    exports: Annotated[int, "Open exports, each with a process and a copy"] = 32
    exports_per_user: Annotated[int, "Open exports of a client"] = 10
    running_exports: Annotated[int, "Exports that are computed at once; half for a client"] = 4
    running_old_versions: Annotated[int, "Old versions that are rebuilt at once, with up to 2 GiB each"] = 2
    queued_mutations: Annotated[int, "Mutations that wait in one project"] = 20_000
    queued_bytes: Annotated[int, "Their size"] = 256 * MIB
    scope_file: Annotated[int, "The file with a part of a project; a page cannot open more than 1 GiB"] = GIB
    body_seconds: Annotated[float, "Time to receive a request body, plus one second per 100 KiB"] = 30.0
    header: Annotated[int, "Request line and headers"] = 32 * KIB
    in_flight: Annotated[int, "Unanswered pushes of a socket; then the server stops reading from it"] = 256
    messages: Annotated[int, "Pushes of a socket per second"] = 5_000
    messages_burst: Annotated[int, "The same in a burst"] = 20_000
    requests: Annotated[int, "HTTP requests of a client per second"] = 1_000
    requests_burst: Annotated[int, "The same in a burst"] = 5_000
    open_requests: Annotated[int, "HTTP requests of a client in progress, including event streams"] = 2_000
    signals: Annotated[int, "Other messages of a socket per second"] = 100
    signals_burst: Annotated[int, "The same in a burst"] = 200
    signal: Annotated[int, "One signal; each 16 KiB count as a message"] = 256 * KIB
    presence: Annotated[int, "The presence of one socket"] = 4 * KIB
    reader_presence_bytes: Annotated[int, "Presence and signals of all readers of a project per second"] = 64 * KIB
    visible_readers: Annotated[int, "Readers of a project whose presence is shown"] = 100
    hello_seconds: Annotated[float, "Time until a socket must send `hello`"] = 10.0
    slow_seconds: Annotated[float, "Time after which a socket that does not read is closed"] = 30.0
    connections: Annotated[int, "TCP connections; at most half the limit of open files"] = 20_000
    connection_buffers: Annotated[int, "Memory for the buffers of all connections"] = GIB
    sockets: Annotated[int, "Live sockets of a project"] = 5_000
    sockets_per_user: Annotated[int, "Live sockets of a client, and as many SQL sockets"] = 2_000
    sql_processes: Annotated[int, "Processes for SQL from clients, with up to 640 MiB each; at least 2"] = 8
    sql_read_seconds: Annotated[float, "Time of an SQL read outside of a transaction"] = 30.0
    #: Writing blocks all other writers. Reading blocks no other client, but keeps an old state of the project alive.
    write_transaction_seconds: Annotated[float, "Time of a transaction from its first write"] = 10.0
    write_idle_seconds: Annotated[float, "Time between its statements"] = 2.0
    read_transaction_seconds: Annotated[float, "Time of a transaction that has only read"] = 60.0
    read_idle_seconds: Annotated[float, "Time between its statements"] = 30.0
    read_transactions: Annotated[int, "Open transactions that have only read"] = 2_000
    read_transactions_per_project: Annotated[int, "The same for one project"] = 500
    http_transactions: Annotated[int, "Open transactions over HTTP"] = 1_000
    http_transactions_per_user: Annotated[int, "The same for one client"] = 64
    transit_memory: Annotated[int, "Memory for bodies, writes and unread responses; half for a client"] = GIB
    transit_disk: Annotated[int, "Temporary files for unread rows and scopes; half for a project"] = 8 * GIB
    contract_memory: Annotated[int, "Memory for contracts, beyond 500 properties for each open project"] = 2 * GIB
    members: Annotated[int, "Members of a project"] = 1_000
    links: Annotated[int, "Links of a project"] = 100
    named_versions: Annotated[int, "Named versions of a project"] = 10_000
    webhooks: Annotated[int, "Webhooks of a workspace"] = 10
    webhook_events: Annotated[int, "Events that wait for one webhook; beyond this, the oldest are dropped"] = 10_000
    shard_list_seconds: Annotated[float, "Time that a list waits for another shard; then it reports the gap"] = 3.0
    commits: Annotated[int, "Commits in one page of the log"] = 1_000
    open_projects: Annotated[int, "Open projects, with nine files each; idle ones are closed first"] = 1_000
    idle_seconds: Annotated[float, "Close projects that have been idle for this long"] = 300.0

    def for_one_user(self) -> Limits:
        """Without the limits that protect workspaces from each other."""
        return replace(
            self, quota_projects=None, quota_bytes=None, quota_open_projects=None, quota_connections=None,
            workspace_share=1.0, catalog_changes=None,
        )  # fmt: skip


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
    #: Delete older snapshots, deleted projects and replaced logs after this many days. Two garbage collections follow,
    #: so that deleted data is gone after 30 days.
    days: float = 27.0
    max_snapshots: int = 200
    #: After this many days without use, keep only the log of a backed-up project on this server. None: keep everything.
    idle_days: float | None = None
    #: Keep unreferenced objects at least this long, for restores that are still reading them.
    grace_seconds: float = 86_400.0
    #: How often unreferenced objects are deleted.
    sweep_seconds: float = 90_000.0


class WebhookPolicy(Struct, frozen=True):
    """Where webhooks may send their events, and when they send them."""

    #: Networks that receivers may be in besides the public internet, such as `10.1.0.0/16` or `127.0.0.1`.
    networks: tuple[str, ...] = ()
    #: Send `project.changed` after this long without a commit, or when a commit has waited for `max_lag_seconds`.
    quiet_seconds: float = 2.0
    max_lag_seconds: float = 10.0
    #: Time for one request, from resolving the host to the status of the response.
    timeout_seconds: float = 15.0
    #: The pause before a retry doubles from a second up to this.
    max_backoff_seconds: float = 600.0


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
    #: Where assets are stored (`storage/object_store.py`). None: in the data directory, and in a cluster nowhere.
    assets: str | None = None
    #: Where backups go (`storage/object_store.py`). None: no backups.
    backup: str | None = None
    backup_policy: BackupPolicy = BackupPolicy()
    webhooks: WebhookPolicy = WebhookPolicy()
    #: Sent to clients at shutdown, so that they do not all reconnect at once.
    retry_after: float = 2.0


#: Host names of a server that is reachable only from this machine. Any other name is a DNS rebinding attack.
LOOPBACK_HOSTS = frozenset({"localhost", "127.0.0.1", "[::1]"})
