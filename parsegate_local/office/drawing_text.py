"""The formatting of text in the shapes of DrawingML, which sheets and slides share."""

from collections.abc import Sequence
from xml.etree.ElementTree import Element

from parsegate_local.office.package import child, descendants, local_name
from parsegate_local.office.unread import note_equation
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.inline_marks import Marks
from parsegate_local.writing.symbol_fonts import decode_mixed, is_symbol_font


def is_hidden(shape: Element) -> bool:
    """Whether a shape or group is marked as hidden."""
    properties = child(shape[0], "cNvPr") if len(shape) else None
    return properties is not None and properties.get("hidden") in {"1", "true"}


def body_text(body: Element) -> str:
    """Return the paragraphs within an element, each on a line of its own. This changes them."""
    return "\n".join(filter(None, map(paragraph_text, descendants(body, "p"))))


def paragraph_text(paragraph: Element) -> str:
    """Return the text of a paragraph, with its inline marks. This changes the paragraph."""
    if descendants(paragraph, "oMath"):
        note_equation()
    decode_runs(paragraph)
    mark_scripts(paragraph)
    pieces = []
    for run in paragraph:
        if local_name(run) == "br":
            pieces.append("\n")
        elif (text := child(run, "t")) is not None:
            properties = child(run, "rPr")
            is_struck = properties is not None and properties.get("strike", "noStrike") != "noStrike"
            pieces.append(Marks(is_struck=is_struck).wrap(text.text or ""))
    return clean("".join(pieces)).strip()


def mark_scripts(root: Element) -> None:
    """Mark raised and lowered text, in place."""
    for run in descendants(root, "r", "fld"):
        properties, text = child(run, "rPr"), child(run, "t")
        baseline = "" if properties is None else properties.get("baseline", "")
        if text is not None and baseline.strip("-0.%"):
            text.text = Marks("sub" if baseline.startswith("-") else "sup").wrap(text.text or "")


def decode_runs(paragraph: Element, defaults: Sequence[Element] = ()) -> None:
    """Replace text in a symbol font with its signs, in place.

    The font `sym` applies only to private characters. PowerPoint leaves it on the words that are typed after a sign.

    Args:
        defaults: the run properties that the paragraph inherits, the nearest first.
    """
    for run in paragraph:
        text = child(run, "t")
        if text is None or not text.text:
            continue
        holders = [child(run, "rPr"), *defaults]
        font = _typeface(holders, "latin")
        sign_font = "" if text.text.isascii() else _typeface(holders, "sym")
        if not is_symbol_font(sign_font):
            sign_font = font
        text.text = decode_mixed(text.text, ascii_font=font, latin_font=font, private_font=sign_font)


def _typeface(holders: Sequence[Element | None], kind: str) -> str:
    for holder in holders:
        if (font := child(holder, kind)) is not None:
            return font.get("typeface", "")
    return ""
