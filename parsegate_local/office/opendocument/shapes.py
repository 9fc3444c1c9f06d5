"""Rewrites the shapes of an OpenDocument file whose text anydoc would skip, and notes those that stay unread."""

import posixpath
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.graphics.warnings import note_graphic_on_sheet
from parsegate_local.office.package import Package, attribute, child, descendants, local_name, sibling
from parsegate_local.office.unread import note_binary_object, note_embedded_document, note_equation, note_text_box

NAMESPACE: Final = "urn:oasis:names:tc:opendocument:xmlns:{}:1.0"

_SHAPES: Final = (
    *("custom-shape", "rect", "ellipse", "circle", "polygon", "regular-polygon", "polyline", "path", "line"),
    *("connector", "caption", "measure"),
)
_TEXT_BLOCKS: Final = frozenset({"p", "h", "list", "table"})
_PRINT_FIELDS: Final = ("page-number", "date-time", "header", "footer")


def expose_text_shapes(text: Element) -> None:
    """Make the shapes of a text document readable. anydoc reads only frames, and only within a paragraph."""
    _turn_into_frames(text)
    for parent in (text, *descendants(text, "section", "text-box", "table-cell")):
        for index, element in enumerate(parent):
            if local_name(element) in {"frame", "g", "a", "control"}:
                paragraph = Element("anchor:p", {"xmlns:anchor": NAMESPACE.format("text")})
                paragraph.append(element)
                parent[index] = paragraph


def expose_slide_shapes(slide: Element) -> None:
    """Make a slide's title, notes and linked shapes readable."""
    for group in descendants(slide, "page", "g"):
        group[:] = list(_without_links(group))
    if (notes := child(slide, "notes")) is not None:
        notes[:] = [shape for shape in notes if not _is_print_margin(shape)]
    _turn_into_frames(slide)
    for frame in descendants(slide, "frame"):
        box = child(frame, "text-box")
        if box is not None and attribute(frame, "class") == "title":
            box[:] = list(_plain_paragraphs(box))


def note_sheet_shapes(package: Package, root: Element) -> None:
    """Note the text boxes, equations and charts of a spreadsheet, of which anydoc reads only the cells."""
    for shape in descendants(root, "text-box", "object", *_SHAPES):
        if _has_text(shape):
            note_text_box("XLSX")
        elif local_name(shape) == "object" and b"math>" in _object_content(package, shape):
            note_equation()
        elif local_name(shape) == "object" and b":chart>" in _object_content(package, shape):
            note_graphic_on_sheet()


def note_objects(package: Package, root: Element) -> None:
    """Note the embedded documents, and the equations of other programs."""
    objects = {_object_path(element): element for element in descendants(root, "object", "object-ole")}
    for path, element in objects.items():
        content = _object_content(package, element)
        if b":spreadsheet>" in content or b"</office:text>" in content:
            note_embedded_document()
        else:
            note_binary_object(package.parts.get(path, b""))


def _object_path(element: Element) -> str:
    return posixpath.normpath(attribute(element, "href"))


def _object_content(package: Package, element: Element) -> bytes:
    return package.parts.get(f"{_object_path(element)}/content.xml", b"")


def _turn_into_frames(root: Element) -> None:
    for shape in filter(_has_text, descendants(root, *_SHAPES)):
        box = sibling(shape, "text-box")
        box.extend(shape)
        shape[:] = [box]
        shape.tag = sibling(shape, "frame").tag


def _has_text(shape: Element) -> bool:
    return any(_text(block) for block in shape if local_name(block) in _TEXT_BLOCKS)


def _text(element: Element) -> str:
    return "".join(element.itertext()).strip()


def _without_links(group: Element) -> Iterator[Element]:
    for shape in group:
        if local_name(shape) == "a":
            yield from shape
        else:
            yield shape


def _is_print_margin(shape: Element) -> bool:
    """Whether a shape on a page of notes has only a field such as the page number."""
    return any(_text(field) == _text(shape) for field in descendants(shape, *_PRINT_FIELDS))


def _plain_paragraphs(parent: Element) -> Iterator[Element]:
    """Yield headings and the items of lists as paragraphs. anydoc makes a title of nothing else."""
    for element in parent:
        if local_name(element) in {"p", "h"}:
            element.tag = sibling(element, "p").tag
            yield element
        else:
            yield from _plain_paragraphs(element)
