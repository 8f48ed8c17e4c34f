"""The console behind a router: the page of the shards, and the backup of each one."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import expect

from tests.browser.conftest import Open
from tests.support.accessibility import serious_violations
from tests.support.in_process_shards import in_process_shards
from tests.support.router_thread import router_thread
from tests.support.web_console import follow


def test_the_console_shows_the_slots_the_backup_and_the_failure_of_a_shard(open_window: Open, tmp_path: Path) -> None:
    with in_process_shards(tmp_path, backup=str(tmp_path / "kept")) as shards, router_thread(shards.table) as router:
        shards.project(shards.workspace(1), title="Harbour")
        page = open_window(router.url)
        follow(page, "Shards")
        expect(page.get_by_title("7f: Shard 0")).to_be_visible()
        expect(page.get_by_title("80: Shard 1")).to_be_visible()
        second = page.get_by_role("region", name="Shard 1")
        expect(second).to_contain_text("Projects1")
        assert serious_violations(page, "shards") == []

        follow(second, "Cluster and backup")
        backup = page.get_by_role("region", name="Backup")
        expect(backup).to_contain_text("Harbour")
        page.get_by_label("Shard", exact=True).select_option("0")
        expect(backup.locator("code")).to_have_text(str(tmp_path / "kept"))

        shards.stop(1)
        follow(page, "Shards")
        expect(page.get_by_role("alert").filter(has_text="shard 1 does not answer")).to_be_visible()
        expect(page.get_by_title("80: Unavailable")).to_be_visible()
        page.close()
