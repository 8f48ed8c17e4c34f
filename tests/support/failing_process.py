"""A child process that prints why it fails, and never reads what the server sends."""

import os

from sharelite.child_process import framed
from sharelite.platforms import system


def main() -> None:
    sock = system.inherited_socket()
    sock.sendall(framed(b"the disk is full"))
    os._exit(3)
