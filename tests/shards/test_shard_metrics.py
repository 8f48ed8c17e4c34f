"""The metrics of shards, and the examples for Prometheus and Grafana in deploy/monitoring/."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from scripts.cross_install import install_conda_packages
from scripts.install import ROOT, STAMPS, step
from tests.support.free_ports import free_port
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.router_thread import router_thread
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.waiting import wait_for

EXAMPLES = ROOT / "deploy" / "monitoring"
DASHBOARD = json.loads((EXAMPLES / "grafana-dashboard.json").read_text())
QUERIES = [target["expr"] for panel in DASHBOARD["panels"] for target in panel["targets"]]
#: Prometheus adds these.
TARGET_LABELS = {"job", "shard"}


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    folder = tmp_path_factory.mktemp("metrics")
    with in_process_shards(folder, backup=str(folder / "backup")) as running:
        yield running


def samples(server: ServerThread) -> dict[str, tuple[float, set[str]]]:
    """A value and the labels of each metric."""
    families = text_string_to_metric_families(server.http.get("/metrics").text)
    return {each.name: (each.value, set(each.labels)) for family in families for each in family.samples}


def test_a_shard_reports_its_slots_and_misdirected_requests(shards: InProcessShards) -> None:
    project = shards.project(shards.workspace(0))
    assert shards[1].http.get(f"/v1/projects/{project}").status_code == 421

    found = samples(shards[1])

    owned = shards[1].http.get("/v1/shards").json()["shards"][1]["slot_count"]
    names = ("number", "owned_slots", "arriving_slots", "misdirected_total")
    assert [found[f"sharelite_shard_{name}"][0] for name in names] == [1, owned, 0, 1]


@pytest.mark.slow
def test_the_target_counts_the_slots_and_bytes_of_a_move(shards: InProcessShards) -> None:
    slot = shards.project(shards.workspace(1))[:2]

    shards[0].http.post("/v1/shards/moves", json={"slots": slot, "to": 0}).raise_for_status()
    wait_for(lambda: not shards[0].http.get("/v1/shards").json()["moves"])

    found = samples(shards[0])
    assert found["sharelite_shard_moved_slots_total"][0] == 1 and found["sharelite_shard_moved_bytes_total"][0] > 0


def test_a_single_server_has_no_metrics_of_shards(tmp_path: Path) -> None:
    with ServerThread(tmp_path) as server:
        assert not [name for name in samples(server) if "shard" in name]


def test_the_dashboard_uses_only_metrics_and_labels_that_a_shard_exports(shards: InProcessShards) -> None:
    shards.project(shards.workspace(0))
    found = samples(shards[0])
    variables = [each["query"] for each in DASHBOARD["templating"]["list"]]
    used = re.findall(r"(sharelite_\w+)(\{.*?\})?", "\n".join(QUERIES + variables))
    if not Path("/proc/self/stat").exists():
        used = [(name, labels) for name, labels in used if not name.startswith("sharelite_process_")]

    assert len(used) > 10
    for name, labels in used:
        assert set(re.findall(r"(\w+)[=!]", labels)) <= found[name][1] | TARGET_LABELS, name


@pytest.mark.long
def test_prometheus_scrapes_the_shards_and_answers_the_queries_of_the_dashboard(
    shards: InProcessShards, tmp_path: Path
) -> None:
    tools = STAMPS / "prometheus"
    step("prometheus-tools", "prometheus", [tools], lambda: install_conda_packages(tools, "linux-64", "prometheus"))
    address = f"127.0.0.1:{free_port()}"

    def values(query: str) -> list[str]:
        for variable, value in (("$__rate_interval", "1m"), ("$job", "sharelite"), ("$shard", ".*")):
            query = query.replace(variable, value)
        answer = httpx.get(f"http://{address}/api/v1/query", params={"query": query}, timeout=TIMEOUT)
        return [each["value"][1] for each in answer.raise_for_status().json()["data"]["result"]]

    def has_scraped() -> bool:
        with suppress(httpx.HTTPError):
            return values("count(rate(sharelite_shard_owned_slots[1m]))") == ["2"]
        return False

    with router_thread(shards.table) as router:
        example = (EXAMPLES / "prometheus.yml").read_text()
        (tmp_path / "prometheus.yml").write_text(example.replace(":8080", f":{router.port}").replace("15s", "1s"))
        (tmp_path / "sharelite.token").write_text("any")
        with subprocess.Popen([tools / "bin/prometheus", f"--web.listen-address={address}"], cwd=tmp_path) as process:
            try:
                wait_for(has_scraped)
                results = {query: values(query) for query in QUERIES}
                assert values('sharelite_shard_number{shard="1"}') == ["1"]
            finally:
                process.kill()

    assert [results[query] for query in QUERIES[:4]] == [["0"]] * 4, "nothing is down, unowned, moving or failing"
    assert all('"5.."' in query or "> 0" in query for query, found in results.items() if not found)
