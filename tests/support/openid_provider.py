"""Runs a real OpenID provider, npm's `oidc-provider`."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.server_process import ROOT


@contextmanager
def openid_provider(page: str) -> Iterator[str]:
    """Yields its issuer. `page` is the redirect URI of the client `editor`."""
    command = ["node", str(ROOT / "tests/support/openid_provider.mjs"), page]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert node.stdout is not None
            yield next(line.split()[1] for line in node.stdout if line.startswith("ready "))
        finally:
            node.kill()
