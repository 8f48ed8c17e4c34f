"""Check that the conditions of a row schema refer only to properties stored in that row.

Items of a nested list are rows of another table, and undeclared properties have no column. A condition on either could
never be evaluated, so it is rejected with its pointer instead of being ignored.
"""

from __future__ import annotations

from typing import Any

from .contract_document import Document
from .contract_errors import ContractErrors, join
from .keywords import MANY, ONE
from .table_layout import ACROSS, Group, Nested

_WHOLE = tuple("const enum minProperties maxProperties propertyNames patternProperties additionalProperties".split())
_INNER = frozenset({*MANY, *ONE}) & ACROSS - {"propertyNames"}


def check_conditions(root: Group, document: Document, errors: ContractErrors) -> None:
    for group in root.groups:
        found = {word: value for word, value in group.schema.items() if word in ACROSS}
        _Walk(document, errors).visit(found, group, group.location)


class _Walk:
    def __init__(self, document: Document, errors: ContractErrors) -> None:
        self._document, self._errors = document, errors
        self._seen: set[tuple[str, tuple[str, ...]]] = set()

    def visit(self, schema: Any, group: Group, location: str) -> None:
        """Check a schema that applies to the object of a group."""
        if not isinstance(schema, dict) or (location, group.path) in self._seen:
            return
        self._seen.add((location, group.path))
        if "$ref" in schema:
            target = self._document.target(schema["$ref"])
            self.visit(self._document.at(target), group, target)
        for word in _WHOLE:
            if word in schema and group.lists:
                self._errors.add(join(location, word), f"`{word}` cannot be used here: list items are separate rows")
        for number, name in enumerate(schema.get("required", ())):
            self._name(name, group, join(location, "required", number))
        for name, others in schema.get("dependentRequired", {}).items():
            for each in (name, *others):
                self._name(each, group, join(location, "dependentRequired", name))
        for name, inner in schema.get("properties", {}).items():
            member = self._name(name, group, join(location, "properties", name))
            if isinstance(member, Group):
                self.visit(inner, member, join(location, "properties", name))
        for name, inner in schema.get("dependentSchemas", {}).items():
            self._name(name, group, join(location, "dependentSchemas", name))
            self.visit(inner, group, join(location, "dependentSchemas", name))
        for word in _INNER & schema.keys():
            if isinstance(schema[word], list):
                for number, inner in enumerate(schema[word]):
                    self.visit(inner, group, join(location, word, number))
            else:
                self.visit(schema[word], group, join(location, word))

    def _name(self, name: str, group: Group, location: str) -> object:
        member = group.members.get(name)
        if member is None:
            self._errors.add(location, f"the condition names `{name}`, which is not defined in `properties`")
        elif isinstance(member, Nested):
            self._errors.add(location, f"the condition names the list `{name}`, whose items are separate rows")
        return member
