"""Runs a cluster of three nodes on this machine, filled with the demo. Kill one and continue with another.

.venv/bin/python scripts/cluster.py [FOLDER]      Ctrl-C stops all nodes; the next start continues with their data
"""

from __future__ import annotations

import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from sharelite.cli.demo_projects import CONTRACT, DEMO_DATA, load_projects, packaged_projects
from sharelite.cli.remote_server import RemoteServer
from sharelite.common.errors import ShareliteError

ROOT = Path(__file__).resolve().parent.parent
NODES = {"a": 8081, "b": 8082, "c": 8083}
TIMEOUT = 60.0


def main(folder: Path) -> None:
    if not (folder / "cluster.key").exists():
        hosts = [argument for name in NODES for argument in ("--node", f"{name}=127.0.0.1")]
        sharelite("cluster", "init", str(folder), *hosts, "--http-port", str(NODES["a"])).check_returncode()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    running: dict[str, subprocess.Popen[bytes]] = {}
    try:
        for name in NODES:
            running[name] = start(folder, name)
        for name in NODES:
            wait_for_path("/readyz", name, running[name], folder)
        wait_for_path(f"/v1/contracts/{CONTRACT}", "a", running["a"], folder)  # The leader creates it.
        with RemoteServer(f"http://127.0.0.1:{NODES['a']}", None) as server:
            load_projects(server, packaged_projects(), DEMO_DATA)
        for name, port in NODES.items():
            print(f"node {name}  http://127.0.0.1:{port}/demo/   process {running[name].pid}, log {folder / name}.log")
        print("Try kill -9 on one node and keep editing at another. Restart it with the command at the top of its log.")
        print(f"sharelite cluster --url http://127.0.0.1:{NODES['a']} status     Ctrl-C stops all nodes")
        signal.pause()
    except KeyboardInterrupt:
        pass
    except ShareliteError as problem:
        sys.exit(str(problem))
    finally:
        for process in running.values():
            process.send_signal(signal.SIGTERM)
        for process in running.values():
            process.wait()


def sharelite(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-m", "sharelite", *arguments], text=True, stdout=subprocess.DEVNULL)


def start(folder: Path, name: str) -> subprocess.Popen[bytes]:
    command = [
        sys.executable, "-m", "sharelite", "serve", str(folder / name), "--port", str(NODES[name]),
        "--cluster", str(folder / f"{name}.toml"), "--contracts", str(ROOT / "contracts"), "--log", "json",
        "--assets", str(folder / "assets"),
    ]  # fmt: skip
    with (folder / f"{name}.log").open("ab") as log:
        log.write(f"# {' '.join(command)}\n".encode())
        log.flush()
        # Its own process group: Ctrl-C reaches only this script, which stops the nodes in order.
        return subprocess.Popen(command, stdout=log, stderr=log, process_group=0)


def wait_for_path(path: str, name: str, process: subprocess.Popen[bytes], folder: Path) -> None:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline and process.poll() is None:
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{NODES[name]}{path}", timeout=5).close()
            return
        except OSError:
            time.sleep(0.1)
    sys.exit(f"node {name} did not come up; see {folder / name}.log")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else Path("sharelite-cluster"))
