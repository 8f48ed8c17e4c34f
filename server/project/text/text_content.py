"""Reads and writes the string of a shared text in a Yjs document, as client-js/src/text/content.ts does (SPEC Y3)."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any

from pycrdt import Doc, Text, XmlElement, XmlFragment, XmlText

from .text_diff import pair_lines, replacements


@dataclass
class TextLeaf:
    """A text node of a rich text, or a block without any, such as an image. That counts as an empty line.

    `lines`: what it will contain. `following`: the lines that become paragraphs after its block.
    """

    block: int
    node: XmlText | XmlElement
    lines: list[str] = field(default_factory=list)
    following: list[str] = field(default_factory=list)


def read_content(doc: Doc[Any], is_rich: bool) -> str:
    if not is_rich:
        return str(doc.get("text", type=Text))
    return "\n".join(_text_of(leaf.node) for leaf in _leaves(doc.get("default", type=XmlFragment)))


def write_content(doc: Doc[Any], is_rich: bool, value: str) -> None:
    """Change only the words that differ, so that formatting, images and the typing of others stay in place."""
    root = doc.get("default", type=XmlFragment) if is_rich else doc.get("text", type=Text)
    with doc.transaction():
        if isinstance(root, XmlFragment):
            _write_blocks(root, value.split("\n"))
        else:
            _write_text(root, value)


def _write_blocks(root: XmlFragment, lines: list[str]) -> None:
    leaves = _leaves(root)
    leading = _assign_lines(leaves, lines)
    blocks: dict[int, list[TextLeaf]] = {}
    for leaf in leaves:
        blocks.setdefault(leaf.block, []).append(leaf)
    for at, own in reversed(blocks.items()):
        _insert_paragraphs(root, at + 1, [line for leaf in own for line in leaf.following])
        if any(leaf.lines for leaf in own):
            _write_block(root, at, own)
        else:
            del root.children[at]
    _insert_paragraphs(root, 0, leading)


def _assign_lines(leaves: list[TextLeaf], lines: list[str]) -> list[str]:
    """Distribute the new lines over the leaves. Returns those that come before all blocks."""
    old = [(leaf, line) for leaf in leaves for line in _text_of(leaf.node).split("\n")]
    pairs = pair_lines([line for _, line in old], lines)
    leading: list[str] = []
    added = leading
    previous = None
    for at, line in enumerate(lines):
        if at not in pairs:
            added.append(line)
            continue
        leaf = old[pairs[at]][0]
        if previous is not None and previous.block == leaf.block:
            # Only the editor knows which nodes a block may contain, but every text node can hold line breaks.
            previous.lines += added
            added.clear()
        leaf.lines.append(line)
        added = leaf.following
        previous = leaf
    return leading


def _write_block(root: XmlFragment, at: int, leaves: list[TextLeaf]) -> None:
    for leaf in leaves:
        value = "\n".join(leaf.lines)
        if isinstance(leaf.node, XmlText):
            if leaf.lines:
                _write_text(leaf.node, value)
        elif value and leaf.node.tag == "paragraph":
            leaf.node.children.append(XmlText(value))
        elif value:
            del root.children[at]
            _insert_paragraphs(root, at, leaf.lines)
    if not all(leaf.lines for leaf in leaves):
        block = root.children[at]
        assert isinstance(block, XmlElement)
        _remove_texts(block, [bool(leaf.lines) for leaf in leaves])


def _remove_texts(element: XmlElement, kept: list[bool]) -> None:
    """Remove the text nodes that are not kept, and elements that lose all of theirs. `kept` has one flag for each."""
    children = list(element.children)
    tags = [child.tag if isinstance(child, XmlElement) else None for child in children]
    end = len(kept)
    for at, child in reversed(list(enumerate(children))):
        start = end - len(list(_text_nodes(child)))
        own = kept[start:end]
        end = start
        if all(own):
            continue
        # A list item, for example, must begin with its paragraph.
        is_required = at == 0 and len(set(tags)) > 1
        if isinstance(child, XmlElement) and (any(own) or is_required):
            _remove_texts(child, own)
        else:
            del element.children[at]


def _insert_paragraphs(root: XmlFragment, at: int, lines: list[str]) -> None:
    for position, line in enumerate(lines, at):
        root.children.insert(position, XmlElement("paragraph", None, [XmlText(line)] if line else []))


def _write_text(text: Text | XmlText, value: str) -> None:
    """New characters get the formatting of those that they replace or follow. pycrdt counts bytes of UTF-8."""
    runs = text.diff()
    old = "".join(part for part, _ in runs)
    ends = list(accumulate(len(part) for part, _ in runs))
    position = len(old)
    offset = len(old.encode())
    for start, end, inserted in reversed(replacements(old, value)):
        offset -= len(old[start:position].encode())
        position = start
        del text[offset : offset + len(old[start:end].encode())]
        if inserted:
            formatting = runs[bisect_right(ends, start if end > start else start - 1)][1] if runs else None
            text.insert(offset, inserted, formatting)


def _leaves(root: XmlFragment) -> list[TextLeaf]:
    blocks = [block for block in root.children if isinstance(block, XmlElement)]
    return [
        leaf
        for at, block in enumerate(blocks)
        for leaf in [TextLeaf(at, node) for node in _text_nodes(block)] or [TextLeaf(at, block)]
    ]


def _text_nodes(node: XmlText | XmlElement | XmlFragment) -> Iterator[XmlText]:
    if isinstance(node, XmlText):
        yield node
    else:
        for child in node.children:
            yield from _text_nodes(child)


def _text_of(node: XmlText | XmlElement) -> str:
    return "".join(part for part, _ in node.diff()) if isinstance(node, XmlText) else ""
