"""A small part of the demo's data."""

from __future__ import annotations

from sharelite.cli.commands.demo import packaged_operations
from sharelite.common.model import Operation


def demo_operations(cities: int) -> list[Operation]:
    """The layers, routes and regions, and this many of the largest cities."""
    operations = packaged_operations()
    annotations = [each for each in operations if each.table == "annotation"]
    largest = {each.key for each in sorted(annotations, key=lambda each: -each.values["population"])[:cities]}
    return [each for each in operations if each.table != "annotation" or each.key in largest]
