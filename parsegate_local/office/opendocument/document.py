"""Read OpenDocument text with its headers and footers, and presentations slide by slide."""

from typing import Final
from xml.etree.ElementTree import Element, SubElement

from anydoc import Document, to_document

from domain.job.documents import ParsedPage
from parsegate_local.office.markdown import render_page
from parsegate_local.office.opendocument.changes import remove_deletions
from parsegate_local.office.opendocument.forms import fill_forms
from parsegate_local.office.opendocument.lists import number_lists
from parsegate_local.office.opendocument.numerals import mark_list_styles
from parsegate_local.office.opendocument.pictures import picture_areas, slide_area
from parsegate_local.office.opendocument.shapes import (
    NAMESPACE,
    expose_slide_shapes,
    expose_text_shapes,
    note_objects,
    note_sheet_shapes,
)
from parsegate_local.office.opendocument.styles import apply_styles
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.pictures import is_large_in_text, is_large_on_slide, with_picture_warning
from parsegate_local.office.slides.presentation import SEPARATOR, slide_pages

_CONTENT: Final = "content.xml"
_STYLES: Final = "styles.xml"


def read_odt(package: Package) -> ParsedPage:
    """Return one page: each distinct header, the body, each distinct footer, and the notes."""
    for name in (_CONTENT, _STYLES):
        if (root := package.read_optional(name)) is not None and mark_list_styles(root):
            package.write(name, root)
    content = package.read_optional(_CONTENT) if _may_have_pictures(package) else None
    has_picture = content is not None and is_large_in_text(picture_areas(content))
    document = convert_odt(package, with_margins=True)
    return with_picture_warning(render_page(1, document.blocks, document.notes), has_large_picture=has_picture)


def convert_odt(package: Package, *, with_margins: bool) -> Document:
    """Convert a text to anydoc's model, optionally between its headers and footers. This changes `package`."""
    root, styles = package.read_optional(_CONTENT), _read_styles(package)
    if root is not None:
        remove_deletions(root)  # before hidden text goes, which may hold one of a deletion's marks
        remove_deletions(styles)
        apply_styles(root, [styles, root])
        apply_styles(styles, [styles])
        root.attrib = styles.attrib | root.attrib  # the namespaces of the moved elements
        if (text := child(root, "body", "text")) is not None:
            if with_margins:
                text[:] = [*_margin_elements(styles, "header"), *text, *_margin_elements(styles, "footer")]
            fill_forms(text, [styles, root])
            number_lists(text, [styles, root])
            expose_text_shapes(text)
            note_objects(package, text)
        package.write(_CONTENT, root)
    return to_document(package.pack(), "odt")


def read_odp(package: Package) -> list[ParsedPage]:
    """Return one page per visible slide."""
    document, count = convert_odp(package)
    pages = slide_pages(document, list(range(1, count + 1)))
    if not _may_have_pictures(package):
        return pages
    area = slide_area(_read_styles(package))
    (presentation,) = descendants(package.read(_CONTENT), "presentation")
    slides = presentation[::2]  # each is followed by its separator
    return [
        with_picture_warning(page, has_large_picture=is_large_on_slide(picture_areas(slide), area))
        for page, slide in zip(pages, slides, strict=True)
    ]


def convert_odp(package: Package, *, include_hidden: bool = False) -> tuple[Document, int]:
    """Convert the slides to anydoc's model, with a separator after each, and count them. This changes `package`."""
    root = package.read(_CONTENT)
    hidden = {
        attribute(style, "name")
        for style in descendants(root, "style")
        if attribute(child(style, "drawing-page-properties"), "visibility") == "hidden"
    }
    (presentation,) = descendants(root, "presentation")
    slides = [element for element in presentation if local_name(element) == "page"]
    if not include_hidden:
        slides = [slide for slide in slides if attribute(slide, "style-name") not in hidden]
    separator = Element("page", xmlns=NAMESPACE.format("drawing"))
    box = SubElement(SubElement(separator, "frame"), "text-box")
    SubElement(box, "p", xmlns=NAMESPACE.format("text")).text = SEPARATOR
    presentation[:] = [entry for slide in slides for entry in (slide, separator)]
    apply_styles(presentation, [_read_styles(package), root])
    for slide in slides:
        expose_slide_shapes(slide)
    note_objects(package, presentation)
    package.write(_CONTENT, root)
    return to_document(package.pack(), "odp"), len(slides)


def mark_sheets(package: Package) -> None:
    """Apply a spreadsheet's text styles, empty its hidden sheets, and note what is drawn on the others."""
    if (root := package.read_optional(_CONTENT)) is not None:
        apply_styles(root, [_read_styles(package), root])
        note_sheet_shapes(package, root)
        note_objects(package, root)
        package.write(_CONTENT, root)


def _may_have_pictures(package: Package) -> bool:
    return b":image" in package.parts.get(_CONTENT, b"")


def _read_styles(package: Package) -> Element:
    styles = package.read_optional(_STYLES)
    return Element("styles") if styles is None else styles


def _margin_elements(styles: Element, kind: str) -> list[Element]:
    margins = descendants(styles, kind, f"{kind}-left", f"{kind}-first")
    by_text = {"".join(margin.itertext()): margin for margin in margins if attribute(margin, "display") != "false"}
    return [element for margin in by_text.values() for element in margin]
