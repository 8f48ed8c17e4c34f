"""A project with roles in its contract. Everything that a guest or a contractor must not see contains `MARKER`."""

from __future__ import annotations

from typing import Any

from tests.support.tenants import Caller

MARKER = "secret"
TEXT = {"type": "string"}


def table(properties: dict[str, Any], **options: Any) -> dict[str, Any]:
    items = {"type": "object", "required": ["id"], "properties": {"id": TEXT, **properties}}
    return {"type": "array", "items": items, **({"x-sql": options} if options else {})}


def reference(target: str, **options: Any) -> dict[str, Any]:
    return {"type": "string", "x-sql": {"references": target, **options}}


COMMENTS = {"read": [{"element": "$readable", "private": False}, {"author": "$user"}], "write": {"author": "$user"}}
SITE: dict[str, Any] = {
    "type": "object",
    "properties": {
        "settings": {"type": "object", "properties": {"title": TEXT, "secret_budget": TEXT}},
        "layer": table({"name": TEXT, "shown": {"type": "boolean", "default": True}}),
        "element": table(
            {
                "layer": reference("layer", onDelete="cascade"),
                "storey": {"type": "string", "default": "S1", "x-sql": {"index": True}},
                "status": {"enum": ["planned", "built"], "type": "string", "default": "planned"},
                "code": {"type": "string", "x-sql": {"unique": True}},
                "secret_cost": TEXT,
                "position": {"type": "object", "properties": {"x": {"type": "number"}, "y": {"type": "number"}}},
                "notes": {"type": "string", "x-sql": {"sharedText": "plain"}},
                "checks": table({"text": TEXT, "done": {"type": "boolean", "default": False}}) | {"maxItems": 5},
            }
        ),
        "comment": table(
            {
                "element": reference("element", onDelete="cascade"),
                "author": TEXT,
                "text": TEXT,
                "private": {"type": "boolean", "default": False},
            }
        ),
        "folder": table({"parent": reference("folder", onDelete="cascade"), "name": TEXT}, tree="parent"),
        "secret_invoice": table({"element": reference("element", onDelete="set null"), "text": TEXT}),
    },
    "x-access": {
        "guest": {
            "settings": {"read": True, "hide": ["secret_budget"]},
            "layer": {"read": {"shown": True}},
            "element": {"read": {"layer": "$readable"}, "hide": ["secret_cost"]},
            "comment": COMMENTS,
        },
        "inspector": {"*": {"read": True}, "element": {"read": True, "write": True, "change": ["status", "checks"]}},
        "contractor": {
            "settings": {"read": True, "hide": ["secret_budget"]},
            "layer": {"read": {"shown": True}},
            "element": {"read": [{"layer": "$layers"}], "hide": ["secret_cost"], "write": True},
            "comment": COMMENTS,
            "folder": {"read": [{"id": "$roots"}, {"parent": "$readable"}], "write": True},
        },
    },
}
ROWS: list[Any] = [
    ["u", "settings", [1], {"title": "Harbour", "secret_budget": "secret budget"}],
    ["i", "layer", ["walls"], {"name": "Walls"}],
    ["i", "layer", ["pipes"], {"name": "Pipes"}],
    ["i", "layer", ["secret-vault"], {"name": "secret vault", "shown": False}],
    ["i", "element", ["wall"], {"layer": "walls", "secret_cost": "secret 100", "position.x": 1, "position.y": 1}],
    ["i", "element", ["roof"], {"layer": "walls", "storey": "S2", "position.x": 5, "position.y": 5}],
    ["i", "element", ["pipe"], {"layer": "pipes", "secret_cost": "secret 7"}],
    ["i", "element", ["secret-safe"], {"layer": "secret-vault", "code": "secret code"}],
    ["i", "element.checks", ["wall", "level"], {"_order": "a0", "text": "level?"}],
    ["i", "element.checks", ["secret-safe", "lock"], {"_order": "a0", "text": "secret lock"}],
    ["i", "comment", ["open"], {"element": "wall", "author": "ada", "text": "looks good"}],
    ["i", "comment", ["secret-remark"], {"element": "wall", "author": "ada", "text": "secret", "private": True}],
    ["i", "folder", ["secret-root"], {"name": "secret root"}],
    ["i", "folder", ["plans"], {"name": "Plans"}],
    ["i", "folder", ["details"], {"parent": "plans", "name": "Details"}],
    ["i", "secret_invoice", ["secret-1"], {"element": "wall", "text": "secret invoice"}],
]
#: For `tenants.login`.
OWNER = "ada:acme:owner"
MEMBERS: dict[str, Any] = {
    "gus": {"role": "guest"},
    "ida": {"role": "inspector"},
    "con": {"role": "contractor", "parameters": {"layers": ["walls"], "roots": ["plans"]}},
    "ed": {"role": "editor"},
}


def create_site(owner: Caller) -> str:
    """Create the project in the workspace `acme`, with its rows and members. Returns its id."""
    project = owner.create("acme", contract=SITE, meta={"thumbnail": "secret picture"})
    owner.do("POST", f"projects/{project}/mutations", {"changes": ROWS})
    for user, grant in MEMBERS.items():
        owner.do("PUT", f"projects/{project}/members/{user}", grant)
    return project
