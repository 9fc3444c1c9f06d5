"""Finds what the result of a Word document will lack or misplace, so that it can warn of it."""

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.unread import note_computed_field, note_controls, note_word_art
from parsegate_local.office.word.fields import Field, fields_in

MAX_TEXT_BOXES: Final = 2
"""They are read where they are anchored. With more, their places on the page probably say how they belong together."""

_FIELDS_WITH_TEXT: Final = frozenset(
    {
        # Word never stores a result for these.
        *("AUTONUM", "AUTONUMLGL", "AUTONUMOUT", "LISTNUM", "MACROBUTTON", "GOTOBUTTON"),
        # Other programs leave these for Word to fill.
        *("DATE", "TIME", "SEQ", "QUOTE"),
    }
)
"""They always show something. Other fields, such as IF, may be empty in Word too."""
_POSSIBLE_OMISSION: Final = re.compile(
    rb"[<:](?:altChunk|subDoc|control|textpath|dataBinding|txbxContent|framePr)[\s/>]"
    rb"""|instr(?:Text[^<>]*>|=["'])\s*(?i:%s)""" % "|".join(sorted(_FIELDS_WITH_TEXT)).encode()
)
_DATA_STORE: Final = re.compile(r"docProps/\w+\.xml|customXml/item\d*\.xml", re.I)
_LAST_STEP: Final = re.compile(r"([\w.-]+)(?:\[\d+\])?$")


def may_have_omissions(part: bytes) -> bool:
    """Whether a part is worth parsing for `note_omissions`."""
    return _POSSIBLE_OMISSION.search(part) is not None or part.count(b"</w:body>") > 1


def note_omissions(package: Package, root: Element) -> None:
    """Note a caveat for each kind of content in a part that the result will lack or misplace."""
    if descendants(root, "altChunk") or len(descendants(root, "body")) > 1:
        note_caveat(Caveat.UNREAD_PART, "Content that a program inserted was not read. Save the file again in Word.")
    if descendants(root, "subDoc"):
        note_caveat(Caveat.UNREAD_PART, "Subdocuments were not read, because they are in other files.")
    if _outside_fallbacks(root, "control"):
        note_controls()
    if _has_word_art(root):
        note_word_art()
    if local_name(root) == "document" and _count_placed_texts(root) > MAX_TEXT_BOXES:
        note_caveat(Caveat.UNCERTAIN_ORDER, "The document's text boxes or frames may not be in their reading order.")
    if any(map(_lacks_result, fields_in(root))):
        note_computed_field()
    if any(map(_shows_data_as_stored, controls_unlike_their_data(package, root))):
        note_caveat(
            Caveat.OUTDATED_TEXT,
            "Word fills some content controls from data that differs from their text. Save the file again in Word.",
        )


def controls_unlike_their_data(package: Package, root: Element) -> Iterator[Element]:
    """Yield the content controls whose text may differ from their data.

    A content control that is bound to stored data shows that data, although a program may have left its text.
    """
    stored: dict[str, set[str]] | None = None
    for control in descendants(root, "sdt"):
        path = attribute(child(control, "sdtPr", "dataBinding"), "xpath")
        name = _LAST_STEP.search(path)
        if name is None or child(control, "sdtPr", "date") is not None:
            continue
        if stored is None:
            stored = _stored_values(package)
        values = stored.get(name[1], set())
        shown = "".join(text.text or "" for text in descendants(control, "t"))
        if any(values) and _without_spaces(shown) not in values:
            yield control


def _stored_values(package: Package) -> dict[str, set[str]]:
    """Return the texts in a document's properties and custom data, by the names of their elements."""
    values: dict[str, set[str]] = {}
    for part in filter(_DATA_STORE.fullmatch, package.parts):
        if (store := package.read_optional(part)) is not None:
            for element in store.iter():
                values.setdefault(local_name(element), set()).add(_without_spaces(element.text or ""))
    return values


def _without_spaces(text: str) -> str:
    return "".join(text.split())


def _shows_data_as_stored(control: Element) -> bool:
    """Whether a control is for plain text. A list, a check box or formatted text always differs from its data."""
    return child(control, "sdtPr", "text") is not None


def _has_word_art(root: Element) -> bool:
    """Whether a part has WordArt of the older kind. In a header it is a watermark, which is left out like a logo."""
    return local_name(root) != "hdr" and any(path.get("string") for path in _outside_fallbacks(root, "textpath"))


def _count_placed_texts(root: Element) -> int:
    """Count the text boxes and frames. Paragraphs with the same place share a frame, and a drop cap is in its line."""
    boxes = [box for box in _outside_fallbacks(root, "txbxContent") if descendants(box, "t")]
    frames = (frame for frame in _outside_fallbacks(root, "framePr") if attribute(frame, "dropCap", "none") == "none")
    places = {frozendict(frame.attrib) for frame in frames}
    return len(boxes) + len(places)


def _outside_fallbacks(root: Element, name: str) -> set[Element]:
    """Return the elements with a name, except in the copies of content that are meant for older programs."""
    found = set(descendants(root, name))
    for fallback in descendants(root, "Fallback"):
        found.difference_update(fallback.iter())
    return found


def _lacks_result(field: Field) -> bool:
    is_hidden_counter = field.name == "SEQ" and "\\h" in field.code
    return field.name in _FIELDS_WITH_TEXT and not field.result and not is_hidden_counter
