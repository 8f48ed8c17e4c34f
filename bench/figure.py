"""A figure: a quantity that is measured in several runs, with an optional gate."""

from __future__ import annotations

import statistics
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Figure:
    """`measured` has one value per run; the median counts. A figure without a gate is for comparison only."""

    name: str
    unit: str
    measured: tuple[float, ...]
    at_most: float | None = None
    at_least: float | None = None

    @property
    def median(self) -> float:
        return statistics.median(self.measured)

    @property
    def gate(self) -> str:
        if self.at_most is not None and self.at_most == self.at_least:
            return f"= {number(self.at_most)}"
        if self.at_most is not None:
            return f"<= {number(self.at_most)}"
        return "" if self.at_least is None else f">= {number(self.at_least)}"

    @property
    def verdict(self) -> str:
        if self.at_most is None and self.at_least is None:
            return ""
        low = self.at_most is None or self.median <= self.at_most
        high = self.at_least is None or self.median >= self.at_least
        return "pass" if low and high else "fail"

    def row(self) -> tuple[str, ...]:
        spread = f"{number(min(self.measured))} to {number(max(self.measured))}" if len(self.measured) > 1 else ""
        return self.name, self.unit, self.gate, number(self.median), spread, self.verdict


HEADINGS = ("benchmark", "unit", "gate", "median", "range", "result")


@dataclass(slots=True)
class Bench:
    """The folder that a benchmark may write to, and how long and how often it runs."""

    folder: Path
    runs: int = 3
    seconds: float = 5.0
    history: int = 1_000_000
    projects: int = 10_000
    megabytes: int = 1_000
    asset_megabytes: int = 5_120
    uploads: int = 1_000
    editors: int = 450
    #: Whether figures that take minutes run at their full size.
    full: bool = False
    #: A folder with a large point cloud, which the repository cannot contain.
    site: Path | None = None
    _directories: int = field(default=0, init=False)

    def data(self) -> Path:
        """A data directory that no other figure uses."""
        self._directories += 1
        return self.folder / f"data{self._directories}"


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def quantile(values: list[float], share: float) -> float:
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]
