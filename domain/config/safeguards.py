"""Finds variables that were probably meant as a safeguard. Ignoring one could upload a document, or pay for it."""

import re
from collections.abc import Iterable, Mapping
from difflib import SequenceMatcher
from typing import Final

from domain.config.sources import PREFIX, is_read_elsewhere
from domain.spelling import canonical_name

_MODE: Final = "PARSEGATE_MODE"
_BUDGET: Final = "PARSEGATE_DAILY_BUDGET_USD"
_BUDGET_ADVICE: Final = (
    f"Remove it. The daily budget in dollars is {_BUDGET}, and 'parsegate budget set' sets other budgets."
)
"""A guessed name may have another period or unit, so renaming it could raise the budget."""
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
        if name in names or is_read_elsewhere(name, variables):
            continue
        meant = _find_meant_setting(name, value, names)
        if meant is not None:
            advice = f"Rename it to {meant}, or remove it."
        elif _is_guessed_budget(name, value):
            meant, advice = _BUDGET, _BUDGET_ADVICE
        else:
            continue
        if variables.get(meant) != value:
            errors[name] = f"{name} is not a setting, and would be ignored. {advice}"
    return errors


def is_local(value: str) -> bool:
    """Whether the value of a mode setting names local mode."""
    return canonical_name(value, ["mock"]) == "mock"


def _find_meant_setting(name: str, value: str, known: Iterable[str]) -> str | None:
    """Return the setting that a variable which resembles a safeguard can be renamed to."""
    stem = _stem(name)
    if _OTHER_WORDS.search(stem):
        return None
    candidates = [*_SAFEGUARDS, *sorted(known)] if _is_guessed_budget(name, value) else _SAFEGUARDS
    for setting in candidates:
        if _is_slip(stem, setting):
            return f"{setting}_FILE" if name.upper().endswith("_FILE") else setting
    if is_local(value) and ("MODE" in _words(stem) or _is_slip(stem, "SERVICE_MODE")):
        return _MODE
    return None


def _is_guessed_budget(name: str, value: str) -> bool:
    """A guessed name, such as PARSEGATE_BUDGET, counts only with a value that fits."""
    stem = _stem(name)
    if _OTHER_WORDS.search(stem) or not _DOLLARS.fullmatch(value):
        return False
    return any(_is_slip(word, "BUDGET") for word in _words(stem))


def _stem(name: str) -> str:
    return name.upper().removesuffix("_FILE")


def _words(stem: str) -> list[str]:
    return stem.split("_") if stem.startswith(PREFIX) else []


def _is_slip(given: str, right: str) -> bool:
    """Whether, apart from separators, at most one letter is missing, extra, wrong or out of place."""
    given, right = (re.sub(r"[_.-]", "", name) for name in (given, right))
    if abs(len(given) - len(right)) > 1:
        return False
    shared = sum(block.size for block in SequenceMatcher(None, given, right).get_matching_blocks())
    return max(len(given), len(right)) - shared <= 1
