"""Resolves the styles of a Word document, which inherit their properties from each other."""

import re
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import Package, attribute, child, descendants, is_switched_on, local_name

_STYLE_REFERENCE: Final = re.compile(rb"""[<:][rp]Style\s[^<>]*?val=["']([^"']*)""")

Properties = dict[str, Element]


class Stylesheet:
    """The styles of one document.

    Attributes:
        by_id: the element of each style.
        default_font: the run properties that apply unless a style or a run sets others.
        default_id: the style of a paragraph that names none.
    """

    def __init__(self, package: Package, main: str) -> None:
        root = next(map(package.read_optional, package.related(main, "styles")), None)
        styles = [] if root is None else descendants(root, "style")
        self.by_id = {attribute(style, "styleId"): style for style in styles}
        self._resolved: dict[tuple[str, str], Properties] = {}
        self._names: dict[str, list[str]] = {}
        self.default_font = properties_in(child(root, "docDefaults", "rPrDefault", "rPr"))
        self.default_id = attribute(next(filter(_is_default_paragraph_style, styles), None), "styleId")

    def __contains__(self, style_id: str) -> bool:
        return style_id in self.by_id

    def properties(self, style_id: str, kind: str) -> Properties:
        """Return a style's run or paragraph properties, with those of the styles that it is based on."""
        if (style_id, kind) not in self._resolved:
            properties: Properties = {}
            for style in style_chain(self.by_id, style_id):
                properties = properties_in(child(style, kind)) | properties
            self._resolved[style_id, kind] = properties
        return self._resolved[style_id, kind]

    def names(self, style_id: str) -> list[str]:
        """Return the names of a style and of those that it is based on, in lower case.

        Word translates the ids of its own styles, but stores their names in English.
        """
        if style_id not in self._names:
            chain = style_chain(self.by_id, style_id)
            self._names[style_id] = [attribute(child(style, "name"), "val").lower() for style in chain]
        return self._names[style_id]


def style_chain(styles: dict[str, Element], style_id: str) -> list[Element]:
    """Return a style, followed by those that it is based on."""
    chain: list[Element] = []
    while style_id in styles and styles[style_id] not in chain:
        chain.append(styles[style_id])
        style_id = attribute(child(styles[style_id], "basedOn"), "val")
    return chain


def used_styles(part: bytes) -> set[str]:
    """Return the ids of the styles that a part in UTF-8 names, without parsing it."""
    return {style_id.decode(errors="replace") for style_id in set(_STYLE_REFERENCE.findall(part))}


def properties_in(element: Element | None) -> Properties:
    """Return properties by their names. Each script inherits its font on its own, so it gets an entry too."""
    if element is None:
        return {}
    properties = {local_name(inner): inner for inner in element}
    if (fonts := properties.get("rFonts")) is not None:
        for script in ("ascii", "hAnsi"):
            if font_name(fonts, script):
                properties[script] = fonts
    return properties


def font_name(fonts: Element | None, script: str) -> str:
    """Return the font that an `rFonts` element sets for a script, or an empty string."""
    if fonts is None:
        return ""
    prefix = fonts.tag.removesuffix("rFonts")
    return fonts.get(f"{prefix}{script}Theme", fonts.get(f"{prefix}{script}", ""))


def is_on(properties: Properties, name: str) -> bool:
    """Whether a switch, such as bold, is present and not turned off."""
    return is_switched_on(properties.get(name))


def value_of(properties: Properties, name: str) -> str:
    """Return a property's value, or an empty string."""
    return attribute(properties.get(name), "val")


def _is_default_paragraph_style(style: Element) -> bool:
    return attribute(style, "default") in {"1", "true", "on"} and attribute(style, "type") == "paragraph"
