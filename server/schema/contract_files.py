"""Load a contract from one or more schema files in a folder. Files outside that folder are never read."""

from __future__ import annotations

import os
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urljoin

from ..common.errors import ContractInvalid
from ..common.model import ValidationError
from .canonical_json import NotJson, parse
from .contract import Contract
from .contract_document import MAX_BYTES
from .contract_errors import Schema, join
from .keywords import walk_schemas

SUFFIX = ".schema.json"


def load(path: Path | str) -> Schema:
    """Read a contract document whose `$ref`s may refer to other files in or below its folder.

    Referenced files are added to `$defs`. Raises ContractInvalid with the file and pointer.
    """
    return _Bundle(Path(path)).document()


def read(path: Path | str) -> Contract:
    """Load and parse a contract. Its name is the file name without `.schema.json`. Errors name the file they occur
    in."""
    bundle = _Bundle(Path(path))
    document = bundle.document()
    try:
        return Contract.parse(document, Path(path).name.removesuffix(SUFFIX))
    except ContractInvalid as invalid:
        raise ContractInvalid(tuple(map(bundle.locate, invalid.errors)), str(path)) from None


class _Bundle:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._folder = _real_path(path.parent)
        self._names: dict[Path, str] = {}
        #: The `$id` of each file read. References in the file resolve against it.
        self._bases: dict[Path, str] = {}
        self._pending: list[Path] = []
        self._size = 0

    def document(self) -> Schema:
        root = self._read(self._path)
        taken = set(root.get("$defs", ())) if isinstance(root.get("$defs"), dict) else set()
        self._names[_real_path(self._path)] = ""
        self._rewrite_refs(root, self._path, taken)
        others: Schema = {}
        while self._pending:
            path = self._pending.pop()
            inner = {name: value for name, value in self._read(path).items() if name not in ("$schema", "$id")}
            self._rewrite_refs(inner, path, taken)
            others[self._names[path]] = inner
        return {**root, "$defs": {**root.get("$defs", {}), **others}} if others else root

    def locate(self, error: ValidationError) -> ValidationError:
        """Map an error in the bundled document back to the file it came from."""
        for path, name in self._names.items():
            prefix = join("/$defs", name)
            if name and error.pointer is not None and (error.pointer + "/").startswith(prefix + "/"):
                return ValidationError(
                    error.message, pointer=f"{self._relative_name(path)}#{error.pointer[len(prefix) :]}"
                )
        return error

    def _read(self, path: Path) -> Schema:
        try:
            with path.open("rb") as file:
                data = file.read(MAX_BYTES * 4 + 1)
        except OSError as problem:
            raise self._invalid(path, "", f"the file cannot be read: {problem.strerror}") from None
        self._size += len(data)
        if self._size > MAX_BYTES * 4:
            raise self._invalid(path, "", f"the files of the contract exceed {MAX_BYTES * 4:,} bytes")
        try:
            value = parse(data.decode())
        except (NotJson, UnicodeDecodeError) as problem:
            raise self._invalid(path, "", str(problem)) from None
        if not isinstance(value, dict):
            raise self._invalid(path, "", "a schema file must contain a JSON object")
        self._bases[path] = _schema_id(value)
        return value

    def _rewrite_refs(self, document: Schema, path: Path, taken: set[str]) -> None:
        """Let every `$ref` of a file refer to the bundled document."""
        for schema, pointer in walk_schemas(document, ""):
            if isinstance(schema.get("$ref"), str):
                schema["$ref"] = self._bundled_ref(schema["$ref"], path, join(pointer, "$ref"), taken)

    def _bundled_ref(self, ref: str, path: Path, pointer: str, taken: set[str]) -> str:
        location, _, inside = ref.partition("#")
        target = self._target(ref, location, path, pointer) if location else _real_path(path)
        if target not in self._names:
            name = target.relative_to(self._folder).as_posix()
            while name in taken:
                name += "_"
            taken.add(name)
            self._names[target] = name
            self._pending.append(target)
        base = quote(join("/$defs", self._names[target]), safe="/~$") if self._names[target] else ""
        return f"#{base}{inside}"

    def _target(self, ref: str, location: str, path: Path, pointer: str) -> Path:
        """Find the referenced file by relative path or by `$id` (JSON Schema 2020-12, section 8.2.1)."""
        is_absolute = ":" in location or location.startswith("/")
        target = _real_path(path.parent / unquote(location))
        uri = urljoin(self._bases[path], location)
        if ":" in uri and (is_absolute or not target.is_file()) and uri in self._files_by_id:
            return self._files_by_id[uri]
        if is_absolute:
            message = f"{ref!r} is neither a file at or below this folder nor the `$id` of one; nothing is fetched"
            raise self._invalid(path, pointer, message)
        if not target.is_relative_to(self._folder):
            raise self._invalid(path, pointer, f"{ref!r} is outside the folder of the contract")
        if not target.is_file():
            raise self._invalid(path, pointer, f"there is no file {location!r}")
        return target

    @cached_property
    def _files_by_id(self) -> dict[str, Path]:
        """Schema files in or below the folder, by `$id`. Other files and invalid JSON are ignored."""
        found: dict[str, Path] = {}
        for path in sorted(map(_real_path, self._folder.rglob("*.json"))):
            if path.is_relative_to(self._folder) and path.is_file() and path.stat().st_size <= MAX_BYTES * 4:
                try:
                    found.setdefault(_schema_id(parse(path.read_bytes().decode())), path)
                except (OSError, NotJson, UnicodeDecodeError):
                    continue
        return found

    def _relative_name(self, path: Path) -> str:
        return _real_path(path).relative_to(self._folder).as_posix()

    def _invalid(self, path: Path, pointer: str, message: str) -> ContractInvalid:
        return ContractInvalid((ValidationError(message, pointer=pointer),), str(path))


def _real_path(path: Path) -> Path:
    """Resolve symbolic links. Unlike `Path.resolve`, this does not fail on a symlink loop; the result is then not a
    file."""
    return Path(os.path.realpath(path))


def _schema_id(schema: Any) -> str:
    """Return the `$id` as written: URIs are compared as text, without normalisation."""
    id = schema.get("$id") if isinstance(schema, dict) else None
    return id.removesuffix("#") if isinstance(id, str) else ""
