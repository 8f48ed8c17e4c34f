"""A private network for a test, made of Linux network namespaces: each node is a machine with its own address, and each
direction between two machines can be cut. It has no connection to the outside."""

from __future__ import annotations

import ctypes
import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scripts.system_tools import find_ip

CLONE_NEWNET = 0x40000000
NOWHERE = "02:53:4c:ff:ff:ff"


class Network:
    """Machines by name, each with `eth0` on a shared switch.

    Neighbour entries are static. A cut gives the sender a wrong hardware address, so that its packets are lost without
    an error, as with a broken cable.
    """

    def __init__(self, names: str) -> None:
        self._prefix = f"sl{os.getpid()}"
        self._numbers = {name: number for number, name in enumerate(names, 1)}

    def address(self, name: str) -> str:
        return f"10.203.0.{self._numbers[name]}"

    def inside(self, name: str) -> list[str]:
        """The command prefix that runs a process on a machine. The process id stays the same."""
        return [_ip(), "netns", "exec", self._namespace(name)]

    def build(self) -> None:
        _run("netns", "add", self._namespace("switch"))
        self._in("switch", "link", "add", "switch", "type", "bridge")
        self._in("switch", "link", "set", "switch", "up")
        for name, number in self._numbers.items():
            _run("netns", "add", self._namespace(name))
            wire = f"wire{number}"
            mac_address = _mac_address(number)
            self._in(
                "switch", "link", "add", wire, "type", "veth", "peer", "name", "eth0", "netns", self._namespace(name)
            )
            self._in("switch", "link", "set", wire, "master", "switch", "up")
            self._in(name, "link", "set", "lo", "up")
            self._in(name, "link", "set", "eth0", "address", mac_address, "up")
            self._in(name, "address", "add", f"{self.address(name)}/24", "dev", "eth0")
        self.heal()

    def remove(self) -> None:
        for name in ("switch", *self._numbers):
            subprocess.run([_ip(), "netns", "delete", self._namespace(name)], check=True)

    def cut(self, sender: str, *receivers: str) -> None:
        """Drop everything that `sender` sends to these machines, until `heal`."""
        for receiver in receivers:
            self._set_neighbour(sender, receiver, NOWHERE)

    def partition(self, *sides: str) -> None:
        """Cut all connections between the sides."""
        for side in sides:
            others = "".join(other for other in sides if other != side)
            for sender in side:
                self.cut(sender, *others)

    def heal(self) -> None:
        for sender in self._numbers:
            for receiver, number in self._numbers.items():
                if receiver != sender:
                    self._set_neighbour(sender, receiver, _mac_address(number))

    def dial(self, name: str, port: int, timeout: float) -> socket.socket:
        """Connect to a port of a machine from that machine itself, so that cuts do not matter. Raises OSError."""
        with (
            Path(f"/run/netns/{self._namespace(name)}").open() as there,
            Path("/proc/thread-self/ns/net").open() as here,
        ):
            _enter(there.fileno())
            try:
                sock = socket.socket()
            finally:
                _enter(here.fileno())
        try:
            sock.settimeout(timeout)
            sock.connect(("127.0.0.1", port))
        except OSError:
            sock.close()
            raise
        return sock

    def _namespace(self, name: str) -> str:
        return f"{self._prefix}-{name}"

    def _set_neighbour(self, sender: str, receiver: str, mac_address: str) -> None:
        what = (
            "neighbour",
            "replace",
            self.address(receiver),
            "lladdr",
            mac_address,
            "dev",
            "eth0",
            "nud",
            "permanent",
        )
        self._in(sender, *what)

    def _in(self, name: str, *args: str) -> None:
        _run("-n", self._namespace(name), *args)


def _mac_address(number: int) -> str:
    return f"02:53:4c:00:00:{number:02x}"


def _ip() -> str:
    path = find_ip()
    assert path, "no ip command: `make test` finds or installs one"
    return path


def _run(*args: str) -> None:
    done = subprocess.run([_ip(), *args], capture_output=True, text=True)
    assert not done.returncode, f"ip {' '.join(args)}: {done.stderr}"


def _enter(space: int) -> None:
    """Move this thread into a network namespace."""
    if ctypes.CDLL(None, use_errno=True).setns(space, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


@contextmanager
def network(names: str) -> Iterator[Network]:
    """Fails where network namespaces are not available, so that the partition tests are never skipped unnoticed."""
    assert os.path.exists("/proc/self/ns/net") and os.geteuid() == 0, (
        "partition tests need Linux network namespaces and root; skip them with `pytest -k 'not partitions'`"
    )
    created = Network(names)
    try:
        created.build()
        yield created
    finally:
        created.remove()
