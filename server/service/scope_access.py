"""One caller's access to their scope: the part of a project that their role may read, narrowed by their selection."""

from __future__ import annotations

import hmac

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
        return ClientRights.of(self._access.identity.user, role.name, scope), scope

    def sign_loaded(self, epoch: str, version: int, scope: Scope) -> str:
        """Certify that the caller has loaded this scope at a version. Their feed cannot begin earlier, where it would
        replay rows that were visible only then."""
        subject = f"loaded {self._access.id} {epoch} {scope.digest} {self._access.identity.user}"
        return f"{version}.{self._access.services.signer.mac(subject, version)}"

    def loaded_version(self, loaded: str | None, epoch: str, scope: Scope) -> int | None:
        """The version in a result of `sign_loaded`; None if it is for another user, log or scope."""
        number = (loaded or "").partition(".")[0]
        if loaded is None or not (number.isascii() and number.isdecimal() and len(number) <= 18):
            return None
        expected = self.sign_loaded(epoch, int(number), scope)
        return int(number) if hmac.compare_digest(expected.encode(), loaded.encode("utf-8", "replace")) else None
