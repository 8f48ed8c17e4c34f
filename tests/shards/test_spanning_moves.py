"""Lists and the driver keep working through a router while a slot moves (SPEC K26, K29)."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from sharelite import dbapi
from sharelite.config import Limits
from tests.support.moving_shards import moving_shards
from tests.support.router_thread import router_thread
from tests.support.server_thread import TIMEOUT


def test_the_driver_and_lists_work_through_a_router_while_a_slot_moves(tmp_path: Path) -> None:  # K26, K29
    limits = Limits(shard_list_seconds=TIMEOUT)
    with moving_shards(tmp_path, 2, limits=limits) as shards, router_thread(shards.table) as router:
        workspace, slot = shards.workspace()
        staying = shards.project(shards.workspace()[0], title="a")
        moving = shards.project(workspace, name="Plan", title="b")
        url = f"sharelite://127.0.0.1:{router.port}/{workspace}/Plan"
        written = 0
        with closing(dbapi.connect(url, timeout=TIMEOUT, autocommit=True)) as connection, ThreadPoolExecutor() as pool:
            for source, target in ((0, 1), (1, 0)):
                move = pool.submit(shards.move, slot, source, target)
                is_done = False
                while not is_done:
                    is_done = move.done()
                    connection.execute("INSERT INTO note(id) VALUES (hex(randomblob(8)))")
                    written += 1
                    page = router.http.get("/v1/projects?sort=title").raise_for_status().json()
                    listed = [each["id"] for each in page["projects"]], page.get("missing", {}).get("slots")
                    assert listed in (([staying, moving], None), ([staying, moving], slot), ([staying], slot))
                move.result()
                assert "missing" not in page
            assert connection.execute("SELECT count(*) FROM note").fetchall() == [(written,)]
