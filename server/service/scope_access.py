"""One caller's access to their scope: the part of a project that their role may read, narrowed by their selection."""

from __future__ import annotations

import hmac

from msgspec.structs import replace

from ..project.project import Project
from ..schema.roles.scope import Scope
from ..sync.scopes.client_rights import ClientRights
from .permissions import ProjectAction
from .project_access import ProjectAccess


class ScopeAccess:
    """`only`: the caller's selection as JSON. Denied actions raise as `ProjectAccess.scope`."""

    def __init__(self, access: ProjectAccess, only: str | None) -> None:
        self._access = access
        self._only = only

    def current(self, project: Project, action: ProjectAction) -> tuple[ClientRights, Scope | None]:
        """The caller's rights and scope in the held project. A built-in role without a selection has no scope."""
        role = self._access.require(action).role
        scope = None if role.is_built_in and self._only is None else self._access.scope(project, action, self._only)
        return self.client_rights(self._access.identity.user, role.name, scope), scope

    def client_rights(self, user: str, role: str, scope: Scope | None) -> ClientRights:
        """The digests of a scope cover hidden names and conditions. Without a key, a client could test its guesses of
        these."""
        rights = ClientRights.of(user, role, scope)
        return replace(rights, scope=self._keyed(rights.scope), readable=self._keyed(rights.readable))

    def _keyed(self, digest: str | None) -> str | None:
        return digest and self._access.services.signer.mac(f"scope {self._access.id} {digest}", 0)

    def sign_loaded(self, epoch: str, version: int, scope: Scope) -> str:
        """Certify that the caller has loaded this scope at a version. Their feed cannot begin earlier, where it would
        replay rows that were visible only then. It ends with the member or link that gave them access."""
        access = self._access
        stamp = "" if access.grant is None else access.grant.stamp
        subject = f"loaded {access.id} {epoch} {scope.digest} {stamp} {access.identity.user}"
        return f"{version}.{access.services.signer.mac(subject, version)}"

    def loaded_version(self, loaded: str | None, epoch: str, scope: Scope) -> int | None:
        """The version in a result of `sign_loaded`; None if it is for another user, grant, log or scope."""
        number = (loaded or "").partition(".")[0]
        if loaded is None or not (number.isascii() and number.isdecimal() and len(number) <= 18):
            return None
        expected = self.sign_loaded(epoch, int(number), scope)
        return int(number) if hmac.compare_digest(expected.encode(), loaded.encode("utf-8", "replace")) else None
