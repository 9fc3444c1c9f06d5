"""Applies a page's styles to its text: removes what no reader sees, and marks what is raised or struck out.

It also writes the signs that a symbol font or an underline shows, and a space where a style leaves a gap.
The readings of ruby are removed too, because they would run into the words that they annotate.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from bs4 import BeautifulSoup
from bs4.element import NavigableString, PageElement, PreformattedString, Tag
from PIL import ImageColor

from parsegate_local.web.css.cascade import Stylesheet
from parsegate_local.web.css.declarations import UNKNOWN, length_em
from parsegate_local.web.fading import FadingText
from parsegate_local.web.fields import write_field
from parsegate_local.web.gaps import Gaps
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.lists import apply_list_style
from parsegate_local.web.notes import Notes, find_notes, semantic_types
from parsegate_local.web.soup import (
    BLOCK_TAGS,
    CELL_TAGS,
    DROPPED_TAGS,
    FIELD_TAGS,
    HEADINGS,
    INNER_PAGE_TAG,
    LATEX,
    READING_TAGS,
)
from parsegate_local.web.underlines import Underlines
from parsegate_local.writing.inline_marks import Marks, Script
from parsegate_local.writing.symbol_fonts import decode_symbols, is_symbol_font

_ROOTS: Final = frozenset({"[document]", "html", "body"})
"""A page that hides these shows them with a script once it has loaded."""
_UNMARKED: Final = DROPPED_TAGS | {"math", "svg"}
_ROW_HOLDERS: Final = frozenset({"table", "thead", "tbody", "tfoot", "tr"})
_TABLE_TAGS: Final = _ROW_HOLDERS | CELL_TAGS
_STRUCK_TAGS: Final = frozenset({"s", "del", "strike"})
_SCRIPTS: Final[Mapping[str, Script]] = {"sup": "sup", "super": "sup", "sub": "sub"}
_ZERO: Final = re.compile(r"(?:0+\.?0*|\.0+)(?:[a-z]+|%)?(?:/.*)?")
_RELATIVE_SIZE: Final = re.compile(r"[\d.]+(?:em|%)|inherit|smaller|larger")
_OFFSETS: Final = ("text-indent", "left", "right", "top", "bottom")
_OFF_SCREEN: Final = re.compile(r"-\d{4,}(?:px|pt|r?em)|-\d{3}r?em")
_MIN_SHIFT_EM: Final = 0.18
"""Text that is moved by less is only aligned with its neighbours."""
_MAX_SHIFTED_CHARACTERS: Final = 12
"""A longer text that is moved up or down is a label or a button."""
_BOLD_WEIGHTS: Final = frozenset({"bold", "bolder", "600", "700", "800", "900"})
_WHITE: Final = (255, 255, 255)
_NO_HIGHLIGHT: Final = frozenset({"", "none", "transparent", "initial"})

_Colour = tuple[int, ...] | None
"""None if it is not known, as behind a picture."""


@dataclass(frozen=True, slots=True)
class _Inherited:
    marks: Marks
    colour: _Colour
    background: _Colour
    is_visible: bool = True
    has_size: bool = True
    symbol_font: str = ""
    is_flex: bool = False
    shows_only_notes: bool = False
    """The element is hidden, but there are notes within it."""

    @property
    def shows_text(self) -> bool:
        has_contrast = self.colour is None or self.colour != self.background
        return self.is_visible and self.has_size and has_contrast and not self.shows_only_notes


def apply_styles(soup: BeautifulSoup, files: LinkedFiles, *, is_mail: bool, is_chapter: bool) -> None:
    """Change a page in place. In a book's chapter, hidden notes stay, and emphasis from a style is marked too."""
    gaps = Gaps()
    underlines = Underlines()
    stylesheet = Stylesheet(soup, files)
    fading = FadingText(soup, stylesheet)
    # Selectors look at an element's neighbours, so all are matched before the first change.
    for tag, properties, outer, inherited in list(_styled_tags(soup, stylesheet, is_chapter=is_chapter)):
        _count_text(fading, tag, properties, inherited)
        if inherited is None:
            _hide(tag)
            continue
        apply_list_style(tag, properties)
        gaps.add(tag, properties, is_flex_item=outer.is_flex)
        underlines.add(tag, properties, is_struck=inherited.marks.is_struck)
        write_field(tag)
        _rewrite_text(tag, inherited)
    if not is_mail:  # a mail program runs no scripts
        fading.warn()
    underlines.restore_signs(soup)
    gaps.insert_spaces(soup)


def _count_text(fading: FadingText, tag: Tag, properties: Mapping[str, str], inherited: _Inherited | None) -> None:
    if inherited is not None:
        fading.add(tag, properties, _own_text(tag), is_visible=inherited.is_visible, has_room=inherited.has_size)
    elif tag.name not in READING_TAGS | DROPPED_TAGS:
        is_only_transparent = not _is_hidden(tag, {**properties, "opacity": "1"})
        fading.add(tag, properties, _own_text(tag), is_visible=False, has_room=is_only_transparent)
        # Their styles are not computed, but some of them may be menus or buttons.
        for inner in tag.find_all(True):
            fading.add(inner, {}, _own_text(inner), is_visible=False, has_room=is_only_transparent)


def _own_text(tag: Tag) -> str:
    if tag.name in DROPPED_TAGS:
        return ""
    return "".join(str(child) for child in tag.contents if _is_text(child))


def _styled_tags(
    page: Tag, stylesheet: Stylesheet, *, is_chapter: bool
) -> Iterator[tuple[Tag, dict[str, str], _Inherited, _Inherited | None]]:
    """Yield each element, its properties, what it inherits, and what it passes on, which is None if it is hidden."""
    notes = find_notes(page) if is_chapter else Notes()
    stack = [(page, stylesheet, _Inherited(Marks(), None, _WHITE))]
    while stack:
        tag, stylesheet, outer = stack.pop()
        if tag.name == INNER_PAGE_TAG:
            stylesheet = Stylesheet(tag)
        properties = _properties_in_book(tag, stylesheet) if is_chapter else stylesheet.properties(tag)
        is_hidden = outer.shows_only_notes or (_is_hidden(tag, properties) and _can_be_hidden(tag))
        if id(tag) in notes.elements and (is_hidden or not _inherit(tag, properties, outer).shows_text):
            properties = {"display": "block"}  # a reader shows it in a window of its own
            outer = _Inherited(Marks(), None, None)
        elif is_hidden and id(tag) in notes.holders:
            outer = replace(outer, shows_only_notes=True)
        elif is_hidden or tag.name in READING_TAGS:
            yield tag, properties, outer, None
            continue
        if tag.name not in _UNMARKED or tag.has_attr(LATEX):
            inherited = _inherit(tag, properties, outer)
            if is_chapter:
                inherited = replace(inherited, marks=_with_emphasis(inherited.marks, tag, properties, outer.marks))
            if not stylesheet.knows_colours and inherited.background is not None:
                inherited = replace(inherited, colour=None, background=None)
            yield tag, properties, outer, inherited
            stack.extend((child, stylesheet, inherited) for child in tag.contents if isinstance(child, Tag))


def _properties_in_book(tag: Tag, stylesheet: Stylesheet) -> dict[str, str]:
    """Return an element's properties, without those that hide it only because the book shows the same another way."""
    properties = stylesheet.properties(tag)
    if (
        tag.name == "br" and _is_hidden(tag, properties) and _follows_block(tag, stylesheet)
    ):  # as between lines of verse
        return {}
    if _is_off_screen(tag, properties) and _is_title(tag):  # a picture shows its words
        return {name: value for name, value in properties.items() if name not in _OFFSETS}
    return properties


def _follows_block(tag: Tag, stylesheet: Stylesheet) -> bool:
    """Whether an element comes right after one that only a style puts on a line of its own."""
    siblings = (sibling for sibling in tag.previous_siblings if isinstance(sibling, Tag) or _is_text(sibling))
    previous = next(siblings, None)
    if not isinstance(previous, Tag) or previous.name in BLOCK_TAGS:
        return False
    return stylesheet.properties(previous).get("display") == "block"


def _is_title(tag: Tag) -> bool:
    """Whether an element is a heading, or a part of a book's title page."""
    return tag.name in HEADINGS or any("titlepage" in semantic_types(outer) for outer in tag.parents)


def _can_be_hidden(tag: Tag) -> bool:
    """False for the whole page, and for an element around a table's rows, which a browser takes out of it."""
    is_misplaced = tag.name not in _TABLE_TAGS and tag.parent is not None and tag.parent.name in _ROW_HOLDERS
    if is_misplaced and tag.find(_TABLE_TAGS - {"table"}, recursive=False):
        return False
    return tag.name not in _ROOTS


def _is_hidden(tag: Tag, properties: Mapping[str, str]) -> bool:
    """Whether neither the element nor anything in it can be seen."""
    if properties.get("display", "none" if "hidden" in tag.attrs else "") == "none":
        return True
    if tag.name == "iframe" and _is_unseen_frame(tag, properties):
        return True
    if not properties or _is_animated(properties):
        return False
    if tag.name == "input" and tag.has_attr("checked"):
        return False  # the page draws a tick of its own in its place
    is_transparent = _ZERO.fullmatch(properties.get("opacity", "")) is not None
    return is_transparent or _is_flat(tag, properties) or _is_off_screen(tag, properties)


def _is_unseen_frame(frame: Tag, properties: Mapping[str, str]) -> bool:
    """Whether a frame is invisible or has no room, like one that only counts visitors."""
    if frame.contents:  # its page is in the attribute `srcdoc`
        return False
    sizes = (properties.get(side, frame.get(side)) for side in ("width", "height"))
    return properties.get("visibility") == "hidden" or any(size in {"0", "0px", "1", "1px"} for size in sizes)


def _is_animated(properties: Mapping[str, str]) -> bool:
    """Whether the element's styles may be only those with which it starts to appear."""
    return properties.get("animation", "none") != "none"


def _is_flat(tag: Tag, properties: Mapping[str, str]) -> bool:
    """Whether an element cuts off its content at a height of zero. The parts of a table grow instead."""
    if properties.get("overflow") != "hidden" or tag.name in _TABLE_TAGS or not _is_box(tag, properties):
        return False
    if not all(_ZERO.fullmatch(properties.get(name, "0")) for name in ("min-height", "padding-top", "padding-bottom")):
        return False
    return any(_ZERO.fullmatch(properties.get(name, "")) for name in ("height", "max-height"))


def _is_off_screen(tag: Tag, properties: Mapping[str, str]) -> bool:
    far_off = {name for name in _OFFSETS if name in properties and _OFF_SCREEN.fullmatch(properties[name])}
    if "text-indent" in far_off and _is_box(tag, properties):
        return True
    if properties.get("position") not in {"absolute", "fixed", "relative"}:
        return False
    # An element that reaches far beyond both sides is centred.
    return far_off & {"left", "right"} == {"left"} or far_off & {"top", "bottom"} == {"top"}


def _is_box(tag: Tag, properties: Mapping[str, str]) -> bool:
    """Whether a height and an indentation apply to an element. They do not to one that runs within a line."""
    if properties.get("position") in {"absolute", "fixed"} or properties.get("float") in {"left", "right"}:
        return True
    if "display" in properties:
        return properties["display"] not in {"inline", "contents", UNKNOWN}
    return tag.name in BLOCK_TAGS or tag.name in CELL_TAGS or tag.name in FIELD_TAGS


def _hide(tag: Tag) -> None:
    """Empty an element. Removing it would take time in proportion to its siblings."""
    tag.clear()
    tag.attrs = {}
    tag.name = "template"


def _inherit(tag: Tag, properties: Mapping[str, str], outer: _Inherited) -> _Inherited:
    outer = _with_defaults(tag, outer)
    if not properties and not tag.attrs and tag.name not in _STRUCK_TAGS and tag.name not in _SCRIPTS:
        return replace(outer, is_flex=False) if outer.is_flex else outer
    script = _SCRIPTS.get(tag.name, "")
    if tag.name not in BLOCK_TAGS and tag.name not in CELL_TAGS:
        script = _SCRIPTS.get(properties.get("vertical-align", ""), script) or _shift(tag, properties)
    is_struck = tag.name in _STRUCK_TAGS or "line-through" in properties.get("text-decoration", "")
    marks = Marks(script or outer.marks.script, is_struck or outer.marks.is_struck)
    is_visible, has_size = outer.is_visible, outer.has_size
    if "visibility" in properties and tag.name not in _ROOTS:
        is_visible = properties["visibility"] not in {"hidden", "collapse"} or _is_animated(properties)
    if "font-size" in properties and not _RELATIVE_SIZE.fullmatch(properties["font-size"]):
        has_size = not _ZERO.fullmatch(properties["font-size"])
    colour = _colour(tag, properties, outer)
    background = _background(tag, properties, outer)
    font = _symbol_font(tag, properties, outer)
    is_flex = "flex" in properties.get("display", "")
    return _Inherited(marks, colour, background, is_visible, has_size, font, is_flex, outer.shows_only_notes)


def _with_emphasis(marks: Marks, tag: Tag, properties: Mapping[str, str], outer: Marks) -> Marks:
    """Add the emphasis that an element has or inherits. A heading stands out without it."""
    if tag.name in HEADINGS:
        return replace(marks, is_bold=False, is_italic=False)
    weight = properties.get("font-weight", "inherit")
    style = properties.get("font-style", "inherit")
    is_bold = outer.is_bold if weight == "inherit" else weight in _BOLD_WEIGHTS
    is_italic = outer.is_italic if style == "inherit" else style.startswith(("italic", "oblique"))
    return replace(marks, is_bold=is_bold, is_italic=is_italic)


def _with_defaults(tag: Tag, outer: _Inherited) -> _Inherited:
    """Forget the inherited colour or size where a browser may give an element its own."""
    if tag.name in FIELD_TAGS or tag.name == INNER_PAGE_TAG:
        return replace(outer, colour=None, background=None, has_size=True, symbol_font="")
    if tag.name == "mark":
        return replace(outer, colour=None, background=None)
    if tag.name == "table":  # in a page without a modern doctype
        return replace(outer, colour=None, has_size=True)
    if tag.name == "font" and tag.has_attr("size"):
        return replace(outer, has_size=True)
    return outer


def _font_attribute(tag: Tag, name: str) -> str:
    """Return `color` or `face`, which browsers ignore on any element but `font`."""
    return str(tag.get(name, "")) if tag.name == "font" else ""


def _shift(tag: Tag, properties: Mapping[str, str]) -> Script:
    """Return whether a short text is raised or lowered by a length, or is small and at the top of its line."""
    if not properties or properties.get("display") in {"block", "table-cell"}:
        return ""
    if tag.has_attr(LATEX):
        return ""  # a formula's drawing is moved to stand on the line
    alignment = properties.get("vertical-align", "")
    raised_em = length_em(alignment)
    if properties.get("position") == "relative":
        raised_em += length_em(properties.get("bottom", "")) - length_em(properties.get("top", ""))
    size = properties.get("font-size", "")
    is_small = tag.name == "small" or "small" in size or 0 < length_em(size) < 1
    is_at_top = is_small and alignment in {"top", "text-top"}
    if (abs(raised_em) < _MIN_SHIFT_EM and not is_at_top) or len(tag.get_text().strip()) > _MAX_SHIFTED_CHARACTERS:
        return ""
    return "sub" if raised_em < 0 else "sup"


def _symbol_font(tag: Tag, properties: Mapping[str, str], outer: _Inherited) -> str:
    families = properties.get("font-family") or _font_attribute(tag, "face")
    if families in {"", "inherit"}:
        return outer.symbol_font
    font = families.partition(",")[0].strip(" \"'")
    return font if is_symbol_font(font) else ""


def _colour(tag: Tag, properties: Mapping[str, str], outer: _Inherited) -> _Colour:
    if value := properties.get("color") or _font_attribute(tag, "color"):
        return _parse_colour(value)
    return None if tag.name == "a" else outer.colour


def _background(tag: Tag, properties: Mapping[str, str], outer: _Inherited) -> _Colour:
    if "background-image" in properties or "background" in tag.attrs or _is_highlighted(tag):
        return None
    if properties.get("text-shadow", "none") != "none" or "light" not in properties.get("color-scheme", "light"):
        return None
    if tag.has_attr("bgcolor") and tag.name not in _TABLE_TAGS | _ROOTS:
        return None  # browsers ignore it there, but some mail programs do not
    value = properties.get("background") or tag.get("bgcolor")
    if value and value not in {"none", "transparent"}:
        return _parse_colour(str(value))
    # A positioned element may lie over anything.
    return outer.background if properties.get("position", "static") == "static" else None


def _is_highlighted(tag: Tag) -> bool:
    """Whether Confluence colours a cell. The shade is not known, because its "red" is pale enough for red text."""
    highlight = str(tag.get("data-highlight-colour", "")).strip().lower()
    return highlight not in _NO_HIGHLIGHT and _parse_colour(highlight) != _WHITE


def _parse_colour(value: str) -> _Colour:
    try:
        return ImageColor.getrgb(value)
    except ValueError:
        return None


def _rewrite_text(tag: Tag, inherited: _Inherited) -> None:
    """Mark or remove the text that is directly in an element."""
    is_plain = inherited.shows_text and inherited.marks == Marks() and not inherited.symbol_font
    if is_plain or not any(map(_is_text, tag.contents)):
        return
    children = list(tag.contents)
    tag.clear()
    for child in children:
        if not _is_text(child):
            tag.append(child)
        elif inherited.shows_text:
            tag.append(inherited.marks.wrap(decode_symbols(inherited.symbol_font, str(child))))
        else:
            tag.append(" ")


def _is_text(element: PageElement) -> bool:
    is_string = isinstance(element, NavigableString) and not isinstance(element, PreformattedString)
    return is_string and bool(str(element).strip())
