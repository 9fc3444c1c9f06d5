"""Splits, ranks and indexes CSS selectors. Soup Sieve matches them."""

import re
import sys
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

import soupsieve

from parsegate_local.web.css.declarations import OPAQUE

Specificity = tuple[int, int, int]

PSEUDO_ELEMENT: Final = re.compile(
    r"(?<!\\):(?::?(?:before|after|first-line|first-letter)|:(?:marker|selection|placeholder|backdrop|-webkit-[\w-]+))"
    r"(?![\w-])",
    re.I,
)
_MAX_BRACKETS: Final = 64
"""A selector with more is not understood, because reading it takes recursion."""
_NAME: Final = r"(?:[\w-]++|\\[0-9a-fA-F]{1,6} ?|\\.|[^\0-\x7f])++"
_TOKEN: Final = re.compile(rf"(?:[#.]|::?)?{_NAME}|{OPAQUE}|.", re.S)
_ESCAPE: Final = re.compile(r"\\(?:([0-9a-fA-F]{1,6}) ?|(.))")
_PLAIN: Final = re.compile(r"(?:[#.]?[a-zA-Z_][\w-]*+\s*+)++")
_NONSTANDARD: Final = re.compile(r":(?:contains|matches|-soup-)|!=|:defined", re.I)
"""Only Soup Sieve knows these, or a script decides them."""
_OTHER_TARGET: Final = re.compile(r"(?<!\\):(?::|-(?:moz|ms|o)-)", re.I)


def split_selectors(selectors: str) -> list[str]:
    """Split a list at the commas that are outside brackets."""
    if not any(sign in selectors for sign in "([\\"):
        return [selector.strip() for selector in selectors.split(",")]
    found: list[list[str]] = [[]]
    for part in _parts(selectors):
        if part == ",":
            found.append([])
        else:
            found[-1].append(part)
    return ["".join(parts).strip() for parts in found]


def selects_elements(selector: str) -> bool:
    """False for a selector of a pseudo-element, or one that is meant for another make of browser."""
    return not PSEUDO_ELEMENT.search(selector) and not _OTHER_TARGET.search(selector)


def required_names(selector: str) -> Iterator[str]:
    """Yield the tag names, `.classes` and `#ids` that a page must have for a selector to match."""
    return filter(None, map(_name, _parts(selector)))


def index_key(selector: str) -> str:
    """Return an id, class or tag name that every matching element has, or an empty string."""
    key = ""
    for part in _parts(selector):
        is_combinator = part.isspace() or part in {">", "+", "~"}
        key = "" if is_combinator else _name(part) or key
    return key


def specificity(selector: str) -> Specificity:
    """Count a selector's ids, classes and tag names."""
    if selector.count("(") > _MAX_BRACKETS:
        return sys.maxsize, 0, 0
    counts = [(0, 0, 0)]
    previous = ""
    for part in _parts(selector.lower()):
        if part[0] == "(" and previous in {":is", ":not", ":has"}:
            counts[-1] = max(map(specificity, split_selectors(part[1:-1])))
        elif part[0] == "#":
            counts.append((1, 0, 0))
        elif part[0] in ".[:" and part != ":where":
            counts.append((0, 1, 0))
        elif part[0].isalpha():
            counts.append((0, 0, 1))
        previous = part
    ids, classes, tags = map(sum, zip(*counts, strict=True))
    return ids, classes, tags


@lru_cache(maxsize=4096)
def compile_selector(selector: str) -> soupsieve.SoupSieve | None:
    """Return a selector's matcher, or None if it is not understood."""
    if selector.count("(") > _MAX_BRACKETS or _NONSTANDARD.search(selector):
        return None
    try:
        return soupsieve.compile(selector)
    except soupsieve.SelectorSyntaxError, NotImplementedError, ValueError, RecursionError:
        return None


@lru_cache(maxsize=4096)
def are_understood(selectors: str) -> bool:
    """Whether each selector of a list is valid. A browser ignores the whole rule if one is not."""
    listed = split_selectors(PSEUDO_ELEMENT.sub(".pseudo-element", selectors))
    return all(_PLAIN.fullmatch(selector) or compile_selector(selector) is not None for selector in listed)


def _parts(selector: str) -> Iterator[str]:
    """Yield the names and signs of a selector. A bracket with its content is one part."""
    depth = start = 0
    for token in _TOKEN.finditer(selector):
        if token[0] in "([":
            depth += 1
        elif token[0] in ")]":
            depth -= 1
        if depth <= 0 or token.end() == len(selector):
            yield selector[start : token.end()]
            start = token.end()


def _name(part: str) -> str:
    if part[0] in "#.":
        return _ESCAPE.sub(_unescape, part)
    return _ESCAPE.sub(_unescape, part).lower() if part[0].isalpha() else ""


def _unescape(escape: re.Match[str]) -> str:
    return escape[2] or chr(min(int(escape[1], 16), sys.maxunicode))
