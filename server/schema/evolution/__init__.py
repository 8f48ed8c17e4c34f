"""From one contract to the next: renames, upgrades, and edits written for an earlier contract."""
