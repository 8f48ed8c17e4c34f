"""Builds the site that the server has at /docs. `make install` runs this after TypeDoc.

The same files must work below any path prefix and under the server's content security policy. So all addresses are
relative and there are no inline scripts.
"""

from __future__ import annotations

import hashlib
import json
import posixpath
import shutil
from collections.abc import Iterator
from html import escape
from pathlib import Path
from string import Template

from .contents import CLIENT_REFERENCE, COMMANDS, HTTP, LANGUAGES, NAVIGATION, NOT_TRANSLATED, WORDS
from .markdown import Document, Section, render
from .references import command_reference, http_reference

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SITE = ROOT / "server/static/docs"
TEMPLATE = Template((HERE / "page.html").read_text("utf-8"))
GENERATED = {HTTP: http_reference, COMMANDS: command_reference}
IMAGES = (".gif", ".jpg", ".png", ".svg", ".webp")
#: From the root of the site to the pages of a language, and back.
FOLDER = {"en": "", "zh": "zh/"}
UP = {"en": "", "zh": "../"}


def main() -> None:
    documents = read_documents()
    shutil.rmtree(SITE, ignore_errors=True)
    shutil.copytree(HERE / "assets", SITE / "assets")
    for path, document in documents.items():
        for image in (target_of(link, path) for link in document.links if link.endswith(IMAGES)):
            shutil.copy(ROOT / image, SITE / image_name(image))
    english = {path: document for path, document in documents.items() if not path.endswith(".zh.md")}
    for language in LANGUAGES:
        pages = {path: documents[path] for path in (translation(each, language) for each in english)}
        for path, document in pages.items():
            write(f"{FOLDER[language]}{page_name(path)}.html", html_page(path, document, language))
        write(f"{FOLDER[language]}search.json", json.dumps(list(search_index(pages)), ensure_ascii=False))
    for path, document in english.items():
        write(f"{page_name(path)}.md", markdown_page(path, document))
    write("llms.txt", "\n".join(llms_index(english)) + "\n")


def write(name: str, text: str) -> None:
    (SITE / name).parent.mkdir(exist_ok=True)
    (SITE / name).write_text(text, "utf-8")


def read_documents() -> dict[str, Document]:
    """The pages of the navigation, all files that they link to, and their translations, by path in the repository."""
    documents: dict[str, Document] = {}
    paths = [path for pages in NAVIGATION.values() for path in pages]
    for path in paths:
        if path not in documents and not path.endswith(IMAGES):
            documents[path] = render(read_markdown(path))
            paths += [translation(path, "zh"), *(target_of(link, path) for link in documents[path].links)]
    return documents


def read_markdown(path: str) -> str:
    """A source file becomes one block of code. The files of a folder are not published: some may be private."""
    file = ROOT / path
    if path in GENERATED:
        return "\n\n".join(GENERATED[path]())
    if file.is_dir():
        return f"# {path}\n\nYou can find this folder in a checkout of Sharelite.\n"
    text = file.read_text("utf-8")
    return text if file.suffix == ".md" else f"# {path}\n\n````{file.suffix[1:]}\n{text.rstrip()}\n````\n"


def target_of(link: str, page: str) -> str:
    file = link.partition("#")[0]
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), file)) if file else page
    if target not in GENERATED and not (ROOT / target).exists():
        raise SystemExit(f"{page} links to {target}, which does not exist. Correct the link.")
    return target


def translation(path: str, language: str) -> str:
    """The path of a page in a language, or the same path if it is not translated."""
    translated = f"{path.removesuffix('.md')}.{language}.md"
    return translated if (ROOT / translated).exists() else path


def page_name(path: str) -> str:
    """`docs/react.zh.md` is `react`, and `server/dbapi/README.md` is `server-dbapi`."""
    name = path.removeprefix("docs/").removesuffix(".md").removesuffix(".zh").removesuffix("README")
    return name.strip("/.").replace("/", "-").lower() or "index"


def image_name(path: str) -> str:
    file = ROOT / path
    return f"assets/{file.stem}-{hashlib.sha256(file.read_bytes()).hexdigest()[:8]}{file.suffix}"


def address(link: str, page: str, language: str, suffix: str = ".html") -> str:
    """Where a link of the repository leads on the site. A page without a translation keeps the reader's language."""
    target = target_of(link, page)
    if target.endswith(IMAGES):
        return UP[language] + image_name(target)
    anchor = "".join(link.partition("#")[1:])
    if target.endswith(".zh.md"):
        return f"{UP[language]}zh/{page_name(target)}.html{anchor}"
    folder = "" if translation(target, language) == target else UP[language]
    return f"{folder}{page_name(target)}{suffix}{anchor}"


def html_page(path: str, document: Document, language: str) -> str:
    body = document.html
    for link in set(document.links):
        for start in ('<a href="', '<img src="'):
            body = body.replace(f'{start}{link}"', f'{start}{address(link, path, language)}"')
    index = LANGUAGES.index(language)
    name = page_name(path)
    is_chinese = path.endswith(".zh.md")
    first, *sections = document.sections
    return TEMPLATE.substitute(
        {key: texts[index] for key, texts in WORDS.items()},
        title="Sharelite" if name == "index" else f"{escape(first.title)} · Sharelite",
        root=UP[language],
        other_page=f"{UP[language]}{FOLDER[LANGUAGES[1 - index]]}{name}.html",
        navigation="\n".join(navigation(name, index)),
        notice=NOT_TRANSLATED if language == "zh" and not is_chinese else "",
        body_lang="zh-CN" if is_chinese else "en",
        body=body,
        outline="\n".join(outline_link(section) for section in sections if section.level <= 3),
    )


def outline_link(section: Section) -> str:
    label = escape(section.title).replace("/v1/projects/{project}/", "…/").replace("/", "<wbr>/")
    return f'<a class="level{section.level}" href="#{section.anchor}">{label}</a>'


def navigation(current: str, language_index: int) -> Iterator[str]:
    for headings, pages in NAVIGATION.items():
        yield f"<strong>{headings[language_index]}</strong>"
        for path, labels in pages.items():
            mark = ' aria-current="page"' if page_name(path) == current else ""
            yield f'<a href="{page_name(path)}.html"{mark}>{labels[language_index]}</a>'


def search_index(pages: dict[str, Document]) -> Iterator[dict[str, str | int]]:
    """One entry for each section. Guides rank above generated references and notes for contributors."""
    for path, document in pages.items():
        is_generated = path in GENERATED or path.startswith(CLIENT_REFERENCE)
        is_guide = path.startswith(("README", "docs/", "client-js/")) and not is_generated
        for section in document.sections if path.endswith(".md") else ():
            yield {
                "url": f"{page_name(path)}.html#{section.anchor}",
                "page": document.sections[0].title,
                "title": section.title,
                "text": section.text,
                "weight": 2 if is_guide else 1,
            }


def markdown_page(path: str, document: Document) -> str:
    text = document.markdown
    for link in set(document.links):
        text = text.replace(f"]({link})", f"]({address(link, path, 'en', '.md')})")
    return text


def llms_index(documents: dict[str, Document]) -> Iterator[str]:
    """The table of contents for coding assistants (https://llmstxt.org)."""
    yield "# Sharelite\n"
    yield "> A Python server and a TypeScript client for collaborative editors. Each project is one SQLite database."
    for (heading, _), pages in NAVIGATION.items():
        yield f"\n## {heading}\n"
        for path, (label, _) in pages.items():
            topics = "; ".join(each.title for each in documents[path].sections if each.level == 2)
            yield f"- [{label}]({page_name(path)}.md): {topics}".removesuffix(": ")


if __name__ == "__main__":
    main()
