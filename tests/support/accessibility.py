"""Checks a page with axe."""

from __future__ import annotations

from playwright.sync_api import Page

from tests.support.server_process import ROOT

AXE = (ROOT / "node_modules/axe-core/axe.min.js").read_text()
#: axe must wait for fade-ins, which change the colours.
STILL = """() => Promise.allSettled(document.getAnimations()
    .filter((each) => Number.isFinite(each.effect.getComputedTiming().endTime)).map((each) => each.finished))"""


def serious_violations(page: Page, where: str) -> list[tuple[str, str, list[str]]]:
    page.evaluate(STILL)
    if not page.evaluate("() => 'axe' in window"):
        page.evaluate(AXE)
    found = page.evaluate("() => axe.run(document, { resultTypes: ['violations'] })")["violations"]
    return [
        (where, rule["id"], [node["html"][:160] for node in rule["nodes"][:3]])
        for rule in found
        if rule["impact"] in ("serious", "critical")
    ]
