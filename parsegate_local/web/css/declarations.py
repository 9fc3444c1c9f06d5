"""Reads the CSS properties that decide whether text is visible, set apart, raised, emphasized or struck out."""

import re
from typing import Final, NamedTuple

UNKNOWN: Final = "?"
"""The value of a property that a browser may set in more than one way."""
HIDING_PROPERTIES: Final = frozenset(
    {
        *("display", "visibility", "opacity", "animation", "color", "background", "background-image", "text-shadow"),
        *("font-size", "overflow", "height", "min-height", "max-height", "padding-top", "padding-bottom"),
        *("position", "left", "right", "top", "text-indent", "list-style", "color-scheme"),
    }
)
"""These decide whether a text or a list's number is shown."""
OPAQUE: Final = r"""\\.|"(?:[^"\\\n]++|\\.)*+"?|'(?:[^'\\\n]++|\\.)*+'?|\((?<=url\()[^()"']*+\)"""
"""The pattern of an escape, a string or an address, in which punctuation means nothing."""

_PROPERTIES: Final = {
    **{name: name for name in HIDING_PROPERTIES},
    **{name: name for name in ("float", "vertical-align", "font-family", "bottom", "width", "min-width")},
    **{name: name for name in ("clip", "clip-path", "font-weight", "font-style")},
    **dict.fromkeys(("text-decoration", "text-decoration-line"), "text-decoration"),
    **dict.fromkeys(("animation-name", "-webkit-animation", "-webkit-animation-name"), "animation"),
    **dict.fromkeys(("-webkit-text-stroke", "-webkit-text-fill-color"), "text-shadow"),
    "background-color": "background",
    "font": "font-size",
    "list-style-type": "list-style",
    "font-variant-position": "vertical-align",
    **{f"{box}-{side}": f"{box}-{side}" for box in ("margin", "padding") for side in ("left", "right")},
    **{f"{box}-inline-start": f"{box}-left" for box in ("margin", "padding")},
    **{f"{box}-inline-end": f"{box}-right" for box in ("margin", "padding")},
}
"""The properties of interest, each with the name under which it is returned."""
_COMMENT: Final = re.compile(rf"({OPAQUE})|/\*.*?(?:\*/|\Z)", re.S)
_DECLARATION: Final = re.compile(rf"""(?:[^;"'\\(]++|{OPAQUE}|\()++""", re.S)
_IMPORTANT: Final = re.compile(r" ?! ?important$")
_FONT_FAMILY: Final = re.compile(r"(?:[\d.](?:[a-z]+|%)|small|medium|large)(?: ?/ ?\S+)? (.+)")
"""In the shorthand `font`, the families follow the size and the height of a line."""
_LENGTH: Final = re.compile(r"([-+]?(?:\d{1,9}(?:\.\d*)?|\.\d+))([a-z%]*)")
_UNITS_EM: Final = {"px": 1 / 16, "pt": 1 / 12, "mm": 0.24, "cm": 2.4, "in": 6.0, "ex": 0.5, "ch": 0.5, "%": 0.01}
"""In text of the default size."""


class Declarations(NamedTuple):
    """The values of a rule or a `style` attribute, in lower case."""

    normal: dict[str, str]
    important: dict[str, str]


def without_comments(css: str) -> str:
    """Remove the comments that are outside strings."""
    return _COMMENT.sub(lambda found: found[1] or "", css) if "/*" in css else css


def read_declarations(body: str) -> Declarations:
    """Return the properties of interest, with their shorthands expanded."""
    declarations = Declarations({}, {})
    for declaration in _DECLARATION.findall(without_comments(body).lower()):
        name, _, value = declaration.partition(":")
        value, is_important = _IMPORTANT.subn("", " ".join(value.split()))
        if value:
            values = declarations.important if is_important else declarations.normal
            values.update(_expand(name.strip(), value))
    return declarations


def length_em(value: str) -> float:
    """Return a length as a multiple of the font's size, or 0 if it is no plain length."""
    length = _LENGTH.fullmatch(value)
    return float(length[1]) * _UNITS_EM.get(length[2], 1.0) if length else 0.0


def _expand(name: str, value: str) -> dict[str, str]:
    if name == "font" and (family := _FONT_FAMILY.search(value)):
        return {"font-size": value, "font-family": family[1]}
    if name == "background" and ("url(" in value or "gradient(" in value):
        return {"background": value, "background-image": value}
    if name in _PROPERTIES:
        return {_PROPERTIES[name]: value}
    if name in {"margin", "padding", "margin-inline", "padding-inline"}:
        return _sides(name, value.split())
    if name == "inset":
        return dict.fromkeys(("left", "top"), UNKNOWN)
    if name == "all":
        return dict.fromkeys(HIDING_PROPERTIES, UNKNOWN)
    return {}


def _sides(shorthand: str, values: list[str]) -> dict[str, str]:
    """Return each side of a margin or padding."""
    box, _, axis = shorthand.partition("-")
    if axis:
        return {f"{box}-left": values[0], f"{box}-right": values[-1]}
    top = values[0]
    right = values[1] if len(values) > 1 else top
    bottom = values[2] if len(values) > 2 else top
    left = values[3] if len(values) > 3 else right
    return {f"{box}-top": top, f"{box}-right": right, f"{box}-bottom": bottom, f"{box}-left": left}
