"""Generates the demo's projects: their files, and the commits that make their history.

`python -m demo.data.pack FOLDER` writes what `sharelite demo` loads. See also files/SOURCES.md.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from demo.data import building, equipment
from demo.data.ground import ORIGIN, Ground
from sharelite.cli.demo_projects import CONTRACT_FILE, ORDERS, PROJECTS_FILE, Change, DemoCommit, DemoProject

HERE = Path(__file__).parent
STOREYS = 6
#: Named versions, and the number of storeys whose slab was built by then.
PROGRESS = {"2026-09-25": 2.2, "2026-10-30": 3.6, "2026-11-27": 5.0}
#: Where the origin of the scan's site is on the earth.
LOCATION = {"longitude": -123.072453, "latitude": 44.050406, "height": 130.4, "heading": -1.79}
LIDAR = "Lidar: Watershed Sciences, through laspy"
PANORAMAS = "Panoramas: Greg Zaal, taken elsewhere"


def main(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(HERE / "files", folder)
    shutil.copy(HERE.parents[1] / "contracts" / CONTRACT_FILE, folder)
    ground = Ground(folder / "riverbank.copc.laz")
    for name, shapes in (("ground", ground.shapes()), ("crane", equipment.crane()), ("offices", equipment.offices())):
        (folder / f"{name}.glb").write_bytes(shapes.glb())
    (folder / PROJECTS_FILE).write_bytes(msgspec.json.encode([riverside(ground), taller()]))


def riverside(ground: Ground) -> DemoProject:
    site = row("site", 1, "Riverside offices", "河畔办公楼", location=LOCATION, sun={"azimuth": 148, "elevation": 36})
    commits = [DemoCommit([site, *layers(ground)]), DemoCommit([*storeys(range(STOREYS))])]
    statuses: dict[str, str] = {}
    for day, progress in PROGRESS.items():
        now = {each.id: each.status(progress) for level in range(STOREYS) for each in building.elements(level)}
        changed = [id for id, status in now.items() if status != statuses.get(id, "planned")]
        commits.append(DemoCommit([("u", "element", [id], {"status": now[id]}) for id in changed], day))
        statuses = now
    defect: Change = ("u", "element", ["S2-wall-S4"], {"status": "defect"})
    commits.append(DemoCommit([defect, *annotation_rows(ground), *drawings(ground), *storyboard()]))
    return DemoProject("Riverside", "Riverside offices", "河畔办公楼", commits, "riverside.jpg")


def taller() -> DemoProject:
    """A fork to compare and merge."""
    site = row("site", 1, "Riverside, two more storeys", "河畔办公楼：加建两层")
    commits = [DemoCommit([site, *storeys(range(STOREYS, STOREYS + 2))])]
    return DemoProject("Taller", site[3]["name"], site[3]["chineseName"], commits, "taller.jpg", origin="Riverside")


def layers(ground: Ground) -> Iterator[Change]:
    def on_ground(x: float, y: float, above: float = 0) -> dict[str, float]:
        return xyz(x, y, ground.height(x, y) + above)

    def layer(file: str, kind: str, name: str, chinese_name: str, **values: Any) -> Change:
        values |= {"kind": kind, "file": f"file:{file}", "order": next(orders)}
        return row("layer", file.split(".")[0], name, chinese_name, **values)

    orders = iter(ORDERS)
    scan = xyz(*(-each for each in ORIGIN))
    yield layer(
        "riverbank.copc.laz", "points", "Lidar survey", "激光雷达测绘", position=scan, locked=True, credit=LIDAR
    )
    yield layer("ground.glb", "mesh", "Ground", "地形", locked=True)
    yield layer("crane.glb", "mesh", "Tower crane", "塔吊", position=on_ground(-21, 15), rotation=xyz(0, 0, -32))
    yield layer("offices.glb", "mesh", "Site offices", "工地办公室", position=on_ground(-22, -28))
    yield layer("city.jpg", "panorama", "Gate", "大门", position=on_ground(25, -42, 1.7), credit=PANORAMAS)
    yield layer("courtyard.jpg", "panorama", "Courtyard", "庭院", position=on_ground(74, -11, 1.7), credit=PANORAMAS)


def storeys(levels: range) -> Iterator[Change]:
    for level in levels:
        yield "i", "storey", [building.storey_id(level)], building.storey_row(level)
        for each in building.elements(level):
            yield "i", "element", [each.id], columns(each.row())


def annotation_rows(ground: Ground) -> Iterator[Change]:
    yield row(
        "annotation", "crack", "Crack in the parapet", "窗下墙裂缝", element="S2-wall-S4", position=xyz(6, -9.2, 4.5),
        icon={"shape": "triangle", "color": "#f0616d", "size": 15},
        leader={"shape": "elbow", "angle": 22, "length": 75}, text={"placement": "right"}, visibility={"priority": 10},
    )  # fmt: skip
    yield row(
        "annotation", "pour", "Next pour: Tuesday", "下次浇筑：周二", element="S6-slab", position=xyz(10, -3, 18.4),
        icon={"color": "#f2b35d"}, leader={"shape": "elbow", "angle": 25, "length": 70}, text={"placement": "right"},
    )  # fmt: skip
    yield row(
        "annotation", "trees", "Protected cottonwoods", "受保护的杨树", position=xyz(17.4, 57.5, 25),
        icon={"shape": "diamond", "color": "#9ad36a"},
    )  # fmt: skip
    yield row("annotation", "bridge", "Footbridge stays open", "人行桥保持通行", position=xyz(72, 75, 3.5))
    yield row(
        "annotation", "muster", "Assembly point", "紧急集合点", position=xyz(-31, -2, ground.height(-31, -2)),
        icon={"shape": "square", "color": "#7fb2ff", "size": 11},
    )  # fmt: skip


def drawings(ground: Ground) -> Iterator[Change]:
    def points(table: str, id: str, corners: Sequence[tuple[float, float]]) -> Iterator[Change]:
        for at, (x, y) in enumerate(corners):
            values = {"position": xyz(x, y, ground.height(x, y) + 0.4), "_order": f"a{at}"}
            yield "i", f"{table}.points", [id, f"p{at + 1}"], columns(values)

    yield row(
        "drawing",
        "fence",
        "Site fence",
        "施工围挡",
        closed=True,
        line={"dash": "dashed", "width": 1.5, "color": "#ffffff", "opacity": 0.7},
        fill={"opacity": 0},
    )
    yield from points("drawing", "fence", [(-34, -36), (32, -36), (32, 26), (-40, 26)])
    yield row("drawing", "storage", "Storage area", "材料堆场", closed=True, measured=True, line={"width": 2})
    yield from points("drawing", "storage", [(0, -31), (18, -31), (18, -20), (0, -20)])
    yield row("route", "walk", "Site walk", "工地漫游", line={"color": "#7fb2ff", "dash": "dotted"})
    yield from points("route", "walk", [(60, 42), (52, 16), (46, -8), (44, -26), (30, -30), (22, -18), (4, -15)])


def storyboard() -> Iterator[Change]:
    yield row(
        "clip",
        "section",
        "Section",
        "剖面",
        enabled=False,
        keep="outside",
        position=xyz(9, -6, 16),
        size=xyz(18, 12, 24),
    )
    upper = [f"storey/{building.storey_id(level)}" for level in range(2, STOREYS + 2)]
    shots: list[tuple[str, str, str, dict[str, float], dict[str, float], dict[str, Any]]] = [
        ("overview", "The site", "工地全貌", xyz(-40, -112, 58), xyz(9, 6, 9), {}),
        ("river", "From the river", "从河上看", xyz(118, 104, 46), xyz(6, 4, 8), {}),
        ("section", "Inside the frame", "框架内部", xyz(44, -46, 30), xyz(2, -2, 9), {"clip": "section"}),
        ("storey", "Storey 2", "2 层", xyz(16, -34, 30), xyz(0, 0, 4), {"hidden": msgspec.json.encode(upper).decode()}),
    ]
    for order, (id, name, chinese, position, target, more) in enumerate(shots):
        yield row("shot", id, name, chinese, camera={"position": position, "target": target}, order=f"a{order}", **more)


def row(table: str, key: str | int, name: str, chinese_name: str, **values: Any) -> Change:
    return "s", table, [key], columns({"name": name, "chineseName": chinese_name, **values})


def columns(values: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Nested objects as columns: `position.x`."""
    flat: dict[str, Any] = {}
    for name, value in values.items():
        flat |= columns(value, f"{prefix}{name}.") if isinstance(value, dict) else {prefix + name: value}
    return flat


def xyz(x: float, y: float, z: float) -> dict[str, float]:
    return {"x": x, "y": y, "z": round(z, 2)}


if __name__ == "__main__":
    main(Path(sys.argv[1]))
