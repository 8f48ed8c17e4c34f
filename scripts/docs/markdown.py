"""Finds and replaces the headings and links of a Markdown text, outside its code."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

FENCE = r"^ *(?P<fence>`{3,})(?s:.*?)^ *(?P=fence)$"
CODE_SPAN = r"(?P<ticks>`++)(?:.|\n(?!\n))+?(?<!`)(?P=ticks)(?!`)"
#: These first match code, so that their last alternative cannot match inside code.
HEADING = re.compile(rf"{FENCE}|^(?P<level>#+) (?P<title>.+)", re.MULTILINE)
LINK = re.compile(rf"{FENCE}|\\`|{CODE_SPAN}|\]\((?!\w+:)(?P<link>[^)\s]+)\)", re.MULTILINE)


class Heading(NamedTuple):
    level: int
    title: str
    anchor: str


def headings(markdown: str) -> list[Heading]:
    """The headings, with the anchors that GitHub gives them."""
    found = []
    seen: Counter[str] = Counter()
    for match in HEADING.finditer(markdown):
        if match["title"]:
            slug = re.sub(r"\]\(.*?\)|[^\w -]", "", match["title"].lower()).replace(" ", "-")
            found.append(Heading(len(match["level"]), match["title"], f"{slug}-{seen[slug]}" if seen[slug] else slug))
            seen[slug] += 1
    return found


def with_anchors(markdown: str, anchors: list[str]) -> str:
    """Gives each heading an explicit anchor, in the syntax that docs/.vitepress/markdown.ts configures."""
    remaining = iter(anchors)
    return HEADING.sub(lambda match: f"{match[0]} {{:#{next(remaining)}}}" if match["title"] else match[0], markdown)


def links(markdown: str) -> list[str]:
    """The targets of links and images, without those on other sites."""
    return [match["link"] for match in LINK.finditer(markdown) if match["link"]]


def with_links(markdown: str, replace: Callable[[str], str]) -> str:
    return LINK.sub(lambda match: f"]({replace(match['link'])})" if match["link"] else match[0], markdown)
