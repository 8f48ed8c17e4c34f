"""A real S3 server on loopback, for the long tests and the benchmarks."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

import boto3
import httpx
from botocore.config import Config

from scripts.cross_install import install_conda_packages
from scripts.install import STAMPS
from tests.support.free_ports import free_port
from tests.support.waiting import wait_for

BUCKET = "sharelite"
USER = "testing"
PASSWORD = "for-tests"
INSTALLED = STAMPS / "minio"
CONDA_PLATFORMS = {
    ("linux", "x86_64"): "linux-64",
    ("linux", "aarch64"): "linux-aarch64",
    ("darwin", "x86_64"): "osx-64",
    ("darwin", "arm64"): "osx-arm64",
}


class Minio(NamedTuple):
    """`client`: of boto3."""

    port: int
    pid: int
    client: Any


def find_minio() -> str:
    """The path of MinIO. If it is missing, this installs it from conda-forge."""
    if found := os.environ.get("SHARELITE_MINIO") or shutil.which("minio"):
        return found
    if not INSTALLED.exists():
        conda_platform = CONDA_PLATFORMS.get((sys.platform, platform.machine()))
        assert conda_platform and shutil.which("micromamba"), (
            "This needs MinIO. Install micromamba (https://mamba.readthedocs.io), which then fetches it, "
            "or set SHARELITE_MINIO to the path of the program."
        )
        STAMPS.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=STAMPS) as folder:  # several workers may install it at once
            install_conda_packages(Path(folder, "minio"), conda_platform, "minio-server")
            Path(folder, "minio", "bin", "minio").replace(INSTALLED)
    return str(INSTALLED)


def bucket_address(endpoint: str) -> str:
    return f"s3://{BUCKET}/files?endpoint={endpoint}"


@contextmanager
def minio_server(folder: Path) -> Iterator[Minio]:
    """Run MinIO with an empty bucket. Its credentials are in the environment meanwhile."""
    port = free_port()
    endpoint = f"http://127.0.0.1:{port}"
    folder.mkdir(exist_ok=True)
    command = [find_minio(), "server", "--quiet", "--address", f"127.0.0.1:{port}"]
    command += ["--certs-dir", str(folder / "certs"), str(folder / "objects")]
    options = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    process = subprocess.Popen(command, env=os.environ | options, stdin=subprocess.DEVNULL)

    def is_ready() -> bool:
        assert process.poll() is None, "MinIO has exited"
        with suppress(httpx.TransportError):
            return http.get("/minio/health/cluster").status_code == 200
        return False

    try:
        with httpx.Client(base_url=endpoint) as http:
            wait_for(is_ready)
        with mock.patch.dict(os.environ, AWS_ACCESS_KEY_ID=USER, AWS_SECRET_ACCESS_KEY=PASSWORD):
            config = Config(signature_version="s3v4")
            client: Any = boto3.session.Session().client("s3", "us-east-1", endpoint_url=endpoint, config=config)
            with closing(client):
                client.create_bucket(Bucket=BUCKET)
                yield Minio(port, process.pid, client)
    finally:
        process.kill()
        process.wait()
