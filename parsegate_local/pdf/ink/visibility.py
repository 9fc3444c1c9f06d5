"""Keep the glyphs that a reader can see, and mark those that are struck out.

No rule asks how text was hidden. A glyph that leaves no trace in the picture is hidden, whether by a box, its colour,
a clipping path or a layer.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from itertools import groupby, pairwise
from typing import Final

from PIL import Image, ImageChops

from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.picture import MIN_CONTRAST, PagePicture, above, contrast, levels

COVERED: Final = "\u2588"
"""Stands for text under a dark box, so that a redacted sentence does not read as a whole one."""
_MAX_HIDDEN_CONTRAST: Final = 8
"""In grey levels. Text that changes the picture no more than this cannot be read."""
_MAX_COVER_LEVEL: Final = 70
"""Of 256 grey levels. A box this dark is a redaction, and a lighter one merely hides the text."""
_MAX_HIDDEN_SHARE: Final = 0.3
"""If more of the text is hidden, the picture itself may be wrong."""
_MAX_RUN_GAP_EM: Final = 0.7
"""Wider than a word space, so that most lines are one run, and narrower than a gutter."""
_MAX_STRIKE_EM: Final = 0.3
"""A thicker stroke through a word is a bar that hides it."""
_MIN_LEGIBLE_PT: Final = 3.0
"""Smaller type cannot be read in print, so it may be meant to be hidden."""
_MIN_VISIBLE_PT: Final = 1.0
"""Smaller type is only a speck."""
_MAX_HAIRLINE_PX: Final = 2.0
"""PDFium moves a glyph to the nearest pixel, so all the ink of a thinner one may lie beside its box."""
_BLEED_EM: Final = 0.1
"""A glyph this close to its neighbour may take its ink from that one."""
_BASELINE_TOLERANCE_EM: Final = 0.05
"""Programs round the places of glyphs on one baseline by less than this."""
_STRIP_TOP_EM: Final = 0.38
_STRIP_BOTTOM_EM: Final = 0.15
"""Above the baseline. Every letter and digit has ink between these heights."""
_CORE_TOP_EM: Final = 0.6
_CORE_BOTTOM_EM: Final = 0.08
"""Above the baseline. An underline lies lower, and the rule of a table's cell higher."""
_MIN_HEIGHT_PX: Final = 0.1
"""A flatter box belongs to a character without ink."""
_MAX_INSET_SHARE: Final = 0.125
"""Of a glyph's width. Leaving out more of each edge could leave out the stem of a narrow letter."""
_MIN_FILLED_SHARE: Final = 0.6
"""Of a box's rows and of its columns. The ink of a neighbour reaches fewer."""
_MIN_OVERLAP_DOWN: Final = 0.6
_MIN_OVERLAP_ACROSS: Final = 0.7
"""As shares of the smaller text's height. Tight lines and kerned neighbours overlap less."""
_INK_MARGIN_PX: Final = 2
_INK_MARGIN_SHARE: Final = 0.2
"""Ink reaches beyond a run's box by rounding, and by a share of its height if the font is replaced or outlined."""
_SIDE_MARGIN_EM: Final = 0.03
"""To the left and right, only the pen of an outlined font is allowed for, since a dash is just 0.25 em long."""
_MIN_SIGN_GAP_EM: Final = 0.45
"""A space and a hyphen or a full stop are wider together."""
_MAX_SINGLE_SIGNS: Final = 8
"""More signs in a line, as in a row of dots, are quicker to look at together."""
_TYPED_STROKES: Final = frozenset("-–—=/")
_MAX_COMPARED_RUNS: Final = 200
"""Bounds the work on a page where everything overlaps."""
_LAST_LATIN: Final = "\u00ff"
"""PDFium's own fonts can stand in for the characters up to this one."""


class _Sight(Enum):
    VISIBLE = auto()
    UNCLEAR = auto()
    HIDDEN = auto()
    COVERED = auto()
    ON_PICTURE = auto()
    """It leaves no trace, but something else is drawn in its place."""
    OBSCURED = auto()
    """It leaves no trace among rules or patterns, which cannot be a picture of it."""
    UNDRAWABLE = auto()
    """Its font is neither embedded nor installed."""


@dataclass(slots=True)
class VisibleText:
    """The glyphs of a page that belong in its result.

    Args:
        is_ocr_layer: the glyphs are not printed themselves, but describe a picture.
    """

    glyphs: list[Glyph] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)
    is_ocr_layer: bool = False


def visible_text(glyphs: list[Glyph], page: Box, picture: PagePicture, artwork: list[Box]) -> VisibleText:
    """Compare each glyph with the picture. Unprinted text counts as an OCR layer only where it lies on `artwork`."""
    result = VisibleText()
    runs = list(_runs(glyphs))
    boxes = [around(run) for run in runs]
    if not all(map(page.contains, boxes)):
        if any(page.holds(run[0]) != page.holds(run[-1]) for run in runs):
            result.doubts.add(Doubt.UNCLEAR_TEXT)
        glyphs = [glyph for glyph in glyphs if page.holds(glyph)]
        runs = list(_runs(glyphs))
        boxes = [around(run) for run in runs]
    sights = _look_at_runs(runs, picture, picture.text_ink)
    if any(_may_differ_in_hue(glyph, picture) for glyph in sights):
        picture.add_colour()
        sights = _look_at_runs(runs, picture, picture.text_ink)
    _look_at_overprinted(runs, boxes, sights, picture, result.doubts)
    if _has_other_text_ink(runs, boxes, picture):
        result.doubts.add(Doubt.WRONG_CHARACTERS)
    for run, box in zip(runs, boxes, strict=True):
        unprinted = [glyph for glyph in run if glyph in sights and sights[glyph] is _Sight.ON_PICTURE]
        if unprinted and not _is_on_artwork(box, run[0].style.size, artwork):
            sights.update(dict.fromkeys(unprinted, _Sight.OBSCURED))

    on_picture = [glyph for glyph, sight in sights.items() if sight is _Sight.ON_PICTURE]
    result.is_ocr_layer = 2 * len(on_picture) > len(glyphs)
    hidden = sum(sight is _Sight.HIDDEN and glyph.text.isalnum() for glyph, sight in sights.items())
    if hidden > _MAX_HIDDEN_SHARE * len(glyphs) or _has_half_hidden_word(runs, sights):
        result.doubts.add(Doubt.UNCLEAR_TEXT)
    if not sights:
        result.glyphs = glyphs
        return result
    for sight, group in groupby(glyphs, key=sights.get):
        _keep(list(group), sight or _Sight.VISIBLE, result)
    return result


def _is_on_artwork(box: Box, size: float, artwork: list[Box]) -> bool:
    return any(map(box.grown(size).overlaps, artwork))


def _has_half_hidden_word(runs: list[list[Glyph]], sights: dict[Glyph, _Sight]) -> bool:
    """Whether a shape leaves no trace, although it stands against one that does."""
    hidden = {glyph for glyph, sight in sights.items() if sight is _Sight.HIDDEN}
    if not hidden:
        return False
    neighbours = (pair for run in runs for pair in pairwise(run) if not pair[1].follows_space)
    return any(
        one in hidden and other not in sights
        for first, second in neighbours
        for one, other in ((first, second), (second, first))
    )


def _keep(glyphs: list[Glyph], sight: _Sight, result: VisibleText) -> None:
    match sight:
        case _Sight.VISIBLE:
            result.glyphs += glyphs
        case _Sight.UNCLEAR if all(glyph.text in "._" for glyph in glyphs):
            result.glyphs += glyphs  # the edge of a line of dots, or an underscore on an underline
        case _Sight.UNCLEAR:
            result.glyphs += glyphs
            result.doubts.add(Doubt.UNCLEAR_TEXT)
        case _Sight.UNDRAWABLE:
            result.glyphs += glyphs
            result.doubts.add(Doubt.WRONG_CHARACTERS)
        case _Sight.COVERED:
            result.glyphs += map(_cover, _runs(glyphs))
        case _Sight.ON_PICTURE if result.is_ocr_layer or glyphs[0].style.is_invisible:
            result.glyphs += glyphs
            result.doubts.add(Doubt.OCR_LAYER)
        case _Sight.ON_PICTURE | _Sight.OBSCURED:
            result.doubts.add(Doubt.UNCLEAR_TEXT)


def _cover(run: list[Glyph]) -> Glyph:
    """The placeholder for a run of covered text.

    Its length is fixed, because that of the hidden text is a secret too.
    """
    box = around(run)
    return replace(run[0], text=3 * COVERED, top=box.top, bottom=box.bottom, right=box.right, end=run[-1].end)


def _runs(glyphs: list[Glyph]) -> Iterator[list[Glyph]]:
    """Yield glyphs that follow each other closely on one baseline, in one style."""
    start = 0
    for index, (last, glyph) in enumerate(pairwise(glyphs), 1):
        style = glyph.style
        is_level = (
            glyph.baseline == last.baseline or abs(glyph.baseline - last.baseline) < _BASELINE_TOLERANCE_EM * style.size
        )
        is_next = last.start <= glyph.start < last.end + _MAX_RUN_GAP_EM * style.size
        if not (is_level and is_next and style is last.style):
            yield glyphs[start:index]
            start = index
    if glyphs:
        yield glyphs[start:]


def _may_differ_in_hue(glyph: Glyph, picture: PagePicture) -> bool:
    """Whether a glyph without contrast may still show by its colour.

    Only white is as light as white, and only black as dark as black.
    """
    darkest, lightest = levels(picture.crop(picture.backdrop, glyph))
    is_tinted = darkest > _MAX_HIDDEN_CONTRAST and lightest < 255 - _MAX_HIDDEN_CONTRAST
    return is_tinted and not glyph.style.is_invisible


def _look_at_runs(runs: list[list[Glyph]], picture: PagePicture, ink: Image.Image) -> dict[Glyph, _Sight]:
    return {glyph: sight for run in runs for glyph, sight in _look_at_run(run, picture, ink).items()}


def _look_at_run(run: list[Glyph], picture: PagePicture, ink: Image.Image) -> dict[Glyph, _Sight]:
    """Return the glyphs that are not plainly visible. Most are settled by one strip of pixels through their line."""
    first = run[0]
    size = first.style.size
    if size < _MIN_VISIBLE_PT and not first.style.is_invisible and around(run).height < _MIN_VISIBLE_PT:
        return dict.fromkeys(run, _Sight.HIDDEN)
    if first.style.angle or not picture.is_plain(_core(first, first.left, run[-1].right)):
        suspects = run
    else:
        suspects = _without_ink(run, picture, ink)
    sights = {glyph: _look_at_glyph(glyph, picture, ink) for glyph in suspects}
    if size < _MIN_LEGIBLE_PT:
        sights = dict.fromkeys(run, _Sight.UNCLEAR) | sights
    return {glyph: sight for glyph, sight in sights.items() if sight is not _Sight.VISIBLE}


def _without_ink(run: list[Glyph], picture: PagePicture, ink: Image.Image) -> list[Glyph]:
    """Look through the middle of the letters, and then through the whole line for punctuation above or below it."""
    baseline = run[0].baseline
    size = run[0].style.size
    middle = Box(run[0].left, baseline - _STRIP_TOP_EM * size, run[-1].right, baseline - _STRIP_BOTTOM_EM * size)
    suspects = picture.not_inked(ink, middle, run)
    signs = [glyph for glyph in suspects if not glyph.text.isalnum()]
    if not signs:
        return suspects
    letters = [glyph for glyph in suspects if glyph.text.isalnum()]
    if len(signs) > _MAX_SINGLE_SIGNS:
        return letters + picture.not_inked(ink, around(signs), signs)
    return letters + [sign for sign in signs if not picture.is_inked(ink, sign)]


def _core(glyph: Glyph, left: float, right: float) -> Box:
    """The part of a line that neither an underline nor a rule above it reaches."""
    size = glyph.style.size
    return Box(left, glyph.baseline - _CORE_TOP_EM * size, right, glyph.baseline - _CORE_BOTTOM_EM * size)


def _look_at_glyph(glyph: Glyph, picture: PagePicture, ink: Image.Image) -> _Sight:
    """Judge whether a glyph is visible, and set its `is_struck`."""
    if glyph.width <= 0 or glyph.height * picture.scale < _MIN_HEIGHT_PX:
        return _Sight.HIDDEN if _can_be_drawn(glyph) else _Sight.UNDRAWABLE
    inset = min(_MAX_INSET_SHARE * glyph.width, 1 / picture.scale)  # a neighbour's ink may reach the edge
    if glyph.width * picture.scale < _MAX_HAIRLINE_PX:
        inset = -1 / picture.scale
    inner = Box(glyph.left + inset, glyph.top, glyph.right - inset, glyph.bottom)
    core = inner if glyph.style.angle else _core(glyph, inner.left, inner.right)
    backdrop = picture.crop(picture.backdrop, core)
    is_plain = contrast(backdrop) < MIN_CONTRAST
    if not is_plain and not glyph.style.is_invisible and _is_strike(backdrop, glyph.style.size * picture.scale):
        glyph.is_struck = True
    # The tips of tall letters may show above and below a box that hides a word.
    if glyph.text.isalnum() and glyph.top < core.middle < glyph.bottom:
        inner = core
    elif glyph.height * picture.scale < _MAX_HAIRLINE_PX:
        inner = Box(inner.left, inner.top - 1 / picture.scale, inner.right, inner.bottom + 1 / picture.scale)
    strength = levels(picture.crop(ink, inner))[1]
    if strength > _MAX_HIDDEN_CONTRAST:
        if strength < MIN_CONTRAST:
            strength = levels(picture.crop(ink, glyph))[1]
        return _Sight.VISIBLE if strength >= MIN_CONTRAST and (is_plain or glyph.is_struck) else _Sight.UNCLEAR
    if glyph.is_struck and not glyph.text.isalnum():
        return _Sight.VISIBLE  # a dash disappears in the stroke
    if is_plain and _fills_its_box(glyph, picture, ink):
        return _Sight.VISIBLE  # all the ink of an "L" is at its edges
    return _explain_absence(glyph, picture, backdrop)


def _fills_its_box(glyph: Glyph, picture: PagePicture, ink: Image.Image) -> bool:
    pixels = above(picture.crop(ink, glyph), MIN_CONTRAST)
    columns, rows = pixels.getprojection()
    return min(sum(columns) / len(columns), sum(rows) / len(rows)) > _MIN_FILLED_SHARE


def _explain_absence(glyph: Glyph, picture: PagePicture, backdrop: Image.Image) -> _Sight:
    glyph.is_struck = False
    is_dark = levels(backdrop)[1] <= min(_MAX_COVER_LEVEL, picture.paper_level - MIN_CONTRAST)
    if is_dark and picture.is_plain(_core(glyph, glyph.left, glyph.right)):
        return _Sight.COVERED
    # An OCR program places its letters only roughly.
    reach = glyph.style.size if glyph.style.is_invisible else 0
    if not picture.is_plain(_core(glyph, glyph.left - reach, glyph.right + reach)):
        return _Sight.ON_PICTURE
    return _Sight.HIDDEN if _can_be_drawn(glyph) else _Sight.UNDRAWABLE


def _can_be_drawn(glyph: Glyph) -> bool:
    is_printed = glyph.text.isprintable() and not glyph.style.is_invisible
    return glyph.style.font.is_embedded or glyph.text <= _LAST_LATIN or not is_printed


def _is_strike(backdrop: Image.Image, em_px: float) -> bool:
    """Whether a level stroke crosses the whole picture, with the same background above and below it."""
    paper = Image.new("L", backdrop.size, backdrop.getpixel((0, 0)))
    stroke = above(ImageChops.difference(backdrop, paper), MIN_CONTRAST).getbbox()
    if stroke is None:
        return False
    left, top, right, bottom = stroke
    is_across = left == 0 and right == backdrop.width
    return is_across and top > 0 and bottom < backdrop.height and bottom - top <= _MAX_STRIKE_EM * em_px + 1


def _look_at_overprinted(
    runs: list[list[Glyph]], boxes: list[Box], sights: dict[Glyph, _Sight], picture: PagePicture, doubts: set[Doubt]
) -> None:
    """Judge overlapping texts, by drawing the page without each of them.

    Otherwise the ink of one would vouch for the other.
    """
    pairs = list(_overlapping(runs, boxes))
    sides = [[runs[index] for index in set(side)] for side in zip(*pairs, strict=True)]
    intruders = [[glyph] for side in sides for run in side for glyph in _intruders(run)]
    for chosen in filter(None, [*sides, intruders]):
        ink = picture.ink_of({glyph.source for run in chosen for glyph in run})
        sights.update(_look_at_runs(chosen, picture, ink))
    for pair in pairs:
        shown = [[glyph for glyph in runs[index] if glyph not in sights] for index in pair]
        if all(shown) and _overlap(around(shown[0]), around(shown[1])):
            doubts.add(Doubt.UNCLEAR_TEXT)


def _intruders(run: list[Glyph]) -> Iterator[Glyph]:
    """Yield the glyphs that may be the end of the other text: they are drawn separately, and touch their neighbour."""
    for last, glyph in pairwise(run):
        if glyph.source != last.source and glyph.left < last.right + _BLEED_EM * glyph.style.size:
            yield glyph


def _is_word_or_stroke(run: list[Glyph]) -> bool:
    """A typewriter strikes words out with a row of dashes."""
    if any(glyph.text.isalnum() for glyph in run):
        return True
    return len(run) > 1 and all(glyph.text in _TYPED_STROKES for glyph in run)


def _overlapping(runs: list[list[Glyph]], boxes: list[Box]) -> Iterator[tuple[int, int]]:
    """Yield the indexes of runs that are printed over each other, the earlier one first. Accents do not count."""
    worded = [index for index, run in enumerate(runs) if _is_word_or_stroke(run)]
    worded.sort(key=lambda index: boxes[index].top)
    for position, index in enumerate(worded):
        box = boxes[index]
        for other in worded[position + 1 : position + _MAX_COMPARED_RUNS]:
            if boxes[other].top >= box.bottom:
                break
            if box.shares_column(boxes[other]) and _overlap(box, boxes[other]):
                yield min(index, other), max(index, other)


def _overlap(first: Box, second: Box) -> bool:
    across = min(first.right, second.right) - max(first.left, second.left)
    down = min(first.bottom, second.bottom) - max(first.top, second.top)
    height = min(first.height, second.height)
    return down > _MIN_OVERLAP_DOWN * height and across > _MIN_OVERLAP_ACROSS * min(height, first.width, second.width)


def _has_other_text_ink(runs: list[list[Glyph]], boxes: list[Box], picture: PagePicture) -> bool:
    """Whether a font prints something for which PDFium lists no character.

    That includes a sign that its font calls a space, after a real space: PDFium lists only the first of the two.
    """
    remaining = picture.text_ink.copy()
    for run, box in zip(runs, boxes, strict=True):
        left, top, right, bottom = picture.pixels(box)
        margin = _INK_MARGIN_PX + int(_INK_MARGIN_SHARE * min(right - left, bottom - top))
        side = _INK_MARGIN_PX + int(_SIDE_MARGIN_EM * run[0].style.size * picture.scale)
        for piece in _between_wide_gaps(run, box):
            left, _, right, _ = picture.pixels(piece)
            remaining.paste(0, (left - side, top - margin, right + side, bottom + margin))
    return remaining.getbbox() is not None


def _between_wide_gaps(run: list[Glyph], box: Box) -> Iterator[Box]:
    """Divide a run at each gap that has room for a space and a sign.

    Each piece covers the room of its glyphs too, because a substituted font is drawn as wide as that.
    """
    min_gap = _MIN_SIGN_GAP_EM * run[0].style.size
    left = min(box.left, run[0].start)
    for last, glyph in pairwise(run):
        if glyph.follows_space and glyph.left - last.right > min_gap:
            yield Box(left, box.top, max(last.right, last.end), box.bottom)
            left = min(glyph.left, glyph.start)
    yield Box(left, box.top, max(box.right, run[-1].end), box.bottom)
