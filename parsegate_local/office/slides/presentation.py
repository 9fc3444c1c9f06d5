"""Read a presentation, one page per visible slide.

Anydoc joins all slides, so a separator slide is inserted after each one, and the result is split there.
"""

import re
from typing import Final
from xml.etree.ElementTree import Element
from xml.parsers.expat import ExpatError

from anydoc import Block, Document, to_document

from domain.job.documents import ParsedPage
from parsegate_local.office.drawing import theme_colours
from parsegate_local.office.drawing_text import is_hidden, mark_scripts
from parsegate_local.office.graphics.on_slides import rewrite_slide_graphics
from parsegate_local.office.graphics.reader import GraphicReader, prefer_graphics
from parsegate_local.office.graphics.warnings import note_damaged_document
from parsegate_local.office.markdown import plain_text, render_page
from parsegate_local.office.package import (
    RELATIONSHIP_TYPES,
    Package,
    attribute,
    child,
    descendants,
    local_name,
    relationships_part,
)
from parsegate_local.office.pictures import picture_slide, with_picture_warning
from parsegate_local.office.slides.layout import Slide, kind_of
from parsegate_local.office.slides.omissions import note_omissions
from parsegate_local.office.slides.pictures import slides_with_large_pictures
from parsegate_local.office.slides.text import rewrite_paragraphs
from parsegate_local.office.slides.visibility import remove_invisible_text
from parsegate_local.office.unread import note_objects_in_xml
from parsegate_local.writing.symbol_fonts import is_symbol_font

SEPARATOR: Final = "end-of-slide-5f0c1e7a9b3d"
_SEPARATOR_PART: Final = f"{SEPARATOR}.xml"
_SEPARATOR_SLIDE: Final = (
    '<sld xmlns="http://schemas.openxmlformats.org/presentationml/2006/main"><cSld><spTree><sp><txBody>'
    f'<p xmlns="http://schemas.openxmlformats.org/drawingml/2006/main"><pPr><buNone/></pPr><r><t>{SEPARATOR}</t></r></p>'
    "</txBody></sp></spTree></cSld></sld>"
).encode()
_HIDDEN: Final = re.compile(rb"""<(?:\w+:)?sld\s[^>]*?\bshow=["'](?:0|false)["']""")
_FOOTER: Final = re.compile(rb'<(?:\w+:)?ph\s[^<>]*?\btype="(?:ftr|dt)"[^<>]*/>')
"""Anydoc skips shapes that are marked as a footer or date."""
_FORMATTING: Final = re.compile(rb"""baseline=["']-?[1-9]|hidden=["'][1t]|buAutoNum""")
_TYPEFACE: Final = re.compile(rb"""typeface=["']([^"']*)""")


def visible_slides(package: Package, main: str, *, include_hidden: bool = False) -> list[str]:
    """Return the relationship id of each slide that is shown."""
    parts = {link.id: link.part for link in package.relationships(main)}
    slides = [attribute(slide, "id") for slide in descendants(package.read(main), "sldId")]
    package.check_repeats([parts[slide] for slide in slides if slide in parts])
    # The sections of a presentation repeat the slides without a relationship id.
    return [slide for slide in slides if slide and (include_hidden or not _HIDDEN.search(package.parts[parts[slide]]))]


def read_slides(package: Package, main: str, slides: dict[int, str]) -> list[ParsedPage]:
    """Read PowerPoint slides, given as page numbers and relationship ids. Speaker notes follow as a quotation."""
    if not slides:
        return []
    ids = list(slides.values())
    with_pictures = slides_with_large_pictures(package, main, ids)
    pages = slide_pages(convert_slides(package, main, ids), list(slides))
    return [with_picture_warning(page, has_large_picture=slides[page.page_number] in with_pictures) for page in pages]


def convert_slides(package: Package, main: str, slides: list[str]) -> Document:
    """Convert one or more slides to anydoc's model, with a separator after each. This changes `package`."""
    templates: dict[str, Element | None] = {}
    presentation = package.read(main)
    graphics = GraphicReader(package)
    for part in dict.fromkeys(link.part for link in package.relationships(main) if link.id in slides):
        try:
            _arrange(package, part, templates, graphics, child(presentation, "sldSz"))
        except ExpatError:  # anydoc repairs the slide, or reports the damage
            if package.related(part, "chart", "chartEx", "diagramData"):
                note_damaged_document()
        note_objects_in_xml(package.parts[part])
        package.parts[part] = _FOOTER.sub(b"", package.parts[part])
        for name in package.related(part, "notesSlide"):
            _rewrite_notes(package, name)
    links = package.read(relationships_part(main))
    link = {"Id": SEPARATOR, "Type": f"{RELATIONSHIP_TYPES}/slide", "Target": f"/{_SEPARATOR_PART}"}
    links.append(Element(links[0].tag, link))
    order = next(element for element in presentation if local_name(element) == "sldIdLst")
    order[:] = [
        Element(order[0].tag, {"xmlns:link": RELATIONSHIP_TYPES, "link:id": entry})
        for slide in slides
        for entry in (slide, SEPARATOR)
    ]
    package.parts[_SEPARATOR_PART] = _SEPARATOR_SLIDE
    package.write(relationships_part(main), links)
    package.write(main, presentation)
    return to_document(package.pack(), "pptx")


def _arrange(
    package: Package, part: str, templates: dict[str, Element | None], graphics: GraphicReader, size: Element | None
) -> None:
    """Rewrite a slide, so that anydoc reads what it shows, and in that order."""
    slide = Slide(package, part, templates)
    prefer_graphics(slide.root)
    _apply_formatting(slide.root)
    note_omissions(slide, size)
    master = list(slide.layers)[-1]
    remove_invisible_text(slide, theme_colours(package, master))
    slide.sort_shapes()
    for shape in descendants(slide.root, "sp", "cxnSp", "graphicFrame"):
        styles = _list_styles(slide, shape)
        for body in descendants(shape, "txBody"):
            rewrite_paragraphs(body, styles)
    rewrite_slide_graphics(slide, part, graphics)
    package.write(part, slide.root)


def _list_styles(slide: Slide, shape: Element) -> list[Element | None]:
    styles = [child(found, "txBody", "lstStyle") for found in slide.with_patterns(shape)]
    if kind_of(shape) in {"body", "obj", "subTitle"}:
        styles += (child(root, "txStyles", "bodyStyle") for root in slide.layers.values())
    return styles


def _rewrite_notes(package: Package, name: str) -> None:
    """Rewrite a slide's notes, unless their text is plain."""
    fonts = (font.decode(errors="replace") for font in set(_TYPEFACE.findall(package.parts[name])))
    if not _FORMATTING.search(package.parts[name]) and not any(map(is_symbol_font, fonts)):
        return
    if (root := package.read_optional(name)) is not None:
        _apply_formatting(root)
        for body in descendants(root, "txBody"):
            rewrite_paragraphs(body, [child(body, "lstStyle")])
        package.write(name, root)


def _apply_formatting(root: Element) -> None:
    """Remove hidden shapes, and mark raised and lowered text."""
    for group in descendants(root, "spTree", "grpSp"):
        group[:] = [shape for shape in group if not is_hidden(shape)]
    mark_scripts(root)


def split_slides(document: Document) -> list[list[Block]]:
    """Return the blocks before each separator."""
    slides: list[list[Block]] = [[]]
    for block in document.blocks:
        if block.kind == "paragraph" and plain_text([block]) == SEPARATOR:
            slides.append([])
        else:
            slides[-1].append(block)
    return slides[:-1]


def slide_pages(document: Document, numbers: list[int]) -> list[ParsedPage]:
    """Return a page for each slide of a converted presentation, with the slide's title first."""
    pages = []
    notes = document.notes
    for number, blocks in zip(numbers, split_slides(document), strict=True):
        title = next((block for block in blocks if block.kind == "heading"), None)
        page = render_page(number, [block for block in blocks if block is not title], notes, title=title)
        pages.append(page if page.success else picture_slide(number))
    return pages
