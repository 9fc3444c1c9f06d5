"""Rewrites Excel's number format codes for anydoc, which shows a bare number for any code that it does not know."""

import re
from typing import Final

DATE: Final = "yyyy-mm-dd"
TIME: Final = "hh:mm:ss"
DATE_AND_TIME: Final = f"{DATE} {TIME}"

REGIONAL_DATES: Final = {
    **dict.fromkeys((27, 28, 29, 30, 31, 36, 50, 51, 54, 57, 58, 71, 72, 73, 74, 81), DATE),
    **dict.fromkeys((32, 33, 75, 76, 78, 80), TIME),
    **dict.fromkeys((34, 35, 52, 53, 55, 56, 77), DATE_AND_TIME),
    79: "[h]:mm:ss",
}
"""The built-in formats of Chinese, Japanese, Korean and Thai Excel. Some are a date in one, and a time in another."""

_QUOTED: Final = r'"[^"]*"|\[[^]]*\]|[\\_*].'
_SECTION: Final = re.compile(rf"(?:^|;)((?:{_QUOTED}|[^;])*+)", re.S)
_NOT_CODE: Final = re.compile(_QUOTED, re.S)
_GENERAL: Final = re.compile(r"G/(?:標準|通用格式|표준)|General", re.I)
_LITERAL: Final = re.compile(rf"({_QUOTED})|([^\x00-\x7f]+)", re.S)
_SCALE_BEFORE_POINT: Final = re.compile(rf"({_QUOTED})|(?<=[0#?])(,+)(\.[0#?]+)", re.S)
"""Excel reads ``0,.0`` as ``0.0,``, in thousands. anydoc scales only by a comma after the last digit."""
_LEADING_POINT: Final = re.compile(rf"^(?:{_QUOTED}|[^0#?.s])*+(?=\.[0#?])", re.S | re.I)
"""Everything before the point of a format such as ``$.00``, for which anydoc drops a number's whole part."""
_NUMERALS_OR_COLOUR: Final = re.compile(r"\[(?:(?:DBNum|NatNum)\d+|[^\x00-\x7f]+\d*)\]", re.I)
_CONDITION: Final = re.compile(r"\[[<=>][^]]*\]")
_DURATION: Final = re.compile(r"\[(?:h+|m+|s+)\]", re.I)
_HALF_DAY: Final = re.compile(r"AM/PM|A/P|上午/下午|午前/午後|오전/오후", re.I)
_SECOND_FRACTION: Final = re.compile(r"(?<=s)[.,]0+")
_DATE_CODE: Final = re.compile(r"(?=.*[ymdhsega])(?:[ymdhs]|[egrab]|[tjz]|(?<=b)[12]|[^a-z0-9#?@])+", re.S)
"""The usual units; eras, weekdays and other calendars; and letters that programs leave unquoted or untranslated."""
_PLAIN_DATE_CODE: Final = re.compile(r"(?:[ymdhs]|am/pm|[^a-z0上午오])+")
_CLOCK_CODE: Final = re.compile(r"(?=.*[hs])(?:[hms]|am/pm|[^a-z0-9#?@上午오])+")
_MAX_FRACTION_DIGITS: Final = 6
_OTHER_CALENDAR: Final = re.compile(r"\[\$-(?:F[48]00|x-sys\w+|[0-9A-F]{5,8}|[\w-]+,\w+)\]", re.I)
"""Also the formats that the reader's system supplies."""
_COLOUR: Final = re.compile(
    r"\[(?:Black|Blue|Cyan|Green|Magenta|Red|White|Yellow|Colou?r ?\d+|[^\x00-\x7f]+\d*)\]", re.I
)
_NO_SIGN: Final = re.compile(r'[_*].|\[[^]]*\]|[\s"\\#0?,.]')
"""Padding, colours, and the digits with their separators."""
_TEXT_TOKEN: Final = re.compile(rf"{_QUOTED}|.", re.S)


def simplify_code(code: str) -> str:
    """Return a code with the same meaning in the grammar that anydoc knows. It shows any date in ISO 8601."""
    return ";".join(map(_simplify_section, sections(with_minus(code))))


def with_minus(code: str) -> str:
    """Return a code with a minus, if a colour is the only sign of its negative numbers, as in ``0.0;[Red]0.0``.

    The result is never longer. Without a colour, the sign is dropped on purpose, as in a population pyramid.
    """
    if not hides_sign(code):
        return code
    positive, negative, *others = sections(code)
    if _COLOUR.findall(positive.lower()) == _COLOUR.findall(negative.lower()):
        return code
    return ";".join([_COLOUR.sub("", positive), "-" + _COLOUR.sub("", negative), *others])


def hides_sign(code: str) -> bool:
    """Whether a code prints negative numbers without a sign of their own, such as a minus or brackets."""
    positive, *others = sections(code)
    if not others or _CONDITION.search(code):  # with a condition, anydoc writes the minus
        return False
    negative = others[0]
    shows_number = re.search(r"[0#?hms]|general", _unquoted(negative)) is not None
    return shows_number and set(_NO_SIGN.sub("", negative)) <= set(_NO_SIGN.sub("", positive))


def words_around_text(code: str) -> list[str]:
    """Return what a code prints around a text, for `str.join`: ``["Row ", ""]`` for ``"Row "@``.

    The list is empty if the code adds nothing but spaces.
    """
    pieces = [""]
    for token in _TEXT_TOKEN.findall(sections(code)[-1]):
        if token == "@":
            pieces.append("")
        else:
            pieces[-1] += literal(token)
    has_words = len(pieces) > 1 and bool("".join(pieces).strip())
    return pieces if has_words else []


def literal(token: str) -> str:
    """Return what a token prints that is no placeholder, such as a quoted word, padding or a colour."""
    return {'"': token[1:-1], "\\": token[1:], "_": " ", "[": "", "*": ""}.get(token[0], token)


def iso_code(section: str) -> str | None:
    """Return `DATE`, `TIME` or `DATE_AND_TIME` for one section of a code, or None if it shows neither."""
    letters = _HALF_DAY.sub("h", _SECOND_FRACTION.sub("", _unquoted(section)))
    if not _DATE_CODE.fullmatch(letters) or _DURATION.search(section) or _GENERAL.search(letters):
        return None
    if not {"h", "s"} & set(letters):
        return DATE
    return DATE_AND_TIME if set("ydegrabj") & set(letters) else TIME


def sections(code: str) -> list[str]:
    """Return the parts of a code, which apply to positive numbers, negative numbers, zero and text."""
    return _SECTION.findall(code)


def first_section(code: str) -> str:
    """Return the part of a code that applies to positive numbers."""
    return sections(code)[0]


def is_plain_date(section: str) -> bool:
    """Whether a section has only the units of the Gregorian calendar, and no fraction of a second."""
    is_plain = _PLAIN_DATE_CODE.fullmatch(_unquoted(section)) is not None and not _OTHER_CALENDAR.search(section)
    return is_plain and iso_code(section) is not None


def is_clock(section: str) -> bool:
    """Whether a section shows a time of day or a duration, with nothing but hours, minutes and seconds."""
    units = _unquoted(_DURATION.sub(lambda unit: "h" + unit[0][1], section))
    is_plain = not _CONDITION.search(section) and not _OTHER_CALENDAR.search(section)
    return is_plain and _CLOCK_CODE.fullmatch(_SECOND_FRACTION.sub("", units)) is not None


def fraction_digits(section: str) -> int:
    """Return how many digits a section shows after the whole seconds."""
    fraction = _SECOND_FRACTION.search(_unquoted(_DURATION.sub(lambda unit: unit[0][1], section)))
    return min(len(fraction[0]) - 1, _MAX_FRACTION_DIGITS) if fraction else 0


def shows_bare_number(code: str) -> bool:
    """Whether a code is meant to show a positive number as it is stored."""
    return _NOT_CODE.sub("", first_section(simplify_code(code))).strip().lower() in {"general", "@", ""}


def _simplify_section(section: str) -> str:
    if iso := iso_code(section):
        return "".join(_CONDITION.findall(section)) + iso
    if _GENERAL.search(_unquoted(section)):
        section = _GENERAL.sub("General", section)
    elif not set("0#?@") & set(_unquoted(section)) and not _DURATION.search(section):
        return section  # Its letters may be the units of a date in another language, so they are no literals.
    if not _DURATION.search(section):
        section = _LEADING_POINT.sub(r"\g<0>#", section)
    section = _SCALE_BEFORE_POINT.sub(lambda part: part[1] or part[3] + part[2], section)
    return _LITERAL.sub(lambda part: part[1] or f'"{part[2]}"', _NUMERALS_OR_COLOUR.sub("", section))


def _unquoted(section: str) -> str:
    return _NOT_CODE.sub("", section).lower()
