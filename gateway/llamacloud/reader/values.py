"""Converters from the text of a v1 form field to its value. Each raises `ValueError` with what it expects."""

import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from domain.wire.strict_json import parse_json

MAX_TEMPLATE: Final = 1000
"""Characters in a separator, prefix or suffix, which is repeated on every page."""
SIDES: Final = ("top", "right", "bottom", "left")

_FLAGS: Final = {
    **dict.fromkeys(("true", "1", "yes", "on"), True),
    **dict.fromkeys(("false", "0", "no", "off"), False),
}
_RANGE: Final = re.compile(r"([0-9]{1,7})(?:\s*-\s*([0-9]{1,7}))?")


def flag(text: str) -> bool:
    if text.lower() not in _FLAGS:
        raise ValueError("Use true or false.")
    return _FLAGS[text.lower()]


def count(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text):
        raise ValueError("Use a whole number from 0 to 999999999.")
    return int(text)


def ratio(text: str) -> float:
    return _number(text, 1, "Use a number from 0 to 1.")


def seconds(text: str) -> int:
    """A duration, rounded up: v1 takes fractions of a second and v2 does not."""
    return math.ceil(_number(text, 10**9, "Use a number of seconds, such as 600."))


def _number(text: str, maximum: int, hint: str) -> float:
    try:
        value = float(text)
    except ValueError:
        raise ValueError(hint) from None
    if not 0 <= value <= maximum:
        raise ValueError(hint)
    return value


def template(text: str) -> str:
    """A separator, prefix or suffix."""
    if len(text) > MAX_TEMPLATE:
        raise ValueError(f"Use at most {MAX_TEMPLATE} characters.")
    return text


def names(text: str) -> list[str]:
    """A comma-separated list, without duplicates."""
    return list(dict.fromkeys(filter(None, (name.strip() for name in text.split(",")))))


def margins(text: str) -> dict[str, float]:
    """Four margins, clockwise from the top."""
    parts = text.split(",")
    if len(parts) != len(SIDES):
        raise ValueError("Use four margins from 0 to 1 (top, right, bottom, left), such as 0.1,0,0.2,0.")
    return dict(zip(SIDES, map(ratio, parts), strict=True))


def zero_based_pages(text: str) -> str:
    """Pages counted from 0 as v2's `target_pages`: counted from 1, sorted, and without overlaps, which v2 refuses."""
    hint = "Use page numbers and ascending ranges, counted from 0, such as 0,2,4-7."
    ranges = []
    for part in names(text):
        match = _RANGE.fullmatch(part)
        if match is None or int(match[1]) > int(match[2] or match[1]):
            raise ValueError(hint)
        ranges.append((int(match[1]) + 1, int(match[2] or match[1]) + 1))
    if not ranges:
        raise ValueError(hint)
    merged: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
        else:
            merged.append((first, last))
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in merged)


def rules(text: str) -> list[dict[str, Any]]:
    """A JSON list of auto-mode rules."""
    hint = 'Use a JSON list of rules, such as [{"table_in_page": true, "parsing_conf": {"premium_mode": true}}].'
    try:
        parsed = parse_json(text)
    except ValueError:
        raise ValueError(hint) from None
    if not isinstance(parsed, list) or not all(
        isinstance(rule, dict) and isinstance(rule.get("parsing_conf"), dict) for rule in parsed
    ):
        raise ValueError(hint)
    return parsed


def one_of(choices: Mapping[str, str]) -> Callable[[str], str]:
    """A converter that looks the text up in `choices`."""

    def convert(text: str) -> str:
        # The reader sends a member of its enums as "ParsingMode.parse_page_with_llm".
        name = text.rpartition(".")[2]
        if name not in choices:
            raise ValueError(f"Use one of {', '.join(choices)}.")
        return choices[name]

    return convert
