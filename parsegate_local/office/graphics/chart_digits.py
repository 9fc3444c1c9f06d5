"""Changes a number format so that it neither rounds a chart's value away nor scales it without saying so."""

import re
from decimal import Decimal
from functools import lru_cache
from typing import Final

from parsegate_local.office.format_codes import first_section, is_clock, iso_code, sections
from parsegate_local.office.graphics.chart_points import GENERAL, Number

_SIGNIFICANT_DIGITS: Final = 2
"""About as many as a reader can tell from the height of a bar."""
_MAX_AXIS_DECIMALS: Final = 6
"""Further decimals are finer than an axis can show, and often only the error of binary arithmetic."""
_MAX_DECIMALS: Final = 30
"""Excel's limit."""
_LITERAL: Final = r'"[^"]*"|\[[^]]*\]|[\\_*].'
_LAST_DIGITS: Final = re.compile(rf"({_LITERAL})|(?:[0#?]?\.([0#?]+)|[0#?]\.?)(?!,*[0#?.])")
_SCALING_COMMA: Final = re.compile(rf"({_LITERAL})|,(?!,*[0#?])")
"""Each divides by a thousand. A comma between digits only groups them."""
_SCALE_NAMES: Final = "[kmbt]|mm|mn|mio|mrd|bn|tn|tsd|teur|(?:thousand|million|billion)s?|тыс|млн|млрд|千|百万"
_SCALE_NAME: Final = rf'[\\" $€£¥₹]*(?:{_SCALE_NAMES})(?![a-z])'
_NAMED_SCALE: Final = re.compile(rf"[0#?],+(?:\.[0#?]+)?{_SCALE_NAME}", re.I)
"""Such as ``0.0,,"M"``."""
_NAME_AFTER_DIGITS: Final = re.compile(rf"[0#?]{_SCALE_NAME}", re.I)
_EXPONENT: Final = re.compile(r"E[+-]", re.I)
_WITHOUT_WORDS: Final = re.compile(r"\[[^]]*\]|[_*].")
"""Colours, conditions, currencies and padding."""


def is_percentage(code: str) -> bool:
    """Whether a format multiplies by 100. A percent sign in quotes does not."""
    return "%" in _signs(code)


def has_words(code: str) -> bool:
    """Whether a format shows letters beside its number."""
    return any(character.isalpha() for character in _WITHOUT_WORDS.sub("", code))


def only_names_scale(code: str) -> bool:
    """Whether a format adds a word such as "M" to a number that it does not divide."""
    return not _thousands(code) and _NAME_AFTER_DIGITS.search(code) is not None


@lru_cache
def is_moment(code: str) -> bool:
    """Whether a format shows a date, a time or a duration."""
    section = first_section(code)
    return iso_code(section) is not None or is_clock(section)


def with_all_decimals(value: float, code: str) -> Number:
    """Give a value the unit of a format, but keep its decimals. A format that would scale it is not applied."""
    if _thousands(code) or _EXPONENT.search(_signs(code)) or "/" in _signs(code):
        return Number(value, GENERAL)
    shown = value * 100 if is_percentage(code) else value
    decimals = len(f"{shown:.{_MAX_AXIS_DECIMALS}f}".rstrip("0").partition(".")[2])
    return Number(value, ";".join(_widened(section, decimals) for section in sections(code)))


def with_enough_digits(point: str | Number) -> str | Number:
    """Return a number in a format that keeps its size and two significant digits, for where no label prints it."""
    if isinstance(point, str) or point.code == GENERAL or is_moment(point.code):
        return point
    if any(_thousands(section) and not _NAMED_SCALE.search(section) for section in sections(point.code)):
        point = _unscaled(point)

    signs = _signs(first_section(point.code))
    if GENERAL.lower() in signs.lower():
        return point
    if _EXPONENT.search(signs):
        return point if re.search(r"\.[0#]", signs) else Number(point.value, GENERAL)
    if "/" in signs or not re.search(r"[0#?]", signs):  # a fraction, or only words
        return Number(point.value, GENERAL)

    needed = [(section, _needed_decimals(point, section)) for section in sections(point.code)]
    if any(decimals > _MAX_DECIMALS for _, decimals in needed):
        return Number(point.value, GENERAL)
    return Number(point.value, ";".join(_widened(section, decimals) for section, decimals in needed))


def at_full_size(point: str | Number) -> str | Number:
    """Return a number that a chart shows in thousands or another unit as it is stored."""
    return point if isinstance(point, str) else with_enough_digits(_unscaled(point))


def _unscaled(number: Number) -> Number:
    """Remove a format's scale. A format whose words may name a scale is dropped."""
    if only_names_scale(number.code) or (_thousands(number.code) and has_words(number.code)):
        return Number(number.value, GENERAL)
    return Number(number.value, _SCALING_COMMA.sub(lambda found: found[1] or "", number.code))


def _needed_decimals(number: Number, section: str) -> int:
    """Return how many decimals show the significant digits of a number. 0.4 has only one of them."""
    power = 2 * _signs(section).count("%") - 3 * _thousands(section)
    shown = Decimal(number.stored).scaleb(power).normalize()
    digits = min(len(shown.as_tuple().digits), _SIGNIFICANT_DIGITS)
    return digits - 1 - shown.adjusted()


@lru_cache
def _widened(section: str, decimals: int) -> str:
    """Return one section of a format with at least so many decimals. A space may divide its digits into groups."""
    groups = [found for found in _LAST_DIGITS.finditer(section) if not found[1]]
    if not groups or len(groups[-1][2] or "") >= decimals:
        return section
    start, end = groups[-1].span()
    return f"{section[:start]}0.{'0' * decimals}{section[end:]}"


@lru_cache
def _thousands(code: str) -> int:
    """Return how often a format divides by a thousand."""
    return sum(not found[1] for found in _SCALING_COMMA.finditer(code))


@lru_cache
def _signs(code: str) -> str:
    return re.sub(_LITERAL, "", code)
