"""Read a watermark that is drawn without a font, as Word and LibreOffice draw theirs.

This is no general OCR. It knows one straight line of separate Latin letters, and the usual words of watermarks.
A dictionary would not do: with two letters touching, "Draft" fits "oran".
"""

from __future__ import annotations

from collections.abc import Iterator
from math import cos, radians, sin
from statistics import median
from string import ascii_letters, digits
from typing import Final

from PIL import Image, ImageChops, ImageDraw

from parsegate_local.pdf.ink.picture import above, levels
from parsegate_local.pdf.ink.shapes import Shape, shape_of, shapes_of

_WORDS: Final = """
    approved archived asap business cancelled classified comment comments company confidential controlled copy
    discussion distribute distribution do document draft embargoed evaluation example execution expired final for
    information internal not obsolete official only original paid personal preliminary preview printed private
    privileged proof proposed proprietary public reference restricted review sample secret specimen strictly
    superseded template top unapproved unclassified uncontrolled unofficial urgent use version void when withdrawn
    entwurf intern kopie muster vertraulich brouillon confidentiel copie projet borrador confidencial copia bozza
""".split()  # noqa: SIM905 - shorter than a list
_LINE_PX: Final = 40
"""The height at which a line is read. Thin strokes stay whole, and its letters are quick to fill."""
_MIN_ASPECT: Final = 1.5
"""Width by height. Three letters are wider than this."""
_MAX_ASPECT: Final = 60.0
"""Width by height. Anything longer is a rule."""
_CAP_HEIGHT_EM: Final = 0.7
_MIN_LETTERS: Final = 4
"""Fewer shapes may spell a word by chance."""
_MAX_LETTERS: Final = 60
"""More shapes are a pattern or a paragraph."""
_MAX_DISTANCE: Final = 0.4
"""See `Shape.distance`. A watermark is often stretched, which adds to the distance between typefaces."""
_MAX_RIVAL_LEAD: Final = 0.15
"""How much better another character may fit than the one that is read. "I" and "l" differ by less."""
_FILLED: Final = 128


def read_lettering(ink: Image.Image) -> str:
    """Return the words that the light pixels of a grey picture spell, or nothing unless all of them are read."""
    line = _levelled(ink)
    letters = [] if line is None else _letters(line)
    return " ".join(next(_readings(letters), ()))


def _readings(letters: list[set[str]]) -> Iterator[list[str]]:
    """Yield each way to spell known words, given the characters that each shape may be."""
    if not letters:
        yield []
    for word in _WORDS:
        for spelling in (word.upper(), word.capitalize(), word):
            if len(word) <= len(letters) and all(map(set.__contains__, letters, spelling)):
                yield from ([spelling, *rest] for rest in _readings(letters[len(word) :]))


def _levelled(ink: Image.Image) -> Image.Image | None:
    """Return the ink in black and white, turned level and `_LINE_PX` high. None unless it is as long as a word."""
    strongest = levels(ink)[1]
    # A low level, so that a fainter second text is not overlooked.
    mask = above(ink, max(strongest // 4, 1))
    outline = list(_row_ends(mask))
    if not outline:
        return None
    angle = min(range(-89, 91), key=lambda degrees: _thickness(outline, degrees))
    turned = mask.rotate(-angle, Image.Resampling.BILINEAR, expand=True)
    line = turned.crop(above(turned, _FILLED).getbbox())
    aspect = line.width / line.height
    if not _MIN_ASPECT <= aspect <= _MAX_ASPECT:
        return None
    return above(line.resize((round(_LINE_PX * aspect), _LINE_PX), Image.Resampling.BILINEAR), _FILLED)


def _row_ends(mask: Image.Image) -> Iterator[tuple[int, int]]:
    pixels = mask.tobytes()
    for y in range(mask.height):
        row = pixels[y * mask.width : (y + 1) * mask.width]
        if (first := row.find(255)) >= 0:
            yield first, y
            yield row.rfind(255), y


def _thickness(points: list[tuple[int, int]], degrees: int) -> float:
    """Return how thick the points lie across a line that rises at this angle."""
    across = sin(radians(degrees))
    down = cos(radians(degrees))
    distances = [x * across + y * down for x, y in points]
    return max(distances) - min(distances)


def _letters(line: Image.Image) -> list[set[str]]:
    """Return the characters that each shape may be. The list is empty if there are too few shapes, or too many."""
    pieces = _pieces(line)
    if not _MIN_LETTERS <= len(pieces) <= _MAX_LETTERS:
        return []
    baseline_px = median((piece.getbbox() or (0, 0, 0, 0))[3] for piece in pieces)
    shapes = (shape_of(piece, em_px=baseline_px / _CAP_HEIGHT_EM, baseline_px=baseline_px) for piece in pieces)
    return [_fitting(shape) if shape else set() for shape in shapes]


def _fitting(shape: Shape) -> set[str]:
    distances = {text: min(map(shape.distance, shapes_of(text))) for text in ascii_letters + digits}
    limit = min(_MAX_DISTANCE, min(distances.values()) + _MAX_RIVAL_LEAD)
    return {text for text, distance in distances.items() if distance <= limit}


def _pieces(line: Image.Image) -> list[Image.Image]:
    """Return a picture of each connected shape, from left to right. A dot stays with the stem below it."""
    remaining = line.copy()
    pieces: list[Image.Image] = []
    last_right = 0
    while len(pieces) <= _MAX_LETTERS and (box := remaining.getbbox()):
        left = box[0]
        top = remaining.crop((left, 0, left + 1, line.height)).tobytes().index(255)
        before = remaining.copy()
        ImageDraw.floodfill(remaining, (left, top), 0)
        piece = ImageChops.difference(before, remaining)
        right = (piece.getbbox() or box)[2]
        if (left + right) / 2 < last_right:
            pieces[-1] = ImageChops.lighter(pieces[-1], piece)
        else:
            pieces.append(piece)
        last_right = max(last_right, right)
    return pieces
