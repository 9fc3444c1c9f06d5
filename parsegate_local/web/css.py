"""Finds the CSS properties of an element that decide whether its text is visible, set apart, raised or struck out."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from bs4.element import Tag
from soupsieve import SelectorSyntaxError

MAX_MATCHES: Final = 300_000
"""A few seconds of testing selectors. After that, only rules for a single tag name, class or id apply."""

_PROPERTIES: Final = {
    **{name: name for name in ("display", "float", "visibility", "opacity", "color", "position", "vertical-align")},
    **{name: name for name in ("font-size", "overflow", "height", "max-height", "left", "top", "text-indent")},
    **dict.fromkeys(("text-decoration", "text-decoration-line"), "text-decoration"),
    **dict.fromkeys(("background", "background-color"), "background"),
    "background-image": "background-image",
    "font": "font-size",
    **dict.fromkeys(("list-style", "list-style-type"), "list-style"),
    "font-variant-position": "vertical-align",
    **{name: name for name in ("font-family", "bottom", "width", "min-width")},
    **{f"{box}-{side}": f"{box}-{side}" for box in ("margin", "padding") for side in ("left", "right")},
    **{f"{box}-inline-start": f"{box}-left" for box in ("margin", "padding")},
    **{f"{box}-inline-end": f"{box}-right" for box in ("margin", "padding")},
}
"""The properties of interest, each with the name under which it is returned."""
_COMMENT: Final = re.compile(r"/\*.*?(?:\*/|\Z)|<!--|-->", re.S)
_BLOCK_EDGE: Final = re.compile(r"([^{}]*+)([{}]|\Z)")
_WIDE_SCREEN: Final = re.compile(r"@(?:layer|supports)\b|@media(?!.*(?:print|max-|prefers-|not\b|speech))", re.I | re.S)
_SIMPLE_SELECTOR: Final = re.compile(r"[#.]?[\w-]+")
_CLASS_OR_ID: Final = re.compile(r"[#.][\w-]+")
_ARGUMENTS: Final = re.compile(r"\[[^\[\]]*\]|\([^()]*\)")
_COMBINATOR: Final = re.compile(r"[\s>+~]+")
_IMPORTANT: Final = re.compile(r"\s*!\s*important$")
_COUNTER: Final = re.compile(r"\bcounters?\(", re.I)
_PSEUDO_ELEMENT: Final = re.compile(r"::?(?:before|after|marker)\b", re.I)
_FONT_FAMILY: Final = re.compile(r"(?:[\d.](?:[a-z]+|%)|small|medium|large)(?: ?/ ?\S+)? (.+)")
"""In the shorthand `font`, the families follow the size and the height of a line."""
_LENGTH: Final = re.compile(r"([-+]?(?:\d{1,9}(?:\.\d*)?|\.\d+))([a-z%]*)")
_UNITS_EM: Final = {"px": 1 / 16, "pt": 1 / 12, "mm": 0.24, "cm": 2.4, "in": 6.0, "ex": 0.5, "ch": 0.5, "%": 0.01}
"""In text of the default size."""


class _Rule(NamedTuple):
    specificity: tuple[int, int, int]
    order: int
    selector: str
    declarations: dict[str, str]


class Stylesheet:
    """The rules of a page that apply on a wide screen."""

    def __init__(self, sheets: Iterable[str], page: Tag) -> None:
        self._matches_left = MAX_MATCHES
        used = {key for tag in page.find_all(True) for key in _keys(tag)}
        self._rules: defaultdict[str, list[_Rule]] = defaultdict(list)
        blocks = (block for sheet in sheets for block in _blocks(sheet))
        for order, (selectors, body) in enumerate(blocks):
            declarations = _declarations(body)
            if _COUNTER.search(body):  # the element that shows the number gets the property "counter"
                selectors, declarations = _PSEUDO_ELEMENT.sub("", selectors).strip() or "*", {"counter": ""}
            for selector in map(str.strip, selectors.split(",") if declarations else ()):
                if used.issuperset(_CLASS_OR_ID.findall(_ARGUMENTS.sub("", selector))):
                    rule = _Rule(_specificity(selector), order, selector, declarations)
                    self._rules[_index_key(selector)].append(rule)

    def properties(self, tag: Tag) -> dict[str, str]:
        """Return an element's own values, in lower case, after the cascade."""
        if not self._rules and "style" not in tag.attrs:
            return {}
        candidates = ((key, rule) for key in _keys(tag) for rule in self._rules.get(key, ()))
        rules = sorted(rule for key, rule in candidates if rule.selector == key != "" or self._matches(rule, tag))
        normal: dict[str, str] = {}
        important: dict[str, str] = {}
        for declarations in (*(rule.declarations for rule in rules), _declarations(str(tag.get("style", "")))):
            for name, value in declarations.items():
                plain, is_important = _IMPORTANT.subn("", value)
                (important if is_important else normal)[name] = plain
        return normal | important

    def _matches(self, rule: _Rule, tag: Tag) -> bool:
        self._matches_left -= 1
        try:
            return self._matches_left >= 0 and bool(tag.css.match(rule.selector))
        except (SelectorSyntaxError, NotImplementedError, ValueError):  # browsers skip such a rule too
            return False


def _keys(tag: Tag) -> list[str]:
    return ["", tag.name, f"#{tag.get('id')}", *(f".{name}" for name in tag.get_attribute_list("class"))]


def _blocks(sheet: str) -> Iterator[tuple[str, str]]:
    """Yield the selectors and the body of each rule."""
    preludes: list[str] = []
    for text, edge in _BLOCK_EDGE.findall(_COMMENT.sub("", sheet)):
        if edge == "{":
            preludes.append(text.rpartition(";")[2].strip())
        elif preludes:
            selectors = preludes.pop()
            if not selectors.startswith("@") and all(map(_WIDE_SCREEN.match, preludes)):
                yield selectors, text


def _declarations(body: str) -> dict[str, str]:
    declarations = {}
    for declaration in body.lower().split(";"):
        name, _, value = declaration.partition(":")
        name = name.strip()
        value = " ".join(value.split())
        if name in _PROPERTIES:
            declarations[_PROPERTIES[name]] = value
        if name == "font" and (family := _FONT_FAMILY.search(value)):
            declarations["font-family"] = family[1]
        elif name in {"margin", "padding", "margin-inline", "padding-inline"} and value:
            declarations |= _sides(name, value)
    return declarations


def _sides(shorthand: str, value: str) -> dict[str, str]:
    """Return the left and right values of a margin or padding."""
    plain, is_important = _IMPORTANT.subn("", value)
    values = plain.split() or ["0"]
    box, _, axis = shorthand.partition("-")
    if axis:
        left, right = values[0], values[-1]
    else:  # top, right, bottom, left
        right = values[min(1, len(values) - 1)]
        left = values[3] if len(values) > 3 else right
    suffix = "!important" * is_important
    return {f"{box}-left": left + suffix, f"{box}-right": right + suffix}


def length_em(value: str) -> float:
    """Return a length as a multiple of the font's size, or 0 if it is no plain length."""
    length = _LENGTH.fullmatch(value)
    return float(length[1]) * _UNITS_EM.get(length[2], 1.0) if length else 0.0


def _index_key(selector: str) -> str:
    """Return an id, class or tag name that every matching element has, or an empty string."""
    subject = _COMBINATOR.split(_ARGUMENTS.sub("", selector))[-1].partition(":")[0]
    names = _SIMPLE_SELECTOR.findall(subject)
    if not names:
        return ""
    return str(names[-1] if names[-1][0] in "#." else names[-1].lower())


def _specificity(selector: str) -> tuple[int, int, int]:
    tags = sum(part[:1].isalpha() for part in _COMBINATOR.split(selector))
    return selector.count("#"), sum(map(selector.count, ".[:")), tags
