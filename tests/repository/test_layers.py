"""The structure of the server: imports go down the layers only, and no unfinished code is left."""

from __future__ import annotations

import ast
import json
import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SERVER = ROOT / "server"
#: From the top. A module imports from its own layer and those below it; packages of PEERS do not import each other.
LAYERS = (
    ("__main__", "cli"),
    ("app",),
    ("api",),
    ("cluster/replication",),
    ("transfer", "backup"),
    ("catalog",),
    ("project", "auth", "tokens"),
    ("pipeline",),
    ("sync", "storage", "sql", "cluster", "dbapi"),
    ("schema",),
    ("child_process", "worker_process"),
    (
        "model", "errors", "constraint_codes", "json_values", "imported_schema", "config", "logs", "metrics", "names",
        "platforms", "sql_syntax", "tcp_keepalive",
    ),
)  # fmt: skip
PEERS = LAYERS[8]
LAYER = {package: number for number, packages in enumerate(LAYERS) for package in packages}
#: Libraries that only one package may import, so that they can be replaced.
ONE_PACKAGE = {"pysyncobj": "cluster", "boto3": "storage", "uvicorn": "cli"}
SOURCES = (
    "server", "client-js", "console", "demo", "tests", "scripts", "bench", "examples", "contracts", "create-sharelite",
)  # fmt: skip
TEXT = {".py", ".ts", ".tsx", ".js", ".json", ".html", ".css", ".md", ".toml", ".sh", ""}
TEST_FOLDERS = {"unit", "http", "cluster", "simulation", "crash", "browser", "compat", "repository", "support"}
BUILT = {".git", "node_modules", "dist", "__pycache__", "typings", "package-lock.json"}


def modules() -> Iterator[tuple[str, Path]]:
    for path in sorted(SERVER.rglob("*.py")):
        yield path.relative_to(SERVER).with_suffix("").as_posix().removesuffix("/__init__"), path


def package_of(module: str) -> str:
    """The entry of LAYERS that a module belongs to."""
    inner = "/".join(module.split("/")[:2])
    return inner if inner in LAYER else module.split("/")[0]


def imports(module: str, path: Path, at_runtime: bool = False) -> Iterator[str]:
    """The modules of the server that this one imports, as `sync/log`; also those under `if TYPE_CHECKING`."""
    package = path.parent.relative_to(SERVER).parts
    tree = ast.parse(path.read_text())
    for node in ast.walk(RuntimeImports().visit(tree) if at_runtime else tree):
        if isinstance(node, ast.ImportFrom) and node.level:
            base = [*package[: len(package) - node.level + 1], *(node.module or "").split(".")]
            target = "/".join(filter(None, base))
            inner = [f"{target}/{alias.name}".lstrip("/") for alias in node.names]
            yield from (name if name in MODULES else target for name in inner)


class RuntimeImports(ast.NodeTransformer):
    """Removes the imports under `if TYPE_CHECKING`."""

    def visit_If(self, node: ast.If) -> ast.AST | None:
        return None if isinstance(node.test, ast.Name) and node.test.id == "TYPE_CHECKING" else node


MODULES = {name for name, _ in modules()}
IMPORTS = {name: {target for target in imports(name, path) if target} for name, path in modules()}


@cache
def libraries(path: Path) -> set[str]:
    nodes = list(ast.walk(ast.parse(path.read_text())))
    imported = {alias.name.split(".")[0] for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    absolute = [node.module for node in nodes if isinstance(node, ast.ImportFrom) and not node.level and node.module]
    return imported | {module.split(".")[0] for module in absolute}


@cache
def texts() -> list[tuple[Path, str]]:
    """All texts and sources except this file, which must contain the words that it searches for."""
    files = [path for folder in SOURCES for path in (ROOT / folder).rglob("*")]
    found = []
    for path in [*files, *ROOT.glob("*"), *(ROOT / ".ci").glob("*")]:
        inside = path.relative_to(ROOT).parts
        built = BUILT & set(inside) or inside[:2] == ("server", "static")
        if path.is_file() and path.suffix in TEXT and not built and path != Path(__file__).resolve():
            found.append((path.relative_to(ROOT), path.read_text(encoding="utf-8")))
    return found


def grep(pattern: str, *suffixes: str) -> list[str]:
    expression = re.compile(pattern)
    return [
        f"{path}:{number}: {line.strip()[:80]}"
        for path, text in texts()
        if not suffixes or path.suffix in suffixes
        for number, line in enumerate(text.splitlines(), 1)
        if expression.search(line)
    ]


def test_every_package_is_installed() -> None:
    installed = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["packages"]
    folders = {path.parent.relative_to(SERVER).parts for path in SERVER.rglob("*.py")}
    assert set(installed) == {".".join(("sharelite", *parts)) for parts in folders}


def test_every_package_has_a_layer() -> None:
    assert {package_of(module) for module in MODULES} - set(LAYER) - {"__init__", "."} == set()


@pytest.mark.parametrize("module", sorted(MODULES - {"__init__", "."}))
def test_a_module_imports_only_from_its_layer_and_below(module: str) -> None:
    mine = LAYER[package_of(module)]
    above = {target for target in IMPORTS[module] if package_of(target) in LAYER and LAYER[package_of(target)] < mine}
    assert above == set()


def test_peer_packages_do_not_import_each_other() -> None:
    between_peers = {
        (module, target)
        for module, targets in IMPORTS.items()
        for target in targets
        if package_of(module) in PEERS and package_of(target) in PEERS and package_of(module) != package_of(target)
    }
    assert between_peers == set()


def test_there_are_no_circular_imports() -> None:
    run = {name: {target for target in imports(name, path, at_runtime=True) if target} for name, path in modules()}
    assert list(TopologicalSorter(run).static_order())


@pytest.mark.parametrize(("library", "home"), ONE_PACKAGE.items())
def test_a_replaceable_library_is_imported_in_one_package(library: str, home: str) -> None:
    assert {package_of(module) for module, path in modules() if library in libraries(path)} <= {home}


def test_the_server_imports_itself_relatively() -> None:
    assert [module for module, path in modules() if {"sharelite", "server"} & libraries(path)] == []


def test_only_one_package_checks_the_platform() -> None:
    """The types of `platforms/` are checked for both systems: scripts/test.py."""
    checks = grep(r"sys\.platform|os\.name|platform\.system", ".py")
    assert [line for line in checks if re.match(r"server/(?!platforms/)", line)] == []


def test_text_files_are_read_as_utf_8() -> None:
    """Without an encoding, Windows uses another one."""
    assert [line for line in grep(r"\bread_text\(\)|\bwrite_text\([^,]*\)$", ".py") if line.startswith("server/")] == []


def test_each_class_name_of_the_server_is_used_once() -> None:
    classes = [node.name for _, path in modules() for node in ast.walk(ast.parse(path.read_text()))
               if isinstance(node, ast.ClassDef) and not node.name.startswith("_")]  # fmt: skip
    assert [name for name, count in Counter(classes).items() if count > 1] == []


def test_each_exported_type_of_the_client_has_its_own_name() -> None:
    names = [
        name
        for path, text in texts()
        if path.parts[:2] == ("client-js", "src")
        for name in set(re.findall(r"^export (?:abstract )?(?:interface|type|class) (\w+)", text, re.MULTILINE))
    ]
    assert [name for name, count in Counter(names).items() if count > 1] == []


def test_texts_have_no_vague_pronouns() -> None:
    """Users, clients and processes have names; see `Style` in CONTRIBUTING.md."""
    vague = grep(r"(?i)\b(whoever|whatever|somebody|nobody|everybody|anew)\b")
    assert [line for line in vague if not re.match(r"(client-js/)?tests?/", line)] == []


def test_log_messages_begin_in_lower_case() -> None:
    calls = [
        node for _, path in modules() for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.Call)
    ]
    messages = [call.args[0].value for call in calls if ast.unparse(call.func).startswith("logger.")
                and call.args and isinstance(call.args[0], ast.Constant)]  # fmt: skip
    assert messages
    assert [message for message in messages if re.match("[A-Z][a-z]", str(message))] == []


def test_comments_refer_to_no_document_outside_the_repository() -> None:
    assert grep(r"\((see the )?design\b|\battack [A-Z]\d") == []


def test_nothing_installs_sharelite_by_name() -> None:
    """The name is not ours on PyPI or npm."""
    assert grep(r"\b(pipx?|npm|uv|tool) (install|add) ['\"]?sharelite(?![\w/-])") == []


def test_there_are_no_todo_comments() -> None:
    assert grep(r"\b(TODO|FIXME|XXX|HACK)\b") == []


def test_no_test_is_skipped_or_focused() -> None:
    assert grep(r"pytest\.(mark\.)?(skip|skipif|xfail|importorskip)\b|unittest\.skip", ".py") == []
    assert grep(r"\b(it|test|describe)\.(skip|todo|only|fails|skipIf|runIf)\b|\bx(it|describe)\(", ".ts", ".tsx") == []


def test_test_files_are_in_the_folders_of_the_layout() -> None:
    folders = {path.relative_to(ROOT / "tests").parts[0] for path in (ROOT / "tests").rglob("*.py")}
    assert folders - {"typings"} == TEST_FOLDERS | {"conftest.py"}


def test_there_are_no_machine_specific_paths() -> None:
    assert grep(r"(?<![\w.])/(home|root|Users|work)/\w") == []


def test_lock_files_name_no_registry() -> None:
    locks = [ROOT / "package-lock.json"]
    assert locks
    hosts = {
        entry["resolved"]
        for path in locks
        for entry in json.loads(path.read_text())["packages"].values()
        if "resolved" in entry and not entry.get("link")
    }
    assert hosts == set()


def for_type_checkers(node: ast.AST) -> bool:
    return isinstance(node, ast.If) and isinstance(node.test, ast.Name) and node.test.id == "TYPE_CHECKING"


def test_type_checking_imports_are_not_used_at_runtime() -> None:
    """Type checkers do not report this: the name is missing only when the line runs."""
    used = []
    for module, path in modules():
        tree = ast.parse(path.read_text())
        blocks = [node for node in ast.walk(tree) if for_type_checkers(node)]
        only = {alias.asname or alias.name for block in blocks for each in ast.walk(block)
                if isinstance(each, ast.ImportFrom) for alias in each.names}  # fmt: skip
        types = [getattr(node, name, None) for node in ast.walk(tree) for name in ("annotation", "returns")]
        apart = {id(each) for part in (*blocks, *types) if part is not None for each in ast.walk(part)}
        names = [node for node in ast.walk(tree) if isinstance(node, ast.Name) and id(node) not in apart]
        used += [f"{module}:{node.lineno} {node.id}" for node in names if node.id in only]
    assert used == []
