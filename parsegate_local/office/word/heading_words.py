"""Tells the words of a heading from other text that authors make large or bold."""

import re
from typing import Final

MIN_LETTERS: Final = 2
"""A line with fewer is a number, a date or an ornament."""
MAX_NUMBERED_WORDS: Final = 4
"""After a section's number, so few words are a title even with a full stop, as "IV. Terms of payment." is."""
MAX_WORDS_BEFORE_COLON: Final = 6
"""A longer line that ends with a colon is a sentence that leads into a list."""
MAX_LINES: Final = 2
"""A title may be broken once. A block of more lines is an address or a signature."""
MIN_GAP_SPACES: Final = 5
"""So many spaces divide columns, as a tab does. Fewer may be a slip, or divide the words of a spaced-out title."""

_STOPS: Final = tuple(".!,;…。！，；।۔،")
_COLONS: Final = (":", "：")
_CLOSING_SIGNS: Final = "\"'”“’»«)）」 \u00a0"
_BULLETS: Final = ("- ", "– ", "* ", "•", "·", "●", "▪", "☐", "☒")

_LEADING_NUMBER: Final = re.compile(r"\d{1,2}(?:\.\d+)+\.?|(?:\d{1,2}|[IVX]+|[A-Z])[.)]|\d{1,2}(?=\t)")
_NAMED_NUMBER: Final = re.compile(r"(?:[^\W\d]+[ \xa0]|§\s?)#?(?:\d{1,2}(?:\.\d+)*|[IVX]+|[A-Z])\s?(?:[.:：\t\n–-]|$)")
"""Such as "Article IV:" or "Week 3 -", in any language."""
_BARE_NUMBER: Final = re.compile(
    r"§\s*\d+[a-z]?\.?"  # "§ 12a"
    r"|(?:[^\W\d]+\.?\s+)?(?:\d{1,2}(?:\.\d+)*|[IVX]+|[A-Z])[.:)]?"  # "ARTICLE I", "Art. 5" or "IV."
)
_CAPTION: Final = re.compile(
    r"(?:fig(?:ure|ura|uur)?|tab(?:le|leau|elle|ella|ela|el|la)?|chart|diagram|abb(?:ildung)?|rys(?:unek)?"
    r"|рис(?:унок)?|таблица|[图圖図表])\.?\s*(?-i:[A-Z]?[.-]?\d|[IVX]+\b)",
    re.I,
)
_GREETING: Final = re.compile(
    r"(?:dear|to whom|sincerely|yours|(?:best|kind) regards|sehr geehrte[rs]?|mit freundlichen|ch[eè]re?s?"
    r"|hello|hi(?= )"
    r"|cordialement|estimad[oa]s?|atentamente|prezad[oa]s?|geachte|szanown[aiy]|уважаем\w+)\b|尊敬的",
    re.I,
)
_ONLINE_ADDRESS: Final = re.compile(r"://|www\.|\w@\w")
_STREET: Final = re.compile(r"^\d+ .+ (?:street|st|road|rd|avenue|ave|lane|boulevard|blvd)\b", re.I)
_POSTCODE: Final = re.compile(r"(?:^|, |\n)\d{5} \w|, [A-Z]{2} +\d{5}\b|\b[A-Z]{1,2}\d[A-Z\d]? \d[A-Z]{2}$")
"""Before the town, as in much of Europe, after an American state, or in the British form."""
_BLANK: Final = re.compile(r"___|\.{4}|……")
_VALUE: Final = re.compile(r"[:：\t]\s*\S")
_GAP: Final = re.compile(rf"(?<=\S)[ \xa0\u3000]{{{MIN_GAP_SPACES},}}(?=\S)")
"""The spaces in "Landlord        Tenant"."""


def has_heading_words(text: str) -> bool:
    """Whether a short text could be a heading, whatever it looks like."""
    if sum(map(str.isalpha, text)) < MIN_LETTERS:
        return False
    text = _gaps_as_tabs(text)
    other_kinds = (_is_sentence, _is_list_item, _is_caption, _is_greeting, _is_address, _has_blank, _has_value)
    return not any(is_kind(text) for is_kind in other_kinds)


def section_number(text: str) -> str:
    """Return the typed number that a text begins with, such as "2.1" or "Article IV:", or an empty string."""
    number = _LEADING_NUMBER.match(text) or _NAMED_NUMBER.match(text)
    return number[0] if number else ""


def is_bare_number(text: str) -> bool:
    """Whether a text is only a section's number, such as "§ 1" or "ARTICLE I"."""
    return _BARE_NUMBER.fullmatch(text) is not None


def _gaps_as_tabs(text: str) -> str:
    """Put a tab for each wide gap, except in a title whose characters are all set apart, as "目      录" is."""
    is_spaced_out = all(len(word) == 1 for word in text.split())
    return text if is_spaced_out else _GAP.sub("\t", text)


def _is_sentence(text: str) -> bool:
    """Whether it ends like a sentence or a part of one. A question may be a heading."""
    number = section_number(text)
    word_count = len(text.removeprefix(number).split())
    text = text.rstrip(_CLOSING_SIGNS)
    if text.endswith(_COLONS):
        return word_count > MAX_WORDS_BEFORE_COLON
    if text.endswith(".") and number:
        return word_count > MAX_NUMBERED_WORDS
    return text.endswith(_STOPS)


def _is_list_item(text: str) -> bool:
    return text.startswith(_BULLETS)


def _is_caption(text: str) -> bool:
    return bool(_CAPTION.match(text))


def _is_greeting(text: str) -> bool:
    return bool(_GREETING.match(text))


def _is_address(text: str) -> bool:
    if len(text.splitlines()) > MAX_LINES:
        return True
    return any(pattern.search(text) for pattern in (_ONLINE_ADDRESS, _STREET, _POSTCODE))


def _has_blank(text: str) -> bool:
    """Whether it has a line to fill in."""
    return bool(_BLANK.search(text))


def _has_value(text: str) -> bool:
    """Whether it is a label with its value after a colon or a tab. A section's number is no label."""
    title = text.removeprefix(section_number(text)).strip()
    return bool(_VALUE.search(title))
