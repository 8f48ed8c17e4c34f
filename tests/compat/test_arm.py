"""The wheel on Linux for ARM64, under QEMU: scripts/arm.py."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from scripts import arm
from tests.support.cluster_processes import NodeProcess
from tests.support.emulated_servers import check_mixed_cluster, run_tests

pytestmark = pytest.mark.long


class ArmNode(NodeProcess):
    def python(self) -> tuple[str, ...]:
        return (str(arm.PYTHON),)


@pytest.fixture(scope="module", autouse=True)
def python_for_arm() -> None:
    arm.main()
    assert subprocess.check_output([arm.PYTHON, "-c", "import os; print(os.uname().machine)"]) == b"aarch64\n"


def test_the_system_functions_and_the_main_uses_work() -> None:  # X1, X2
    run_tests([str(arm.PYTHON)], "tests/unit/test_platforms.py", "tests/compat/test_any_platform.py")


def test_a_node_in_a_cluster_with_x86_has_the_same_snapshots(tmp_path: Path) -> None:  # X1
    check_mixed_cluster(tmp_path, ArmNode)
