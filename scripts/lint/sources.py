"""The text files of the repository, in memory."""

from __future__ import annotations

import ast
import re
import subprocess
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Sources:
    """Texts by their path from the root, with forward slashes."""

    def __init__(self, texts: Mapping[str, str]) -> None:
        self.texts = texts

    @classmethod
    def of_checkout(cls) -> Sources:
        """The text files that Git tracks or would add."""
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        paths = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout.decode().split("\0")
        contents = {path: (ROOT / path).read_bytes() for path in sorted(paths) if (ROOT / path).is_file()}
        return cls({path: content.decode() for path, content in contents.items() if b"\0" not in content})

    def matching(self, paths: str) -> Iterator[tuple[str, str]]:
        """Path and text of the files whose whole path matches a regular expression."""
        expression = re.compile(paths)
        return ((path, text) for path, text in self.texts.items() if expression.fullmatch(path))

    def search(self, paths: str, pattern: str) -> Iterator[tuple[str, re.Match[str]]]:
        """Each match of a pattern in the matching files, with its place as `path:line`."""
        expression = re.compile(pattern, re.MULTILINE)
        for path, text in self.matching(paths):
            for match in expression.finditer(text):
                line = text.count("\n", 0, match.start()) + 1
                yield f"{path}:{line}", match

    def python(self, folder: str = "") -> Iterator[tuple[str, list[ast.AST]]]:
        """Path and all syntax nodes of each Python file in a folder, such as `server/`."""
        return ((path, _nodes(text)) for path, text in self.matching(rf"{folder}.*\.py"))


@cache
def _nodes(text: str) -> list[ast.AST]:
    return list(ast.walk(ast.parse(text)))


def type_checking_blocks(nodes: list[ast.AST]) -> list[ast.If]:
    return [node for node in nodes if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"]
