"""kill -9 of the server while a user works: the editor continues, and no edit is lost or duplicated."""

from __future__ import annotations

from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


def test_a_window_keeps_editing_while_the_server_is_killed_and_restarted(
    demo: RunningServer, windows: tuple[Scene, Scene]
) -> None:
    ada, bob = windows
    city = ada.city(5)
    version = ada.version
    ada.select(f"city:{city}")
    before = int(ada.drawn(city)["size"])
    sizes = range(before + 1, before + 31)
    for step, size in enumerate(sizes):
        ada.slide("icon.size", size)
        if step == 8:
            demo.kill()
        if step == 20:
            assert ada.drawn(city)["size"] == size, "the window continues without the server"
            demo.start()
    ada.wait_until_saved()
    bob.shows(city, "size", sizes[-1])
    ada.wait_for_version(version + len(sizes))
    assert ada.version == version + len(sizes), "each slider release is one commit, even if the server was down"
