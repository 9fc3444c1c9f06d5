"""Read a presentation if everything on its slides is understood."""

from collections import Counter
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import (
    MAX_LOGO_SHARE,
    MAX_WORDLESS_SHAPES,
    Elements,
    NeedsProvider,
    check_addresses,
    check_font,
    check_links,
    check_nothing_lost,
    names,
)
from parsegate_local.classifier.files.shapes import area_of, is_plain_shape
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.slides.layout import (
    FOOTERS,
    TITLES,
    Slide,
    has_text,
    is_in_order,
    is_on_slide,
    kind_of,
    placeholder_of,
)
from parsegate_local.office.slides.presentation import read_slides, visible_slides
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.symbol_fonts import private_characters

_PRESENTATION_LINKS: Final = names(
    "slide slideMaster notesMaster handoutMaster theme presProps viewProps tableStyles printerSettings customXml tags "
    "font commentAuthors authors revisionInfo changesInfo presentationmetadata"
)
_SLIDE_LINKS: Final = names("slideLayout notesSlide notesMaster slide tags themeOverride image hdphoto")
_ELEMENTS: Final = Elements(
    content=names(
        "sld notes cSld spTree grpSp sp cxnSp pic txBody p r t br fld graphicFrame graphic graphicData tbl tr tc "
        "AlternateContent Choice"
    ),
    formatting=names(
        "bg nvGrpSpPr grpSpPr nvSpPr nvCxnSpPr nvPicPr nvGraphicFramePr blipFill spPr style xfrm bodyPr lstStyle pPr "
        "rPr endParaRPr tblPr tblGrid tcPr clrMapOvr transition timing custDataLst extLst Fallback"
    ),
    reasons={"m": PageReason.FORMULA, "contentPart": PageReason.PICTURE},
)
_NUMBER_FORMATS: Final = frozenset(
    numeral + punctuation
    for numeral in ("arabic", "alphaLc", "alphaUc", "romanLc", "romanUc")
    for punctuation in ("Period", "ParenR", "ParenBoth")
)
_NOT_IN_NOTES: Final = FOOTERS | {"hdr", "sldImg"}
"""These only lay out a printed page of notes."""


def read_checked_slides(package: Package, main: str) -> list[ParsedPage]:
    """Return a page for each slide. Raises `NeedsProvider` if anything would be lost."""
    check_links(package, main, _PRESENTATION_LINKS)
    ids = visible_slides(package, main)
    if ids != visible_slides(package, main, include_hidden=True):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)
    parts = {link.id: link.part for link in package.relationships(main)}
    size = child(package.read(main), "sldSz")
    templates: dict[str, Element | None] = {}
    slides = [_Slide(package, parts[slide_id], templates) for slide_id in ids]
    pictures = [slide.pictures() for slide in slides]
    uses = Counter(picture for on_slide in pictures for picture in on_slide)
    for slide, on_slide in zip(slides, pictures, strict=True):
        is_running = all(uses[picture] > 1 for picture in on_slide)
        if not is_running or sum(on_slide.values()) > MAX_LOGO_SHARE * area_of(size):
            raise NeedsProvider(PageReason.PICTURE)
        slide.check(size)

    pages = read_slides(package, main, dict(enumerate(ids, start=1)))
    for slide, page in zip(slides, pages, strict=True):
        check_nothing_lost(slide.stories(), page.text)
        check_addresses(package, slide.parts, [page])
    return pages


class _Slide(Slide):
    """A slide with its notes.

    Attributes:
        parts: the names of the slide's own part and of its notes.
    """

    def __init__(self, package: Package, part: str, templates: dict[str, Element | None]) -> None:
        self._package = package
        super().__init__(package, part, templates)
        notes = package.related(part, "notesSlide")
        self.parts = (part, *notes)
        for name in self.parts:
            check_links(package, name, _SLIDE_LINKS)
        self._notes = [package.read(name) for name in notes]

    def pictures(self) -> dict[tuple[str, str, str], int]:
        """Return the area of each picture that is shown, by its image and its place."""
        background = self.background()
        if background is not None and descendants(background, "blip"):
            raise NeedsProvider(PageReason.PICTURE)
        found = {}
        for part, shape in self.shown_shapes():
            for image in descendants(shape, "blip"):
                frame = child(shape, "spPr", "xfrm")
                offset, extent = child(frame, "off"), child(frame, "ext")
                if local_name(shape) != "pic" or offset is None:
                    raise NeedsProvider(PageReason.PICTURE)
                images = {link.id: link.part for link in self._package.relationships(part)}
                name = images.get(attribute(image, "embed"), part)
                found[name, offset.get("x", ""), offset.get("y", "")] = area_of(extent)
        return found

    def check(self, size: Element | None) -> None:
        """Raise `NeedsProvider` if the slide has an unknown element, a diagram, or text in no certain order."""
        for root in (self.root, *self._notes):
            _check_elements(root)
        if any(descendants(root, "blip") for root in self._notes):
            raise NeedsProvider(PageReason.PICTURE)
        for part, shape in self.shown_shapes():
            if self.layers[part] is not self.root and local_name(shape) in {"graphicFrame", "AlternateContent"}:
                raise NeedsProvider(PageReason.UNKNOWN_CONTENT)
        drawn = descendants(self.root, "sp", "cxnSp")
        wordless = [shape for shape in drawn if not has_text(shape) and placeholder_of(shape) is None]
        is_diagram = len(wordless) > MAX_WORDLESS_SHAPES or descendants(self.root, "stCxn", "endCxn")
        if is_diagram or not all(is_plain_shape(child(shape, "spPr")) for shape in drawn):
            raise NeedsProvider(PageReason.PICTURE)
        if any(has_text(group) for group in descendants(self.root, "grpSp")):
            raise NeedsProvider(PageReason.LAYOUT)
        texts = [shape for shape in descendants(self.root, "sp", "graphicFrame") if has_text(shape)]
        places = [self.box(shape) for shape in texts if kind_of(shape) not in TITLES | FOOTERS]
        boxes = [box for box in places if box and is_on_slide(box, size)]
        if boxes != places or not is_in_order(boxes):
            raise NeedsProvider(PageReason.LAYOUT)

    def stories(self) -> Iterator[list[str]]:
        """Yield the pieces of text of each shape that is shown, and of the notes. A slide's number is no text."""
        shapes = [shape for _, shape in self.shown_shapes() if kind_of(shape) != "sldNum"]
        shapes += [
            shape for root in self._notes for shape in descendants(root, "sp") if kind_of(shape) not in _NOT_IN_NOTES
        ]
        for shape in shapes:
            runs = (run for run in descendants(shape, "r", "fld") if run.get("type") != "slidenum")
            yield [text.text or "" for run in runs for text in descendants(run, "t")]


def _check_elements(element: Element) -> None:
    name = local_name(element)
    _ELEMENTS.check(name)
    if name == "tr":
        _check_row(element)
    elif name == "r":
        _check_run(element)
    elif name in {"pPr", "lstStyle"}:
        formats = {number.get("type") for number in descendants(element, "buAutoNum")}
        if formats - _NUMBER_FORMATS:
            raise NeedsProvider(PageReason.NUMBER_FORMAT)
    if name not in _ELEMENTS.formatting:
        for inner in element:
            _check_elements(inner)


def _check_run(run: Element) -> None:
    text = "".join(run.itertext())
    if (font := child(run, "rPr", "latin")) is not None:
        check_font(font.get("typeface", ""), text)
    if (sign_font := child(run, "rPr", "sym")) is not None:
        check_font(sign_font.get("typeface", ""), private_characters(clean(text)))


def _check_row(row: Element) -> None:
    """Raise `NeedsProvider` if a table's row has merged cells.

    Markdown has none, but a cell that fills its row reads well without.
    """
    cells = descendants(row, "tc")
    for cell in cells:
        if cell.get("rowSpan", "1") != "1" or cell.get("gridSpan", "1") not in {"1", str(len(cells))}:
            raise NeedsProvider(PageReason.TABLE)
