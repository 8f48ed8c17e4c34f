"""The conventions of CONTRIBUTING.md for code and prose."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator

from scripts.lint.sources import Sources, type_checking_blocks

#: The checks and their tests must contain what they search for.
EVERYWHERE = r"(?!scripts/lint/|tests/repository/test_lint\.py|package-lock\.json|LICENSE).*"
#: Paths, a pattern that they must not contain, and what to do instead.
FORBIDDEN = (
    (
        rf"(?!tests/|client-js/test/){EVERYWHERE}",
        r"(?i)\b(whoever|whatever|somebody|nobody|everybody|anew)\b",
        "name the user, client or process",
    ),
    (EVERYWHERE, r"\b(TODO|FIXME|XXX|HACK)\b", "finish the work, or open an issue"),
    (EVERYWHERE, r"\((see the )?design\b|\battack [A-Z]\d", "refer only to documents in the repository"),
    (EVERYWHERE, r"/(?<![\w.]/)(home|root|Users|work)/\w", "do not name a path of one machine"),
    (
        EVERYWHERE,
        r"\b(pipx?|npm|uv|tool) (install|add) ['\"]?sharelite(?![\w/-])",
        "the name is not ours on PyPI or npm; install a file",
    ),
    (r"package-lock\.json", r'"resolved": "\w+://[^"]*', "the lock file must name no registry; see .npmrc"),
    (
        rf"{EVERYWHERE}\.py",
        r"pytest\.(mark\.)?(skip|skipif|xfail|importorskip)\b|unittest\.skip",
        "repair the test or delete it",
    ),
    (
        r".*\.tsx?",
        r"\b(it|test|describe)\.(skip|todo|only|fails|skipIf|runIf)\b|\bx(it|describe)\(",
        "run every test",
    ),
    (r"server/(?!platforms/).*\.py", r"sys\.platform|os\.name|platform\.system", "move this to server/platforms/"),
    (r"server/.*\.py", r"\bread_text\(\)|\bwrite_text\([^,\n]*\)$", "name the encoding; on Windows it is not UTF-8"),
)
TEST_FOLDERS = "unit|http|cluster|shards|simulation|crash|browser|compat|repository|support|typings"

COMMENT = re.compile(r"/\*.*?\*/|(?<![:'\"])//[^\n]*", re.DOTALL)
#: Text between tags, in attributes that users read or hear, and in messages. `>, name: Type<` is a list of parameters.
VISIBLE_TEXT = re.compile(
    r"[\w\"'}/]>(?!,\s+\w+: )\s*([^<>{}()=;]*)<(?=[/\w>])"
    r"|\b(?:title|aria-label|placeholder|alt|label)=(?:\"([^\"]*)\"|{`([^`]*)`})"
    r"|\b(?:notify|report|new Error)\(\s*(?:'([^']*)'|`([^`]*)`)"
)
#: Placeholders and names of keys.
NOT_WORDS = re.compile(r"\$\{[^}]*\}|\((?:Ctrl|Shift|\+|[A-Z])+\)")
#: A line of the demo's dictionary, with the English text in quotes or as a name.
TRANSLATION = r"^  (?:'([^']+)'|(\w+)):\s+'"


def forbidden_patterns(sources: Sources) -> Iterator[str]:
    for paths, pattern, advice in FORBIDDEN:
        yield from (f"{place}: {match[0]!r}: {advice}" for place, match in sources.search(paths, pattern))


def unique_names(sources: Sources) -> Iterator[str]:
    """A search for a class of the server, or for an exported type of the client, has one result."""
    yield from _repeated(sources.search(r"server/.*\.py", r"^ *class ([A-Z]\w*)[(:\[]"))
    yield from _repeated(sources.search(r"client-js/src/.*", r"^export (?:abstract )?(?:interface|type|class) (\w+)"))


def _repeated(definitions: Iterable[tuple[str, re.Match[str]]]) -> Iterator[str]:
    first_places: dict[str, str] = {}
    for place, match in definitions:
        if (first := first_places.setdefault(match[1], place)) != place:
            yield f"{place}: {match[1]} is also defined at {first}; choose another name"


def log_messages(sources: Sources) -> Iterator[str]:
    for place, _ in sources.search(r"server/.*\.py", r"\blogger\.\w+\(\s*\"[A-Z][a-z]"):
        yield f"{place}: begin log messages in lower case"


def packed_assignments(sources: Sources) -> Iterator[str]:
    """`a, b = x, y` is allowed only where a value reads an earlier target, as in a swap."""
    for path, nodes in sources.python():
        for node in nodes:
            match node:
                case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                    read = {ast.unparse(part) for value in values[1:] for part in ast.walk(value)}
                    if len(targets) == len(values) and read.isdisjoint(map(ast.unparse, targets[:-1])):
                        yield f"{path}:{node.lineno}: write one assignment per line"


def type_checking_imports(sources: Sources) -> Iterator[str]:
    """Type checkers do not report this: the name is missing only when the line runs."""
    for path, nodes in sources.python("server/"):
        hidden = {node for block in type_checking_blocks(nodes) for node in ast.walk(block)}
        names = {node.asname or node.name for node in hidden if isinstance(node, ast.alias)}
        if not names:
            continue
        annotations = [getattr(node, field, None) for node in nodes for field in ("annotation", "returns")]
        hidden.update(node for annotation in annotations if annotation for node in ast.walk(annotation))
        for node in nodes:
            if isinstance(node, ast.Name) and node.id in names and node not in hidden:
                yield f"{path}:{node.lineno}: {node.id} is used at run time, but imported only for type checkers"


def folders_of_tests(sources: Sources) -> Iterator[str]:
    for path, _ in sources.matching(rf"tests/(?!({TEST_FOLDERS})/|conftest\.py).*\.py"):
        yield f"{path}: move this to one of the folders that tests/README.md lists"


def demo_texts(sources: Sources) -> Iterator[str]:
    """Visible texts go through `t`, whose type requires a translation. Each translation is used."""
    for path, source in sources.matching(r"demo/src/(.*\.tsx|(app|drop|versions)/.*\.ts)"):
        for match in VISIBLE_TEXT.finditer(COMMENT.sub("", source)):
            text = " ".join("".join(match.groups("")).split())
            if re.search(r"[A-Za-z]{2}", NOT_WORDS.sub("", text)):
                yield f"{path}: {text!r} is not translated; pass it to t(), and add it to demo/src/chinese.ts"
    code = "".join(source for _, source in sources.matching(r"demo/src/(?!chinese\.ts).*\.tsx?"))
    for place, match in sources.search(r"demo/src/chinese\.ts", TRANSLATION):
        if f"'{match[1] or match[2]}'" not in code:
            yield f"{place}: the demo does not use this text; remove it"
