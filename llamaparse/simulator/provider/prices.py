"""The provider's tiers: credits per page and accepted versions.

Prices come from the provider's price page, and versions from `llama_cloud.types.ParsingListVersionsResponse` of SDK
2.21.0. They are deliberately not shared with the gateway, so that tests can catch a wrong price there.
"""

from collections.abc import Mapping
from datetime import date
from typing import Final, Literal

Tier = Literal["fast", "cost_effective", "agentic", "agentic_plus"]

CREDITS_PER_PAGE: Final[Mapping[Tier, int]] = {"fast": 1, "cost_effective": 3, "agentic": 10, "agentic_plus": 25}
HIGH_CONFIDENCE_CREDITS_PER_PAGE: Final = 5
FORM_CREDITS_PER_PAGE: Final = 10
CELLS_PER_PAGE: Final = 1000
"""The provider's rate for spreadsheets is not published; this many non-empty cells are billed like one page."""
FAST_MARKDOWN_SINCE: Final = "2026-06-15"
ANY_VERSION_AFTER: Final = "2026-10-16"
"""The provider adds versions about monthly, so any later date is accepted. Programs rely on that: do not raise it."""

_VERSIONS: Final[Mapping[Tier, str]] = {
    "fast": "2026-11-30 2026-11-12 2026-06-15 2025-12-11",
    "cost_effective": (
        "2026-12-01 2026-11-30 2026-11-24 2026-11-22 2026-11-09 2026-11-05 2026-10-30 2026-09-28 2026-08-19 "
        "2026-08-11 2026-08-08 2026-07-23 2026-06-26 2026-06-18 2026-06-17 2026-06-11 2026-06-08 2026-06-05 "
        "2026-05-28 2026-04-09 2026-03-31 2026-03-27 2026-03-25"
    ),
    "agentic": (
        "2026-12-01 2026-11-30 2026-11-22 2026-11-09 2026-11-05 2026-10-30 2026-10-16 2026-10-15 2026-09-29 "
        "2026-09-28 2026-09-24 2026-09-13 2026-09-09 2026-09-07 2026-08-19 2026-07-24 2026-07-23 2026-07-15 "
        "2026-06-18 2026-06-11 2026-06-04 2026-06-01 2026-05-26 2026-05-21 2026-05-20 2026-05-19 2026-05-13 "
        "2026-05-11 2026-05-06 2026-05-04 2026-04-27 2026-04-22 2026-04-09 2026-04-06 2026-04-02 2026-03-31 "
        "2026-03-30 2026-03-27 2026-03-25 2026-03-23 2026-03-22 2026-03-20 2026-03-11 2026-03-10 2026-03-09 "
        "2026-03-03 2026-03-02 2026-02-26 2026-02-24 2026-01-30 2026-01-22 2026-01-21 2026-01-16 2026-01-08 "
        "2025-12-31 2025-12-18 2025-12-11"
    ),
    "agentic_plus": (
        "2026-11-30 2026-11-27 2026-11-26 2026-11-19 2026-11-18 2026-11-17 2026-11-16 2026-11-11 2026-11-10 "
        "2026-11-07 2026-11-02 2026-10-28 2026-10-26 2026-10-20 2026-09-28 2026-09-24 2026-09-11 2026-08-19 "
        "2026-07-08 2026-06-18 2026-06-11 2026-06-04 2026-06-01 2026-05-26 2026-05-21 2026-05-20 2026-05-19 "
        "2026-05-11 2026-05-06 2026-05-04 2026-05-01 2026-04-27 2026-04-19 2026-04-14 2026-04-09 2026-04-02 "
        "2026-03-31 2026-03-26 2026-03-25 2026-03-22 2026-03-20 2026-03-17 2026-03-12 2026-03-10 2026-03-09 "
        "2026-03-02 2026-02-26 2026-02-24 2026-01-30 2026-01-29 2026-01-24 2026-01-22 2026-01-21 2026-01-16 "
        "2025-12-31 2025-12-18 2025-12-11"
    ),
}
VERSIONS: Final[Mapping[Tier, tuple[str, ...]]] = {tier: tuple(dates.split()) for tier, dates in _VERSIONS.items()}
"""Newest first."""


def resolve_version(tier: Tier, version: str) -> str | None:
    """Return the dated version for `version`, or None if the tier does not have it."""
    if version == "latest":
        return VERSIONS[tier][0]
    is_later = _is_date(version) and version > ANY_VERSION_AFTER
    return version if is_later or version in VERSIONS[tier] else None


def _is_date(text: str) -> bool:
    try:
        return date.fromisoformat(text).isoformat() == text
    except ValueError:
        return False
