"""Read a watermark or a stamp that is drawn without a font, as Word and LibreOffice draw their watermarks.

This is no general OCR. It knows one straight line of Latin letters, and the usual words of watermarks.
A dictionary would not do: with two letters touching, "Draft" fits "oran".
"""

from collections.abc import Iterator, Sequence
from math import cos, radians, sin
from statistics import median
from string import ascii_letters, digits
from typing import Final

from PIL import Image, ImageChops, ImageDraw

from parsegate_local.pdf.ink.picture import above, levels
from parsegate_local.pdf.ink.shapes import shape_of, shapes_of

_WORDS: Final = """
    approved archived asap business cancelled classified comment comments company confidential controlled copy
    discussion distribute distribution do document draft embargoed evaluation example execution expired final for
    information internal not obsolete official only original paid personal preliminary preview printed private
    privileged proof proposed proprietary public reference restricted review sample secret specimen strictly
    superseded template top unapproved unclassified uncontrolled unofficial urgent use version void when withdrawn
    received rejected revoked invalid duplicate overdue unpaid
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
_MIN_LETTER_SHARE: Final = 0.75
"""Of the shapes in a line of text. The others are punctuation, or letters that touch."""
_MAX_BASELINE_SHIFT_PX: Final = 3
"""Round letters reach a little below the baseline."""
_FILLED: Final = 128

_Letters = list[set[str]]
"""For each letter, the characters that it may be."""


def read_lettering(ink: Image.Image) -> str:
    """Return the words that the light pixels of a grey picture spell, or nothing unless all of them are read."""
    pieces = _pieces_of(ink)
    if not pieces:
        return ""
    baseline_px = _baseline_px(pieces)
    whole = [[_fitting(piece, baseline_px)] for piece in pieces]
    words = next(_readings([[letters] for letters in whole]), None)
    if words is None:
        # Kerned letters may touch, as in the "RA" of Word's own DRAFT.
        halves = [[_fitting(half, baseline_px) for half in _halves(piece)] for piece in pieces]
        words = next(_readings(list(zip(whole, halves, strict=True))), [])
    return " ".join(words)


def is_lettering(ink: Image.Image) -> bool:
    """Whether the light pixels of a grey picture are one line of letters or digits, whatever they spell."""
    pieces = _pieces_of(ink)
    if not pieces:
        return False
    baseline_px = _baseline_px(pieces)
    standing = (piece for piece in pieces if abs(_bottom_px(piece) - baseline_px) <= _MAX_BASELINE_SHIFT_PX)
    letters = [fitting for piece in standing if (fitting := _fitting(piece, baseline_px))]
    # A row of like shapes is an ornament.
    return len(letters) >= _MIN_LETTER_SHARE * len(pieces) and not set.intersection(*letters)


def _readings(pieces: Sequence[Sequence[_Letters]]) -> Iterator[list[str]]:
    """Yield each way to spell known words, given the ways in which each shape may be divided into letters."""
    if not pieces:
        yield []
    for word in _WORDS:
        for spelling in (word.upper(), word.capitalize(), word):
            for count in _counts_that_spell(spelling, pieces):
                yield from ([spelling, *rest] for rest in _readings(pieces[count:]))


def _counts_that_spell(text: str, pieces: Sequence[Sequence[_Letters]]) -> Iterator[int]:
    """Yield each number of shapes, from the first, that can spell a text."""
    if not text:
        yield 0
    elif pieces:
        for letters in pieces[0]:
            if len(letters) <= len(text) and all(map(set.__contains__, letters, text, strict=False)):
                yield from (1 + count for count in _counts_that_spell(text[len(letters) :], pieces[1:]))


def level_line(ink: Image.Image) -> Image.Image | None:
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


def _pieces_of(ink: Image.Image) -> list[Image.Image]:
    """Return a picture of each shape in a line. The list is empty if there are too few shapes, or too many."""
    line = level_line(ink)
    pieces = [] if line is None else _pieces(line)
    return pieces if _MIN_LETTERS <= len(pieces) <= _MAX_LETTERS else []


def _baseline_px(pieces: list[Image.Image]) -> float:
    return median(map(_bottom_px, pieces))


def _bottom_px(piece: Image.Image) -> int:
    return (piece.getbbox() or (0, 0, 0, 0))[3]


def _halves(piece: Image.Image) -> list[Image.Image]:
    """Cut a shape where its middle third has the least ink."""
    left, _, right, _ = piece.getbbox() or (0, 0, 0, 0)
    third = (right - left) // 3
    ink = piece.resize((piece.width, 1), Image.Resampling.BOX).tobytes()
    cut = min(range(left + third, right - third), key=lambda x: (ink[x], abs(2 * x - left - right)))
    return [piece.crop((left, 0, cut, piece.height)), piece.crop((cut, 0, right, piece.height))]


def _fitting(piece: Image.Image, baseline_px: float) -> set[str]:
    """Return the characters that a shape may be."""
    shape = shape_of(piece, em_px=baseline_px / _CAP_HEIGHT_EM, baseline_px=baseline_px) if piece.width else None
    if shape is None:
        return set()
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
