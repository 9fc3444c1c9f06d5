"""Abbreviated job ids. Job ids are random, so their first digits tell them apart."""

import re
from collections.abc import Sequence
from typing import Final
from uuid import UUID

MIN_DIGITS: Final = 4
"""Four digits leave about 15 of a million jobs, so a lookup reads only a short range of the index."""
MAX_CANDIDATES_SHOWN: Final = 10
PREFIX_PATTERN: Final = "^[0-9a-fA-F]{4}[0-9a-fA-F-]{0,32}$"
PREFIX_RULE: Final = f"a job id, or at least its first {MIN_DIGITS} hex digits"


def parse_id_prefix(text: str) -> str:
    """Return the hex digits of a full or abbreviated job id, in lower case. Raise `ValueError` if it is neither."""
    digits = text.strip().lower().removeprefix("urn:uuid:").strip("{}").replace("-", "")
    if not re.fullmatch(f"[0-9a-f]{{{MIN_DIGITS},32}}", digits):
        raise ValueError(f"must be {PREFIX_RULE}")
    return digits


def id_range(prefix: str) -> tuple[UUID, UUID]:
    """Return the lowest and the highest id that start with these digits. They are equal for a full id."""
    return UUID(prefix.ljust(32, "0")), UUID(prefix.ljust(32, "f"))


def describe_no_single_match(prefix: str, candidates: Sequence[str]) -> str:
    """Say that no job or several jobs match a prefix. Each candidate is one line, which starts with its id."""
    if not candidates:
        return f"No job has an id that starts with {prefix}."
    more = ["and more"] if len(candidates) > MAX_CANDIDATES_SHOWN else []
    lines = [
        f"The job id {prefix} is ambiguous, so nothing was done. Give more digits:",
        *candidates[:MAX_CANDIDATES_SHOWN],
    ]
    return "\n  ".join([*lines, *more])
