"""Split text into words for the full-text index: the FTS5 tokenizer `sharelite` (SPEC T2).

SQLite's `unicode61` separates words at spaces and punctuation. Chinese, Japanese and Thai have none within a sentence,
so each character of these scripts is a token. FTS5 searches for a word of several tokens as a phrase, which matches
anywhere in a sentence. Korean uses spaces, but writes compounds and particles together, so it is treated the same way.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import cast

import apsw

#: Increase the number when tokens change, so that existing indexes are rebuilt.
TOKENIZER = "sharelite 2"
#: Marks count as letters, because the vowels of Hindi and other languages are marks.
_SPACED = ["remove_diacritics", "2", "categories", "L* N* Co M*"]
_SPACELESS = (
    "\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff"  # Thai, Lao, Burmese, Khmer
    "\u1100-\u115f\uac00-\ud7a3"  # Korean; the first range starts decomposed syllables
    "\u3005-\u3007\u3040-\u30ff\u3100-\u312f\u31a0-\u31bf\u31f0-\u31ff\uff66-\uff9d"  # kana, including half-width
    "\u3400-\u4dbf\u4e00-\u9fff\uf900-\ufaff\U00020000-\U0003ffff"  # Chinese characters
)
_VARIANTS = "\ufe00-\ufe0f\U000e0100-\U000e01ef"
#: Characters that belong to the preceding one: the rest of a Korean syllable, kana voicing marks and glyph variants.
_FOLLOWING = f"\u1160-\u11ff\u3099\u309a\uff9e\uff9f{_VARIANTS}"
_PIECE = re.compile(f"(?P<character>[{_SPACELESS}][{_FOLLOWING}]*)|[^{_SPACELESS}]+")
#: Characters that most texts omit: Hebrew and Arabic vowel points, and the Arabic tatweel.
_IGNORED = re.compile(f"[\u0591-\u05c7\u0610-\u061a\u0640\u064b-\u065f\u0670{_VARIANTS}]")
#: Longer texts are split into blocks, because a list of tokens needs up to 70 times the memory of its text.
BLOCK_BYTES = 64 << 10
#: The start of a text up to its last space, or else up to the start of its last character.
_BLOCK = re.compile(rb".*[ \n]|.+(?=[^\x80-\xbf])|.+", re.DOTALL)
#: Normalizing takes quadratic time and holds the GIL, so longer tokens are normalized in parts.
_NORMALIZED_CHARACTERS = 256

Tokens = list[tuple[int, int, str]]


def register_tokenizer(connection: apsw.Connection) -> None:
    """Register the tokenizer. Required on every connection that reads or writes a full-text index."""
    connection.register_fts5_tokenizer(TOKENIZER.split()[0], _tokenizer)


def _tokenizer(connection: apsw.Connection, _: list[str]) -> apsw.Tokenizer:
    spaced = cast(Callable[..., Tokens], connection.fts5_tokenizer("unicode61", _SPACED))

    def tokenize(text: bytes, flags: int, locale: str | None) -> Iterator[tuple[int, int, str]]:
        start = 0
        while start < len(text):
            block = _BLOCK.match(text, start, start + BLOCK_BYTES) if len(text) - start > BLOCK_BYTES else None
            end = len(text) if block is None else block.end()
            tokens = tokenize_block(text[start:end], flags, locale)
            yield from [(start + first, start + last, token) for first, last, token in tokens] if start else tokens
            start = end

    def tokenize_block(text: bytes, flags: int, locale: str | None) -> Tokens:
        if text.isascii():
            return spaced(text, flags, locale, include_colocated=False)
        tokens: Tokens = []
        start = 0
        for piece in _PIECE.finditer(text.decode(errors="surrogateescape")):
            if piece.lastgroup is None:
                part = piece[0].encode(errors="surrogateescape")
                found = spaced(part, flags, locale, include_colocated=False)
                tokens += [(start + first, start + last, _plain(token)) for first, last, token in found]
                start += len(part)
            else:
                token, size = _character(piece[0])
                tokens.append((start, start + size, token))
                start += size
        return [token for token in tokens if token[2]]

    return tokenize


@lru_cache(maxsize=50_000)
def _character(text: str) -> tuple[str, int]:
    """Return the token of a character, empty for punctuation, and its length in bytes."""
    return _plain(text) if unicodedata.category(text[0])[0] in "LMN" else "", len(text.encode())


def _plain(token: str) -> str:
    """Normalise full-width and half-width forms, ligatures, case, and ß to ss."""
    if token.isascii():
        return token
    if len(token) > (size := _NORMALIZED_CHARACTERS):
        return "".join([_plain(token[start : start + size]) for start in range(0, len(token), size)])
    return _IGNORED.sub("", unicodedata.normalize("NFKC", token)).casefold()
