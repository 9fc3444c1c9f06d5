"""Finds the value that wins for each CSS property of an element.

A rule that may or may not apply hides nothing. Where it would win, it makes the value `UNKNOWN`, and the text stays.
"""

import re
from collections import ChainMap, defaultdict
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final, NamedTuple

from bs4.element import Tag

from parsegate_local.web.css import selectors
from parsegate_local.web.css.declarations import HIDING_PROPERTIES, UNKNOWN, Declarations, read_declarations
from parsegate_local.web.css.media import Applies
from parsegate_local.web.css.sheets import Scope, Sheets
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.soup import INNER_PAGE_TAG

MAX_MATCHES: Final = 300_000
"""A few seconds of testing selectors. After that, only rules for a single tag name, class or id are certain."""

_COUNTER: Final = re.compile(r"\bcounters?\(", re.I)
_IMPLIED_TAGS: Final = frozenset({"html", "body", "tbody"})
"""A browser adds these to a page that omits them. Python's parser does not."""
_NEVER_REVEALING: Final = frozenset({("display", "none"), ("visibility", "hidden"), ("font-size", "0")})
_MATCHER_ERRORS: Final = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""Soup Sieve fails on some elements, such as an `input` without a type under `:out-of-range`."""


class _Rule(NamedTuple):
    layer: tuple[int, ...]
    specificity: selectors.Specificity
    order: int
    selector: str
    scope: Scope
    declarations: Declarations
    needs_implied_tag: bool


class Stylesheet:
    """The rules of a page that apply on a desktop screen.

    Attributes:
        knows_colours: no style that is out of reach may give an element another colour.
        may_change: an animation or a missing sheet may show what these rules hide.
    """

    def __init__(self, page: Tag, files: LinkedFiles | None = None) -> None:
        tags = list(_own_tags(page))
        sheets = Sheets(tags, files or LinkedFiles())
        self.knows_colours = not sheets.has_links and not any(map(_makes_page_dark, tags))
        self.may_change = sheets.is_incomplete or sheets.has_animations
        self._is_incomplete = sheets.is_incomplete
        self._matches_left = MAX_MATCHES
        self._untested_values: dict[tuple[str, ...], dict[str, str]] = {}
        self._read_declarations = cache(read_declarations)
        self._rules: defaultdict[str, list[_Rule]] = defaultdict(list)
        names = {key for tag in tags for key in _keys(tag)} if sheets.blocks else set()
        self._omitted_tags = _IMPLIED_TAGS - names
        self._names = names | _IMPLIED_TAGS
        for order, (scope, body) in enumerate(sheets.blocks):
            self._add_rule(order, scope, body)

    def properties(self, tag: Tag) -> dict[str, str]:
        """Return an element's own values, in lower case, after the cascade."""
        if not self._rules and "style" not in tag.attrs:
            return {}
        if self._matches_left > 0:
            return self._cascade(tag)
        # No selector is tested any more, so elements with the same style and names have the same values.
        signature = (str(tag.get("style", "")), *(key for key in _keys(tag) if key in self._rules))
        if signature not in self._untested_values:
            self._untested_values[signature] = self._cascade(tag)
        return self._untested_values[signature]

    def _cascade(self, tag: Tag) -> dict[str, str]:
        matches = sorted(self._matches(tag))
        inline = self._read_declarations(str(tag.get("style", "")))
        values: dict[str, str] = {}
        for rule, applies in matches:
            _override(values, rule.declarations.normal, applies)
        if self._is_incomplete and set(values.get("list-style", "").split()) & {"none", "disc", "circle", "square"}:
            values["list-style"] = UNKNOWN  # pages reset all lists in one sheet, and number some again in another
        values |= inline.normal
        # Among important values, the earliest layer wins.
        for rule, applies in sorted(matches, key=lambda match: match[0].layer, reverse=True):
            _override(values, rule.declarations.important, applies)
        return values | inline.important

    def _add_rule(self, order: int, scope: Scope, body: str) -> None:
        has_counter = _COUNTER.search(body) is not None
        for listed in selectors.split_selectors(scope.selectors):
            # The element that shows a counter's number gets the property "counter".
            selector = (selectors.PSEUDO_ELEMENT.sub("", listed) or "*") if has_counter else listed
            may_match = all(name in self._names for name in selectors.required_names(selector))
            if not selector or not may_match or not selectors.selects_elements(selector):
                continue
            declarations = Declarations({"counter": ""}, {}) if has_counter else self._read_declarations(body)
            if not any(declarations):
                return
            key = selectors.index_key(selector)
            if key in self._omitted_tags and any(name.startswith("background") for name in ChainMap(*declarations)):
                self.knows_colours = False
            needs_implied_tag = not self._omitted_tags.isdisjoint(selectors.required_names(selector))
            rank = (scope.layer, selectors.specificity(selector), order)
            self._rules[key].append(_Rule(*rank, selector, scope, declarations, needs_implied_tag))

    def _matches(self, tag: Tag) -> Iterator[tuple[_Rule, Applies]]:
        for key in _keys(tag):
            for rule in self._rules.get(key, ()):
                applies = Applies.YES if rule.selector == key else self._test_selector(rule, tag)
                if applies is Applies.YES and not selectors.are_understood(rule.scope.selectors):
                    applies = Applies.MAYBE
                if applies is not Applies.NO:
                    yield rule, min(applies, rule.scope.applies)

    def _test_selector(self, rule: _Rule, tag: Tag) -> Applies:
        self._matches_left -= 1
        if self._matches_left < 0 or rule.needs_implied_tag:
            return Applies.MAYBE
        matcher = selectors.compile_selector(rule.selector)
        if matcher is None:
            return Applies.MAYBE
        try:
            return Applies.YES if matcher.match(tag) else Applies.NO
        except _MATCHER_ERRORS:
            return Applies.MAYBE


def _override(values: dict[str, str], declared: Mapping[str, str], applies: Applies) -> None:
    if applies is Applies.YES:
        values.update(declared)
        return
    for name, value in declared.items():
        if values.get(name) == value or (name, value) in _NEVER_REVEALING:
            continue
        is_shown_anyway = name == "display" and values.get(name, "none") != "none"
        if name == "counter" or (name in HIDING_PROPERTIES and not is_shown_anyway):
            values[name] = UNKNOWN


def _own_tags(page: Tag) -> Iterator[Tag]:
    """Yield a page's elements in order, without the content of templates and of pages within it."""
    stack = page.contents[::-1]
    while stack:
        element = stack.pop()
        if isinstance(element, Tag):
            yield element
            if element.name not in {"template", INNER_PAGE_TAG}:
                stack += element.contents[::-1]


def _makes_page_dark(tag: Tag) -> bool:
    return tag.name == "meta" and tag.get("name") == "color-scheme" and "light" not in str(tag.get("content", ""))


def _keys(tag: Tag) -> list[str]:
    return ["", tag.name, f"#{tag.get('id')}", *(f".{name}" for name in tag.get_attribute_list("class"))]
