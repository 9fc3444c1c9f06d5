"""Recognize the bullets and numbers that begin list items and clauses."""

import re
from typing import Final

_BULLET: Final = re.compile(r"[•·●○◦▪■‣⁃◆♦❖➢➤►▶▸∙*–−-]")
_COUNTER: Final = r"(?:\d{1,3}|[a-zA-Z]|[ivx]{1,6}|[IVX]{1,6})"
_NUMBER: Final = re.compile(
    rf"{_COUNTER}[.)]|\({_COUNTER}\)|\(([a-z])\1\)|\[\w{{1,8}}\]|(?:\d{{1,3}}|[A-Z])(?:\.\d{{1,3}})+\.?|[①-⑳]"
)
_LABEL: Final = re.compile(
    r"(?:[A-Z][^\W\d_]{2,11}\.? ?|[§¶] ?)(?:\d{1,3}(?:\.\d{1,3})*[A-Za-z]?|[IVX]{1,6}|[A-Z])[.:]?|([A-Z])\1\."
)
_SHORT_MARK: Final = re.compile(r"\d{1,3}|[^\w\s]{1,3}|o")


def is_bullet(text: str) -> bool:
    """Whether it is a sign that only ever begins a list item, or a dash."""
    return _BULLET.fullmatch(text) is not None


def is_number(text: str) -> bool:
    """Whether it looks like "3.", "(b)", "5.2" or "[14]"."""
    return _NUMBER.fullmatch(text) is not None


def may_stand_apart(text: str) -> bool:
    """Whether it belongs to the words on its right even across a wide gap, like "5.2", "Item 1A." or a bare "7"."""
    return is_number(text) or _SHORT_MARK.fullmatch(text) is not None or _LABEL.fullmatch(text) is not None
