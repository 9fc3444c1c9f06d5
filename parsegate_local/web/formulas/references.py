r"""Replaces a reference to an equation, such as ``\eqref{a}``, with the number that MathJax printed for it."""

import re
from typing import Final

from bs4.element import Tag

_REFERENCE: Final = re.compile(r"\\(?:eqref|refeq|ref)\s*\{[^{}]*\}")
_NUMBER: Final = re.compile(r"[\d().]+")
_PLAIN_TEXT: Final = re.compile(r"[^\\{}$%#&^_~]+")
_CHARACTER_CODE: Final = re.compile(r"\A[0-9A-Fa-f]{1,5}\Z")


def has_reference(tex: str) -> bool:
    """Whether a formula refers to an equation by its label, which no reader sees."""
    return _REFERENCE.search(tex) is not None


def with_numbers(tex: str, drawing: Tag, math: Tag | None) -> str:
    """Return a formula with the numbers from its drawing or its MathML. A reference without one stays as it is."""
    printed = {}
    for part in drawing.find_all(True, attrs={"data-latex": _REFERENCE}):
        source = str(part["data-latex"]).strip()
        if _REFERENCE.fullmatch(source):
            printed[source] = _printed_text(part)
    if math is not None and _REFERENCE.fullmatch(tex.strip()):
        printed[tex.strip()] = _printed_text(math)
    return _REFERENCE.sub(lambda reference: _as_tex(printed.get(reference[0], "")) or reference[0], tex)


def _printed_text(part: Tag) -> str:
    """Return the characters of an element. An SVG has only their codes."""
    codes = [str(glyph["data-c"]) for glyph in part.find_all(True, attrs={"data-c": _CHARACTER_CODE})]
    return "".join(chr(int(code, 16)) for code in codes) or part.get_text(strip=True)


def _as_tex(number: str) -> str:
    """Return a number such as "(1)" or "A.2" as TeX, or an empty string if TeX would misread its signs."""
    if _NUMBER.fullmatch(number):
        return number
    return rf"\text{{{number}}}" if _PLAIN_TEXT.fullmatch(number) else ""
