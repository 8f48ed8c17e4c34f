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
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import httpx
import msgspec
import pytest

from scripts.cross_install import install_conda_packages
from scripts.install import BIN, ROOT, STAMPS, debian_package, step
from sharelite.cluster.cluster_config import new_key
from sharelite.common.slots import slot_of_workspace
from tests.support.server_process import TIMEOUT
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for

TOOLS = STAMPS / "deploy"
PACKAGES = ("actionlint", "shellcheck", "docker-compose", "kubernetes-helm", "seaweedfs=4.18")
ENVIRONMENT = {**os.environ, "PATH": f"{BIN}:{TOOLS / 'bin'}:{os.environ['PATH']}", "S3_SECRET": "for-tests"}
#: The entry points of the images. Sharelite's has no name, because it is built.
ENTRY_POINTS = {None: "sharelite", "chrislusf/seaweedfs:4.18": "weed"}
#: The kinds of objects in the Helm chart, by their API group.
KINDS = {
    "": ("ConfigMap", "Service"),
    "apps": ("Deployment", "StatefulSet"),
    "networking.k8s.io": ("Ingress",),
    "policy": ("PodDisruptionBudget",),
}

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
        folders = {path: str(self.volume(name)) for path, name in mounts.items()}
        return re.sub(r"(?<![\w/])/\w+", lambda path: folders.get(path[0], path[0]), text)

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
        command = [word.replace("$$", "$") for word in command]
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


def test_compose_starts_two_shards_behind_a_router(containers: Containers) -> None:
    order = ("setup", "setup", "shard-0", "shard-1", "router", "rebalance", "rebalance")
    compose_up(containers, "deploy/compose.shards.yaml", *order)
    token = owner_token(containers.volume("config"))
    check_servers(containers, ["router"], token)
    assert slot_counts(containers, "router", token) == [128, 128]


def slot_counts(containers: Containers, host: str, token: str) -> list[int]:
    return [shard["slot_count"] for shard in containers.request(host, "GET", "/v1/shards", token)["shards"]]


class Release:
    """The Helm chart, installed as `sync`. With shards, that is also the host name of its one router."""

    def __init__(self, containers: Containers, nodes: int) -> None:
        self._containers = containers
        self._nodes = nodes
        self.objects: list[Any] = []
        self.token = owner_token(containers.volume("keys"))
        for name in ("cluster.key", "shards.key"):
            (containers.volume("keys") / name).write_text(new_key())
        containers.add_hosts("sync")

    def render(self, shards: int) -> list[Any]:
        """The objects of an installation or upgrade, including hooks."""
        values = f"--set=image=sharelite:test,nodes={self._nodes},shards={shards},assets.url=/assets"
        values += ",ingress.host=sync.example,origins={https://app.example},routers.trustedProxies={10.0.0.0/8}"
        run("helm", "lint", "--strict", "deploy/helm", values)
        with kubernetes_api([each["metadata"]["name"] for each in of_kind(self.objects, "Service")]) as url:
            server = f"--kube-apiserver={url}", "--dry-run=server", "--disable-openapi-validation", "--take-ownership"
            rendered = run("helm", "template", "sync", "deploy/helm", "--namespace=team", values, *server)
        return list(map(msgspec.yaml.decode, rendered.split("---\n")[1:]))

    def start(self, shards: int) -> list[str]:
        """Replace all pods, without running hooks. Returns the hosts behind the Service."""
        containers = self._containers
        for process in containers.processes.values():
            process.terminate()
            process.wait(TIMEOUT)
        self.objects = self.render(shards)
        pods = {}
        for each in of_kind(self.objects, "Deployment"):
            pods["sync"] = "router", each["spec"]["template"]
        for each in of_kind(self.objects, "StatefulSet"):
            spec = each["spec"]
            for pod in (f"{each['metadata']['name']}-{number}" for number in range(spec["replicas"])):
                pods[f"{pod}.{spec['serviceName']}.team.svc.cluster.local"] = pod, spec["template"]
        containers.add_hosts(*pods.keys() - containers.addresses.keys())
        for each in of_kind(self.objects, "ConfigMap"):
            for name, text in each["data"].items():
                path = containers.volume(each["metadata"]["name"]) / name
                path.write_text(containers.translate(text, {"/config": "keys"}))
        for host, (pod, template) in pods.items():
            self._start_pod(host, pod, template)
        (service,) = [each for each in of_kind(self.objects, "Service") if each["metadata"]["name"] == "sync"]
        return [host for host, (_, template) in pods.items() if selects(service["spec"]["selector"], template)]

    def _start_pod(self, host: str, pod: str, template: Any) -> None:
        (container,) = template["spec"]["containers"]
        volumes = {"data": pod}
        for each in template["spec"]["volumes"]:
            volumes[each["name"]] = each.get("configMap", each)["name"]
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in container["volumeMounts"]}
        arguments = [word.replace("$(POD_NAME)", pod) for word in container["args"]]
        command = [*container.get("command", ["sharelite"]), *arguments]
        self._containers.start(host, command, mounts | {"/assets": "assets"})

    def run_hooks(self, objects: list[Any], hook: str) -> list[int]:
        """The exit status of each Job."""
        self._containers.add_hosts(hook)
        statuses = []
        for job in of_kind(objects, "Job"):
            if job["metadata"]["annotations"]["helm.sh/hook"] == hook:
                self._start_pod(hook, hook, job["spec"]["template"])
                statuses.append(self._containers.processes[hook].wait(5 * TIMEOUT))
        return statuses

    def shards(self, *arguments: str) -> None:
        url = f"http://{self._containers.addresses['sync']}:8080"
        run("sharelite", "shards", f"--url={url}", f"--token={self.token}", *arguments)


def of_kind(objects: list[Any], kind: str) -> list[Any]:
    return [each for each in objects if each["kind"] == kind]


def selects(selector: Mapping[str, str], template: Any) -> bool:
    return bool(selector.items() <= template["metadata"]["labels"].items())


@contextmanager
def kubernetes_api(services: Sequence[str]) -> Iterator[str]:
    """As much of an API server as Helm needs to render a chart that looks up these Services. Yields its URL."""
    documents: dict[str, object] = {"/version": {"gitVersion": "v1.33.0"}, "/api": {"versions": ["v1"]}}
    groups = [
        {"name": group, "versions": [{"groupVersion": f"{group}/v1", "version": "v1"}]} for group in KINDS if group
    ]
    documents["/apis"] = {"groups": groups}
    for group, kinds in KINDS.items():
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in kinds]
        documents[f"/apis/{group}/v1" if group else "/api/v1"] = {"resources": resources}
    for name in services:
        documents[f"/api/v1/namespaces/team/services/{name}"] = {"apiVersion": "v1", "kind": "Service"}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            document = documents.get(self.path.partition("?")[0])
            self.send_response_only(404 if document is None else 200)
            self.send_header("content-type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(document or {}).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.parametrize("nodes", [1, 3])
def test_the_pods_of_the_helm_chart_serve_projects(containers: Containers, nodes: int) -> None:
    release = Release(containers, nodes)
    hosts = release.start(shards=1)
    assert len(hosts) == nodes and not of_kind(release.objects, "Job")
    check_servers(containers, hosts, release.token)


def test_the_helm_chart_installs_shards_with_their_slots(containers: Containers) -> None:
    release = Release(containers, nodes=3)
    assert release.start(shards=2) == ["sync"]
    assert release.run_hooks(release.objects, "post-install") == [0]
    check_servers(containers, ["sync"], release.token)
    assert slot_counts(containers, "sync", release.token) == [128, 128]


def test_the_helm_chart_adds_shards_and_removes_only_empty_ones(containers: Containers) -> None:
    release = Release(containers, nodes=1)
    (server,) = release.start(shards=1)
    check_servers(containers, [server], release.token)

    assert release.run_hooks(release.render(shards=3), "pre-upgrade") == []
    release.start(shards=3)
    release.shards("rebalance", "--shards=3")
    release.shards("move", slot_of_workspace("default"), "--to=2")
    containers.request("sync", "GET", "/v1/projects/name:plan", release.token)

    release.shards("drain", "1")
    assert release.run_hooks(release.render(shards=1), "pre-upgrade") == [1]
    release.shards("drain", "1", "2")
    assert release.run_hooks(release.render(shards=1), "pre-upgrade") == [0]
    assert release.start(shards=1) == [server]
    containers.request(server, "GET", "/v1/projects/name:plan", release.token)


def test_each_selector_of_the_helm_chart_matches_the_pods_of_one_shard_or_the_routers(containers: Containers) -> None:
    release = Release(containers, nodes=3)
    objects = release.render(shards=3)
    templates = [each["spec"]["template"] for each in objects if each["kind"] in ("StatefulSet", "Deployment")]
    selectors = [each["spec"]["selector"] for each in objects if "selector" in each.get("spec", {})]
    assert len(templates) == 4 and len(selectors) == 12
    for selector in selectors:
        assert sum(selects(selector.get("matchLabels", selector), template) for template in templates) == 1

    (before,), (after, *_) = (of_kind(each, "StatefulSet") for each in (release.render(shards=1), objects))
    for immutable in ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"):
        assert before["spec"][immutable] == after["spec"][immutable]


@pytest.mark.parametrize("name", ["sharelite.service", "sharelite-shard@.service", "sharelite-router.service"])
def test_the_systemd_units_are_valid_and_restricted(tmp_path: Path, name: str) -> None:
    if not shutil.which("systemd-analyze"):
        debian_package("systemd", "This test needs systemd-analyze.")
    unit = tmp_path / name.replace("@", "@2")
    unit.write_text((ROOT / "deploy" / name).read_text().replace("/opt/sharelite/bin", str(BIN)))
    run("systemd-analyze", "verify", "--recursive-errors=no", unit)
    run("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


def test_the_workflows_are_valid() -> None:
    run("actionlint", *ROOT.glob(".github/workflows/*.yml"))
