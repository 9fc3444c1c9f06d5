"""Read a presentation if everything on its slides is understood."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations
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
from parsegate_local.office.slides import read_slides, visible_slides

OVERLAP_EMU: Final = 182_880
"""A fifth of an inch. Text boxes may overlap by their inner margins while their texts stay apart."""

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
_TITLES: Final = names("title ctrTitle")
_FOOTERS: Final = names("ftr dt sldNum")
_NOT_IN_NOTES: Final = _FOOTERS | {"hdr", "sldImg"}
"""These only lay out a printed page of notes."""


@dataclass(frozen=True)
class _Box:
    """Where a shape is on its slide, in EMU."""

    left: int
    top: int
    right: int
    bottom: int
    is_placeholder: bool


def read_checked_slides(package: Package, main: str) -> list[ParsedPage]:
    """Return a page for each slide. Raises `NeedsProvider` if anything would be lost."""
    check_links(package, main, _PRESENTATION_LINKS)
    ids = visible_slides(package, main)
    if ids != visible_slides(package, main, include_hidden=True):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)
    parts = {link.id: link.part for link in package.relationships(main)}
    size = child(package.read(main), "sldSz")
    templates: dict[str, Element] = {}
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


class _Slide:
    """A slide with its notes, and with the layout and master that it is drawn on.

    Attributes:
        parts: the names of the slide's own part and of its notes.
    """

    def __init__(self, package: Package, part: str, templates: dict[str, Element]) -> None:
        self._package = package
        self._root = package.read(part)
        notes = package.related(part, "notesSlide")
        self.parts = (part, *notes)
        for name in self.parts:
            check_links(package, name, _SLIDE_LINKS)
        self._notes = [package.read(name) for name in notes]
        layouts = package.related(part, "slideLayout")
        self._layers = {part: self._root}
        for name in (*layouts, *(master for layout in layouts for master in package.related(layout, "slideMaster"))):
            if name not in templates:
                templates[name] = package.read(name)
            self._layers[name] = templates[name]

    def pictures(self) -> dict[tuple[str, str, str], int]:
        """Return the area of each picture that is shown, by its image and its place."""
        backgrounds = (child(root, "cSld", "bg") for root in self._layers.values())
        background = next((found for found in backgrounds if found is not None), None)
        if background is not None and descendants(background, "blip"):
            raise NeedsProvider(PageReason.PICTURE)
        found = {}
        for part, shape in self._shown_shapes():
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
        for root in (self._root, *self._notes):
            _check_elements(root)
        if any(descendants(root, "blip") for root in self._notes):
            raise NeedsProvider(PageReason.PICTURE)
        for part, shape in self._shown_shapes():
            if self._layers[part] is not self._root and local_name(shape) in {"graphicFrame", "AlternateContent"}:
                raise NeedsProvider(PageReason.UNKNOWN_CONTENT)
        drawn = descendants(self._root, "sp", "cxnSp")
        wordless = [shape for shape in drawn if not _has_text(shape) and _placeholder(shape) is None]
        is_diagram = len(wordless) > MAX_WORDLESS_SHAPES or descendants(self._root, "stCxn", "endCxn")
        if is_diagram or not all(is_plain_shape(child(shape, "spPr")) for shape in drawn):
            raise NeedsProvider(PageReason.PICTURE)
        if any(_has_text(group) for group in descendants(self._root, "grpSp")):
            raise NeedsProvider(PageReason.LAYOUT)
        texts = [shape for shape in descendants(self._root, "sp", "graphicFrame") if _has_text(shape)]
        boxes = [self._box(shape) for shape in texts if _kind(shape) not in _TITLES | _FOOTERS]
        if size is not None and not all(_is_on_slide(box, size) for box in boxes):
            raise NeedsProvider(PageReason.LAYOUT)
        if not all(_reads_before(*pair, is_only_pair=len(boxes) == 2) for pair in combinations(boxes, 2)):
            raise NeedsProvider(PageReason.LAYOUT)

    def stories(self) -> Iterator[list[str]]:
        """Yield the pieces of text of each shape that is shown, and of the notes. A slide's number is no text."""
        shapes = [shape for _, shape in self._shown_shapes() if _kind(shape) != "sldNum"]
        shapes += [
            shape for root in self._notes for shape in descendants(root, "sp") if _kind(shape) not in _NOT_IN_NOTES
        ]
        for shape in shapes:
            runs = (run for run in descendants(shape, "r", "fld") if run.get("type") != "slidenum")
            yield [text.text or "" for run in runs for text in descendants(run, "t")]

    def _shown_shapes(self) -> Iterator[tuple[str, Element]]:
        """Yield each shape with its part. The placeholders of a layout or master are only patterns."""
        for part, root in self._layers.items():
            tree = child(root, "cSld", "spTree")
            for shape in () if tree is None else tree:
                if root is self._root or _placeholder(shape) is None:
                    yield part, shape
            if root.get("showMasterSp") in {"0", "false"}:
                return

    def _box(self, shape: Element) -> _Box:
        """Return a shape's place. A placeholder without one has that of its pattern in the layout or the master."""
        placeholder = _placeholder(shape)
        candidates = [shape]
        if placeholder is not None:
            patterns = [found for root in list(self._layers.values())[1:] for found in descendants(root, "sp")]
            candidates += [found for found in patterns if _index(found) == _index(shape)]
            candidates += [found for found in patterns if _kind(found) == "body"][-1:]
        for frame in (frame for candidate in candidates for frame in descendants(candidate, "xfrm")):
            offset, extent = child(frame, "off"), child(frame, "ext")
            if offset is not None and extent is not None:
                left, top = int(offset.get("x", "")), int(offset.get("y", ""))
                right, bottom = left + int(extent.get("cx", "")), top + int(extent.get("cy", ""))
                return _Box(left, top, right, bottom, is_placeholder=placeholder is not None)
        raise NeedsProvider(PageReason.LAYOUT)


def _check_elements(element: Element) -> None:
    name = local_name(element)
    _ELEMENTS.check(name)
    if name == "tr":
        _check_row(element)
    elif name == "r":
        font = child(element, "rPr", "latin")
        check_font("" if font is None else font.get("typeface", ""), "".join(element.itertext()))
    elif name in {"pPr", "lstStyle"}:
        formats = {number.get("type") for number in descendants(element, "buAutoNum")}
        if formats - _NUMBER_FORMATS:
            raise NeedsProvider(PageReason.NUMBER_FORMAT)
    if name not in _ELEMENTS.formatting:
        for inner in element:
            _check_elements(inner)


def _check_row(row: Element) -> None:
    """Raise `NeedsProvider` if a table's row has merged cells.

    Markdown has none, but a cell that fills its row reads well without.
    """
    cells = descendants(row, "tc")
    for cell in cells:
        if cell.get("rowSpan", "1") != "1" or cell.get("gridSpan", "1") not in {"1", str(len(cells))}:
            raise NeedsProvider(PageReason.TABLE)


def _reads_before(first: _Box, second: _Box, *, is_only_pair: bool) -> bool:
    """Whether two shapes stand on the slide in the order of the file, which is the order that they are read in.

    The placeholders of a layout are read column by column. Several free boxes side by side may be a table.
    """
    are_placeholders = first.is_placeholder and second.is_placeholder
    is_right = second.left >= first.right - OVERLAP_EMU
    is_left = second.right <= first.left + OVERLAP_EMU
    if not is_right and not is_left:
        return second.top > first.top
    if are_placeholders:
        return is_right
    is_below = second.top >= first.bottom - OVERLAP_EMU
    is_above = second.bottom <= first.top + OVERLAP_EMU
    return is_below or (is_right and is_only_pair and not is_above)


def _is_on_slide(box: _Box, size: Element) -> bool:
    width, height = int(size.get("cx", "")), int(size.get("cy", ""))
    return box.right >= 0 and box.bottom >= 0 and box.left < width and box.top < height


def _has_text(shape: Element) -> bool:
    return any((text.text or "").strip() for text in descendants(shape, "t"))


def _placeholder(shape: Element) -> Element | None:
    return child(shape[0], "nvPr", "ph") if len(shape) else None


def _kind(shape: Element) -> str:
    """Return a placeholder's type, or an empty string for any other shape."""
    placeholder = _placeholder(shape)
    return "" if placeholder is None else placeholder.get("type", "obj")


def _index(shape: Element) -> str | None:
    placeholder = _placeholder(shape)
    return None if placeholder is None else placeholder.get("idx", "0")
