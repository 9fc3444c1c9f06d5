"""Make a page's annotations part of its content, as a viewer shows them."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from itertools import repeat
from typing import Any, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.document import Document
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import to_viewport
from parsegate_local.pdf.ink.typed_notes import TypedNote, take_typed_notes
from parsegate_local.pdf.style import Colour

_PASSIVE: Final = {pdfium_c.FPDF_ANNOT_LINK, pdfium_c.FPDF_ANNOT_POPUP}
_MARKUP: Final = {
    pdfium_c.FPDF_ANNOT_HIGHLIGHT,
    pdfium_c.FPDF_ANNOT_UNDERLINE,
    pdfium_c.FPDF_ANNOT_SQUIGGLY,
    pdfium_c.FPDF_ANNOT_STRIKEOUT,
}
"""PDFium draws these even without a stored appearance, so a picture shows whether a reader sees them."""
_PICTURE_PX: Final = 800
"""The longer side of the page. The thinnest underline still changes some pixels."""
_EMPTY_STRING_BYTES: Final = 2
"""PDFium counts the final null character, in UTF-16."""
_MAX_COMPARED_OBJECTS: Final = 200_000
"""Two copies of a page with more, such as a map, may exceed the memory limit. It is read unchecked, with a doubt."""
_MAX_NESTED_OBJECTS: Final = 1_000_000
"""The same limit, if the objects inside forms count too. It is higher, because those are loaded but not compared."""
_NOT_SHOWN: Final = pdfium_c.FPDF_ANNOT_FLAG_HIDDEN | pdfium_c.FPDF_ANNOT_FLAG_NOVIEW


@dataclass(slots=True)
class Annotations:
    """What flattening left out.

    Args:
        hidden: the indexes of the annotations that a viewer does not show.
        has_undrawn: a viewer may show one that is not drawn. A field without an appearance does not count.
        typed: the notes that a viewer draws itself, if they can be seen.
    """

    hidden: set[int] = field(default_factory=set)
    typed: list[TypedNote] = field(default_factory=list)
    has_undrawn: bool = False


@dataclass(frozen=True, slots=True)
class _Look:
    """Enough of a page's object to tell whether it lost its font, colour or content."""

    kind: int
    bounds: tuple[float, ...]
    font: int | None
    colour: Colour


def has_annotations(page: pdfium.PdfPage) -> bool:
    """Whether the page has a field, a comment, a stamp or a signature.

    A highlight or a signature that cannot be seen does not count.
    """
    has_markup = False
    for annotation in _annotations(page):
        subtype = pdfium_c.FPDFAnnot_GetSubtype(annotation)
        if _is_plain_markup(annotation):
            has_markup = True
        elif subtype not in _PASSIVE and not _is_unseen_signature(annotation):
            return True
    return has_markup and _pixels(page, with_annotations=True) != _pixels(page, with_annotations=False)


def link_boxes(page: pdfium.PdfPage) -> list[Box]:
    """Return the places of the page's links."""
    view = to_viewport(page)
    boxes = []
    for annotation in _annotations(page):
        if pdfium_c.FPDFAnnot_GetSubtype(annotation) == pdfium_c.FPDF_ANNOT_LINK:
            box = pdfium_c.FS_RECTF()
            pdfium_c.FPDFAnnot_GetRect(annotation, box)
            boxes.append(Box(*view.on_rect(box.left, box.bottom, box.right, box.top)))
    return boxes


def _annotations(page: pdfium.PdfPage) -> Iterator[Any]:
    for index in range(pdfium_c.FPDFPage_GetAnnotCount(page)):
        annotation = pdfium_c.FPDFPage_GetAnnot(page, index)
        try:
            yield annotation
        finally:
            pdfium_c.FPDFPage_CloseAnnot(annotation)


def _has_comment(annotation: Any) -> bool:
    return _has_text(annotation, b"Contents") or _has_text(annotation, b"RC")


def _has_text(annotation: Any, key: bytes) -> bool:
    return bool(pdfium_c.FPDFAnnot_GetStringValue(annotation, key, None, 0) > _EMPTY_STRING_BYTES)


def _is_plain_markup(annotation: Any) -> bool:
    """Whether it marks text, as a highlight does, and has no comment."""
    return pdfium_c.FPDFAnnot_GetSubtype(annotation) in _MARKUP and not _has_comment(annotation)


def _is_unseen_signature(annotation: Any) -> bool:
    """Whether it is a field without any area, which is how a file is signed without a mark on the page."""
    box = pdfium_c.FS_RECTF()
    has_no_area = pdfium_c.FPDFAnnot_GetRect(annotation, box) and box.left == box.right and box.top == box.bottom
    return bool(has_no_area and pdfium_c.FPDFAnnot_GetSubtype(annotation) == pdfium_c.FPDF_ANNOT_WIDGET)


def _pixels(page: pdfium.PdfPage, *, with_annotations: bool) -> bytes:
    with closing(page.render(scale=_PICTURE_PX / max(page.get_size()), draw_annots=with_annotations)) as bitmap:
        return bytes(bitmap.buffer)


def flatten(document: Document, number: int, page: pdfium.PdfPage) -> Annotations:
    """Turn a page's annotations into ordinary text and graphics, which `Document.load_page` then shows.

    The file does not change.
    """
    # This comes before rendering, after which a generated appearance looks like a stored one.
    found = Annotations()
    _take_typed_text(page, found)
    # Flattening drops an annotation that has no appearance. Rendering makes PDFium generate those that it can.
    page.render(scale=1 / max(page.get_size())).close()
    has_shown = False
    for index, annotation in enumerate(_annotations(page)):
        subtype = pdfium_c.FPDFAnnot_GetSubtype(annotation)
        if pdfium_c.FPDFAnnot_GetFlags(annotation) & _NOT_SHOWN:
            found.hidden.add(index)
            pdfium_c.FPDFAnnot_SetFlags(annotation, pdfium_c.FPDF_ANNOT_FLAG_HIDDEN)  # flattening ignores NOVIEW
        elif annotation and subtype != pdfium_c.FPDF_ANNOT_POPUP:
            has_shown = True
            if subtype not in {*_PASSIVE, pdfium_c.FPDF_ANNOT_WIDGET}:
                found.has_undrawn |= not pdfium_c.FPDFAnnot_HasKey(annotation, b"AP")
                found.has_undrawn |= _is_invisible_note(annotation)
    if not has_shown:
        return found
    # Flattening ignores the boxes that a page inherits, and would cut it to US Letter.
    box = page.get_bbox()
    page.set_mediabox(*box)
    page.set_cropbox(*box)
    pdfium_c.FPDFPage_Flatten(page, pdfium_c.FLAT_NORMALDISPLAY)
    if _is_too_large_to_compare(page):
        found.has_undrawn = True
        return found
    with closing(document[number - 1]) as flattened:
        own = _looks(page)
        looks = _looks(flattened)
        has_lost_resources = looks[:-1] != own
        if not _ends_with_new_form(looks, own):
            found.has_undrawn = True
        elif has_lost_resources:
            # Flattening gave the page empty resources in place of the inherited ones. The older handle still has those.
            if _move_last_object(flattened, page):
                document.keep_page(number, page)
            else:
                found.has_undrawn = True
    return found


def _take_typed_text(page: pdfium.PdfPage, found: Annotations) -> None:
    """Move the text of the notes that have no appearance from the page to `found`."""
    with ExitStack() as stack:
        notes = []
        for index, annotation in enumerate(_annotations(page)):
            if not _is_typed_without_appearance(annotation):
                continue
            if _has_text(annotation, b"Contents") and not _is_invisible_note(annotation):
                notes.append(pdfium_c.FPDFPage_GetAnnot(page, index))
                stack.callback(pdfium_c.FPDFPage_CloseAnnot, notes[-1])
            else:
                found.has_undrawn = True
        if notes:
            found.typed, has_unclear = take_typed_notes(page, notes)
            found.has_undrawn |= has_unclear


def _is_typed_without_appearance(annotation: Any) -> bool:
    """Whether it is typed text that a viewer must draw itself. PDFium's font for that lacks many letters."""
    is_typed = pdfium_c.FPDFAnnot_GetSubtype(annotation) == pdfium_c.FPDF_ANNOT_FREETEXT and _has_comment(annotation)
    if not is_typed or pdfium_c.FPDFAnnot_GetFlags(annotation) & _NOT_SHOWN:
        return False
    length = pdfium_c.FPDFAnnot_GetAP(annotation, pdfium_c.FPDF_ANNOT_APPEARANCEMODE_NORMAL, None, 0)
    return bool(length <= _EMPTY_STRING_BYTES)


def _is_invisible_note(annotation: Any) -> bool:
    """Whether it is a note with the flag Invisible. Flattening drops it, although viewers may ignore that flag."""
    has_flag = pdfium_c.FPDFAnnot_GetFlags(annotation) & pdfium_c.FPDF_ANNOT_FLAG_INVISIBLE
    return bool(has_flag) and not _is_plain_markup(annotation)


def _is_too_large_to_compare(page: pdfium.PdfPage) -> bool:
    """Whether the page has too many objects to be loaded twice. Counting stops at the limit."""
    count = pdfium_c.FPDFPage_CountObjects(page)
    if count > _MAX_COMPARED_OBJECTS:
        return True
    forms = _forms_among(map(bulk.page_object, repeat(bulk.address(page.raw)), range(count)))
    while forms:
        form = forms.pop()
        child_count = bulk.count_form_objects(form)
        count += child_count
        if count > _MAX_NESTED_OBJECTS:
            return True
        forms += _forms_among(map(bulk.form_object, repeat(form), range(child_count)))
    return False


def _forms_among(handles: Iterable[int]) -> list[int]:
    return [handle for handle in handles if bulk.object_type(handle) == pdfium_c.FPDF_PAGEOBJ_FORM]


def _looks(page: pdfium.PdfPage) -> list[_Look]:
    """Describe a page's objects, in the order in which they are drawn. Open handles of a page share their fonts."""
    address = bulk.address(page.raw)
    handles = [bulk.page_object(address, index) for index in range(pdfium_c.FPDFPage_CountObjects(page))]
    return [
        _Look(bulk.object_type(handle), tuple(bulk.object_bounds(handle)), bulk.object_font(handle), colour)
        for handle, colour in zip(handles, bulk.fill_colours(handles), strict=True)
    ]


def _ends_with_new_form(looks: list[_Look], own: list[_Look]) -> bool:
    """Whether flattening added its form object, which holds all annotations.

    Damaged content may swallow it. There is none if all annotations have the flag Invisible, which viewers may ignore.
    """
    ends_with_form = bool(looks) and looks[-1].kind == pdfium_c.FPDF_PAGEOBJ_FORM
    return ends_with_form and looks != own


def _move_last_object(source: pdfium.PdfPage, target: pdfium.PdfPage) -> bool:
    """Draw the last object of one handle on top of another. Return whether it was moved."""
    count = pdfium_c.FPDFPage_CountObjects(target)
    last = pdfium_c.FPDFPage_GetObject(source, pdfium_c.FPDFPage_CountObjects(source) - 1)
    if pdfium_c.FPDFPage_RemoveObject(source, last):
        pdfium_c.FPDFPage_InsertObject(target, last)
    return bool(pdfium_c.FPDFPage_CountObjects(target) > count)
