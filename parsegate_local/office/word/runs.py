"""Applies the character formatting of a Word document that anydoc ignores: symbol fonts, raised and hidden text."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.office.markdown import NO_TEXT
from parsegate_local.office.package import Package, attribute, child, descendants, local_name, sibling
from parsegate_local.office.unread import note_missing_sign
from parsegate_local.office.word.underlines import may_have_underlined_sign, restore_signs
from parsegate_local.writing.inline_marks import Marks, Script
from parsegate_local.writing.symbol_fonts import decode_mixed, inserted_sign, is_symbol_font

MIN_SHIFT_HALF_POINTS: Final = 5
"""Text that is moved by less is only aligned with its neighbours."""

_FORMATTING: Final = re.compile(
    rb"[<:](?:vertAlign|position|vanish|highlight|shd|numPr)[\s/>]|val=.(?:FFFFFF|ffffff)|\0"
)
_STYLE_REFERENCE: Final = re.compile(rb"""[<:][rp]Style\s[^<>]*?val=["']([^"']*)""")
_BACKDROP: Final = re.compile(rb"[<:](?:background|anchor|pict)[\s/>]|\0")
_FALSE: Final = frozenset({"0", "false", "off"})
_SCRIPTS: Final[dict[str, Script]] = {"superscript": "sup", "subscript": "sub"}
_HIGHLIGHTS: Final = {"black": "000000", "white": "FFFFFF"}
_KEPT_WHEN_HIDDEN: Final = frozenset({"rPr", "fldChar", "instrText"})
"""Without its field characters, the visible rest of a field would be lost."""
_FONTS: Final = re.compile(rb"rFonts\s[^<>]*")
_QUOTE: Final = re.compile("[\"']")
_LITERAL: Final = "literal"

_Properties = dict[str, Element]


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

    def __init__(self, package: Package, main: str) -> None:
        stylesheet = next(map(package.read_optional, package.related(main, "styles")), None)
        styles = [] if stylesheet is None else descendants(stylesheet, "style")
        self._styles = {attribute(style, "styleId"): style for style in styles}
        self._resolved: dict[tuple[str, str], _Properties] = {}
        self._default_fonts = _only_fonts(_children(child(stylesheet, "docDefaults", "rPrDefault", "rPr")))
        default_style = attribute(next(filter(_is_default_paragraph_style, styles), None), "styleId")
        self._unstyled_fonts = self._default_fonts | _only_fonts(self._style(default_style, "rPr"))
        # White text may be in front of a shape or a coloured page.
        parts = (package.parts[name] for name in (main, *package.related(main, "header", "footer")))
        self._paper = "" if any(map(_BACKDROP.search, parts)) else "FFFFFF"

    def may_change(self, part: bytes) -> bool:
        """Whether a part is worth parsing. Most have no such formatting."""
        if _FORMATTING.search(part) or _names_symbol_font(part) or may_have_underlined_sign(part):
            return True
        if any(map(is_symbol_font, _font_names(self._default_fonts) + _font_names(self._unstyled_fonts))):
            return True
        return any(self._style_matters(name.decode(errors="replace")) for name in set(_STYLE_REFERENCE.findall(part)))

    def _style_matters(self, style_id: str) -> bool:
        if "numPr" in self._style(style_id, "pPr"):
            return True
        font = self._style(style_id, "rPr")
        may_hide = "vanish" in font or _value(font, "color").upper() == "FFFFFF"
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
            own = _children(child(element, "rPr"))
            properties = inherited | self._style(_value(own, "rStyle"), "rPr") | own
            if _is_hidden(properties, background):
                element[:] = [part for part in element if local_name(part) in _KEPT_WHEN_HIDDEN]
            _decode_signs(element, properties)
            if _value(properties, "u") not in {"", "none"}:
                underlined.add(element)
            if _is_on(properties, "strike") or _is_on(properties, "dstrike"):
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
            own = _children(properties)
            style_id = _value(own, "pStyle")
            if "numPr" not in own and "numPr" not in self._style(style_id, "pPr"):
                continue
            font = self._style(style_id, "rPr") | _children(own.get("rPr"))
            if paragraph in covered or _is_hidden(font, ""):
                properties[:] = [entry for entry in properties if local_name(entry) not in {"numPr", "pStyle"}]
            elif attribute(child(properties, "numPr", "numId"), "val") != "0":
                SubElement(SubElement(paragraph, f"{prefix}r"), f"{prefix}t").text = NO_TEXT

    def _walk(
        self, root: Element, inherited: _Properties, background: str
    ) -> Iterator[tuple[Element, _Properties, str]]:
        """Yield each element with its paragraph's character formatting and the colour behind it, if that is known."""
        stack = [(root, inherited, background)]
        while stack:
            element, inherited, background = stack.pop()
            name = local_name(element)
            if name == "p":
                own = _children(child(element, "pPr"))
                inherited = self._paragraph_font(_value(own, "pStyle"))
                background = _fill(self._style(_value(own, "pStyle"), "pPr") | own) or background
            elif name == "tc":
                background = _fill(_children(child(element, "tcPr")))  # otherwise the table's style decides
            yield element, inherited, background
            stack.extend((inner, inherited, background) for inner in element)

    def _paragraph_font(self, style_id: str) -> _Properties:
        if style_id not in self._styles:
            return self._unstyled_fonts
        return self._default_fonts | self._style(style_id, "rPr")

    def _style(self, style_id: str, kind: str) -> _Properties:
        """Return a style's run or paragraph properties, with those of the styles that it is based on."""
        if (style_id, kind) not in self._resolved:
            properties: _Properties = {}
            seen: set[str] = set()
            current = style_id
            while current in self._styles and current not in seen:
                seen.add(current)
                properties = _children(child(self._styles[current], kind)) | properties
                current = attribute(child(self._styles[current], "basedOn"), "val")
            self._resolved[style_id, kind] = properties
        return self._resolved[style_id, kind]


def _is_default_paragraph_style(style: Element) -> bool:
    return attribute(style, "default") in {"1", "true", "on"} and attribute(style, "type") == "paragraph"


def _only_fonts(properties: _Properties) -> _Properties:
    return {script: properties[script] for script in ("ascii", "hAnsi") if script in properties}


def _names_symbol_font(part: bytes) -> bool:
    settings = b"".join(set(_FONTS.findall(part))).decode(errors="replace")
    return any(map(is_symbol_font, set(_QUOTE.split(settings))))


def _font_names(properties: _Properties) -> tuple[str, str]:
    """Return the font for ASCII, and that for other Western characters."""
    return _font_name(properties.get("ascii"), "ascii"), _font_name(properties.get("hAnsi"), "hAnsi")


def _font_name(fonts: Element | None, script: str) -> str:
    if fonts is None:
        return ""
    prefix = fonts.tag.removesuffix("rFonts")
    return fonts.get(f"{prefix}{script}Theme", fonts.get(f"{prefix}{script}", ""))


def _decode_signs(run: Element, properties: _Properties) -> None:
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


def _script(properties: _Properties) -> Script:
    if script := _SCRIPTS.get(_value(properties, "vertAlign")):
        return script
    shift, size = (_number(_value(properties, name)) for name in ("position", "sz"))
    is_drop_cap = size > 60
    if abs(shift) < MIN_SHIFT_HALF_POINTS or is_drop_cap:
        return ""
    return "sup" if shift > 0 else "sub"


def _is_hidden(properties: _Properties, background: str) -> bool:
    if _is_on(properties, "vanish"):
        return True
    colour, highlight = _value(properties, "color").upper(), _value(properties, "highlight")
    if highlight not in {"", "none"}:
        # The automatic colour turns white on dark shading, but stays black under a highlight.
        return _HIGHLIGHTS.get(highlight) == ("000000" if colour in {"", "AUTO"} else colour)
    return bool(colour) and colour == (_fill(properties) or background)


def _fill(properties: _Properties) -> str:
    """Return the colour of the shading: empty if there is none, and "pattern" unless it is one plain colour."""
    shading = properties.get("shd")
    if attribute(shading, "val") not in {"", "clear", "nil"}:
        return "pattern"
    return attribute(shading, "fill").upper().removeprefix("AUTO")


def _children(element: Element | None) -> _Properties:
    """Return properties by their names. Each script inherits its font on its own, so it gets an entry too."""
    if element is None:
        return {}
    properties = {local_name(inner): inner for inner in element}
    if (fonts := properties.get("rFonts")) is not None:
        for script in ("ascii", "hAnsi"):
            if _font_name(fonts, script):
                properties[script] = fonts
    return properties


def _is_on(properties: _Properties, name: str) -> bool:
    return name in properties and _value(properties, name) not in _FALSE


def _value(properties: _Properties, name: str) -> str:
    return attribute(properties.get(name), "val")


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"-?[0-9]{1,9}", text) else 0
