"""Finds text that a slide shows but does not hold in its own shapes, so that the result can warn of it."""

from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing_text import is_hidden
from parsegate_local.office.package import descendants
from parsegate_local.office.slides.layout import Slide, is_on_slide
from parsegate_local.office.unread import note_controls

MAX_RUNNING_CHARACTERS: Final = 120
"""A copyright line with a company's name and address fits into this. It is left out like a logo."""


def note_omissions(slide: Slide, size: Element | None) -> None:
    """Note a caveat for a slide's controls, and for text of its layout or master that is more than a running line."""
    if descendants(slide.root, "control"):
        note_controls()
    for part, shape in slide.shown_shapes():
        if slide.layers[part] is slide.root or is_hidden(shape):
            continue
        text = _text(shape)
        if len(text) <= MAX_RUNNING_CHARACTERS or text in _text(slide.root):
            continue
        box = slide.box(shape)
        if box is None or is_on_slide(box, size):  # templates keep their instructions beside the slide
            note_caveat(
                Caveat.UNREAD_PART,
                "Text that belongs to a slide's layout or master was left out. Convert the file to PDF to get it.",
            )


def _text(element: Element) -> str:
    return "".join((text.text or "").strip() for text in descendants(element, "t"))
