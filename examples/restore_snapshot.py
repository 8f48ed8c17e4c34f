"""Restores a database from the files of a backup: `python restore_snapshot.py FOLDER WORKSPACE/NAME FILE`."""

import json
import sys
from pathlib import Path

folder = Path(sys.argv[1])
wanted = sys.argv[2]  # or the id of the project
target = Path(sys.argv[3])
projects = [json.loads(path.read_text()) for path in folder.glob("projects/*/project.json")]
snapshots = next(
    each["snapshots"]
    for each in projects
    if wanted in (each["id"], f"{each['workspace']}/{each['name']}") and each["snapshots"] and not each["deleted"]
)
snapshot = json.loads((folder / snapshots[-1]["name"]).read_text())
with target.open("wb") as file:
    for chunk in snapshot["chunks"]:
        file.write((folder / "chunks" / chunk[:2] / chunk).read_bytes())
