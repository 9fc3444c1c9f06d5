"""Shortens the formulas of a large page before it is parsed. A drawn formula can have hundreds of tags."""

import re
from typing import Final

from parsegate_local.web.formulas.page import note_unread_formula
from parsegate_local.web.markup import FORMULA_SCRIPT

_DRAWING: Final = re.compile(
    r"""<(span)\s[^<>]*?(?:class=["']?(?:katex-html|mjx-math|MJXp-math)["'\s>]|id=["']?MathJax-Span-)"""
    r"""|<(g)\s[^<>]*?data-mml-node=|<(mjx-math|annotation-xml)[\s>]"""
)
"""The start of a part from which no formula is written. A group has the element's name."""
_FORMULA: Final = re.compile(rf"<((?:\w{{1,9}}:)?math)[\s>]|(?={FORMULA_SCRIPT.pattern})<(script)\s", re.I)
_ATTRIBUTES: Final = r'(?:="[^"]*+"|[^>])*+'
"""The TeX in an attribute may have a ">"."""


def without_drawings(markup: str) -> str:
    """Empty the drawn forms of formulas. Their elements stay, so that one without a source still gets its warning."""
    if not _may_have_formulas(markup):
        return markup
    return _empty_elements(markup, _DRAWING)


def without_formulas(markup: str) -> str:
    """Remove the remaining forms from a page that gets no tree, and note a caveat if it has any formula."""
    if not _may_have_formulas(markup):
        return markup
    if _FORMULA.search(markup) or _DRAWING.search(markup):
        note_unread_formula()
    return _empty_elements(markup, _FORMULA)


def _may_have_formulas(markup: str) -> bool:
    """A quick test, which spares most pages the patterns."""
    lowered = markup.lower()
    return any(word in lowered for word in ("math", "katex", "data-mml"))


def _empty_elements(markup: str, start: re.Pattern[str]) -> str:
    """Replace the content of each such element with a space. Stop at one that never ends, to scan the page once."""
    pieces: list[str] = []
    position = 0
    while opening := start.search(markup, position):
        name = next(filter(None, opening.groups()))
        tags = re.compile(rf"<(/?){name}(?![\w:-]){_ATTRIBUTES}>?", re.I).finditer(markup, opening.start())
        first = last = next(tags)
        depth = _depth_change(first)
        while depth and (following := next(tags, None)):
            last = following
            depth += _depth_change(last)
        if depth:
            break
        pieces.append(markup[position : first.end()])
        if last is not first:
            pieces.append(f" {last[0]}")
        position = last.end()
    return "".join(pieces) + markup[position:]


def _depth_change(tag: re.Match[str]) -> int:
    if tag[0].endswith("/>"):
        return 0
    return -1 if tag[1] else 1
