"""Replaces the formulas in a page's tree with their LaTeX.

While the styles are applied, one character stands for each formula. So a formula is hidden, struck out or set apart
like a word, and the styles that hide its copies have nothing to hide.
"""

from typing import Final

from bs4.element import Tag

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.web.formulas.mathml import to_latex
from parsegate_local.web.formulas.sources import (
    Source,
    equation_number,
    is_formula,
    mathjax_copies,
    picture_beside,
    read_source,
    resolve_references,
)
from parsegate_local.web.formulas.tex import on_one_line
from parsegate_local.web.soup import BLOCK_TAGS, DROPPED_TAGS, LATEX, child_tags, local_name

_STAND_IN: Final = "0"
"""A digit counts as text where it may fade in, and is the same in the font Symbol."""
_ENDS_MATHML: Final = BLOCK_TAGS | {
    *("a", "b", "big", "code", "em", "font", "i", "img", "nobr", "ruby", "s", "small", "span", "strike", "strong"),
    *("sub", "sup", "tt", "u", "var"),
}
"""Ordinary content, which follows directly within `math` if its end tag is missing."""


def note_unread_formula() -> None:
    """Note that a formula is missing from the result."""
    note_caveat(
        Caveat.UNREAD_EQUATION,
        "Equations that are only drawn, or that could not be converted, were left out. "
        "Convert the file to PDF, or send it to the provider.",
    )


class Formulas:
    """The formulas of a page. Call `take_out` before its styles are applied, and `write` afterwards."""

    def __init__(self, page: Tag) -> None:
        self._page = page
        self._sources: dict[int, Source] = {}

    def take_out(self) -> bool:
        """Replace each formula and its copies with a stand-in. Return whether there was any."""
        stack = [self._page]
        while stack:
            tag = stack.pop()  # the last child first, so that MathJax's script is met before its drawing
            if local_name(tag) == "math":
                _close_mathml(tag)
            if is_formula(tag):
                self._take_out(tag)
            elif tag.name not in DROPPED_TAGS:
                stack += child_tags(tag)
        return bool(self._sources)

    def write(self) -> None:
        """Replace each stand-in that is still shown. Note a caveat if its formula cannot be written."""
        shown = self._shown() if self._sources else []
        converted = to_latex([source.mathml for _, source, _ in shown if source.mathml])
        for tag, source, space in shown:
            tex = source.tex or converted.get(source.mathml)
            if tex is None:
                note_unread_formula()
            _write(tag, on_one_line(tex or ""), space, is_block=source.is_block)

    def _take_out(self, formula: Tag) -> None:
        source = read_source(formula)
        if formula.name == "script":
            source = _drop_mathjax_copies(formula, source)
            _reset(formula)
        elif number := equation_number(formula):
            formula = _place_after_number(formula, number)
        elif formula.name != "img" and source.tex and (picture := picture_beside(formula, source.tex)):
            # A page shows either of the two, so the styles of neither may hide the formula.
            _reset(formula)
            _reset(picture)
            formula = picture
        stand_in = _space_at(formula, 0) + _STAND_IN + _space_at(formula, -1)
        formula.clear()
        formula.append(stand_in)
        formula[LATEX] = ""
        self._sources[id(formula)] = source

    def _shown(self) -> list[tuple[Tag, Source, str]]:
        """Return each visible formula, with the space that it needs if it would touch a dollar sign before it."""
        shown = []
        space = ""
        for text in self._page.strings:
            tag = text.parent
            if tag is not None and tag.has_attr(LATEX) and _STAND_IN in text:
                shown.append((tag, self._sources[id(tag)], space))
                space = " "
            else:
                space = " " if text.endswith("$") else ""
        return shown


def _drop_mathjax_copies(script: Tag, source: Source) -> Source:
    """Empty a script's copies. Return its source, or that of a copy if it is in a language such as AsciiMath."""
    for copy in mathjax_copies(script):
        if not source.tex and not source.mathml:
            source = read_source(copy)
        source = resolve_references(source, copy)
        _reset(copy)
    return source


def _place_after_number(equation: Tag, number: Tag) -> Tag:
    """Leave only the number in an equation's element, and return a new element after it for the formula."""
    place = Tag(name="formula")
    equation.clear()
    equation.extend([number, place])
    return place


def _reset(tag: Tag) -> None:
    """Leave an empty element without styles. Removing it would take time in proportion to its siblings."""
    tag.clear()
    tag.name = "formula"
    tag.attrs = {}


def _space_at(formula: Tag, index: int) -> str:
    """Return a space if a formula's element has one at that end. White space within MathML is never shown."""
    if local_name(formula) == "math" or not formula.contents:
        return ""
    outermost = formula.contents[index]
    return " " if isinstance(outermost, str) and outermost[index].isspace() else ""


def _close_mathml(math: Tag) -> None:
    """End a formula before the first element of ordinary content, so that it takes no text with it."""
    first_outside = next((child for child in child_tags(math) if child.name in _ENDS_MATHML), None)
    if first_outside is None:
        return
    closed = Tag(name="math", attrs=math.attrs)
    closed.extend(math.contents[: math.index(first_outside)])
    math.insert(0, closed)
    math.name = "span"
    math.attrs = {}


def _write(tag: Tag, latex: str, space: str, *, is_block: bool) -> None:
    """Put LaTeX in place of a stand-in, within the marks and after the gap that its styles gave it."""
    styled = str(tag.string)
    tag.name = "div" if is_block else "span"
    if not latex:
        tag.attrs = {}
        tag.string = " "
        return
    if not styled.startswith(" "):
        styled = space + styled
    tag.attrs = {LATEX: latex}
    tag.string = styled.replace(_STAND_IN, latex)
