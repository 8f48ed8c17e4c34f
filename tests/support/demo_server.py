"""`sharelite demo` as a process."""

from __future__ import annotations

from pathlib import Path

from tests.support.server_process import RunningServer


class DemoServer(RunningServer):
    """Is ready when it has loaded its projects."""

    def __init__(self, data: Path, *options: str) -> None:
        super().__init__(data, *options, command="demo")

    def _ready(self) -> bool:
        return b"The demo runs at" in self.log.read_bytes() and super()._ready()

    def new_site(self) -> str:
        """The id of a fork of the building site, which a test can change freely."""
        [site] = self.request("GET", "/v1/projects?name=Riverside")[1]["projects"]
        status, fork = self.request("POST", "/v1/projects", {"from": {"project": site["id"]}, "title": site["title"]})
        assert status == 201, fork
        return str(fork["id"])
