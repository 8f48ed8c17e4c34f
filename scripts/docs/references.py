"""Generates the references of the HTTP API and the command line as Markdown."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import click

from sharelite.__main__ import sharelite
from sharelite.api.http.error_responses import STATUS
from sharelite.api.http.openapi import document
from sharelite.api.http.routes.route_table import all_routes

Json = dict[str, Any]

HTTP_INTRODUCTION = """# HTTP API

This page is generated from the OpenAPI description that every server has at `/openapi.json`.

Send your [token](operating.md#accept-remote-clients) as `Authorization: Bearer TOKEN`. In paths, `{project}` is the id
of a project, or `name:` and its name. The [protocol reference](protocol.md) describes the websockets, the error codes
and the limits."""


def http_reference() -> Iterator[str]:
    """Yields paragraphs."""
    api = document(all_routes())
    yield HTTP_INTRODUCTION
    yield "## Requests"
    for path in sorted(api["paths"], key=lambda path: (not path.startswith("/v1/projects"), path)):
        for method, operation in api["paths"][path].items():
            yield f"### {method.upper()} {path}"
            yield prose(f"{operation['summary']}.\n\n{operation['description']}")
            if query := {each["name"]: each for each in operation["parameters"] if each["in"] == "query"}:
                required = [name for name, each in query.items() if each["required"]]
                yield fields("query parameter", {name: each["schema"] for name, each in query.items()}, required)
            if "requestBody" in operation:
                yield f"**Body:** {content(operation['requestBody'])}"
            yield f"**Response:** {content(operation['responses']['2XX'])}"
    yield "## Errors\n\nEvery error is an [ErrorResponse](#errorresponse). Its `code` determines the status:"
    yield "| status | codes |\n|---|---|" + "".join(
        f"\n| {status} | {', '.join(f'`{code}`' for code in STATUS if STATUS[code] == status)} |"
        for status in sorted(set(STATUS.values()))
    )
    yield "## Types"
    for name, schema in sorted(api["components"]["schemas"].items()):
        yield f"### {name}\n\n{prose(schema.get('description', ''))}"
        yield fields("field", schema["properties"], schema["required"]) if "properties" in schema else type_of(schema)


def prose(docstring: str) -> str:
    """Without indentation, which Markdown would read as code."""
    return "\n".join(line.strip() for line in docstring.splitlines())


def content(body: Json) -> str:
    forms = body.get("content", {}).items()
    return " or ".join(type_of(form["schema"]) if form["schema"] else f"`{media}`" for media, form in forms) or "empty"


def fields(kind: str, properties: Json, required: list[str]) -> str:
    rows = [f"| {kind} | type | default |", "|---|---|---|"]
    for name, schema in properties.items():
        default = f"`{json.dumps(schema['default'])}`" if "default" in schema else ""
        rows.append(f"| `{name}` | {type_of(schema)} | {'required' if name in required else default} |")
    return "\n".join(rows)


def type_of(schema: Json) -> str:
    match schema:
        case {"$ref": reference}:
            name = reference.rpartition("/")[2]
            return f"[{name}](#{name.lower()})"
        case {"anyOf": alternatives}:
            return " or ".join(map(type_of, alternatives))
        case {"enum": values}:
            return " or ".join(f"`{json.dumps(value)}`" for value in values)
        case {"prefixItems": items}:
            return rf"\[{', '.join(map(type_of, items))}\]"
        case {"items": dict(item)} | {"additionalProperties": dict(item)}:
            inner = type_of(item)
            return f"{schema['type']} of {f'({inner})' if ' or ' in inner else inner}"
    return str(schema.get("type", "any"))


def command_reference() -> Iterator[str]:
    """Yields paragraphs."""
    yield "# Command line\n\nThis page has the output of `--help` for every command."
    context = click.Context(sharelite, info_name="sharelite", terminal_width=96, **sharelite.context_settings)
    yield from command_help(context)


def command_help(context: click.Context) -> Iterator[str]:
    command = context.command
    path = context.command_path
    yield f"{'#' * max(2, len(path.split()))} {path}\n\n```text\n{context.get_help()}\n```"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            if (child := command.get_command(context, name)) and not child.hidden:
                yield from command_help(click.Context(child, context, name, **child.context_settings))
