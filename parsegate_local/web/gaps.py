"""Writes a space where only a style keeps two texts apart, so that "4.1" and "30 days" never read as "4.130 days"."""

import re
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final

from bs4.element import NavigableString, PageElement, PreformattedString, Tag

from parsegate_local.pdf.dictionary import LANGUAGES, is_word
from parsegate_local.web.css.declarations import UNKNOWN, length_em
from parsegate_local.web.soup import BLOCK_TAGS, CELL_TAGS, DROPPED_TAGS, FIELD_TAGS, child_tags, local_name

JOINT: Final = re.compile(r"[^\s(\[][^\s)\].,;:!?]")
"""Two characters that may have needed a space between them."""
_MIN_GAP_EM: Final = 0.24
"""The width of a space."""
_SHADED_TAGS: Final = frozenset({"code", "kbd", "mark"})
"""Their padding only makes room for a background, also within a word."""
_INLINE: Final = frozenset({"inline", "inline-block", "contents", "initial", "inherit", "unset", UNKNOWN})
_UNCLIPPED: Final = frozenset({"auto", "none", "initial", "unset"})
_WORD: Final = re.compile(r"[^\W\d_]+")
_LAST_WORD: Final = re.compile(_WORD.pattern + r"\Z")
_MAX_WORD_LETTERS: Final = 30
_MAX_STRINGS: Final = 2
"""Enough of a hidden text to tell a phrase from an ending, even if its second word has a tag of its own."""
_MAX_ABBREVIATION_LETTERS: Final = 3
"""As for months and weekdays. A longer text is more often a whole word, such as the label of a button."""
_MIN_OWN_WORD_LETTERS: Final = 4
"""Many shorter endings of other languages are English words by chance, such as "tag" in "Montag"."""
_PHRASE: Final = re.compile(rf"{_WORD.pattern}\s+{_WORD.pattern}")
_ENGLISH_ENDINGS: Final = frozenset({"al", "ed", "en", "er", "ers", "es", "est", "ies", "ing", "ion", "ions"})
"""The word list has these too, but they do not start a text."""
_DATE_WORDS: Final = re.compile(
    r"(?:mon|tues|wednes|thurs|fri|satur|sun)?days?|(?:second|minute|hour|week|month|year)s?"
    r"|january|february|march|april|june|july|august|september|october|november|december"
    r"|(?:mon|diens|donners|frei|sams|sonn)tag",
    re.I,
)
"""Pages shorten these most often, and their parts may be words, as in "Sun" and "day"."""


class Gaps:
    """The elements of a page that have a gap before or after them."""

    def __init__(self) -> None:
        self._before: set[int] = set()
        self._after: set[int] = set()
        self._read_aloud: set[int] = set()

    def add(self, tag: Tag, properties: Mapping[str, str], *, is_flex_item: bool) -> None:
        """Note the gaps that an element's own style leaves."""
        if tag.name in FIELD_TAGS and tag.get("type") != "hidden":
            self._before.add(id(tag))
            self._after.add(id(tag))
        if not (properties or is_flex_item) or tag.name in BLOCK_TAGS or tag.name in CELL_TAGS:
            return
        is_floating = properties.get("float", "none") != "none"
        if is_floating and str(tag.string or "").isalpha() and len(str(tag.string)) == 1:
            return  # a drop cap
        display = properties.get("display", "inline")
        has_width = display == "inline-block" and ("width" in properties or "min-width" in properties)
        is_box = is_flex_item or is_floating or has_width or display not in _INLINE
        if _is_for_screen_readers(tag, properties):
            self._read_aloud.add(id(tag))
            is_box = True
        for side, tags in (("left", self._before), ("right", self._after)):
            if is_box or (tag.name not in _SHADED_TAGS and _width_em(properties, side) >= _MIN_GAP_EM):
                tags.add(id(tag))

    def insert_spaces(self, page: Tag) -> None:
        """Put a space before each text that follows a gap and would touch the last one."""
        texts = list(self._texts_after_gaps(page)) if self._before or self._after else []
        texts += _touching_labels(page)
        spaced = set(map(id, texts))
        # Replacing one child takes time in proportion to its siblings, so each parent is filled again once.
        for parent in {id(text.parent): text.parent for text in texts if text.parent}.values():
            children = list(parent.contents)
            parent.clear()
            for child in children:
                parent.append(f" {child}" if id(child) in spaced else child)

    def _texts_after_gaps(self, page: Tag) -> Iterator[NavigableString]:
        last = ""
        has_gap = False
        stack: list[tuple[PageElement, bool]] = [(page, False)]
        while stack:
            element, is_end = stack.pop()
            if isinstance(element, Tag):
                has_gap |= id(element) in self._after if is_end else self._has_gap_before(element, last)
                if element.name in BLOCK_TAGS or element.name in CELL_TAGS:
                    last = ""
                if not is_end and element.name not in DROPPED_TAGS:
                    stack += [(element, True), *((child, False) for child in reversed(element.contents))]
            elif isinstance(element, NavigableString) and not isinstance(element, PreformattedString) and element:
                if has_gap and JOINT.fullmatch(last[-1:] + element[0]):
                    yield element
                last = element[-_MAX_WORD_LETTERS:]
                has_gap = False

    def _has_gap_before(self, tag: Tag, text_before: str) -> bool:
        if id(tag) in self._read_aloud:
            return not _completes_word(text_before, "".join(islice(tag.strings, _MAX_STRINGS)), _page_language(tag))
        return id(tag) in self._before


def _page_language(tag: Tag) -> str:
    """Return the language that a page declares, or "" if it has no word list."""
    page = tag.find_parent("html")
    language = "" if page is None else str(page.get("lang", "")).lower().partition("-")[0]
    return language if language in LANGUAGES else ""


def _completes_word(text_before: str, read_aloud: str, language: str) -> bool:
    """Whether text for screen readers ends an abbreviation, as "ruary" ends "Feb"."""
    stem = _LAST_WORD.search(text_before)
    ending = _WORD.match(read_aloud)
    if stem is None or ending is None:
        return False
    word = stem[0] + ending[0]
    if not ending[0].islower() and not word.isupper():
        return False
    for known in (language, "en"):
        if is_word(word, known):
            is_own_phrase = _PHRASE.match(read_aloud) is not None and _are_words(stem[0], ending[0], known)
            return not is_own_phrase or _DATE_WORDS.fullmatch(word) is not None
    # Without a word list, only a short text passes for an abbreviation.
    if language or len(stem[0]) > _MAX_ABBREVIATION_LETTERS:
        return False
    is_copy = ending[0].lower().startswith(stem[0].lower())
    is_phrase = len(_WORD.findall(read_aloud)) > 1
    is_own_word = len(ending[0]) >= _MIN_OWN_WORD_LETTERS and is_word(ending[0], "en")
    return not (is_copy or is_phrase or is_own_word)


def _are_words(stem: str, ending: str, language: str) -> bool:
    """Whether both parts are words, as "Edit" and "or" are. The word lists have every single letter too."""
    if language == "en" and ending.lower() in _ENGLISH_ENDINGS:
        return False
    return all(len(part) > 1 and is_word(part, language) for part in (stem, ending))


def _is_for_screen_readers(tag: Tag, properties: Mapping[str, str]) -> bool:
    """Whether an element holds text that is only read aloud, which is often a copy of the text beside it."""
    if properties.get("position") != "absolute":
        return False
    is_clipped = any(properties.get(name, "none") not in _UNCLIPPED for name in ("clip", "clip-path"))
    if not is_clipped and properties.get("width") != "1px":
        return False
    if not any(character.isalnum() for text in tag.strings for character in text):
        return False  # A lone sign is no copy. It completes its neighbours, like the point in a price.
    # In a book, the space would become part of the formula.
    return not any(local_name(child) == "math" and child_tags(child) for child in child_tags(tag))


def _touching_labels(page: Tag) -> Iterator[NavigableString]:
    """Yield the start of each text or description of an SVG that would touch the one before it."""
    last_label: Tag | None = None
    stack: list[tuple[PageElement, bool, Tag | None]] = [(page, False, None)]
    while stack:
        element, is_in_svg, label = stack.pop()
        if isinstance(element, Tag) and element.name not in DROPPED_TAGS:
            is_in_svg |= local_name(element) == "svg"
            if is_in_svg and local_name(element) in {"text", "desc"}:
                label = element
            stack += [(child, is_in_svg, label) for child in reversed(element.contents)]
        elif isinstance(element, NavigableString) and element:
            follows_other_label = last_label is not None and last_label is not label
            if label is not None and follows_other_label and not element[0].isspace():
                yield element
            last_label = None if element[-1].isspace() else label


def _width_em(properties: Mapping[str, str], side: str) -> float:
    """Return the room on one side. A share of the page's width, or a computed length, is taken to be wide."""
    values = [properties.get(f"{box}-{side}", "") for box in ("margin", "padding")]
    if any("(" in value or (value.endswith("%") and length_em(value) > 0) for value in values):
        return _MIN_GAP_EM
    return sum(map(length_em, values))
