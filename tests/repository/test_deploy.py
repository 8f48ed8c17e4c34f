"""The files in deploy/ and .github/ pass their linters, and the containers that they describe work as plain processes.

No container engine is needed. The workflow `test.yml` builds and starts the real image.
"""

from __future__ import annotations

import json
import os
import random
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import httpx
import msgspec
import pytest

from scripts.cross_install import install_conda_packages
from scripts.install import BIN, ROOT, STAMPS, debian_package, step
from sharelite.cluster.cluster_config import new_key
from tests.support.server_process import TIMEOUT
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for

TOOLS = STAMPS / "deploy"
PACKAGES = ("actionlint", "shellcheck", "docker-compose", "kubernetes-helm", "seaweedfs=4.18")
ENVIRONMENT = {**os.environ, "PATH": f"{BIN}:{TOOLS / 'bin'}:{os.environ['PATH']}", "S3_SECRET": "for-tests"}
#: The entry points of the images. Sharelite's has no name, because it is built.
ENTRY_POINTS = {None: "sharelite", "chrislusf/seaweedfs:4.18": "weed"}

pytestmark = pytest.mark.long


@pytest.fixture(scope="module", autouse=True)
def tools() -> None:
    step("deploy-tools", str(PACKAGES), [TOOLS], lambda: install_conda_packages(TOOLS, "linux-64", *PACKAGES))


def run(*command: str | Path, **environment: str) -> str:
    done = subprocess.run(command, cwd=ROOT, env=ENVIRONMENT | environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Containers:
    """Processes instead of containers: each host name becomes a loopback address, each volume a folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.addresses: dict[str, str] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def add_hosts(self, *names: str) -> None:
        network = f"127.{random.randrange(1, 255)}.{random.randrange(255)}"
        self.addresses |= {name: f"{network}.{number}" for number, name in enumerate(names, 1)}

    def volume(self, name: str) -> Path:
        (self.folder / name).mkdir(exist_ok=True)
        return self.folder / name

    def translate(self, text: str, mounts: Mapping[str, str]) -> str:
        text = re.sub(r"(?<=[=/\"])[\w.-]+", lambda name: self.addresses.get(name[0], name[0]), text)
        return re.sub(r"/\w+", lambda path: str(self.volume(mounts[path[0]])) if path[0] in mounts else path[0], text)

    def start(self, host: str, command: Sequence[str], mounts: Mapping[str, str], **environment: str) -> None:
        self.processes[host] = subprocess.Popen(
            [self.translate(word, mounts).replace("0.0.0.0", self.addresses[host]) for word in command],
            env=ENVIRONMENT | {name: self.translate(value, mounts) for name, value in environment.items()},
            cwd=self.folder,
        )

    def request(self, host: str, method: str, path: str, token: str, body: object = None) -> Any:
        """The JSON of the first successful response."""

        def attempt() -> Any:
            assert self.processes[host].poll() is None, f"{host} has exited"
            url = f"http://{self.addresses[host]}:8080{path}"
            headers = {"authorization": f"Bearer {token}"}
            with suppress(httpx.HTTPError):
                return http.request(method, url, json=body, headers=headers).raise_for_status().json()

        with httpx.Client(timeout=TIMEOUT) as http:
            return wait_for(attempt, TIMEOUT)


@pytest.fixture
def containers(tmp_path: Path) -> Iterator[Containers]:
    containers = Containers(tmp_path)
    yield containers
    for process in containers.processes.values():
        process.kill()
        process.wait()


def owner_token(folder: Path) -> str:
    return run("sharelite", "token", "--key", folder / "keys.json", "--create", "--user=ada", "--admin").strip()


def check_servers(containers: Containers, hosts: Sequence[str], token: str) -> None:
    """All servers become ready and have a project that was created on the first."""
    for host in hosts:
        containers.request(host, "GET", "/readyz", token)
    created = containers.request(hosts[0], "POST", "/v1/projects", token, {"name": "plan", "contract": NOTES})
    for host in hosts:
        assert containers.request(host, "GET", "/v1/projects/name:plan", token)["id"] == created["id"]


def compose_up(containers: Containers, file: str, *order: str) -> Any:
    services = json.loads(run("docker-compose", "--file", file, "config", "--format", "json"))["services"]
    assert set(order) == set(services)
    containers.add_hosts(*services)
    for name in order:
        service = services[name]
        command = (service.get("entrypoint") or [ENTRY_POINTS[service.get("image")]]) + service["command"]
        mounts = {volume["target"]: volume["source"] for volume in service["volumes"]}
        containers.start(name, command, mounts, **service.get("environment", {}))
        if "restart" not in service:
            assert containers.processes[name].wait(2 * TIMEOUT) == 0
    return services


def test_compose_starts_one_server(containers: Containers) -> None:
    compose_up(containers, "deploy/compose.yaml", "setup", "setup", "server")  # setup runs at every start
    check_servers(containers, ["server"], owner_token(containers.volume("config")))


def test_compose_starts_three_nodes_with_a_backup(containers: Containers) -> None:
    nodes = ("node-a", "node-b", "node-c")
    services = compose_up(containers, "deploy/compose.cluster.yaml", "s3-store", "setup", "setup", *nodes)
    token = owner_token(containers.volume("config"))
    check_servers(containers, nodes, token)

    containers.processes["node-a"].kill()
    change = {"id": ["a" * 32, 1], "changes": [["s", "note", ["n"], {"text": "milk"}]]}
    assert containers.request("node-b", "POST", "/v1/projects/name:plan/mutations", token, change)["version"] == 2
    environment = services["node-b"]["environment"]
    backup = containers.translate(environment["SHARELITE_BACKUP"], {})
    wait_for(lambda: "plan" in run("sharelite", "backup", "status", backup, **environment), TIMEOUT)
    run("sharelite", "backup", "verify", backup, **environment)


@pytest.mark.parametrize("count", [1, 3])
def test_the_pods_of_the_helm_chart_serve_projects(containers: Containers, count: int) -> None:
    values = f"--set=image=sharelite:test,nodes={count},ingress.host=sync.example,origins={{https://app.example}}"
    run("helm", "lint", "--strict", "deploy/helm", values)
    rendered = run("helm", "template", "sync", "deploy/helm", "--namespace=team", values)
    objects = {each["kind"]: each for each in map(msgspec.yaml.decode, rendered.split("---\n")[1:])}
    spec = objects["StatefulSet"]["spec"]
    pods = {f"sync-{n}": f"sync-{n}.{spec['serviceName']}.team.svc.cluster.local" for n in range(spec["replicas"])}
    (container,) = spec["template"]["spec"]["containers"]
    mounts = {mount["mountPath"]: mount["name"] for mount in container["volumeMounts"]}

    containers.add_hosts(*pods.values())
    token = owner_token(containers.volume("keys"))
    (containers.volume("keys") / "cluster.key").write_text(new_key())
    for name, text in objects.get("ConfigMap", {}).get("data", {}).items():
        (containers.volume("nodes") / name).write_text(containers.translate(text, mounts))
    for pod, host in pods.items():
        arguments = [word.replace("$(POD_NAME)", pod) for word in container["args"]]
        containers.start(host, ["sharelite", *arguments], mounts | {"/data": pod})
    assert len(pods) == count
    check_servers(containers, list(pods.values()), token)


def test_the_systemd_unit_is_valid_and_restricted(tmp_path: Path) -> None:
    if not shutil.which("systemd-analyze"):
        debian_package("systemd", "This test needs systemd-analyze.")
    unit = tmp_path / "sharelite.service"
    unit.write_text((ROOT / "deploy" / unit.name).read_text().replace("/opt/sharelite/bin", str(BIN)))
    run("systemd-analyze", "verify", "--recursive-errors=no", unit)
    run("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


def test_the_workflows_are_valid() -> None:
    run("actionlint", *ROOT.glob(".github/workflows/*.yml"))
