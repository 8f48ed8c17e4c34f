"""The members of SyncObj that Sharelite uses. With an untyped base class, mypy would accept any name on RaftNode."""

from typing import Any

class SyncObj:
    def __init__(self, *arguments: Any, **options: Any) -> None: ...
    _isLeader: Any
    _onTick: Any
    _poller: Any
    destroy: Any
    doTick: Any
    raftCommitIndex: Any
    transferLeadership: Any
    _SyncObj__connectedNodes: Any
    _SyncObj__generateRaftTimeout: Any
    _SyncObj__lastResponseTime: Any
    _SyncObj__loadDumpFile: Any
    _SyncObj__newAppendEntriesTime: Any
    _SyncObj__onMessageReceived: Any
    _SyncObj__otherNodes: Any
    _SyncObj__raftCommitIndex: Any
    _SyncObj__raftCurrentTerm: Any
    _SyncObj__raftElectionDeadline: Any
    _SyncObj__raftLastApplied: Any
    _SyncObj__raftLeader: Any
    _SyncObj__raftLog: Any
    _SyncObj__raftMatchIndex: Any
    _SyncObj__raftNextIndex: Any
    _SyncObj__sendAppendEntries: Any
    _SyncObj__serializer: Any
    _SyncObj__setState: Any
    _SyncObj__votedForNodeId: Any

def __getattr__(name: str) -> Any: ...
