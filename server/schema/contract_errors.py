"""JSON pointers into a contract, and the validation errors found there."""

from __future__ import annotations

from collections.abc import Iterable
from difflib import get_close_matches
from typing import Any

from ..common.errors import ContractInvalid
from ..common.model import ValidationError

Schema = dict[str, Any]
#: How many errors can suggest a similar word. Each suggestion takes about 0.1 ms.
MAX_SUGGESTIONS = 100
#: Pairs of characters that one suggestion may compare. At worst, that takes about 15 ms.
MAX_COMPARED = 50_000


def join(pointer: str, *steps: str | int) -> str:
    """Append steps to a JSON pointer (RFC 6901)."""
    return pointer + "".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in steps)


def steps(pointer: str) -> list[str]:
    return [step.replace("~1", "/").replace("~0", "~") for step in pointer.split("/")[1:]]


class ContractErrors:
    """Collects all errors, so that the author can fix them in one pass."""

    def __init__(self, suggestions: int = MAX_SUGGESTIONS) -> None:
        self._suggestions_left = suggestions
        self._errors: dict[tuple[str, str], ValidationError] = {}

    def add(self, pointer: str, message: str) -> None:
        self._errors.setdefault((pointer, message), ValidationError(message, pointer=pointer))

    def add_unknown(self, pointer: str, word: str, known: Iterable[str], what: str) -> None:
        """Report a word that is not one of the known ones, and suggest the most similar of them."""
        self._suggestions_left -= 1
        words = list(known) if self._suggestions_left >= 0 else []
        is_affordable = 0 < len(word) * sum(map(len, words)) <= MAX_COMPARED
        similar = get_close_matches(word, words, 1) if is_affordable else []
        self.add(pointer, f"`{word}` is not {what}" + (f"; did you mean `{similar[0]}`?" if similar else ""))

    def has_errors_below(self, pointer: str) -> bool:
        return any(each.startswith(f"{pointer}/") for each, _ in self._errors)

    def __bool__(self) -> bool:
        return bool(self._errors)

    def raise_if_any(self) -> None:
        if self._errors:
            raise ContractInvalid(tuple(self._errors.values()))
