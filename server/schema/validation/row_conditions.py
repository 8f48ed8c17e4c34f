"""Check that the conditions of a row schema refer only to properties stored in that row.

Items of a nested list are rows of another table, and undeclared properties have no column. A condition on either could
never be evaluated, so it is rejected with its pointer instead of being ignored.
"""

from __future__ import annotations

from typing import Any

from ..contract_document import Document
from ..contract_errors import ContractErrors, join
from ..keywords import SCHEMA_KEYWORDS, SCHEMA_LIST_KEYWORDS
from ..tables.table_layout import CROSS_PROPERTY_KEYWORDS, NestedList, ObjectLayout

_WHOLE_OBJECT_KEYWORDS = tuple(
    "const enum minProperties maxProperties propertyNames patternProperties additionalProperties".split()
)
_SUBSCHEMA_KEYWORDS = frozenset({*SCHEMA_LIST_KEYWORDS, *SCHEMA_KEYWORDS}) & CROSS_PROPERTY_KEYWORDS - {"propertyNames"}


def check_conditions(root: ObjectLayout, document: Document, errors: ContractErrors) -> None:
    for group in root.groups:
        found = {keyword: value for keyword, value in group.schema.items() if keyword in CROSS_PROPERTY_KEYWORDS}
        _ConditionChecker(document, errors).visit(found, group, group.location)


class _ConditionChecker:
    def __init__(self, document: Document, errors: ContractErrors) -> None:
        self._document = document
        self._errors = errors
        self._seen: set[tuple[str, tuple[str, ...]]] = set()

    def visit(self, schema: Any, group: ObjectLayout, location: str) -> None:
        """Check a schema that applies to the object of a group."""
        if not isinstance(schema, dict) or (location, group.path) in self._seen:
            return
        self._seen.add((location, group.path))
        if "$ref" in schema:
            target = self._document.target(schema["$ref"])
            self.visit(self._document.at(target), group, target)
        for keyword in _WHOLE_OBJECT_KEYWORDS:
            if keyword in schema and group.lists:
                self._errors.add(
                    join(location, keyword), f"`{keyword}` cannot be used here: list items are separate rows"
                )
        for number, name in enumerate(schema.get("required", ())):
            self._check_name(name, group, join(location, "required", number))
        for name, others in schema.get("dependentRequired", {}).items():
            for each in (name, *others):
                self._check_name(each, group, join(location, "dependentRequired", name))
        for name, inner in schema.get("properties", {}).items():
            member = self._check_name(name, group, join(location, "properties", name))
            if isinstance(member, ObjectLayout):
                self.visit(inner, member, join(location, "properties", name))
        for name, inner in schema.get("dependentSchemas", {}).items():
            self._check_name(name, group, join(location, "dependentSchemas", name))
            self.visit(inner, group, join(location, "dependentSchemas", name))
        for keyword in _SUBSCHEMA_KEYWORDS & schema.keys():
            if isinstance(schema[keyword], list):
                for number, inner in enumerate(schema[keyword]):
                    self.visit(inner, group, join(location, keyword, number))
            else:
                self.visit(schema[keyword], group, join(location, keyword))

    def _check_name(self, name: str, group: ObjectLayout, location: str) -> object:
        member = group.members.get(name)
        if member is None:
            self._errors.add(location, f"the condition names `{name}`, which is not defined in `properties`")
        elif isinstance(member, NestedList):
            self._errors.add(location, f"the condition names the list `{name}`, whose items are separate rows")
        return member
