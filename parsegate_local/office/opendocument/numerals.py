"""Keeps the numerals of an OpenDocument text's lists and headings, which anydoc writes as 1, 2, 3."""

from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.numerals import marks_of, note_unknown_numerals
from parsegate_local.office.package import attribute, descendants

_KNOWN_TO_ANYDOC: Final = frozenset({"", "1", "a", "A", "i", "I"})
_WORD_NAMES: Final = {
    "01, 02, 03, ...": "decimalZero",
    "１, ２, ３, ...": "decimalFullWidth",
    "①, ②, ③, ...": "decimalEnclosedCircle",
    "一, 二, 三, ...": "chineseCountingThousand",
    "壹, 贰, 叁, ...": "chineseLegalSimplified",
    "壹, 貳, 參, ...": "ideographLegalTraditional",
    "甲, 乙, 丙, ...": "ideographTraditional",
    "子, 丑, 寅, ...": "ideographZodiac",
    "ア, イ, ウ, ...": "aiueoFullWidth",
    "イ, ロ, ハ, ...": "irohaFullWidth",
    "가, 나, 다, ...": "ganada",
    "ㄱ, ㄴ, ㄷ, ...": "chosung",
    "а, б, .., аа, аб, ... (ru)": "russianLower",
    "А, Б, .., Аа, Аб, ... (ru)": "russianUpper",
}
"""By LibreOffice's names."""


def mark_list_styles(root: Element) -> bool:
    """Enclose the numbers of each list style in place, for `replace_numerals`. Return whether any was enclosed."""
    is_changed = False
    for style in descendants(root, "list-style", "outline-style"):
        formats = [attribute(level, "num-format") for level in style]
        for index, level in enumerate(style):
            count = attribute(level, "display-levels", "1")
            shown = formats[: index + 1][-int(count) :] if count.isdecimal() else []
            if not formats[index] or _KNOWN_TO_ANYDOC.issuperset(shown):
                continue
            if len(shown) > 1:  # anydoc joins the levels, so no mark can stand between them
                note_unknown_numerals("combined levels")
            else:
                _enclose(level, _WORD_NAMES.get(formats[index], "other"))
                is_changed = True
    return is_changed


def _enclose(level: Element, name: str) -> None:
    stem = next(key for key in level.attrib if key.endswith(":num-format")).removesuffix("format")
    opening, closing = marks_of(name)
    level.set(f"{stem}prefix", attribute(level, "num-prefix") + opening)
    level.set(f"{stem}suffix", closing + attribute(level, "num-suffix"))
