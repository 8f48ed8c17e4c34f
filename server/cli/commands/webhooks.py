"""`sharelite webhooks`: manage the webhooks of a workspace on a running server."""

from __future__ import annotations

import json
from typing import Any
from urllib.parse import quote

import click

from ...common.names import DEFAULT_WORKSPACE, valid_workspace_name
from ...webhooks.webhook_events import EVENT_TYPES
from ..command_failed import CommandFailed
from ..remote_server import RemoteServer, pass_server, server_options
from ..text_table import print_table

workspace_option = click.option("--workspace", default=DEFAULT_WORKSPACE, show_default=True, help="The workspace.")


@click.group()
@server_options
@click.pass_context
def webhooks(context: click.Context, url: str, token: str | None) -> None:
    """List, add, test and remove the webhooks of a workspace that you own.

    \b
    Examples:
      sharelite webhooks add https://app.example/hooks --workspace acme
      sharelite webhooks add https://app.example/thumbnails --event project.changed
      sharelite webhooks list --workspace acme
      sharelite webhooks test ID --workspace acme
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@webhooks.command("list")
@workspace_option
@click.option("--json", "as_json", is_flag=True, help="Print the JSON response of the server.")
@pass_server
def list_(server: RemoteServer, workspace: str, as_json: bool) -> None:
    """List the webhooks, with their pending and dropped events, and why the latest attempt failed."""
    found = server.request("GET", _path(workspace))["webhooks"]
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = []
    for each in found:
        events = "all" if len(each["events"]) == len(EVENT_TYPES) else " ".join(each["events"])
        state = each["state"]
        rows.append((each["id"], each["url"], events, state["pending"], state["dropped"], state["problem"] or ""))
    print_table(("Id", "URL", "Events", "Pending", "Dropped", "Problem"), rows)


@webhooks.command()
@click.argument("receiver")
@workspace_option
@click.option(
    "--event", "events", multiple=True, type=click.Choice(EVENT_TYPES), help="Receive only this type; repeatable."
)
@pass_server
def add(server: RemoteServer, receiver: str, workspace: str, events: tuple[str, ...]) -> None:
    """Send events to the URL RECEIVER. Prints the id of the webhook and its secret, which is shown only once."""
    body: dict[str, Any] = {"url": receiver, "events": events or EVENT_TYPES}
    webhook = server.request("POST", _path(workspace), body)
    click.echo(f"id: {webhook['id']}\nsecret: {webhook['secret']}")


@webhooks.command()
@click.argument("id")
@workspace_option
@pass_server
def remove(server: RemoteServer, id: str, workspace: str) -> None:
    """Remove a webhook, and discard its pending events."""
    server.request("DELETE", f"{_path(workspace)}/{quote(id, safe='')}")


@webhooks.command()
@click.argument("id")
@workspace_option
@pass_server
def test(server: RemoteServer, id: str, workspace: str) -> None:
    """Send a test event. Fails unless the receiver accepts it."""
    result = server.request("POST", f"{_path(workspace)}/{quote(id, safe='')}/test")
    if not result["ok"]:
        raise CommandFailed(result["problem"])
    click.echo(f"OK. The receiver responded with the status {result['status']}.")


def _path(workspace: str) -> str:
    return f"/v1/workspaces/{valid_workspace_name(workspace)}/webhooks"
