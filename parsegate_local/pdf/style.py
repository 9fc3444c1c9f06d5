"""How a piece of text is set."""

from dataclasses import dataclass

Colour = tuple[int, int, int]
"""Red, green and blue, each up to 255."""


@dataclass(slots=True, eq=False)
class Font:
    """One font of a page.

    Args:
        name: empty if the font has none, like most that are drawn from bitmaps.
    """

    name: str = ""
    is_embedded: bool = False
    is_bold: bool = False
    is_italic: bool = False
    is_monospaced: bool = False


@dataclass(slots=True, eq=False)
class Style:
    """A font as it is used.

    Args:
        size: in points on the page.
        angle: in degrees, clockwise from upright.
        is_invisible: the text is only there to be searched, like that which OCR programs lay over a scan.
    """

    font: Font
    size: float
    is_bold: bool = False
    is_italic: bool = False
    angle: int = 0
    is_invisible: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class HeadingTag:
    """The file's claim that some words are one heading. It may be wrong.

    Args:
        level: from 1, or 0 if the file names none.
    """

    level: int
