"""Measure a grey picture of a page, and prepare it for OCR: even, level and with letters of a good size."""

import math
import re
from bisect import bisect_left
from collections.abc import Sequence
from itertools import pairwise
from statistics import median
from typing import Final

from PIL import Image, ImageChops, ImageFilter, ImageMath, ImageStat

from parsegate_local.pdf.geometry import Box

WHITE: Final = 255
_MAX_SHORT_EDGE_PX: Final = 3500
"""An A3 page at 300 dots per inch. More detail costs time, and reads no better."""
_MAX_WIDTH_PX: Final = 32_000
"""Tesseract refuses more than 32,767. A picture that is higher is read in strips."""
_MAX_PIXELS: Final = 50_000_000
"""A few copies of a grey picture of this size fit the sandbox's memory."""

_PAPER_MAP_PX: Final = 200
"""The paper's brightness is mapped on a square grid with about this many cells across the page."""
_PAPER_WINDOW_CELLS: Final = 5
"""What is dark over this many cells, half a centimetre of A4, is a shadow and no stroke of a letter."""
_MIN_PAPER_CELL_PX: Final = 4
"""In a small cutting, a stroke is wide compared with the picture."""
_MIN_PAPER_LEVEL: Final = 24
"""Brightening anything darker would only turn the camera's noise into ink."""
_BAND_PX: Final = 512
"""Rows that are divided at once, which takes twelve bytes for each pixel."""
_SHADE_RATIO: Final = 0.8
"""Paper that is this much darker than the brightest may fall below Tesseract's one threshold for the page."""
_MIN_SHADED_SHARE: Final = 0.02
_MIN_INK_CONTRAST: Final = 24
"""Grey levels. Fainter marks are noise, or show through from the back."""
_TILT_PICTURE_PX: Final = 800
"""The longest short edge on which the tilt is measured. At half of this, the lines of small print are still apart."""
_TILT_COLUMNS: Final = 64
"""Shifting this many columns up or down stands in for turning the picture, which takes ten times as long."""
_MAX_TILT_DEGREES: Final = 45
_MIN_TILT_DEGREES: Final = 0.25
"""Less does not move a line's end into the next row, and turning a picture blurs it."""
_MIN_TILT_GAIN: Final = 1.15
"""One word or a drawing looks slightly more level at some angle by chance."""
_PLAIN_CONTRAST_RATIO: Final = 3
"""Chinese characters and the cells of a table line up both ways, so a smaller difference shows no direction."""
_TEXT_COLUMNS: Final = 16
"""Text is looked for in this many columns, so that lines side by side need not be level."""
_MAX_LINE_UNEVENNESS: Final = 0.3
"""The share of a line's height that its ascenders take, or its descenders."""
_MIN_TEXT_HEIGHT_PX: Final = 5
"""Anything lower is a rule or dust."""
INKED_ROWS: Final = re.compile(rb"[^\x00-\x04]{%d,}" % _MIN_TEXT_HEIGHT_PX)
"""Consecutive rows of a column in which at least 2% of the pixels are ink."""


def fitting_scale(width: float, height: float) -> float:
    """Return the largest factor by which a picture of this size can be scaled within the limits."""
    return min(
        _MAX_SHORT_EDGE_PX / min(width, height), _MAX_WIDTH_PX / width, math.sqrt(_MAX_PIXELS / (width * height))
    )


def scale_for_turning(picture: Image.Image, degrees: float) -> float:
    """Return the largest factor at which the sheet of a `turned` picture is not too large to hold or to read."""
    sine = abs(math.sin(math.radians(degrees)))
    cosine = abs(math.cos(math.radians(degrees)))
    width = picture.width * cosine + picture.height * sine
    height = picture.width * sine + picture.height * cosine
    return min(_MAX_WIDTH_PX / width, math.sqrt(_MAX_PIXELS / (width * height)))


def scaled(picture: Image.Image, factor: float) -> Image.Image:
    """Return the picture at `factor` times its size."""
    size = (max(round(picture.width * factor), 1), max(round(picture.height * factor), 1))
    return picture if size == picture.size else picture.resize(size, Image.Resampling.BICUBIC)


def turned(picture: Image.Image, degrees: float) -> Image.Image:
    """Turn a picture anticlockwise, on a sheet that is large enough for it."""
    if not degrees:
        return picture
    paper = ImageStat.Stat(picture).median[0]
    return picture.rotate(degrees, Image.Resampling.BICUBIC, expand=True, fillcolor=paper)


def cut(picture: Image.Image, box: Box) -> Image.Image:
    """Return the part of a picture in a box."""
    return picture.crop((box.left, box.top, box.right, box.bottom))


def stacked(parts: Sequence[Image.Image], margin: int) -> Image.Image:
    """Put pictures below each other on white paper, with a margin around each."""
    width = max(part.width for part in parts) + 2 * margin
    result = Image.new("L", (width, sum(part.height + margin for part in parts) + margin), WHITE)
    top = margin
    for part in parts:
        result.paste(part, (margin, top))
        top += part.height + margin
    return result


def dark_on_light(picture: Image.Image) -> Image.Image:
    """Invert a picture whose text is lighter than its background."""
    small = picture.reduce(_cell_px(picture) // 2)
    # The median is the background, since text covers less than half of its surroundings.
    background = small.reduce(4).filter(ImageFilter.MedianFilter(5)).resize(small.size, Image.Resampling.BILINEAR)
    lighter = ImageStat.Stat(ImageChops.subtract(small, background)).sum2[0]
    darker = ImageStat.Stat(ImageChops.subtract(background, small)).sum2[0]
    return ImageChops.invert(picture) if lighter > 2 * darker else picture


def paper_map(picture: Image.Image) -> Image.Image:
    """Return a small picture of the paper without its ink."""
    small = picture.reduce(_cell_px(picture))
    # Spreading the bright parts removes the ink. Shrinking them again puts a shadow's edge back in its place.
    closed = small.filter(ImageFilter.MaxFilter(_PAPER_WINDOW_CELLS)).filter(ImageFilter.MinFilter(_PAPER_WINDOW_CELLS))
    return closed.point(lambda level: max(level, _MIN_PAPER_LEVEL))


def _cell_px(picture: Image.Image) -> int:
    return max(min(picture.size) // _PAPER_MAP_PX, _MIN_PAPER_CELL_PX)


def is_uneven(paper: Image.Image) -> bool:
    """Whether a `paper_map` has a shadow, or another dark area."""
    counts = paper.histogram()
    brightest = max(level for level, count in enumerate(counts) if count)
    return sum(counts[: int(_SHADE_RATIO * brightest)]) > _MIN_SHADED_SHARE * sum(counts)


def evened(picture: Image.Image, paper: Image.Image) -> Image.Image:
    """Make the paper white everywhere, by dividing the picture by its `paper_map`."""
    cell = _cell_px(picture)
    result = Image.new("L", picture.size)
    for top in range(0, picture.height, _BAND_PX):
        band = picture.crop((0, top, picture.width, min(top + _BAND_PX, picture.height)))
        area = (0, top / cell, band.width / cell, (top + band.height) / cell)
        light = paper.resize(band.size, Image.Resampling.BILINEAR, area)
        ratio = ImageMath.lambda_eval(lambda of: of["band"] * WHITE / of["light"], band=band, light=light)
        result.paste(ratio.convert("L"), (0, top))
    return result


def ink_of(even: Image.Image) -> Image.Image:
    """Return a picture that is white where an `evened` one has ink, and black elsewhere."""
    smooth = even.filter(ImageFilter.BoxBlur(1))  # grain is no ink
    threshold = min(_otsu_threshold(smooth.histogram()), ImageStat.Stat(smooth).median[0] - _MIN_INK_CONTRAST)
    return smooth.point(lambda level: WHITE if level <= threshold else 0)


def _otsu_threshold(counts: list[int]) -> int:
    """Return the level that best divides a histogram in two (Otsu, 1979)."""
    total = sum(counts)
    total_sum = sum(level * count for level, count in enumerate(counts))
    dark = dark_sum = 0
    variances = []
    for level, count in enumerate(counts):
        dark += count
        dark_sum += level * count
        variances.append((total_sum * dark - dark_sum * total) ** 2 / max(dark * (total - dark), 1))
    return variances.index(max(variances))


def find_tilt(ink: Image.Image) -> tuple[float, bool]:
    """Return the degrees that make the text level or upright, and whether the ink plainly lies in rows."""
    left, top, right, bottom = ink.getbbox() or (0, 0, 1, 1)
    small = ink.crop((left, top, right, bottom)).reduce(math.ceil(min(right - left, bottom - top) / _TILT_PICTURE_PX))
    small = small.crop((0, 0, min(small.width, 2 * _TILT_PICTURE_PX), min(small.height, 2 * _TILT_PICTURE_PX)))
    across, across_contrast = _tilt_of_rows(small)
    down, down_contrast = _tilt_of_rows(small.transpose(Image.Transpose.ROTATE_90))
    tilt = down if down_contrast > across_contrast else across
    return (tilt if abs(tilt) >= _MIN_TILT_DEGREES else 0.0), across_contrast > _PLAIN_CONTRAST_RATIO * down_contrast


def _tilt_of_rows(ink: Image.Image) -> tuple[float, float]:
    """Return the angle at which rows of ink and of paper alternate most sharply, and that contrast."""
    columns = ink.resize((_TILT_COLUMNS, ink.height), Image.Resampling.BOX).convert("F")

    def contrast(degrees: float) -> float:
        drop = math.tan(math.radians(degrees)) * ink.width
        shear = (1, 0, 0, drop / _TILT_COLUMNS, 1, -max(drop, 0) - 1)
        size = (_TILT_COLUMNS, ink.height + math.ceil(abs(drop)) + 2)
        sheared = columns.transform(size, Image.Transform.AFFINE, shear)
        rows = memoryview(sheared.resize((1, size[1]), Image.Resampling.BOX).tobytes()).cast("f")
        return math.dist(rows[:-1], rows[1:]) ** 2 * ink.width

    rough = max(range(-_MAX_TILT_DEGREES, _MAX_TILT_DEGREES + 1), key=contrast)
    best = max((rough + tenths / 10 for tenths in range(-6, 7)), key=contrast)
    return (best if contrast(best) > _MIN_TILT_GAIN * contrast(0) else 0.0), contrast(best)


def text_pieces(ink: Image.Image) -> list[Box]:
    """Return the pieces of ink that seem to be parts of lines. Unlike those of a figure, they have level neighbours."""
    pixels = ink.resize((_TEXT_COLUMNS, ink.height), Image.Resampling.BOX).tobytes()
    width = ink.width / _TEXT_COLUMNS
    columns = [
        [
            Box(index * width, rows.start(), (index + 1) * width, rows.end())
            for rows in INKED_ROWS.finditer(pixels[index::_TEXT_COLUMNS])
        ]
        for index in range(_TEXT_COLUMNS)
    ]
    pieces = [piece for column, following in pairwise(columns) for piece in column if _is_continued(piece, following)]
    return of_usual_height(pieces, median([piece.height for piece in pieces] or [0]))


def of_usual_height(pieces: list[Box], usual: float) -> list[Box]:
    """Return the pieces of ink that may be text of the `usual` height, and are neither specks nor figures."""
    return [piece for piece in pieces if usual / 2 <= piece.height <= usual * 2]


def _is_continued(piece: Box, column: list[Box]) -> bool:
    index = bisect_left(column, piece.middle, key=lambda other: other.bottom)
    if index == len(column):
        return False
    slack = _MAX_LINE_UNEVENNESS * max(piece.height, column[index].height)
    return abs(piece.top - column[index].top) <= slack and abs(piece.bottom - column[index].bottom) <= slack


def cuts(picture: Image.Image, max_height: int) -> list[int]:
    """Return the rows at which to cut a picture into strips, from 0 to its height. They avoid lines of text."""
    rows = [0]
    while picture.height - rows[-1] > max_height:
        last = rows[-1] + max_height
        first = last - max_height // 4
        area = picture.crop((0, first, picture.width, last))
        edges = ImageChops.difference(area, ImageChops.offset(area, 1, 0)).convert("F")
        busyness = memoryview(edges.resize((1, area.height), Image.Resampling.BOX).tobytes()).cast("f")
        margin = _MIN_TEXT_HEIGHT_PX
        calmest = min(range(margin, area.height - margin), key=lambda row: sum(busyness[row - margin : row + margin]))
        rows.append(first + calmest)
    return [*rows, picture.height]
