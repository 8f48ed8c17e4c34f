"""Prints the findings of all checks, and exits with status 1 if there are any."""

from __future__ import annotations

import sys

from scripts.lint.checks import findings
from scripts.lint.sources import Sources

found = findings(Sources.of_checkout())
print(*found, f"{len(found)} findings", sep="\n")
sys.exit(1 if found else 0)
