"""Which paths of an asset can become files."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from itertools import pairwise

from ...storage.assets.asset_manifest import AssetInvalid, check_paths

MAX_NAME_BYTES = 255
#: See Microsoft's "Naming Files, Paths, and Namespaces". A colon would select a drive or an alternate data stream.
INVALID_ON_WINDOWS = re.compile(
    r'[<>:"|?*]|[. ](/|$)|(^|/)(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|/|$)', re.IGNORECASE
)
#: Browsers run these with the origin of a static host, or web servers and Git act on them. Apache looks at every
#: extension of a name, not only at the last.
ACTIVE_CONTENT = re.compile(
    r"\.([sx]?html?|xht|mht(ml)?|svgz?|xml|xslt?|xsd|rdf|rss|atom|mml|[cm]?js|php\d?|phtml|phar|as[hmp]x|asp|jspx?|cgi"
    r"|htaccess|git) *([./:]|$)|(^|/)web\.config[. ]*(:|$)",
    re.IGNORECASE,
)
#: HFS+ ignores these in names.
IGNORED_ON_MACOS = re.compile("[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]")


def check_portable(paths: Sequence[str], on_windows: bool = True) -> None:
    """Check that sorted paths stay inside their folder, and are distinct files everywhere. Raises AssetInvalid."""
    check_paths(paths)
    for path in paths:
        if {"", ".", ".."}.intersection(IGNORED_ON_MACOS.sub("", path).split("/")):
            raise AssetInvalid(f"the path {path!r} is not valid on macOS")
        if on_windows and INVALID_ON_WINDOWS.search(path):
            raise AssetInvalid(f"the path {path!r} is not valid on Windows")
        if any(len(name.encode()) > MAX_NAME_BYTES for name in path.split("/")):
            raise AssetInvalid(f"the path {path!r} has a name of more than {MAX_NAME_BYTES} bytes")
    for one, other in pairwise(sorted(paths, key=lambda path: _folded(path).replace("/", "\0"))):
        for name, other_name in zip(one.split("/"), other.split("/"), strict=False):
            if name == other_name:
                continue
            if _folded(name) == _folded(other_name):
                raise AssetInvalid(f"the paths {one!r} and {other!r} collide on Windows or macOS")
            break


def find_active_content(paths: Sequence[str]) -> str | None:
    """The first path that could run code if a web server served it."""
    return next((path for path in paths if ACTIVE_CONTENT.search(_folded(path))), None)


def _folded(text: str) -> str:
    """Canonical caseless matching: Unicode section 3.13, D145."""
    return unicodedata.normalize("NFD", unicodedata.normalize("NFD", IGNORED_ON_MACOS.sub("", text)).casefold())
