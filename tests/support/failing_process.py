"""A child process that prints why it fails, and never reads what the server sends."""

import os

from sharelite.platforms import system
from sharelite.processes.child_process import frame_message


def main() -> None:
    sock = system.inherited_socket()
    sock.sendall(frame_message(b"the disk is full"))
    os._exit(3)
