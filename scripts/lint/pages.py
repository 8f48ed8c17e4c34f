"""Markdown pages: links lead to files, commands exist, and the Chinese pages match the English ones."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from scripts.docs import markdown
from scripts.docs.navigation import HOME, NAVIGATION
from scripts.docs.pages import target_of, translation
from scripts.lint.sources import ROOT, Sources
from sharelite.__main__ import COMMANDS

PAGES = r".*\.md"
TRANSLATED_SECTIONS = ("Get started", "Guides", "Operations")


def links(sources: Sources) -> Iterator[str]:
    for place, match in sources.search(PAGES, r"(?<!`)\[[^\]\n]+\]\(([^)\s#]+)"):
        if "://" not in match[1] and not (ROOT / posixpath.dirname(place) / match[1]).exists():
            yield f"{place}: the link to {match[1]} leads to no file"


def commands(sources: Sources) -> Iterator[str]:
    targets = re.findall(r"^([\w-]+):", sources.texts["Makefile"], re.MULTILINE)
    for place, match in sources.search(PAGES, r"(?:`|^|&& )make ([a-z][\w-]*)(?=[`\s]*(?:$|[`#:(,]))"):
        if match[1] not in targets:
            yield f"{place}: the Makefile has no target {match[1]}"
    for place, match in sources.search(PAGES, r"(?:`|^|&& )sharelite ([a-z]+)"):
        if match[1] not in COMMANDS:
            yield f"{place}: sharelite has no command {match[1]}"


def navigation(sources: Sources) -> Iterator[str]:
    listed = {path for paths in NAVIGATION.values() for path in paths}
    for path, _ in sources.matching(r"docs/[^/]*\.md"):
        if path.replace(".zh.", ".") not in listed:
            yield f"{path}: add the page to scripts/docs/navigation.py"


def translations(sources: Sources) -> Iterator[str]:
    """Tests run the samples of the English pages, so equal samples work too."""
    guides = [path for (section, _), paths in NAVIGATION.items() if section in TRANSLATED_SECTIONS for path in paths]
    for page in (*guides, HOME, "docs/contract.md"):
        path = page.replace(".md", ".zh.md")
        if path not in sources.texts:
            yield f"{page}: translate the page as {path}"
            continue
        if _samples(sources.texts[path]) != _samples(sources.texts[page]):
            yield f"{path}: the samples may differ from those of {page} only in comments"
        english, chinese = (markdown.headings(sources.texts[each]) for each in (page, path))
        if [heading.level for heading in chinese] != [heading.level for heading in english]:
            yield f"{path}: the headings differ from those of {page}"
        for target in sorted({target_of(link, page) for link in markdown.links(sources.texts[path])} - {page}):
            if translation(target) != target:
                yield f"{path}: link to the Chinese version of {target}"


def _samples(text: str) -> list[str]:
    """The lines of all code blocks, without the text of comments."""
    code = "\n".join(re.findall(r"^ *```.*?^ *```$", text, re.MULTILINE | re.DOTALL))
    return [re.sub(r"((?:^| )(?://|#)) .*", r"\1", line) for line in code.splitlines()]
