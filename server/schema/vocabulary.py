"""The JSON Schema keywords and `x-sql` options that a contract may use.

Keywords and options that are not listed here are errors. `scripts/contract_reference.py` writes the descriptions into
docs/contract.md, whose sample contract accepts each example. Their translations are next to that script.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Keyword(NamedTuple):
    """A keyword or option. `example` shows members of a JSON object."""

    example: str
    effect: str


Keywords = Mapping[str, Keyword]
UNUSED = "A note for readers of the contract."

VALUE_KEYWORDS: Keywords = {
    "type": Keyword(
        '"size": {"type": "number"}',
        "The accepted type, or a list of types. It determines the [column](#tables-and-columns).",
    ),
    "enum": Keyword(
        '"color": {"type": "string", "enum": ["red", "blue"]}',
        "Only these values are valid. Forms offer them as choices.",
    ),
    "const": Keyword('"kind": {"type": "string", "const": "sign"}', "Only this value is valid."),
    "default": Keyword(
        '"size": {"type": "number", "default": 1}',
        "What the page, forms and the view `sign_full` show while there is no value. The column itself is NULL, "
        "unless the property also accepts null: then new rows store the default.",
    ),
    "title": Keyword(
        '"size": {"type": "number", "title": "Font size"}',
        "The label in forms, and a comment in generated TypeScript types.",
    ),
    "description": Keyword(
        '"size": {"type": "number", "description": "In points"}', "Like `title`, for an explanation."
    ),
    "readOnly": Keyword(
        '"number": {"type": "integer", "readOnly": true}', "Forms show the value, but do not let the user change it."
    ),
    "format": Keyword(
        '"color": {"type": "string", "format": "color"}',
        "Forms can choose an input for it, here a color picker. The value is not checked; use `pattern` for that. "
        "`asset` marks a reference to a [file](files.md): forms show a file field, and a role gets the files of the "
        "rows that it sees.",
    ),
    "$ref": Keyword(
        '"name": {"$ref": "#/$defs/name"}',
        "Uses a schema from `$defs`, or from another file: `common.json#/$defs/name`.",
    ),
    "examples": Keyword('"name": {"type": "string", "examples": ["Exit"]}', UNUSED),
    "deprecated": Keyword('"size": {"type": "number", "deprecated": true}', UNUSED),
    "writeOnly": Keyword('"name": {"type": "string", "writeOnly": true}', UNUSED),
    "$comment": Keyword('"name": {"type": "string", "$comment": "as printed"}', UNUSED),
    "id": Keyword('"name": {"type": "string", "id": "Name"}', "A note that some versions of Zod write."),
}
TEXT_KEYWORDS: Keywords = {
    "minLength": Keyword('"name": {"type": "string", "minLength": 1}', "The smallest number of characters."),
    "maxLength": Keyword('"name": {"type": "string", "maxLength": 80}', "The largest number of characters."),
    "pattern": Keyword(
        '"name": {"type": "string", "pattern": "^[A-Z]"}',
        "A regular expression that matches the text, as in JavaScript with the flag `u`. After a leading `(?i)`, "
        "case is ignored. Lookbehind and references to groups are errors.",
    ),
    "contentEncoding": Keyword(
        '"icon": {"type": "string", "contentEncoding": "base64"}',
        "`base64` stores bytes: a BLOB in SQL, base64 text in the page.",
    ),
    "contentMediaType": Keyword('"icon": {"type": "string", "contentMediaType": "image/png"}', UNUSED),
    "contentSchema": Keyword('"name": {"type": "string", "contentSchema": {"type": "array"}}', UNUSED),
}
NUMBER_KEYWORDS: Keywords = {
    "minimum": Keyword('"size": {"type": "number", "minimum": 1}', "The smallest value, also in forms."),
    "maximum": Keyword('"size": {"type": "number", "maximum": 9}', "The largest value, also in forms."),
    "exclusiveMinimum": Keyword('"size": {"type": "number", "exclusiveMinimum": 0}', "The value is greater than this."),
    "exclusiveMaximum": Keyword('"size": {"type": "number", "exclusiveMaximum": 9}', "The value is less than this."),
    "multipleOf": Keyword('"size": {"type": "number", "multipleOf": 0.5}', "The step between values, also in forms."),
}
NESTED_KEYWORDS: Keywords = {
    "properties": Keyword(
        '"position": {"type": "object", "properties": {"lon": {"type": "number"}}}',
        "The properties of an object. Each has its own column, here `position.lon`.",
    ),
    "items": Keyword(
        '"tags": {"type": "array", "items": {"type": "string"}}',
        "What a list contains. Objects with `properties` are rows of a table; all else is stored as one JSON value.",
    ),
    "minItems": Keyword(
        '"tags": {"type": "array", "minItems": 1}',
        "The smallest number of items. Not for tables of the project, which start empty.",
    ),
    "maxItems": Keyword(
        '"tags": {"type": "array", "maxItems": 9}', "The largest number of items, or of rows of a table."
    ),
    "uniqueItems": Keyword(
        '"tags": {"type": "array", "uniqueItems": true}',
        "No two items are equal. The list is stored as one JSON value.",
    ),
    "prefixItems": Keyword(
        '"range": {"type": "array", "prefixItems": [{"type": "number"}, {"type": "number"}]}',
        "The first items, one schema for each. The list is stored as one JSON value.",
    ),
    "additionalProperties": Keyword(
        '"labels": {"type": "object", "additionalProperties": {"type": "string"}}',
        "The values of properties with any name. The object is stored as one JSON value.",
    ),
    "patternProperties": Keyword(
        '"labels": {"type": "object", "patternProperties": {"^[a-z]{2}$": {"type": "string"}}}',
        "The values of properties whose name matches. The object is stored as one JSON value.",
    ),
    "propertyNames": Keyword(
        '"labels": {"type": "object", "propertyNames": {"maxLength": 2}}', "A schema for the names."
    ),
    "minProperties": Keyword('"labels": {"type": "object", "minProperties": 1}', "The smallest number of properties."),
    "maxProperties": Keyword('"labels": {"type": "object", "maxProperties": 9}', "The largest number of properties."),
}
CONDITION_KEYWORDS: Keywords = {
    "required": Keyword('"required": ["id", "name"]', "These properties must have a value or a default."),
    "dependentRequired": Keyword('"dependentRequired": {"size": ["color"]}', "With a `size`, a `color` is required."),
    "dependentSchemas": Keyword(
        '"dependentSchemas": {"size": {"required": ["color"]}}', "With a `size`, the row must match this schema."
    ),
    "if": Keyword(
        '"if": {"properties": {"visible": {"const": true}}}',
        "If the row matches this schema, `then` applies, otherwise `else`.",
    ),
    "then": Keyword('"then": {"required": ["size"]}', "See `if`."),
    "else": Keyword('"else": {"required": ["color"]}', "See `if`."),
    "allOf": Keyword('"allOf": [{"required": ["size"]}, {"required": ["color"]}]', "All of these schemas must match."),
    "anyOf": Keyword('"anyOf": [{"required": ["size"]}, {"required": ["color"]}]', "At least one of them must match."),
    "oneOf": Keyword('"oneOf": [{"required": ["size"]}, {"required": ["color"]}]', "Exactly one of them must match."),
    "discriminator": Keyword(
        '"discriminator": {"propertyName": "name"}',
        "Beside `oneOf` or `anyOf`: the property that tells the alternatives apart. It is required.",
    ),
    "not": Keyword('"not": {"required": ["size", "color"]}', "This schema must not match."),
}
#: The server does not check these, and passes them on like any keyword that begins with `x-`.
FORM_KEYWORDS: Keywords = {
    "oneOf": Keyword(
        '"color": {"type": "string", "oneOf": [{"const": "r", "title": "Red"}, {"const": "b", "title": "Blue"}]}',
        "With a `const` in each alternative: like `enum`, with a label for each choice.",
    ),
    "x-i18n": Keyword(
        '"size": {"type": "number", "title": "Size", "x-i18n": {"de": {"title": "Größe"}}}',
        "By language, replacements for `title`, `description`, `x-label` and `x-unit`. Also in a choice of `oneOf`.",
    ),
    "x-unit": Keyword(
        '"size": {"type": "number", "x-unit": "m"}', "The unit that is shown beside a number or a vector."
    ),
    "x-step": Keyword(
        '"size": {"type": "number", "x-step": 0.1}',
        "The step of sliders and arrow keys. Unlike with `multipleOf`, values in between are valid.",
    ),
    "x-label": Keyword(
        '"stops": {"type": "array", "items": {"type": "object", "x-label": ["town"], '
        '"properties": {"town": {"type": "string"}}}}',
        "In `items`, or in an object at the top: the properties that name a row. The first that has a value is shown. "
        "Default: `name`, `title`, `label`.",
    ),
    "x-component": Keyword(
        '"name": {"type": "string", "x-component": "textarea"}',
        "Chooses the input: `text`, `textarea`, `number`, `slider`, `color`, `hidden` for none, or one of your own.",
    ),
}
TOP_KEYWORDS: Keywords = {
    "$defs": Keyword('"$defs": {"name": {"type": "string", "maxLength": 80}}', "Schemas for `$ref`, by name."),
    "$schema": Keyword('"$schema": "https://json-schema.org/draft/2020-12/schema"', "The only supported version."),
    "$id": Keyword('"$id": "https://example.com/signs.json"', "A name by which other files can refer to this one."),
    "x-access": Keyword(
        '"x-access": {"guest": {"*": {"read": true}}}',
        "Roles that read or write only some tables, properties and rows.",
    ),
}
#: The keywords of every schema. `$defs` can be in all of them, because a file can become a part of another one.
KEYWORDS: Keywords = {
    **VALUE_KEYWORDS, **TEXT_KEYWORDS, **NUMBER_KEYWORDS, **NESTED_KEYWORDS, **CONDITION_KEYWORDS,
    "$defs": TOP_KEYWORDS["$defs"],
}  # fmt: skip
#: Why a keyword of JSON Schema is rejected, and what to use instead.
UNSUPPORTED_KEYWORDS = {
    "contains": "is not supported: list items are separate rows",
    "$dynamicRef": "is not supported; use $ref",
    "$id": "is allowed only at the top of a file",
    "$schema": "is allowed only at the top of a file",
    "x-access": "is allowed only at the top of the contract",
    "definitions": "belongs to an older draft; use $defs",
    "dependencies": "belongs to an older draft; use dependentRequired or dependentSchemas",
    "unevaluatedProperties": "is not supported; use additionalProperties",
}

TABLE_OPTIONS: Keywords = {
    "key": Keyword(
        '"key": "id"',
        "The property that identifies a row, or a list of properties. Default: `id`. Rows of nested lists need none.",
    ),
    "order": Keyword(
        '"order": "order"', "The string property that stores the order of the rows. `move` in the client changes it."
    ),
    "unique": Keyword(
        '"unique": ["name", ["layer", "number"]]', "No two rows have the same `name`, or the same `layer` and `number`."
    ),
    "index": Keyword(
        '"index": ["size", ["color", "name"]]', "SQL queries by these properties, or combinations, are fast."
    ),
    "references": Keyword(
        '"references": {"columns": ["layer"], "table": "layer"}',
        "A reference of several properties together. For one property, use the option of the property.",
    ),
    "tree": Keyword('"tree": "parent"', "The property that holds the key of the parent row. A cycle is rejected."),
    "fulltext": Keyword('"fulltext": ["name"]', "Texts that a [search](projects.md#search) finds. `true`: all."),
    "spatial": Keyword(
        '"spatial": ["position.lon", "position.lat"]',
        "A point (2 or 3 numbers), a box (4 or 6) or a GeoJSON geometry that a [search](projects.md#search) finds.",
    ),
    "renamedFrom": Keyword(
        '"renamedFrom": "board"', "The [former name](changing-the-contract.md#rename) of the table, or a list of them."
    ),
    "autoincrement": Keyword(
        '"key": "number", "autoincrement": true', "SQL never uses the number of a deleted row again."
    ),
    "name": Keyword('"name": "My signs"', "The name of the table in the imported file, for exports."),
    "primary": Keyword('"key": "_rowid_", "primary": ["name"]', "The PRIMARY KEY in the imported file, for exports."),
    "constraintNames": Keyword(
        '"constraintNames": [{"name": "pk_sign", "kind": "key", "columns": ["id"]}]',
        "The names that SQL gave to the `key`, `unique` sets and `references`, for SQLAlchemy and Alembic.",
    ),
    "options": Keyword('"options": "STRICT"', "The table options in the imported file, for exports."),
}
PROPERTY_OPTIONS: Keywords = {
    "references": Keyword(
        '"layer": {"type": "string", "x-sql": {"references": "layer"}}',
        "The value is the key of a row in this table, which must exist. `{table, column}` names a unique property.",
    ),
    "onDelete": Keyword(
        '"layer": {"type": "string", "x-sql": {"references": "layer", "onDelete": "cascade"}}',
        "What happens if that row is deleted: `cascade` deletes this one too, `set null` removes the value. Otherwise, "
        "the row cannot be deleted (`restrict`, `no action`).",
    ),
    "onUpdate": Keyword(
        '"layer": {"type": "string", "x-sql": {"references": "layer", "onUpdate": "cascade"}}',
        "The same for a change of its key in SQL.",
    ),
    "unique": Keyword('"name": {"type": "string", "x-sql": {"unique": true}}', "No two rows have the same value."),
    "index": Keyword('"size": {"type": "number", "x-sql": {"index": true}}', "SQL queries by this property are fast."),
    "fulltext": Keyword('"name": {"type": "string", "x-sql": {"fulltext": true}}', "As in a table."),
    "spatial": Keyword('"area": {"type": "object", "x-sql": {"spatial": true}}', "As in a table."),
    "renamedFrom": Keyword('"name": {"type": "string", "x-sql": {"renamedFrom": "title"}}', "As in a table."),
    "sharedText": Keyword(
        '"notes": {"type": "string", "x-sql": {"sharedText": "plain"}}',
        "Several users can type into this [text](shared-text.md) at once. `rich` is for ProseMirror and Tiptap.",
    ),
    "initial": Keyword(
        '"made": {"type": "string", "x-sql": {"initial": {"now": "timestamp"}}}',
        "The value that a new row gets if it has none: a constant, or the current `date`, `time` or `timestamp`.",
    ),
    "any": Keyword('"data": {"x-sql": {"any": true}}', "Any value that SQLite can store, also bytes. Excludes `type`."),
    "name": Keyword('"size": {"type": "number", "x-sql": {"name": "My size"}}', "The name in the imported file."),
    "declared": Keyword(
        '"name": {"type": "string", "x-sql": {"declared": "VARCHAR(20)"}}', "The type in the imported file."
    ),
}
OBJECT_OPTIONS: Keywords = {
    "renamedFrom": Keyword(
        '"position": {"type": "object", "properties": {"lon": {"type": "number"}}, "x-sql": {"renamedFrom": "place"}}',
        "As in a table.",
    ),
}
CONTRACT_OPTIONS: Keywords = {
    "triggers": Keyword(
        '"triggers": {"hide": "CREATE TRIGGER \\"hide\\" AFTER INSERT ON sign BEGIN UPDATE sign SET visible = 0; END"}',
        "SQL triggers by name. They run on the server for each change, also for those of pages.",
    ),
    "inferred": Keyword(
        '"inferred": true', "The contract was made from a file or by SQL, so SQL may change the tables."
    ),
}
