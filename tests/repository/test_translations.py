"""The Chinese pages match the English ones, whose samples other tests run."""

from __future__ import annotations

import re

import pytest

from scripts.docs_site.build import ROOT, target_of, translation
from scripts.docs_site.contents import NAVIGATION
from scripts.docs_site.markdown import render

TRANSLATED = ("Get started", "Guides", "Operations")
PAGES = [path for (section, _), pages in NAVIGATION.items() if section in TRANSLATED for path in pages]


def both(page: str) -> list[str]:
    return [(ROOT / page).with_suffix(suffix).read_text("utf-8") for suffix in (".md", ".zh.md")]


def samples(markdown: str) -> list[str]:
    """The lines of all code blocks, without the text of comments."""
    code = "\n".join(re.findall(r"^ *```.*?^ *```$", markdown, re.MULTILINE | re.DOTALL))
    return [re.sub(r"((?:^| )(?://|#)) .*", r"\1", line) for line in code.splitlines()]


def test_every_page_in_docs_is_in_the_navigation() -> None:
    files = {f"docs/{path.name.replace('.zh.', '.')}" for path in (ROOT / "docs").glob("*.md")}
    assert files - {path for pages in NAVIGATION.values() for path in pages} == set()


@pytest.mark.parametrize("page", PAGES)
def test_samples_differ_only_in_comments(page: str) -> None:
    english, chinese = both(page)
    assert samples(chinese) == samples(english)


@pytest.mark.parametrize("page", PAGES)
def test_no_section_is_missing(page: str) -> None:
    english, chinese = ([section.level for section in render(text).sections] for text in both(page))
    assert chinese == english


@pytest.mark.parametrize("page", PAGES)
def test_chinese_pages_link_to_chinese_pages(page: str) -> None:
    targets = {target_of(link, page) for link in render(both(page)[1]).links} - {page}
    assert [target for target in targets if translation(target, "zh") != target] == []
