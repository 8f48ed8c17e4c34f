"""An error as a value, so that another process can raise it with the same class."""

from __future__ import annotations

import msgspec
from msgspec import Struct

from . import errors
from .errors import ShareliteError
from .model import Rejection


class PortableError(Struct, frozen=True):
    """`kind`: the name of a class in `errors.py`. `attributes`: those of the error that are plain values."""

    kind: str
    rejection: Rejection
    attributes: dict[str, str | int | float | None]

    @staticmethod
    def of(problem: ShareliteError) -> PortableError:
        kind = next(each.__name__ for each in type(problem).__mro__ if each.__module__ == errors.__name__)
        plain = {name: value for name, value in vars(problem).items() if isinstance(value, str | int | float | None)}
        return PortableError(kind, Rejection(problem.code, str(problem), problem.errors), plain)

    def error(self) -> ShareliteError:
        kind: type[ShareliteError] = getattr(errors, self.kind, ShareliteError)  # the sender may be a newer release
        problem = kind.__new__(kind)  # the arguments of the constructors differ
        vars(problem).update(self.attributes, **msgspec.structs.asdict(self.rejection))
        return problem
