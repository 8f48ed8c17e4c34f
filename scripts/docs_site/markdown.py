"""Renders Markdown as GitHub does, so that one file works in the repository and on the site."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass
from functools import cache
from html import escape
from itertools import pairwise
from urllib.parse import urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexer import Lexer
from pygments.lexers import TextLexer, get_lexer_by_name
from pygments.util import ClassNotFound

FORMATTER = HtmlFormatter(nowrap=True)


@dataclass
class Section:
    level: int
    title: str
    anchor: str
    text: str = ""


@dataclass(frozen=True)
class Document:
    markdown: str
    html: str
    #: The first one has the title of the page.
    sections: list[Section]
    #: The targets of links and images, without those on other sites.
    links: list[str]


def render(markdown: str) -> Document:
    parser = MarkdownIt("commonmark", {"highlight": code_block}).enable(["table", "strikethrough"])
    tokens = parser.parse(markdown)
    sections: list[Section] = []
    seen: Counter[str] = Counter()
    for before, token in pairwise(tokens):
        text = plain_text(token)
        if before.type == "heading_open":
            slug = re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-")
            anchor = before.attrs["id"] = f"{slug}-{seen[slug]}" if seen[slug] else slug
            seen[slug] += 1
            # TypeDoc's methods are deep headings, between many that only say "Parameters" or "Returns".
            if (level := int(before.tag[1])) <= 3 or text.endswith("()"):
                sections.append(Section(level, text, anchor))
        elif text and sections:
            sections[-1].text += f"{text} "
    inline = [child for token in tokens for child in token.children or ()]
    targets = [str(child.attrs[name]) for child in inline for name in ("href", "src") if name in child.attrs]
    html = parser.renderer.render(tokens, parser.options, {})
    return Document(markdown, html, sections, [target for target in targets if not urlsplit(target).scheme])


def plain_text(token: Token) -> str:
    parts = [part for part in token.children or [token] if not part.type.startswith("html")]
    return " ".join("".join(" " if part.type == "softbreak" else part.content for part in parts).split())


def code_block(code: str, language: str, file: str) -> str:
    label = f'<span class="file">{escape(file)}</span>' if file else ""
    return f"<pre>{label}<code>{highlight(code, lexer(language), FORMATTER)}</code></pre>"


@cache
def lexer(language: str) -> Lexer:
    try:
        return get_lexer_by_name(language)
    except ClassNotFound:
        return TextLexer()
