"""The documentation site, as `make install` has built it, is complete and has no broken links."""

from __future__ import annotations

import asyncio
import re
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

import httpx
import pytest

from scripts.docs.pages import IMAGES, ROOT, page_name, published_files, target_of
from sharelite.__main__ import COMMANDS
from sharelite.api.http.api_route import ApiRoute
from sharelite.api.http.routes.route_table import all_routes
from sharelite.api.http.routes.static_pages import Documentation

SITE = ROOT / "server/static/docs"


@cache
def anchors(page: Path) -> set[str]:
    return set(re.findall(r'<\w+ (?:[^<>]* )?id="([^"]+)"', page.read_text("utf-8")))


def is_broken(link: str, page: Path) -> bool:
    url = urlsplit(link)
    if url.scheme:
        return False
    target = (page.parent / url.path).resolve() if url.path else page
    if url.path.endswith("/"):
        target /= "index.html"
    if not (target.is_file() and target.is_relative_to(SITE)):
        return True
    return bool(url.fragment) and unquote(url.fragment) not in anchors(target)


@pytest.mark.slow
def test_every_link_leads_to_a_page_and_a_heading() -> None:
    attribute = re.compile(r'<\w+ [^<>]*?(?:href|src)="([^"]+)"')
    links = {(page, link) for page in SITE.rglob("*.html") for link in attribute.findall(page.read_text("utf-8"))}
    assert links
    assert sorted(f"{page.relative_to(SITE)}: {unquote(link)}" for page, link in links if is_broken(link, page)) == []


def test_a_link_to_a_missing_file_stops_the_build() -> None:
    with pytest.raises(SystemExit, match="docs/react.md links to docs/missing.md"):
        target_of("missing.md#top", "docs/react.md")


@pytest.mark.slow
def test_each_file_has_a_page_of_its_own() -> None:
    names = [page_name(path) for path in published_files() if not path.endswith((".zh.md", *IMAGES))]
    assert len(names) == len(set(names))


def test_both_languages_have_the_same_pages() -> None:
    assert {page.name for page in SITE.glob("*.html")} == {page.name for page in SITE.glob("zh/*.html")}


def test_no_page_has_an_inline_script_or_the_placeholder_of_the_base() -> None:
    forbidden = re.compile(r"<script(?![^>]* src=)|/__base__/")
    assert [page.name for page in SITE.rglob("*.html") if forbidden.search(page.read_text("utf-8"))] == []


def test_the_server_explains_a_missing_site_until_it_is_built(tmp_path: Path) -> None:
    async def get() -> httpx.Response:
        async with httpx.AsyncClient(transport=httpx.ASGITransport(site)) as http:
            return await http.get("http://server/")

    site = Documentation(tmp_path / "docs")
    waiting = asyncio.run(get())
    assert (waiting.status_code, "not built yet" in waiting.text, "尚未构建" in waiting.text) == (404, True, True)
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.html").write_text("built")
    assert asyncio.run(get()).text == "built"


def test_llms_txt_leads_to_markdown_pages() -> None:
    links = re.findall(r"\]\((.+?)\)", (SITE / "llms.txt").read_text("utf-8"))
    assert "react.md" in links
    assert [link for link in links if not (SITE / link).read_text("utf-8").startswith("# ")] == []
    assert "](client-js.md)" in (SITE / "react.md").read_text("utf-8")


def test_the_references_have_every_route_and_command() -> None:
    routes = {f"### {route.method} {route.path_format}" for route in all_routes() if isinstance(route, ApiRoute)}
    assert routes <= set((SITE / "http.md").read_text("utf-8").splitlines())
    commands = {"### sharelite history rollback", *(f"## sharelite {name}" for name in COMMANDS)}
    assert commands <= set((SITE / "commands.md").read_text("utf-8").splitlines())


def test_the_react_sample_of_the_readme_is_the_tested_one_of_the_quickstart() -> None:
    (sample,) = re.findall(r"```tsx.*?```", (ROOT / "README.md").read_text("utf-8"), re.DOTALL)
    assert sample in (ROOT / "docs/react.md").read_text("utf-8")
