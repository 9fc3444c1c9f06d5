"""Decides whether a media query holds on a desktop screen."""

import operator
import re
from enum import IntEnum
from functools import lru_cache
from typing import Final

from parsegate_local.web.css.declarations import length_em


class Applies(IntEnum):
    """Whether a browser applies a style. `min` combines two answers as "and" does, and `max` as "or" does."""

    NO = 0
    MAYBE = 1
    YES = 2


_DESKTOP_WIDTHS_EM: Final = (80, 120)
"""1,280 and 1,920 pixels. A query is certain only if it has the same answer for both."""
_DESKTOP_FEATURES: Final = {
    "orientation": "landscape",
    "prefers-color-scheme": "light",
    "prefers-reduced-motion": "no-preference",
    "prefers-contrast": "no-preference",
    "forced-colors": "none",
    "hover": "hover",
    "pointer": "fine",
}
_FEATURE: Final = re.compile(r"\(([a-z-]+)(:|[<>]=?)([\w.-]+)\)")
_WIDTH: Final = re.compile(r"0|[\d.]+(?:px|r?em|pt|in|cm|mm)")
_WIDTH_TESTS: Final = {
    "min-width:": operator.ge,
    "max-width:": operator.le,
    "width>=": operator.ge,
    "width<=": operator.le,
    "width>": operator.gt,
    "width<": operator.lt,
}


@lru_cache(maxsize=256)
def media_applies(queries: str) -> Applies:
    """Evaluate the comma-separated queries of a `media` attribute or an `@media` rule."""
    queries = " ".join(queries.lower().split()) or "all"
    narrow, wide = (
        max(_query_applies(query.strip(), width_em) for query in queries.split(",")) for width_em in _DESKTOP_WIDTHS_EM
    )
    return narrow if narrow == wide else Applies.MAYBE


def _query_applies(query: str, width_em: int) -> Applies:
    terms = query.removeprefix("only ").removeprefix("not ").replace(")and ", ") and ").split(" and ")
    applies = min(_term_applies(term, width_em) for term in terms)
    return Applies(Applies.YES - applies) if query.startswith("not ") else applies


def _term_applies(term: str, width_em: int) -> Applies:
    if term.isalpha():
        return Applies.YES if term in {"all", "screen"} else Applies.NO
    feature = _FEATURE.fullmatch(term.replace(" ", "").replace("device-width", "width"))
    if feature is None:
        return Applies.MAYBE
    name, sign, value = feature.groups()
    if name in _DESKTOP_FEATURES:
        holds = value == _DESKTOP_FEATURES[name]
    elif name + sign in _WIDTH_TESTS and _WIDTH.fullmatch(value):
        holds = _WIDTH_TESTS[name + sign](width_em, length_em(value))
    else:
        return Applies.MAYBE
    return Applies.YES if holds else Applies.NO
