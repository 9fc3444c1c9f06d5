"""Removes the text of a slide that nobody sees: that under a filled shape, and that in the colour behind it."""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing import is_opaque, own_fill, shape_fill
from parsegate_local.office.package import child, descendants, local_name
from parsegate_local.office.slides.layout import Box, Slide, has_text

_MIN_COVER_EMU: Final = 110_000
"""A shape that reaches less far into a text box is a rule, or covers little more than the box's inner margin."""
_EMU_PER_SIZE: Final = 127
"""Font sizes are in hundredths of a point."""
_PLACEHOLDER_SIZE: Final = 3200
_TEXT_BOX_SIZE: Final = 1800
"""The default sizes."""
_LINE_HEIGHT_EM: Final = 1.4
_CHARACTER_WIDTH_EM: Final = 0.55
"""Both are generous, so that no line is overlooked."""
_PLAIN_FILLS: Final = frozenset({"1", "1001"})
"""A theme's first fill and first background have one colour."""


def remove_invisible_text(slide: Slide, theme: Mapping[str, str]) -> None:
    """Remove text that is certainly invisible. That, and text that may be covered, gets a caveat."""
    shapes = descendants(slide.root, "sp", "graphicFrame", "pic")
    boxes = {shape: box for shape in shapes if (box := slide.box(shape))}
    covers = [shape for shape in boxes if local_name(shape) == "sp" and is_opaque(shape)]
    is_animated = bool(descendants(slide.root, "spTgt"))  # a cover may then come and go
    colours = _Colours(slide, theme)
    for shape, box in boxes.items():
        covers = [cover for cover in covers if cover is not shape]  # those that are drawn later remain
        if not has_text(shape):
            continue
        filled = _filled_part(slide, shape, box)
        over = [cover for cover in covers if boxes[cover].overlap(filled) >= _MIN_COVER_EMU]
        if not is_animated and any(_is_rectangle(cover) and boxes[cover].contains(box) for cover in over):
            _remove(descendants(shape, "r", "fld"))
        elif over:
            note_caveat(Caveat.COVERED_TEXT, "The result has text that a shape may cover, wholly or in part.")
        for holder in descendants(shape, "tc") or [shape]:
            _remove(colours.invisible_runs(holder, box))


def _remove(runs: list[Element]) -> None:
    for text in (text for run in runs if has_text(run) for text in descendants(run, "t")):
        text.text = " "
        note_caveat(Caveat.HIDDEN_TEXT, "Text that a shape covers, or that has the colour behind it, was left out.")


def _is_rectangle(shape: Element) -> bool:
    outline = child(shape, "spPr", "prstGeom")
    frame = child(shape, "spPr", "xfrm")
    is_turned = frame is not None and frame.get("rot", "0") != "0"
    return outline is not None and outline.get("prst") in {"rect", "roundRect"} and not is_turned


def _filled_part(slide: Slide, shape: Element, box: Box) -> Box:
    """Estimate the part of a box that its text fills. A placeholder is often much higher than its text."""
    bodies = [body for found in slide.with_patterns(shape) for body in descendants(found, "bodyPr")]
    anchor = next(filter(None, (body.get("anchor") for body in bodies)), "t")
    if local_name(shape) != "sp" or anchor != "t":
        return box
    sizes = [int(size) for run in descendants(shape, "rPr") if (size := run.get("sz", "")).isdecimal()]
    em = _EMU_PER_SIZE * max([*sizes, _PLACEHOLDER_SIZE if box.is_placeholder else _TEXT_BOX_SIZE])
    columns = max(1.0, (box.right - box.left) / (_CHARACTER_WIDTH_EM * em))
    lines = len(descendants(shape, "br"))
    for paragraph in descendants(shape, "p"):
        lines += max(1, math.ceil(sum(len(text.text or "") for text in descendants(paragraph, "t")) / columns))
    return replace(box, bottom=min(box.bottom, box.top + lines * _LINE_HEIGHT_EM * em))


class _Colours:
    """Compares the colour that a run of text states with the one behind it."""

    def __init__(self, slide: Slide, theme: Mapping[str, str]) -> None:
        self._slide = slide
        self._theme = theme

    def invisible_runs(self, holder: Element, box: Box) -> list[Element]:
        """Return the runs of a shape or cell that have the colour of their background."""
        runs = {run: self._colour(own_fill(child(run, "rPr"))) for run in descendants(holder, "r", "fld")}
        if not any(runs.values()) or descendants(holder, "highlight", "outerShdw", "glow", "hlinkClick"):
            return []
        if local_name(holder) == "tc":  # without a fill of its own, the table's style decides
            fills = [own_fill(child(holder, "tcPr"))]
        else:
            fills = [fill for fill in map(shape_fill, self._slide.with_patterns(holder)) if fill is not None]
        behind = self._colour(fills[0]) if fills else self._background()
        hidden = [run for run, colour in runs.items() if behind and colour == behind]
        if hidden and not fills and self._meets_graphic(holder, box):
            return []
        return [run for run in hidden if child(run, "rPr", "ln", "solidFill") is None]

    def _meets_graphic(self, holder: Element, box: Box) -> bool:
        """Whether anything but the background may be behind a shape."""
        others = (shape for _, shape in self._slide.shown_shapes() if shape is not holder)
        graphics = (shape for shape in others if local_name(shape) != "sp" or shape_fill(shape) is not None)
        return any(place and place.overlap(box) > 0 for place in map(self._slide.box, graphics))

    def _background(self) -> str:
        background = self._slide.background()
        if background is None:
            return "FFFFFF"
        reference = child(background, "bgRef")
        return self._colour(own_fill(child(background, "bgPr")) if reference is None else reference)

    def _colour(self, fill: Element | None) -> str:
        """Return the one colour of a fill, or an empty string if it has several or modifies a colour."""
        if fill is None or (local_name(fill) != "solidFill" and fill.get("idx") not in _PLAIN_FILLS):
            return ""
        if len(fill) != 1 or len(fill[0]):
            return ""
        value = fill[0].get("lastClr", fill[0].get("val", ""))
        if local_name(fill[0]) != "schemeClr":
            return {"white": "FFFFFF", "black": "000000"}.get(value, value.upper())
        roots = self._slide.layers.values()
        mappings = (found.attrib for root in roots for found in descendants(root, "overrideClrMapping", "clrMap"))
        mapping: Mapping[str, str] = next(mappings, {})
        return self._theme.get(mapping.get(value, value), "")
