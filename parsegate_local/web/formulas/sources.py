"""Recognizes a formula and its copies, as MathML, KaTeX, MathJax, MediaWiki, Sphinx and pandoc write them."""

import re
from collections.abc import Iterable
from html import unescape
from typing import Final, NamedTuple

from bs4.element import PageElement, Tag

from parsegate_local.web.formulas.mathml import convertible_xml, own_tex
from parsegate_local.web.formulas.references import has_reference, with_numbers
from parsegate_local.web.formulas.tex import has_open_comment, without_delimiters
from parsegate_local.web.soup import child_tags, has_own_text, local_name, parse_html

_KATEX_PARTS: Final = frozenset({"katex-mathml", "katex-html"})
_MATHJAX_FRAMES: Final = frozenset({"MathJax", "MathJax_CHTML", "MathJax_PHTML", "MathJax_SVG"})
_DRAWINGS: Final = frozenset({"katex-html", "mjx-math", "MJXp-math"})
_MATHJAX_OUTPUT: Final = re.compile(r"MathJax(?:_\w+)?|mjx-chtml")
_WIKI_PICTURES: Final = frozenset({"mwe-math-fallback-image-inline", "mwe-math-fallback-image-display"})
_DISPLAY_CLASSES: Final = frozenset({"display", "mwe-math-fallback-image-display"})
_MATH_TAG: Final = re.compile(r"(?:^|:)math$")
_TEX_SIGN: Final = re.compile(r"[\\^_]")
_ENVIRONMENT: Final = re.compile(r"\\begin\{.*\\end\{[\w*]+\}", re.S)
_PERCENTAGE: Final = re.compile(r"\d%")
"""TeX would take the rest of its line for a comment."""
_TOKEN_TAG: Final = re.compile(r"(?:^|:)(?:m[inos]|mtext|c[in])$")


class Source(NamedTuple):
    """What a formula can be written from. It has neither text if it is only drawn, or cannot be converted."""

    tex: str = ""
    mathml: str = ""
    is_block: bool = False


def is_formula(tag: Tag) -> bool:
    """Whether an element holds one formula, in one or more forms, and nothing else but its number."""
    if tag.name == "script":
        return _script_type(tag).startswith("math/")
    if local_name(tag) == "math":
        is_stray_tag = has_own_text(tag) and tag.find(_TOKEN_TAG) is None  # as in "#include <math>"
        return bool(own_tex(tag)) or (bool(child_tags(tag)) and not is_stray_tag)
    if tag.name == "mjx-container":
        return True
    return tag.has_attr("class") and (_is_typeset(tag) or bool(_marked_tex(tag)))


def read_source(formula: Tag) -> Source:
    """Return the best form of an element for which `is_formula` is true."""
    if _script_type(formula).startswith("math/tex"):
        tex = unescape(formula.get_text()) or " "  # an empty formula is not a missing one
        return Source(tex, is_block="mode=display" in _script_type(formula))
    if tex := _marked_tex(formula):
        stands_alone = tex.startswith(r"\[") or _is_environment(formula, tex)
        return Source(tex, is_block=stands_alone or _has_class(formula, _DISPLAY_CLASSES))
    if tex := _drawing_tex(formula):
        return resolve_references(Source(tex, is_block=formula.get("display") == "true"), formula)
    math = _find_mathml(formula)
    is_in_display = formula.parent is not None and _has_class(formula.parent, {"katex-display"})
    if math is None:
        return Source(_wrapper_tex(formula), is_block=is_in_display)
    is_block = is_in_display or math.get("display") == "block" or math.get("mode") == "display"
    if tex := own_tex(math):
        return Source(tex, is_block=is_block)
    return Source(mathml=convertible_xml(math), is_block=is_block)


def resolve_references(source: Source, drawing: Tag) -> Source:
    """Give a formula's references the numbers that MathJax drew. If only its MathML has them, return that."""
    if not has_reference(source.tex):
        return source
    math = _find_mathml(drawing)
    tex = with_numbers(source.tex, drawing, math)
    if has_reference(tex) and math is not None and (mathml := convertible_xml(math)):
        return Source(mathml=mathml, is_block=source.is_block)
    return source._replace(tex=tex)


def mathjax_copies(script: Tag) -> list[Tag]:
    """Return the drawing and the preview that MathJax 2 puts before the script with a formula's source."""
    copies: list[Tag] = []
    copy = _neighbour(script.previous_siblings)
    while copy is not None and any(map(_MATHJAX_OUTPUT.fullmatch, copy.get_attribute_list("class"))):
        copies.append(copy)
        copy = _neighbour(copy.previous_siblings)
    return copies


def picture_beside(formula: Tag, tex: str) -> Tag | None:
    """Return the picture that stands beside a formula, or beside its wrapper, and is labelled with the same TeX."""
    while formula.parent is not None:
        for siblings in (formula.next_siblings, formula.previous_siblings):
            picture = _neighbour(siblings)
            if picture is not None and _is_picture_of(picture, tex):
                return picture
        if not _is_only_child(formula):
            break
        formula = formula.parent
    return None


def equation_number(formula: Tag) -> Tag | None:
    """Return the number that Sphinx puts into an equation's element."""
    children = child_tags(formula)
    if len(children) == 1 and _has_class(children[0], {"eqno"}):
        return children[0]
    return None


def _drawing_tex(formula: Tag) -> str:
    """Return the TeX that MathJax 4 keeps on its drawing. An SVG repeats it on each piece of a formula."""
    if formula.name != "mjx-container":
        return ""
    drawing = formula.find("mjx-math") or formula.find("g", {"data-mml-node": "math"})
    tex = "" if drawing is None else str(drawing.get("data-latex", ""))
    # MathJax may replace line ends with spaces, so that the rest of the formula would pass for part of a comment.
    return "" if has_open_comment(tex) else tex


def _wrapper_tex(formula: Tag) -> str:
    """Return the TeX in the attribute of a drawing's wrapper, where chat pages keep it."""
    while formula.parent is not None and _is_only_child(formula):
        formula = formula.parent
        if formula.has_attr("data-math"):
            return str(formula["data-math"])
    return ""


def _is_only_child(tag: Tag) -> bool:
    return not any(map(_is_content, tag.next_siblings)) and not any(map(_is_content, tag.previous_siblings))


def _is_picture_of(tag: Tag, tex: str) -> bool:
    label = without_delimiters(str(tag.get("alt", "")))
    return tag.name == "img" and bool(label) and label.split() == without_delimiters(tex).split()


def _is_typeset(tag: Tag) -> bool:
    """Whether a program drew a formula in an element. Authors give some of the same classes to ordinary text."""
    if _has_class(tag, {"katex"}):
        parts = child_tags(tag)
        return bool(parts) and not has_own_text(tag) and all(_has_class(part, _KATEX_PARTS) for part in parts)
    if _has_class(tag, _MATHJAX_FRAMES):
        has_frame_id = str(tag.get("id", "")).endswith("-Frame")
        return has_frame_id or tag.has_attr("data-mathml") or _starts_with_drawing(tag)
    if _has_class(tag, {"mwe-math-element"}):
        return any(holder.find("math", recursive=False) for holder in (tag, *child_tags(tag)))
    return _has_class(tag, _DRAWINGS)


def _starts_with_drawing(frame: Tag) -> bool:
    first = _neighbour(frame.contents)
    if first is None or has_own_text(frame):
        return False
    return first.name in {"nobr", "svg"} or _has_class(first, _DRAWINGS)


def _marked_tex(tag: Tag) -> str:
    """Return the TeX that pandoc or Sphinx left for a script to draw, or that labels a formula's picture."""
    is_math = _has_class(tag, {"math"})
    is_from_pandoc = is_math and _has_class(tag, {"inline", "display"})
    if tag.name == "img":
        is_labelled_with_tex = is_from_pandoc or _has_class(tag, _WIKI_PICTURES)
        return str(tag.get("alt", "")).strip() if is_labelled_with_tex else ""
    if not is_math or tag.name not in {"span", "div"}:
        return ""
    number = equation_number(tag)
    if child_tags(tag) and number is None:
        return ""
    text = "".join(part.get_text() for part in tag.contents if part is not number).strip()
    is_in_brackets = text.startswith("\\") and without_delimiters(text) != text
    is_bare_tex = is_from_pandoc and _TEX_SIGN.search(text) and not _PERCENTAGE.search(text)
    return text if is_in_brackets or is_bare_tex or _is_environment(tag, text) else ""


def _is_environment(tag: Tag, tex: str) -> bool:
    """Whether a block holds an environment such as ``align``, which needs no brackets around it."""
    return tag.name == "div" and _ENVIRONMENT.fullmatch(tex) is not None


def _find_mathml(formula: Tag) -> Tag | None:
    if local_name(formula) == "math":
        return formula
    if formula.name == "script":
        return parse_html(unescape(formula.get_text())).find(_MATH_TAG)
    math = formula.find(_MATH_TAG)
    if math is None and formula.has_attr("data-mathml"):
        return parse_html(str(formula["data-mathml"])).find(_MATH_TAG)
    return math


def _script_type(tag: Tag) -> str:
    return "".join(str(tag.get("type", "")).lower().split())


def _has_class(tag: Tag, names: Iterable[str]) -> bool:
    classes = tag.get_attribute_list("class")
    return any(name in classes for name in names)


def _neighbour(elements: Iterable[PageElement]) -> Tag | None:
    """Return the first element, unless a text comes before it."""
    first = next(filter(_is_content, elements), None)
    return first if isinstance(first, Tag) else None


def _is_content(element: PageElement) -> bool:
    return isinstance(element, Tag) or bool(str(element).strip())
