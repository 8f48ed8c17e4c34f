"""What the dialect suites of SQLAlchemy and Alembic share: their database, and their closed requirements."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from sqlalchemy.testing import exclusions, provision


@provision.generate_driver_url.for_db("sharelite")
def one_driver(url: Any, driver: str, query: str) -> Any:
    return url


def set_requirements(requirements: type, opened: Collection[str], closed: Collection[str]) -> None:
    for name in opened:
        setattr(requirements, name, property(lambda self: exclusions.open()))
    for name in closed:
        setattr(requirements, name, property(lambda self: exclusions.closed()))


def check_closed(requirements: object, listed: Collection[str]) -> None:
    """Fail unless the closed requirements are exactly those that the README lists."""
    names = [name for name in dir(requirements) if isinstance(getattr(type(requirements), name, None), property)]
    closed = {name for name in names if _is_closed(getattr(requirements, name))}
    assert closed == set(listed), f"server/dbapi/README.md differs: {sorted(closed ^ set(listed))}"


def _is_closed(requirement: Any) -> bool:
    """Whether it is always closed, not only on some machines."""
    skips = getattr(requirement, "skips", ())
    return isinstance(skips, set) and any(
        isinstance(each, exclusions.BooleanPredicate) and each.value is True for each in skips
    )
