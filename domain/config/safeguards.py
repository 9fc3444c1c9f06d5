"""Finds variables that were probably meant as a safeguard. Ignoring one could upload a document, or pay for it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from difflib import SequenceMatcher
from typing import Final

from domain.config.sources import PREFIX, is_read_elsewhere
from domain.spelling import canonical_name

_MODE: Final = "PARSEGATE_MODE"
_BUDGET: Final = "PARSEGATE_DAILY_BUDGET_USD"
_SAFEGUARDS: Final = (
    _MODE,
    _BUDGET,
    "PARSEGATE_ROUTING",
    "PARSEGATE_DATA_DIR",
    "PARSEGATE_DATABASE_URL",
    "PARSEGATE_SANDBOX",
    "PARSEGATE_RETENTION_DAYS",
    "LLAMA_CLOUD_BASE_URL",
)
_OTHER_WORDS: Final = re.compile(r"(MODEL|NODE|CODE|[0-9])$")
"""These endings are one letter away from a safeguard's, but are no slip. A digit marks a second variable."""
_DOLLARS: Final = re.compile(r"\$?[0-9]*[.,]?[0-9]+")


def describe_misspelt_safeguards(variables: Mapping[str, str], known: Iterable[str]) -> dict[str, str]:
    """Return an error by the name of each variable that resembles a safeguard, unless that has the same value."""
    names = {variant for name in known for variant in (name, f"{name}_FILE")}
    errors = {}
    for name, value in sorted(variables.items()):
        meant = None if name in names else _find_meant_safeguard(name, value)
        if meant is None or variables.get(meant) == value or is_read_elsewhere(name, variables):
            continue
        errors[name] = f"{name} is not a setting, and would be ignored. Rename it to {meant}, or remove it."
    return errors


def is_local(value: str) -> bool:
    """Whether the value of a mode setting names local mode."""
    return canonical_name(value, ["mock"]) == "mock"


def _find_meant_safeguard(name: str, value: str) -> str | None:
    stem = name.upper().removesuffix("_FILE")
    if _OTHER_WORDS.search(stem):
        return None
    for safeguard in _SAFEGUARDS:
        if _is_slip(stem, safeguard):
            return f"{safeguard}_FILE" if name.upper().endswith("_FILE") else safeguard
    # A guessed name, such as PARSEGATE_BUDGET, counts only with a value that fits.
    words = stem.split("_") if stem.startswith(PREFIX) else []
    if is_local(value) and ("MODE" in words or _is_slip(stem, "SERVICE_MODE")):
        return _MODE
    if _DOLLARS.fullmatch(value) and any(_is_slip(word, "BUDGET") for word in words):
        return _BUDGET
    return None


def _is_slip(given: str, right: str) -> bool:
    """Whether, apart from separators, at most one letter is missing, extra, wrong or out of place."""
    given, right = (re.sub(r"[_.-]", "", name) for name in (given, right))
    if abs(len(given) - len(right)) > 1:
        return False
    shared = sum(block.size for block in SequenceMatcher(None, given, right).get_matching_blocks())
    return max(len(given), len(right)) - shared <= 1
