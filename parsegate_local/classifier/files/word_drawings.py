"""Tell the drawings of a Word document that carry content from rules, panels, text boxes and a running logo."""

from typing import Final
from xml.etree.ElementTree import Element

from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import MAX_LOGO_SHARE, MAX_WORDLESS_SHAPES, NeedsProvider, names
from parsegate_local.classifier.files.shapes import area_of, is_plain_shape
from parsegate_local.office.package import attribute, child, descendants, local_name
from parsegate_local.office.word.omissions import MAX_TEXT_BOXES

PAGE_AREA_EMU: Final = 7_560_000 * 10_692_000
"""A4, of which US Letter differs by 3%."""

_PLAIN_VML: Final = names("pict background rect roundrect line shape shapetype textbox stroke fill path wrap lock")
_VML_TEXT_BOX: Final = "#_x0000_t202"


class Drawings:
    """Checks the drawings of one part. In a running header or footer, a small picture is a logo and is left out."""

    def __init__(self, *, may_have_logo: bool) -> None:
        self._may_have_logo = may_have_logo
        self._logo_area = 0
        self._text_boxes = 0
        self._panels = 0

    def check(self, drawing: Element) -> list[Element]:
        """Return the text boxes of a drawing. Raises `NeedsProvider` if it shows anything but their text."""
        text_boxes = descendants(drawing, "txbxContent")
        if local_name(drawing) == "drawing":
            self._check_graphic(drawing)
        else:
            _check_vml(drawing)
        self._text_boxes += len(text_boxes)
        if self._text_boxes > MAX_TEXT_BOXES:
            raise NeedsProvider(PageReason.LAYOUT)
        return text_boxes

    def _check_graphic(self, drawing: Element) -> None:
        graphics = descendants(drawing, "graphicData")
        if not graphics or len(graphics[0]) != 1:
            raise NeedsProvider(PageReason.PICTURE)
        graphic = graphics[0][0]
        if local_name(graphic) == "pic" and self._may_have_logo:
            self._logo_area += area_of(child(drawing[0], "extent"))
            is_understood = self._logo_area <= MAX_LOGO_SHARE * PAGE_AREA_EMU
        else:
            is_floating = local_name(drawing[0]) == "anchor"
            self._panels += is_floating and child(graphic, "txbx") is None
            is_shape = local_name(graphic) == "wsp" and is_plain_shape(child(graphic, "spPr"))
            is_understood = is_shape and self._panels <= MAX_WORDLESS_SHAPES
        if not is_understood:
            raise NeedsProvider(PageReason.PICTURE)


def _check_vml(element: Element) -> None:
    """Check a drawing in the older format, in which Word still writes rules and watermarks."""
    name = local_name(element)
    if name == "txbxContent":
        return
    is_other_shape = name == "shape" and element.get("type", "").lower() != _VML_TEXT_BOX
    has_picture = name == "fill" and attribute(element, "id")
    has_arrow = any(element.get(end, "none") != "none" for end in ("startarrow", "endarrow"))
    if name not in _PLAIN_VML or is_other_shape or has_picture or has_arrow:
        raise NeedsProvider(PageReason.PICTURE)
    for inner in element:
        _check_vml(inner)
