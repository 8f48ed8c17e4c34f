"""Connects this process to the Service Control Manager of Windows."""

from __future__ import annotations

import ctypes
import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from ctypes import wintypes
from pathlib import Path

assert sys.platform == "win32"

SERVICE_WIN32_OWN_PROCESS = 0x10
STOPPED = 1
STOP_PENDING = 3
RUNNING = 4
CONTROL_STOP = 1
CONTROL_SHUTDOWN = 5
ACCEPT_STOP = 1
ACCEPT_SHUTDOWN = 4
STOP_MILLISECONDS = 60_000

ServiceMain = ctypes.WINFUNCTYPE(None, wintypes.DWORD, wintypes.LPVOID)
ControlHandler = ctypes.WINFUNCTYPE(None, wintypes.DWORD)


class ServiceEntry(ctypes.Structure):
    """SERVICE_TABLE_ENTRYW."""

    _fields_ = [("name", wintypes.LPCWSTR), ("main", ServiceMain)]


class ServiceStatus(ctypes.Structure):
    """SERVICE_STATUS."""

    _fields_ = [
        (name, wintypes.DWORD)
        for name in ("type", "state", "accepted", "exit_code", "own_exit_code", "checkpoint", "wait_hint")
    ]


_advapi = ctypes.WinDLL("advapi32", use_last_error=True)
_advapi.RegisterServiceCtrlHandlerW.restype = wintypes.HANDLE
_advapi.SetServiceStatus.argtypes = (wintypes.HANDLE, ctypes.POINTER(ServiceStatus))


@contextmanager
def running(log: Path) -> Iterator[None]:
    """Run the block as a service. A request to stop acts like Ctrl-C. All further output is appended to `log`.

    If the block raises, the process ends without reporting that it has stopped. Windows counts that as a failure and
    runs the service's recovery actions. Raises OSError, for example if the process was not started as a service.
    """
    handle: Future[int] = Future()

    def report(state: int, **fields: int) -> None:
        if not _advapi.SetServiceStatus(handle.result(), ServiceStatus(SERVICE_WIN32_OWN_PROCESS, state, **fields)):
            raise ctypes.WinError(ctypes.get_last_error())

    def control(code: int) -> None:
        if code in (CONTROL_STOP, CONTROL_SHUTDOWN):
            report(STOP_PENDING, wait_hint=STOP_MILLISECONDS)
            signal.raise_signal(signal.SIGINT)

    def register(count: int, arguments: int) -> None:
        handle.set_result(_advapi.RegisterServiceCtrlHandlerW("", handler))

    def dispatch() -> None:
        if not _advapi.StartServiceCtrlDispatcherW((ServiceEntry * 2)(ServiceEntry("", main))):
            handle.set_exception(ctypes.WinError(ctypes.get_last_error()))

    # Windows keeps no references to these callbacks.
    handler = ControlHandler(control)
    main = ServiceMain(register)
    threading.Thread(target=dispatch, name="service", daemon=True).start()
    handle.result()
    sys.stdout = sys.stderr = log.open("a", buffering=1, encoding="utf-8", errors="backslashreplace")
    os.dup2(sys.stderr.fileno(), 2)  # for child processes
    report(RUNNING, accepted=ACCEPT_STOP | ACCEPT_SHUTDOWN)
    yield
    print("The service has stopped.")
    report(STOPPED)
