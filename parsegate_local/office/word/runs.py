"""Applies the character formatting of a Word document that anydoc ignores: symbol fonts, raised and hidden text."""

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.office.markdown import NO_TEXT
from parsegate_local.office.package import Package, attribute, child, local_name, sibling
from parsegate_local.office.unread import note_missing_sign
from parsegate_local.office.word.styles import (
    Properties,
    Stylesheet,
    font_name,
    is_on,
    properties_in,
    used_styles,
    value_of,
)
from parsegate_local.office.word.underlines import may_have_underlined_sign, restore_signs
from parsegate_local.writing.inline_marks import Marks, Script
from parsegate_local.writing.symbol_fonts import decode_mixed, inserted_sign, is_symbol_font

MIN_SHIFT_HALF_POINTS: Final = 5
"""Text that is moved by less is only aligned with its neighbours."""

_FORMATTING: Final = re.compile(
    rb"[<:](?:vertAlign|position|vanish|highlight|shd|numPr)[\s/>]|val=.(?:FFFFFF|ffffff)|\0"
)
_BACKDROP: Final = re.compile(rb"[<:](?:background|anchor|pict)[\s/>]|\0")
_SCRIPTS: Final[dict[str, Script]] = {"superscript": "sup", "subscript": "sub"}
_HIGHLIGHTS: Final = {"black": "000000", "white": "FFFFFF"}
_KEPT_WHEN_HIDDEN: Final = frozenset({"rPr", "fldChar", "instrText"})
"""Without its field characters, the visible rest of a field would be lost."""
_FONTS: Final = re.compile(rb"rFonts\s[^<>]*")
_QUOTE: Final = re.compile("[\"']")
_LITERAL: Final = "literal"


def literal_text(beside: Element, text: str) -> Element:
    """Return a new text element, which the font of its run does not change."""
    element = sibling(beside, "t")
    element.attrib = {"xml:space": "preserve", _LITERAL: "true"}
    element.text = text
    return element


def symbol_text(element: Element) -> str:
    """Return the character that a `sym` element shows, or an empty string if it is not known."""
    return inserted_sign(attribute(element, "font"), int(attribute(element, "char", "0"), 16))


class RunFormatter:
    """Formats the parts of one document."""

    def __init__(self, package: Package, main: str, styles: Stylesheet) -> None:
        self._styles = styles
        self._default_fonts = _only_fonts(styles.default_font)
        self._unstyled_fonts = self._default_fonts | _only_fonts(self._styles.properties(styles.default_id, "rPr"))
        # White text may be in front of a shape or a coloured page.
        parts = (package.parts[name] for name in (main, *package.related(main, "header", "footer")))
        self._paper = "" if any(map(_BACKDROP.search, parts)) else "FFFFFF"

    def may_change(self, part: bytes) -> bool:
        """Whether a part is worth parsing. Most have no such formatting."""
        if _FORMATTING.search(part) or _names_symbol_font(part) or may_have_underlined_sign(part):
            return True
        if any(map(is_symbol_font, _font_names(self._default_fonts) + _font_names(self._unstyled_fonts))):
            return True
        return any(map(self._style_matters, used_styles(part)))

    def _style_matters(self, style_id: str) -> bool:
        if "numPr" in self._styles.properties(style_id, "pPr"):
            return True
        font = self._styles.properties(style_id, "rPr")
        may_hide = "vanish" in font or value_of(font, "color").upper() == "FFFFFF"
        return may_hide or bool(_script(font)) or any(map(is_symbol_font, _font_names(font)))

    def apply(self, root: Element, inserted: set[Element]) -> None:
        """Decode signs, mark raised and lowered text, remove hidden text, and fill empty numbered paragraphs.

        Args:
            inserted: the runs of tracked insertions.
        """
        underlined: set[Element] = set()
        struck: set[Element] = set()
        run_tag = root.tag.removesuffix(local_name(root)) + "r"  # equations have runs of their own
        for element, inherited, background in self._walk(root, {}, self._paper):
            if element.tag != run_tag:
                continue
            own = properties_in(child(element, "rPr"))
            properties = inherited | self._styles.properties(value_of(own, "rStyle"), "rPr") | own
            if _is_hidden(properties, background):
                element[:] = [part for part in element if local_name(part) in _KEPT_WHEN_HIDDEN]
            _decode_signs(element, properties)
            if value_of(properties, "u") not in {"", "none"}:
                underlined.add(element)
            if is_on(properties, "strike") or is_on(properties, "dstrike"):
                struck.add(element)
            marks = Marks(_script(properties))
            for text in element:
                if local_name(text) == "t":
                    text.text = marks.wrap(text.text or "")
        restore_signs(root, underlined, inserted, struck)
        self._fill_numbered(root)

    def _fill_numbered(self, root: Element) -> None:
        """Keep the number of a paragraph without text. Word counts none that is hidden, or under a merged cell."""
        prefix = root.tag.removesuffix(local_name(root))
        covered = {paragraph for cell in root.iter(f"{prefix}tc") if _is_covered(cell) for paragraph in cell}
        for paragraph in list(root.iter(f"{prefix}p")):
            properties = child(paragraph, "pPr")
            if properties is None or any((text.text or "").strip() for text in paragraph.iter(f"{prefix}t")):
                continue
            own = properties_in(properties)
            style_id = value_of(own, "pStyle")
            if "numPr" not in own and "numPr" not in self._styles.properties(style_id, "pPr"):
                continue
            font = self._styles.properties(style_id, "rPr") | properties_in(own.get("rPr"))
            if paragraph in covered or _is_hidden(font, ""):
                properties[:] = [entry for entry in properties if local_name(entry) not in {"numPr", "pStyle"}]
            elif attribute(child(properties, "numPr", "numId"), "val") != "0":
                SubElement(SubElement(paragraph, f"{prefix}r"), f"{prefix}t").text = NO_TEXT

    def _walk(self, root: Element, inherited: Properties, background: str) -> Iterator[tuple[Element, Properties, str]]:
        """Yield each element with its paragraph's character formatting and the colour behind it, if that is known."""
        stack = [(root, inherited, background)]
        while stack:
            element, inherited, background = stack.pop()
            name = local_name(element)
            if name == "p":
                own = properties_in(child(element, "pPr"))
                inherited = self._paragraph_font(value_of(own, "pStyle"))
                background = _fill(self._styles.properties(value_of(own, "pStyle"), "pPr") | own) or background
            elif name == "tc":
                background = _fill(properties_in(child(element, "tcPr")))  # otherwise the table's style decides
            yield element, inherited, background
            stack.extend((inner, inherited, background) for inner in element)

    def _paragraph_font(self, style_id: str) -> Properties:
        if style_id not in self._styles:
            return self._unstyled_fonts
        return self._default_fonts | self._styles.properties(style_id, "rPr")


def _only_fonts(properties: Properties) -> Properties:
    return {script: properties[script] for script in ("ascii", "hAnsi") if script in properties}


def _names_symbol_font(part: bytes) -> bool:
    settings = b"".join(set(_FONTS.findall(part))).decode(errors="replace")
    return any(map(is_symbol_font, set(_QUOTE.split(settings))))


def _font_names(properties: Properties) -> tuple[str, str]:
    """Return the font for ASCII, and that for other Western characters."""
    return font_name(properties.get("ascii"), "ascii"), font_name(properties.get("hAnsi"), "hAnsi")


def _decode_signs(run: Element, properties: Properties) -> None:
    ascii_font, other_font = _font_names(properties)
    private_font = other_font if is_symbol_font(other_font) else ascii_font
    for part in run:
        name = local_name(part)
        if name == "t" and part.text and not part.get(_LITERAL):
            part.text = decode_mixed(part.text, ascii_font=ascii_font, latin_font=other_font, private_font=private_font)
        elif name == "sym" and not symbol_text(part):
            note_missing_sign(attribute(part, "font"))


def _is_covered(cell: Element) -> bool:
    merge = child(cell, "tcPr", "vMerge")
    return merge is not None and attribute(merge, "val") != "restart"


def _script(properties: Properties) -> Script:
    if script := _SCRIPTS.get(value_of(properties, "vertAlign")):
        return script
    shift, size = (_number(value_of(properties, name)) for name in ("position", "sz"))
    is_drop_cap = size > 60
    if abs(shift) < MIN_SHIFT_HALF_POINTS or is_drop_cap:
        return ""
    return "sup" if shift > 0 else "sub"


def _is_hidden(properties: Properties, background: str) -> bool:
    if is_on(properties, "vanish"):
        return True
    colour, highlight = value_of(properties, "color").upper(), value_of(properties, "highlight")
    if highlight not in {"", "none"}:
        # The automatic colour turns white on dark shading, but stays black under a highlight.
        return _HIGHLIGHTS.get(highlight) == ("000000" if colour in {"", "AUTO"} else colour)
    return bool(colour) and colour == (_fill(properties) or background)


def _fill(properties: Properties) -> str:
    """Return the colour of the shading: empty if there is none, and "pattern" unless it is one plain colour."""
    shading = properties.get("shd")
    if attribute(shading, "val") not in {"", "clear", "nil"}:
        return "pattern"
    return attribute(shading, "fill").upper().removeprefix("AUTO")


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"-?[0-9]{1,9}", text) else 0
