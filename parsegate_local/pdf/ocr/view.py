"""A picture of a page as it is given to the engine."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from statistics import median
from typing import Final

from PIL import Image, ImageChops, ImageFilter, ImageStat

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ocr import picture as pictures
from parsegate_local.pdf.ocr.grids import find_grids, without_grids
from parsegate_local.pdf.ocr.reading import SURE_CONFIDENCE, Reading, ReadLine

_TEXT_HEIGHT_PX: Final = 32
"""Tesseract finds lines of this height most reliably. It drops whole lines of Chinese that are 25 pixels high."""
_MAX_TEXT_HEIGHT_PX: Final = 100
"""Tesseract takes much larger letters for figures."""
_MIN_ZOOM: Final = 1.1
"""Less is not worth the blur that scaling adds."""
_MAX_ZOOM: Final = 3.0
"""Text that needs more has lost its shapes, or is the grain of a photo."""
_SMOOTHING: Final = ImageFilter.GaussianBlur(1.3)
"""Removes grain, and leaves strokes at `_TEXT_HEIGHT_PX` whole."""
_SHARPENING: Final = ImageFilter.UnsharpMask(radius=3, percent=300, threshold=0)
"""Applied twice, this undoes much of a blur. It removes about half of the errors on a page that is out of focus."""
_MIN_SHARPNESS: Final = 0.25
"""The share of its contrast that a blur of two pixels takes from a picture. Sharp print loses 0.35 to 0.75."""
_MAX_GRAIN: Final = 5
"""Grey levels by which the usual paper is darker than its brightest specks. Clean paper has 0."""
_MAX_TILT_DEGREES: Final = 45
"""A picture that is turned further is on its side."""
_SAMPLE_LINE_HEIGHTS: Final = 30
"""The length of each line of a sample, as a multiple of its height: about ten words."""


@dataclass(frozen=True, slots=True)
class View:
    """A picture that is turned one way, and scaled for OCR.

    Args:
        even: with white paper.
        uneven: with its own shades, if those matter. Evening out spoils light text on a dark area.
        pieces: where it seems to have text.
        text_height: in pixels of the original.
        degrees: how far the original was turned, anticlockwise.
        has_rows_of_ink: ink and paper alternate much more sharply from top to bottom than from left to right.
        rules: those of its tables, which are erased from both pictures.
        cell_lines: the ink of each line of text between the rules.
    """

    even: Image.Image
    uneven: Image.Image | None
    pieces: list[Box]
    text_height: float
    degrees: float = 0.0
    is_on_its_side: bool = False
    has_rows_of_ink: bool = False
    rules: list[Box] = field(default_factory=list)
    cell_lines: list[Box] = field(default_factory=list)

    @property
    def is_upright(self) -> bool:
        """Whether the original was only levelled."""
        return abs(self.degrees) < _MAX_TILT_DEGREES

    def upside_down(self) -> View:
        """Return the view turned by 180 degrees."""
        width, height = self.even.size

        def turned(boxes: list[Box]) -> list[Box]:
            return [Box(width - box.right, height - box.bottom, width - box.left, height - box.top) for box in boxes]

        return replace(
            self,
            even=pictures.turned(self.even, 180),
            uneven=self.uneven and pictures.turned(self.uneven, 180),
            degrees=self.degrees + 180,
            pieces=turned(self.pieces),
            rules=turned(self.rules),
            cell_lines=turned(self.cell_lines),
        )

    def unsure_cell_lines(self, reading: Reading) -> list[Box]:
        """Return the lines in the cells of tables that `reading` lacks, or is unsure of."""
        return [line for line in self.cell_lines if reading.within([line]).confidence < SURE_CONFIDENCE]

    def only_tables(self) -> Image.Image:
        """Return the picture without what lies above, below or beside all of its tables."""
        box = around(self.rules)
        result = Image.new("L", self.even.size, pictures.WHITE)
        result.paste(pictures.cut(self.even, box), (round(box.left), round(box.top)))
        return result

    def unread_share(self, reading: Reading) -> float:
        """Return the share of the apparent text on which `reading` has no word."""
        unread = 0
        for piece in self.pieces:
            lines = (line for line in reading.lines if line.top <= piece.middle <= line.bottom)
            unread += not any(piece.shares_column(line) for line in lines)
        return unread / max(len(self.pieces), 1)

    def is_grainy(self) -> bool:
        return pictures.WHITE - ImageStat.Stat(self.even).median[0] > _MAX_GRAIN

    def is_blurred(self) -> bool:
        detail = ImageChops.difference(self.even, self.even.filter(ImageFilter.GaussianBlur(2)))
        return ImageStat.Stat(detail).rms[0] < _MIN_SHARPNESS * ImageStat.Stat(self.even).stddev[0]

    def retouched(self) -> Image.Image:
        """Return a version of the picture that may be read better: sharper if it is blurred, or else smoother."""
        if self.is_blurred():
            return self.even.filter(_SHARPENING).filter(_SHARPENING).filter(ImageFilter.GaussianBlur(1))
        return self.even.filter(_SMOOTHING)

    def sample(self, lines: Sequence[ReadLine]) -> Image.Image:
        """Return a small picture with the beginning of each line, one below the other."""
        cuttings = []
        for line in lines:
            right = min(line.right, line.left + _SAMPLE_LINE_HEIGHTS * line.height)
            cuttings.append(self.even.crop((line.left, line.top, right, line.bottom)))
        return pictures.stacked(cuttings, _TEXT_HEIGHT_PX // 2)


def views_of(original: Image.Image) -> Iterator[View]:
    """Yield a grey picture levelled, and then on its side."""
    original = pictures.dark_on_light(original)
    paper = pictures.paper_map(original)
    even = pictures.evened(original, paper)
    is_uneven = pictures.is_uneven(paper)
    tilt, has_rows_of_ink = pictures.find_tilt(pictures.ink_of(even))
    view = _view(even, original, tilt, is_uneven=is_uneven)
    yield replace(view, has_rows_of_ink=has_rows_of_ink)
    view = _view(even, original, tilt + 90, is_uneven=is_uneven)
    yield replace(view, is_on_its_side=True)


def _view(even: Image.Image, original: Image.Image, degrees: float, *, is_uneven: bool) -> View:
    shrink = min(pictures.scale_for_turning(even, degrees), 1)
    even = pictures.turned(pictures.scaled(even, shrink), degrees)
    original = pictures.turned(pictures.scaled(original, shrink), degrees)
    grids = find_grids(even, original)
    even = without_grids(even, original, grids)
    ink = pictures.ink_of(even)
    pieces = pictures.text_pieces(ink)
    cell_lines = [line for grid in grids for line in grid.cell_lines(ink)]
    text_height = median([piece.height for piece in pieces + cell_lines] or [_TEXT_HEIGHT_PX])
    zoom = _zoom(even, text_height)
    return View(
        pictures.scaled(even, zoom),
        pictures.scaled(without_grids(original, original, grids), zoom) if is_uneven else None,
        [scaled_box(piece, zoom) for piece in pieces],
        text_height,
        degrees,
        rules=[scaled_box(rule, zoom) for grid in grids for rule in grid.rules],
        cell_lines=[scaled_box(line, zoom) for line in pictures.of_usual_height(cell_lines, text_height)],
    )


def scaled_box(box: Box, factor: float) -> Box:
    """Return the place of a box in a picture of `factor` times the size."""
    return Box(box.left * factor, box.top * factor, box.right * factor, box.bottom * factor)


def _zoom(picture: Image.Image, text_height: float) -> float:
    if text_height > _MAX_TEXT_HEIGHT_PX:
        return max(_MAX_TEXT_HEIGHT_PX / text_height, 1 / _MAX_ZOOM)
    zoom = min(_TEXT_HEIGHT_PX / text_height, _MAX_ZOOM, pictures.fitting_scale(*picture.size))
    return zoom if zoom >= _MIN_ZOOM else 1.0
