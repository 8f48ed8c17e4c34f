"""What a role may ask for with a mutation (SPEC P)."""

from __future__ import annotations

from msgspec.structs import replace

from ...common.model import Edit, FunctionCall, GrantedRole, Mutation, Rejection

FORBIDDEN = Rejection("forbidden", "this requires a role that writes; yours can only read")
ROW_OPERATIONS_REQUIRED = Rejection(
    "forbidden", "SQL and server functions require the role editor; with your role, send row operations"
)
TRIGGERS_REQUIRED = Rejection(
    "forbidden", "only owners can write without stored triggers; to import with them, use --triggers"
)


def authorize_mutation(mutation: Mutation, role: GrantedRole, workspace: str) -> Mutation:
    """Check a mutation against the role of its user, and mark it as rejected if it is not allowed.

    A role of the contract is limited to row operations, which the dry run checks against its rules. Only owners can
    bypass stored triggers, because they could also drop them. Server functions receive the caller's role and the
    project's workspace.
    """
    if isinstance(mutation.body, FunctionCall):
        mutation = replace(mutation, body=replace(mutation.body, role=role.name, workspace=workspace))
    if mutation.rejection is not None or role.name == "owner":
        return mutation
    if isinstance(mutation.body, Edit) and not mutation.body.triggers:
        return replace(mutation, rejection=TRIGGERS_REQUIRED)
    if role.name == "editor":
        return mutation
    if role.name == "reader":
        return replace(mutation, rejection=FORBIDDEN)
    if isinstance(mutation.body, Edit):
        return replace(mutation, role=role)
    return replace(mutation, rejection=ROW_OPERATIONS_REQUIRED)
