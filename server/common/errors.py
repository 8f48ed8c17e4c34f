"""All errors of Sharelite: typed fields, a message for people, a code for programs.

`api/http/error_responses.py` maps codes to HTTP statuses; `sync/sessions/client_session.py` maps them to `rejected` and
`goodbye` messages.
"""

from __future__ import annotations

from .model import Rejection, ValidationError

#: Limits of a rejection: number of validation errors, and characters in each text.
MAX_ERRORS = 20
MAX_TEXT_LENGTH = 1000


class ShareliteError(Exception):
    """Base class. Programs read `code`, people read `message`. `errors` lists the invalid values, if there are any.
    `retry_after`: the seconds after which another attempt may succeed."""

    code = "internal"
    message = ""
    retry_after: float | None = None
    errors: tuple[ValidationError, ...] = ()

    def __str__(self) -> str:
        return self.message or super().__str__()


class Rejected(ShareliteError):
    """The mutation was rejected. Unless the id itself was rejected (SPEC M4, M5), this is its recorded outcome."""

    def __init__(self, code: str, message: str, errors: tuple[ValidationError, ...] = ()) -> None:
        self.code = code
        self.message = message
        self.errors = errors

    def at(self, pointer: str) -> Rejected:
        """Return the same rejection with a JSON pointer to one part of the request.

        For rejections that are not about rows.
        """
        inner = self.errors[0].pointer if self.errors else None
        return Rejected(self.code, self.message, (ValidationError(self.message, pointer=pointer + (inner or "")),))

    def rejection(self) -> Rejection:
        """Return the rejection as recorded and sent, with its size limited."""
        return Rejection(self.code, _truncate(self.message), tuple(map(_truncate_error, self.errors[:MAX_ERRORS])))


def _truncate_error(error: ValidationError) -> ValidationError:
    """Shorten the texts, and drop a key that is too long: half a key would name another row."""
    key = error.key if error.key is None or len(repr(error.key)) <= MAX_TEXT_LENGTH else None
    table = error.table and _truncate(error.table)
    pointer = error.pointer and _truncate(error.pointer)
    return ValidationError(_truncate(error.message), table, key, pointer)


def _truncate(text: str) -> str:
    """Shorten a text, and replace surrogates, which cannot be encoded, by question marks."""
    text = text.encode("utf-8", "replace").decode()
    return text if len(text) <= MAX_TEXT_LENGTH else text[: MAX_TEXT_LENGTH - 3] + "..."


class NotProcessed(ShareliteError):
    """The mutation was not processed or recorded. Send the same bytes with the same id again."""


class OutOfOrder(NotProcessed):
    code = "out_of_order"

    def __init__(self, expected: int, got: int) -> None:
        self.expected = expected
        self.message = f"out of order: expected counter {expected}, got {got}. Resend unacknowledged mutations in order"


class Unavailable(NotProcessed):
    """This node cannot process the mutation now."""

    code = "unavailable"
    retry_after: float

    def __init__(self, why: str, retry_after: float = 1.0) -> None:
        self.why = why
        self.retry_after = retry_after
        self.message = f"{why}; try again in {retry_after:g} s"


class BatchTooLarge(Unavailable):
    """The mutations of a batch together exceed a limit that each of them may meet. Run them one by one."""

    def __init__(self) -> None:
        super().__init__("the mutations of this batch exceed a limit together")


class OverQuota(Unavailable):
    """A workspace has used up a quota. Nothing is recorded, so a client can keep its edits and send them later."""

    code = "over_quota"

    def __init__(self, what: str, used: int, quota: int, advice: str) -> None:
        super().__init__(f"the workspace has {used:,} {what}, and its quota is {quota:,}", 10.0)
        self.excess = used - quota
        self.message = f"{self.why}; {advice}, or ask the operator for a higher quota"


class DiskError(Unavailable):
    """The disk does not allow opening or writing files. An operator has to fix it."""


class DiskFull(DiskError):
    """The disk of this node is full."""

    def __init__(self) -> None:
        super().__init__("the server's disk is full; nothing was written", 5.0)


class NotWritable(DiskError):
    """A file belongs to another user, for example after a copy or a restore."""

    def __init__(self, path: str) -> None:
        super().__init__(f"{relative_to_data(path)} is not writable: check its owner and permissions", 5.0)


class NotLeading(Unavailable):
    """This node does not lead its cluster (any more). The leader can process the mutation."""

    def __init__(self) -> None:
        super().__init__("this node cannot reach the leader of the cluster")


class Misrouted(Unavailable):
    """The request has had no effect, and a router can send it to a better place."""


class WrongShard(Misrouted):
    """This shard does not own the slot of the request, which had no effect. Clients retry, and routers ask again."""

    def __init__(self, slot: str) -> None:
        why = f"this shard does not own slot {slot}: it is moving, or the request bypassed the router"
        super().__init__(why, 0.25)  # most moves pause a slot for less than that
        self.slot = slot


class ProjectStopped(Unavailable):
    """A file of the project could not be read or written. The project closes and reopens on the next request.

    `damaged`: the file was readable, but its content is wrong.
    """

    def __init__(self, why: str, damaged: bool = False) -> None:
        super().__init__(why, 2.0)
        then = "Its damaged files are being rebuilt" if damaged else "It reopens on the next request; check the disk"
        self.message = f"the project was closed after an error ({why}). {then}"


class RateLimited(NotProcessed):
    code = "rate_limited"

    def __init__(self, what: str, retry_after: float, advice: str = "") -> None:
        self.retry_after = retry_after
        self.message = f"too many {what}; {advice or f'try again in {retry_after:g} s'}"


class MutationOutcomeUnknown(NotProcessed):
    """It is unknown whether the mutation was committed. Retry with the same id to find out; do not report a failure."""

    code = "unknown"
    message = "the outcome is unknown. Send the same mutation again with the same id"


class PartlyCommitted(MutationOutcomeUnknown):
    """A request that is committed in parts was not completed. Do not send it again. `done`: the committed parts."""

    def __init__(self, done: str, why: NotProcessed) -> None:
        self.message = f"{done} are committed; the outcome of the rest is unknown: {why}"


class BadRequest(ShareliteError):
    """The request cannot be parsed, so there is no mutation to process."""

    code = "bad_request"

    def __init__(self, message: str, errors: tuple[ValidationError, ...] = ()) -> None:
        self.message = message
        self.errors = errors


class NotFound(ShareliteError):
    code = "not_found"

    def __init__(self, what: str, name: str) -> None:
        self.message = f"{what} {name!r} does not exist"


class AlreadyExists(ShareliteError):
    code = "already_exists"

    def __init__(self, what: str, name: str) -> None:
        self.message = f"the {what} {name!r} already exists; choose another name"


class Conflict(ShareliteError):
    """The request does not fit the current state."""

    code = "conflict"

    def __init__(self, message: str) -> None:
        self.message = message


class TooLarge(ShareliteError):
    code = "too_large"

    def __init__(self, what: str, size: int, limit: int) -> None:
        self.message = f"{what} has {size:,} bytes, the limit is {limit:,}"


class ScopeTooLarge(TooLarge):
    def __init__(self, why: str) -> None:
        self.message = f"this part of the project {why}; select fewer rows with the option `only`"


class Unauthenticated(ShareliteError):
    """All causes share one message, so that an attacker learns nothing from it."""

    code = "unauthenticated"
    message = "a valid token is required"


class TokenTooLarge(Unauthenticated):
    """The sender knows the size of its token, so this reveals nothing."""

    def __init__(self, size: int, limit: int) -> None:
        self.message = (
            f"the token is too long: it has {size:,} characters, the limit is {limit:,}. Grant a workspace or add "
            "members instead of listing many projects"
        )


class Forbidden(ShareliteError):
    code = "forbidden"

    def __init__(self, needed: str, role: str | None) -> None:
        self.message = f"this requires the role {needed}; you have {role or 'no role'}"


class RoleNotUsable(Forbidden):
    def __init__(self, why: str) -> None:
        self.message = f"your role does not work in this project: {why}"


class PartlyHidden(Forbidden):
    def __init__(self, role: str) -> None:
        self.message = (
            f"this needs the whole project, and the role {role} hides a part of it; open it with `openStore`, "
            "or ask an owner for the role reader"
        )


class LoginRequired(Forbidden):
    def __init__(self) -> None:
        self.message = "this requires a login; a link opens only its own project"


class OperatorRequired(Forbidden):
    def __init__(self) -> None:
        self.message = "only the operator can do this, with a token that has the claim `admin`"


class CursorGone(ShareliteError):
    """The feed cannot resume from this cursor. Load the database again and continue from its version."""

    code = "reset"

    def __init__(self, reason: str) -> None:
        self.reason = reason
        self.message = f"the feed cannot continue from this cursor: {reason}. Load the project again"


class HistoryDropped(ShareliteError):
    """The request needs a version or commit that was dropped. `first`: the oldest version that remains."""

    code = "version_gone"

    def __init__(self, first: int) -> None:
        self.first = first

    def __str__(self) -> str:
        return f"this needs history that was dropped; the project's history begins at version {self.first}"


class ContractInvalid(ShareliteError):
    """The contract is invalid. Each error has a JSON pointer and a reason."""

    code = "contract_invalid"

    def __init__(self, errors: tuple[ValidationError, ...], file: str | None = None) -> None:
        self.errors = errors
        self.file = file

    def __str__(self) -> str:
        where = f"{self.file}: " if self.file else ""
        lines = [f"{where}{error.pointer or '/'}: {error.message}" for error in self.errors]
        return "\n".join(lines)


class Quarantined(Unavailable):
    """This node's replica of the project differs from the cluster's. It serves nothing until it is repaired."""

    def __init__(self, project: str, why: str) -> None:
        super().__init__(f"project {project} is unavailable on this node until it is repaired: {why}", 2.0)
        self.project = project


class Restoring(Quarantined):
    """The project's log is being replaced by a restored one. Its previous versions become invalid."""

    def __init__(self, project: str) -> None:
        super().__init__(project, "it is being restored from a backup")


#: Folders of a data directory.
FOLDERS = frozenset({"catalog", "chunks", "projects", "raft"})


def relative_to_data(path: str) -> str:
    """Return a path relative to the data directory, so that messages do not reveal where that is."""
    parts = path.replace("\\", "/").split("/")
    first = max((index for index, part in enumerate(parts) if part in FOLDERS), default=len(parts) - 1)
    return "/".join(parts[first:])


class Damaged(ShareliteError):
    """The content of a file fails its own checks."""

    code = "damaged"

    def __init__(self, path: str, why: str) -> None:
        self.path = path
        self.why = why
        self.message = f"{relative_to_data(path)}: {why}"


class FileRejected(ShareliteError):
    """An uploaded file cannot become a project."""

    code = "file_rejected"

    def __init__(self, why: str) -> None:
        self.why = why
        self.message = f"the file cannot be imported: {why}"
