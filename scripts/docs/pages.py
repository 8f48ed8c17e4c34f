"""Collects the repository's Markdown in one folder, from which VitePress builds the site. See docs/.vitepress/.

The files link to each other by their paths in the repository, so that they work on GitHub. Their copies link to pages.
"""

from __future__ import annotations

import hashlib
import json
import posixpath
import shutil
from collections.abc import Iterator
from functools import cache, partial
from pathlib import Path

from .markdown import headings, links, with_anchors, with_links
from .navigation import CLIENT_REFERENCE, COMMANDS, HOME, HTTP, NAVIGATION
from .references import command_reference, http_reference

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / ".install/site/pages"
GENERATED = {HTTP: http_reference, COMMANDS: command_reference}
IMAGES = (".gif", ".jpg", ".png", ".svg", ".webp")
#: Shows the compiled English page in the Chinese frame, so that the reader keeps their navigation and search.
UNTRANSLATED = """<script setup>
import English from '../{name}.md'
</script>

::: info 本页只有英文版
术语的中英对照见[核心概念](concepts.md)。
:::

<English lang="en" />
"""


def main() -> None:
    shutil.rmtree(PAGES, ignore_errors=True)
    shutil.copytree(ROOT / "docs/.vitepress/public", PAGES / "public")
    for path in published_files():
        if path.endswith(IMAGES):
            write(f"public/{image_name(path)}", (ROOT / path).read_bytes())
        elif path.endswith(".zh.md"):
            write(f"zh/{page_name(path)}.md", site_page(path))
        else:
            name = page_name(path)
            write(f"{name}.md", site_page(path))
            if translation(path) == path:
                write(f"zh/{name}.md", front_matter(path, english=f"{name}.md") + UNTRANSLATED.format(name=name))
            if path != HOME:
                write(f"public/{name}.md", with_links(read(path), partial(address, page=path, image_root="")))
    write("public/llms.txt", "\n".join(llms_index()) + "\n")
    write("sidebar.json", json.dumps({"en": sidebar(0, "/"), "zh": sidebar(1, "/zh/")}))


def write(name: str, content: str | bytes) -> None:
    (PAGES / name).parent.mkdir(exist_ok=True)
    (PAGES / name).write_bytes(content.encode() if isinstance(content, str) else content)


def published_files() -> list[str]:
    """The pages of the navigation, all files that they link to, and their translations, by path in the repository."""
    paths = [HOME, *(path for pages in NAVIGATION.values() for path in pages)]
    for path in paths:
        if not path.endswith(IMAGES):
            related = {translation(path), *(target_of(link, path) for link in links(read(path)))}
            paths += sorted(related.difference(paths))
    return paths


@cache
def read(path: str) -> str:
    """A source file becomes one block of code. The files of a folder are not published: some may be private."""
    file = ROOT / path
    if path in GENERATED:
        return "\n\n".join(GENERATED[path]())
    if file.is_dir():
        return f"# {path}\n\nYou can find this folder in a checkout of Sharelite.\n"
    text = file.read_text("utf-8")
    return text if file.suffix == ".md" else f"# `{path}`\n\n````{file.suffix[1:]}\n{text.rstrip()}\n````\n"


def target_of(link: str, page: str) -> str:
    file = link.partition("#")[0]
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), file)) if file else page
    if target not in GENERATED and not (ROOT / target).exists():
        raise SystemExit(f"{page} links to {target}, which does not exist. Correct the link.")
    return target


def translation(path: str) -> str:
    """The path of the Chinese version, or the same path if there is none."""
    translated = f"{path.removesuffix('.md')}.zh.md"
    return translated if (ROOT / translated).exists() else path


def original(path: str) -> str:
    return path.replace(".zh.md", ".md")


def page_name(path: str) -> str:
    """`docs/react.zh.md` is `react`, and `server/dbapi/README.md` is `server-dbapi`."""
    if original(path) == HOME:
        return "index"
    name = original(path).removeprefix("docs/").removesuffix(".md").removesuffix("README")
    return name.strip("/.").replace("/", "-").replace(".", "-").lower() or "overview"


def image_name(path: str) -> str:
    file = ROOT / path
    return f"assets/{file.stem}-{hashlib.sha256(file.read_bytes()).hexdigest()[:8]}{file.suffix}"


@cache
def anchors(path: str) -> dict[str, str]:
    """The anchor on the site for each one on GitHub. Both languages use the English ones, so that the language switch
    stays at the section."""
    ours, english = (headings(read(each)) for each in (path, original(path)))
    if len(ours) != len(english):
        raise SystemExit(f"{path} must have as many headings as {original(path)}. Update the translation.")
    return {heading.anchor: counterpart.anchor for heading, counterpart in zip(ours, english, strict=True)}


def address(link: str, page: str, image_root: str = "/") -> str:
    """Where a link of the repository leads on the site. Only a link to a page's counterpart changes the language."""
    target = target_of(link, page)
    if target.endswith(IMAGES):
        return image_root + image_name(target)
    if target != page and original(target) == original(page):
        return f"{'zh' if target.endswith('.zh.md') else '..'}/{page_name(target)}.html"
    file, mark, anchor = link.partition("#")
    return (f"{page_name(target)}.md" if file else "") + mark + anchors(target).get(anchor, anchor)


def site_page(path: str) -> str:
    text = with_anchors(with_links(read(path), partial(address, page=path)), list(anchors(path).values()))
    return text if original(path) == HOME else front_matter(path) + text


def front_matter(path: str, **more: str) -> str:
    title = headings(read(path))[0].title.replace("`", "")
    options = {"title": title, "search": path.endswith(".md"), **more}
    is_generated = path in GENERATED or path.startswith(CLIENT_REFERENCE)
    return f"---\n{json.dumps(options | {'pageClass': 'generated' if is_generated else ''})}\n---\n\n"


def sidebar(language: int, root: str) -> list[dict[str, object]]:
    return [
        {
            "text": titles[language],
            "items": [{"text": labels[language], "link": root + page_name(path)} for path, labels in pages.items()],
        }
        for titles, pages in NAVIGATION.items()
    ]


def llms_index() -> Iterator[str]:
    """The table of contents for coding assistants (https://llmstxt.org)."""
    yield "# Sharelite\n"
    yield "> A Python server and a TypeScript client for collaborative editors. Each project is one SQLite database."
    for (title, _), pages in NAVIGATION.items():
        yield f"\n## {title}\n"
        for path, (label, _) in pages.items():
            topics = "; ".join(each.title for each in headings(read(path)) if each.level == 2)
            yield f"- [{label}]({page_name(path)}.md): {topics}".removesuffix(": ")


if __name__ == "__main__":
    main()
