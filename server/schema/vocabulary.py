"""The JSON Schema keywords and `x-sql` options that a contract may use.

Keywords and options that are not listed here are errors. `scripts/contract_reference.py` writes the descriptions into
docs/contract.md, whose sample contract accepts each example.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Word(NamedTuple):
    """A keyword or option. `example` shows members of a JSON object."""

    example: str
    effect: str


Words = Mapping[str, Word]
UNUSED = "A note for readers of the contract."

VALUE_KEYWORDS: Words = {
    "type": Word(
        '"size": {"type": "number"}',
        "The accepted type, or a list of types. It determines the [column](#tables-and-columns).",
    ),
    "enum": Word(
        '"color": {"type": "string", "enum": ["red", "blue"]}',
        "Only these values are valid. Requires a `type`. Forms offer them as choices.",
    ),
    "const": Word('"kind": {"type": "string", "const": "sign"}', "Only this value is valid. Requires a `type`."),
    "default": Word(
        '"size": {"type": "number", "default": 1}',
        "What the page, forms and the view `sign_full` show while there is no value. The column itself is NULL.",
    ),
    "title": Word(
        '"size": {"type": "number", "title": "Font size"}',
        "The label in forms, and a comment in generated TypeScript types.",
    ),
    "description": Word('"size": {"type": "number", "description": "In points"}', "Like `title`, for an explanation."),
    "readOnly": Word(
        '"number": {"type": "integer", "readOnly": true}', "Forms show the value, but do not let the user change it."
    ),
    "format": Word(
        '"color": {"type": "string", "format": "color"}',
        "Forms can choose an input for it, here a color picker. The value is not checked; use `pattern` for that.",
    ),
    "$ref": Word(
        '"name": {"$ref": "#/$defs/name"}',
        "Uses a schema from `$defs`, or from another file: `common.json#/$defs/name`.",
    ),
    "examples": Word('"name": {"type": "string", "examples": ["Exit"]}', UNUSED),
    "deprecated": Word('"size": {"type": "number", "deprecated": true}', UNUSED),
    "writeOnly": Word('"name": {"type": "string", "writeOnly": true}', UNUSED),
    "$comment": Word('"name": {"type": "string", "$comment": "as printed"}', UNUSED),
}
TEXT_KEYWORDS: Words = {
    "minLength": Word('"name": {"type": "string", "minLength": 1}', "The smallest number of characters."),
    "maxLength": Word('"name": {"type": "string", "maxLength": 80}', "The largest number of characters."),
    "pattern": Word(
        '"name": {"type": "string", "pattern": "^[A-Z]"}',
        "A regular expression that matches the text, as in JavaScript with the flag `u`. Lookaround, `\\b`, references "
        "to groups, and patterns that could take very long are errors.",
    ),
    "contentEncoding": Word(
        '"icon": {"type": "string", "contentEncoding": "base64"}',
        "`base64` stores bytes: a BLOB in SQL, base64 text in the page.",
    ),
    "contentMediaType": Word('"icon": {"type": "string", "contentMediaType": "image/png"}', UNUSED),
}
NUMBER_KEYWORDS: Words = {
    "minimum": Word('"size": {"type": "number", "minimum": 1}', "The smallest value, also in forms."),
    "maximum": Word('"size": {"type": "number", "maximum": 9}', "The largest value, also in forms."),
    "exclusiveMinimum": Word('"size": {"type": "number", "exclusiveMinimum": 0}', "The value is greater than this."),
    "exclusiveMaximum": Word('"size": {"type": "number", "exclusiveMaximum": 9}', "The value is less than this."),
    "multipleOf": Word('"size": {"type": "number", "multipleOf": 0.5}', "The step between values, also in forms."),
}
NESTED_KEYWORDS: Words = {
    "properties": Word(
        '"position": {"type": "object", "properties": {"lon": {"type": "number"}}}',
        "The properties of an object. Each has its own column, here `position.lon`.",
    ),
    "items": Word(
        '"tags": {"type": "array", "items": {"type": "string"}}',
        "What a list contains. Objects with `properties` are rows of a table; all else is stored as one JSON value.",
    ),
    "minItems": Word(
        '"tags": {"type": "array", "minItems": 1}',
        "The smallest number of items. Not for tables of the project, which start empty.",
    ),
    "maxItems": Word('"tags": {"type": "array", "maxItems": 9}', "The largest number of items, or of rows of a table."),
    "prefixItems": Word(
        '"range": {"type": "array", "prefixItems": [{"type": "number"}, {"type": "number"}]}',
        "The first items, one schema for each. The list is stored as one JSON value.",
    ),
    "additionalProperties": Word(
        '"labels": {"type": "object", "additionalProperties": {"type": "string"}}',
        "The values of properties with any name. The object is stored as one JSON value.",
    ),
    "patternProperties": Word(
        '"labels": {"type": "object", "patternProperties": {"^[a-z]{2}$": {"type": "string"}}}',
        "The values of properties whose name matches. The object is stored as one JSON value.",
    ),
    "propertyNames": Word('"labels": {"type": "object", "propertyNames": {"maxLength": 2}}', "A schema for the names."),
    "minProperties": Word('"labels": {"type": "object", "minProperties": 1}', "The smallest number of properties."),
    "maxProperties": Word('"labels": {"type": "object", "maxProperties": 9}', "The largest number of properties."),
}
CONDITION_KEYWORDS: Words = {
    "required": Word('"required": ["id", "name"]', "These properties must have a value or a default."),
    "dependentRequired": Word('"dependentRequired": {"size": ["color"]}', "With a `size`, a `color` is required."),
    "dependentSchemas": Word(
        '"dependentSchemas": {"size": {"required": ["color"]}}', "With a `size`, the row must match this schema."
    ),
    "if": Word(
        '"if": {"properties": {"visible": {"const": true}}}',
        "If the row matches this schema, `then` applies, otherwise `else`.",
    ),
    "then": Word('"then": {"required": ["size"]}', "See `if`."),
    "else": Word('"else": {"required": ["color"]}', "See `if`."),
    "allOf": Word('"allOf": [{"required": ["size"]}, {"required": ["color"]}]', "All of these schemas must match."),
    "anyOf": Word('"anyOf": [{"required": ["size"]}, {"required": ["color"]}]', "At least one of them must match."),
    "oneOf": Word('"oneOf": [{"required": ["size"]}, {"required": ["color"]}]', "Exactly one of them must match."),
    "not": Word('"not": {"required": ["size", "color"]}', "This schema must not match."),
}
TOP_KEYWORDS: Words = {
    "$defs": Word('"$defs": {"name": {"type": "string", "maxLength": 80}}', "Schemas for `$ref`, by name."),
    "$schema": Word('"$schema": "https://json-schema.org/draft/2020-12/schema"', "The only supported version."),
    "$id": Word('"$id": "https://example.com/signs.json"', "A name by which other files can refer to this one."),
}
#: The keywords of every schema. `$defs` can be in all of them, because a file can become a part of another one.
KEYWORDS: Words = {
    **VALUE_KEYWORDS, **TEXT_KEYWORDS, **NUMBER_KEYWORDS, **NESTED_KEYWORDS, **CONDITION_KEYWORDS,
    "$defs": TOP_KEYWORDS["$defs"],
}  # fmt: skip
#: Why a keyword of JSON Schema is rejected, and what to use instead.
UNSUPPORTED_KEYWORDS = {
    "uniqueItems": "is not supported: it compares every item with every other; use a nested list with a key",
    "contains": "is not supported: list items are separate rows",
    "$dynamicRef": "is not supported; use $ref",
    "$id": "is allowed only at the top of a file",
    "$schema": "is allowed only at the top of a file",
    "x-access": "is not enforced yet; remove it",
    "definitions": "belongs to an older draft; use $defs",
    "dependencies": "belongs to an older draft; use dependentRequired or dependentSchemas",
    "unevaluatedProperties": "is not supported; use additionalProperties",
}

TABLE_OPTIONS: Words = {
    "key": Word(
        '"key": "id"',
        "The property that identifies a row, or a list of properties. Default: `id`. Rows of nested lists need none.",
    ),
    "order": Word(
        '"order": "order"', "The string property that stores the order of the rows. `move` in the client changes it."
    ),
    "unique": Word(
        '"unique": ["name", ["layer", "number"]]', "No two rows have the same `name`, or the same `layer` and `number`."
    ),
    "index": Word(
        '"index": ["size", ["color", "name"]]', "SQL queries by these properties, or combinations, are fast."
    ),
    "references": Word(
        '"references": {"columns": ["layer"], "table": "layer"}',
        "A reference of several properties together. For one property, use the option of the property.",
    ),
    "tree": Word('"tree": "parent"', "The property that holds the key of the parent row. A cycle is rejected."),
    "fulltext": Word('"fulltext": ["name"]', "Texts that a [search](projects.md#search) finds. `true`: all."),
    "spatial": Word(
        '"spatial": ["position.lon", "position.lat"]',
        "A point (2 or 3 numbers), a box (4 or 6) or a GeoJSON geometry that a [search](projects.md#search) finds.",
    ),
    "renamedFrom": Word(
        '"renamedFrom": "board"', "The [former name](changing-the-contract.md#rename) of the table, or a list of them."
    ),
    "autoincrement": Word(
        '"key": "number", "autoincrement": true', "SQL never uses the number of a deleted row again."
    ),
    "name": Word('"name": "My signs"', "The name of the table in the imported file, for exports."),
    "primary": Word('"key": "_rowid_", "primary": ["name"]', "The PRIMARY KEY in the imported file, for exports."),
    "options": Word('"options": "STRICT"', "The table options in the imported file, for exports."),
}
PROPERTY_OPTIONS: Words = {
    "references": Word(
        '"layer": {"type": "string", "x-sql": {"references": "layer"}}',
        "The value is the key of a row in this table, which must exist. `{table, column}` names a unique property.",
    ),
    "onDelete": Word(
        '"layer": {"type": "string", "x-sql": {"references": "layer", "onDelete": "cascade"}}',
        "What happens if that row is deleted: `cascade` deletes this one too, `set null` removes the value. Otherwise, "
        "the row cannot be deleted (`restrict`, `no action`).",
    ),
    "onUpdate": Word(
        '"layer": {"type": "string", "x-sql": {"references": "layer", "onUpdate": "cascade"}}',
        "The same for a change of its key in SQL.",
    ),
    "unique": Word('"name": {"type": "string", "x-sql": {"unique": true}}', "No two rows have the same value."),
    "index": Word('"size": {"type": "number", "x-sql": {"index": true}}', "SQL queries by this property are fast."),
    "fulltext": Word('"name": {"type": "string", "x-sql": {"fulltext": true}}', "As in a table."),
    "spatial": Word('"area": {"type": "object", "x-sql": {"spatial": true}}', "As in a table."),
    "renamedFrom": Word('"name": {"type": "string", "x-sql": {"renamedFrom": "title"}}', "As in a table."),
    "sharedText": Word(
        '"notes": {"type": "string", "x-sql": {"sharedText": "plain"}}',
        "Several users can type into this [text](shared-text.md) at once. `rich` is for ProseMirror and Tiptap.",
    ),
    "initial": Word(
        '"made": {"type": "string", "x-sql": {"initial": {"now": "timestamp"}}}',
        "The value that a new row gets if it has none: a constant, or the current `date`, `time` or `timestamp`.",
    ),
    "any": Word('"data": {"x-sql": {"any": true}}', "Any value that SQLite can store, also bytes. Excludes `type`."),
    "name": Word('"size": {"type": "number", "x-sql": {"name": "My size"}}', "The name in the imported file."),
    "declared": Word(
        '"name": {"type": "string", "x-sql": {"declared": "VARCHAR(20)"}}', "The type in the imported file."
    ),
}
OBJECT_OPTIONS: Words = {
    "renamedFrom": Word(
        '"position": {"type": "object", "properties": {"lon": {"type": "number"}}, "x-sql": {"renamedFrom": "place"}}',
        "As in a table.",
    ),
}
CONTRACT_OPTIONS: Words = {
    "triggers": Word(
        '"triggers": {"hide": "CREATE TRIGGER \\"hide\\" AFTER INSERT ON sign BEGIN UPDATE sign SET visible = 0; END"}',
        "SQL triggers by name. They run on the server for each change, also for those of pages.",
    ),
    "inferred": Word('"inferred": true', "The contract was made from a file or by SQL, so SQL may change the tables."),
}
