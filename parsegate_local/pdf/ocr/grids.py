"""Find the grids of tables in a level picture. Tesseract takes their rules for letters or figures, and loses rows."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import chain, pairwise, product
from typing import Final

from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageOps, ImageStat

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ocr.picture import INKED_ROWS, WHITE, cut

_MAX_RULE_LEVEL: Final = 200
"""Of 255. The shading of a row is lighter, and a lighter rule does not disturb the engine."""
_MIN_RUN_SHARE: Final = 0.015
"""Of the picture's short edge: 3 mm of A4. No row of a table is lower, and no rule is half as thick."""
_MIN_RUN_PX: Final = 20
"""In a small cutting, a rule is thick compared with the picture."""
_MIN_LEVEL_RUNS: Final = 8
"""A level rule is this many times as long as the shortest run, which the stroke of a large letter is not."""
_MAX_THICKNESS_SHARE: Final = 0.02
"""Of a level rule's length. A blurred word or the stroke of a huge letter is thicker."""
_FRINGE_PX: Final = 2
"""The grey edge of a rule or a bar."""
_REACH_PX: Final = 2 * _FRINGE_PX
"""Two rules may miss each other by this much."""
_MAX_BAR_SHADE: Final = 0.65
"""As a share of the paper's brightness. Text on a lighter fill is dark."""
_MIN_BAR_RUNS: Final = 0.75
"""A bar's height, as a multiple of the shortest run. A lower one has no room for text."""
_MAX_BAR_RUNS: Final = 6
"""A higher area may be a photo or a shadow."""
_MIN_BAR_MARGIN_SHARE: Final = 0.2
"""The share of a bar's height that is above and below its text. A blurred word has no such margin."""
_MAX_BAR_TEXT_SHARE: Final = 0.4
"""Even bold text covers less of its background."""
_MIN_FULL_RUN_SHARE: Final = 0.9
"""Of a bar's width. Its corners may be round."""
_MIN_RULES: Final = 3
"""In one direction. Fewer are a frame."""
_MAX_CROSSINGS: Final = 200_000
"""Pairs of a level and an upright stroke. It bounds the work on a page of hatching."""


@dataclass(slots=True, eq=False)
class _Stroke(Box):
    """A straight line of ink. Its `runs` are one pixel thick, and follow it where it is slightly tilted."""

    runs: list[Box]


@dataclass(frozen=True, slots=True)
class Grid:
    """The rules of one table. The edges of its `bars`, which are dark rows with light text, count as rules."""

    level: list[_Stroke]
    upright: list[_Stroke]
    bars: list[_Stroke] = field(default_factory=list)

    @property
    def rules(self) -> list[_Stroke]:
        return self.level + self.upright

    def cell_lines(self, ink: Image.Image) -> Iterator[Box]:
        """Yield the box of each line of text in a cell, given the ink that is left without the rules."""
        box = around(self.rules)
        xs = sorted({round(x) for x in (box.left, box.right, *(rule.centre for rule in self.upright))})
        ys = sorted({round(y) for y in (box.top, box.bottom, *(rule.middle for rule in self.level))})
        for (top, bottom), (left, right) in product(pairwise(ys), pairwise(xs)):
            cell = ink.crop((left, top, right, bottom))
            for rows in INKED_ROWS.finditer(_shadow(cell, axis=1)):
                line = cell.crop((0, rows.start(), cell.width, rows.end()))
                # A gap of more than the line's height may be the edge of a column that has no rule.
                phrase = re.compile(rb"\xff+(?:\x00{1,%d}\xff+)*" % line.height)
                for columns in phrase.finditer(_shadow(line, axis=0)):
                    yield Box(left + columns.start(), top + rows.start(), left + columns.end(), top + rows.end())


def find_grids(even: Image.Image, original: Image.Image) -> list[Grid]:
    """Return the grids in a picture, given with white paper and with its own shades."""
    min_run = _min_run(even)
    bars = _find_bars(original)
    ink = _with_light_bars(even, original, bars).point(lambda level: WHITE if level <= _MAX_RULE_LEVEL else 0)
    ink = _without_areas(ink, min_run // 4)
    level = [stroke for stroke in _level_strokes(ink, min_run) if _is_rule(stroke, min_run)]
    level += (_Stroke(bar.left, y, bar.right, y + 1, []) for bar in bars for y in (bar.top, bar.bottom))
    if len(level) < 2:
        return []
    upright = [_transposed(stroke) for stroke in _level_strokes(ink.transpose(Image.Transpose.TRANSPOSE), min_run)]
    if len(level) * len(upright) > _MAX_CROSSINGS:
        return []
    _extend_through(bars, upright)
    grids = _connected(level, upright)
    loose = [rule for rule in level if not any(rule in grid.level for grid in grids)]
    grids += (Grid(rules, []) for rules in _stacks(loose, min_run))
    return [
        replace(grid, bars=list(filter(around(grid.rules).holds, bars)))
        for grid in grids
        if max(len(grid.level), len(grid.upright)) >= _MIN_RULES
    ]


def without_grids(picture: Image.Image, original: Image.Image, grids: list[Grid]) -> Image.Image:
    """Return a version of `original` with the rules painted in the shade of its paper, and with light bars."""
    if not grids:
        return picture
    paper = ImageStat.Stat(picture).median[0]
    picture = _with_light_bars(picture, original, [bar for grid in grids for bar in grid.bars])
    pen = ImageDraw.Draw(picture)
    for run in (run.grown(_FRINGE_PX) for grid in grids for rule in grid.rules for run in rule.runs):
        pen.rectangle((run.left, run.top, run.right - 1, run.bottom - 1), fill=paper)
    return picture


def _extend_through(bars: list[_Stroke], upright: list[_Stroke]) -> None:
    """Continue each stroke through a bar that it touches, because the bar hides a rule of its own colour."""
    for bar, stroke in product(bars, upright):
        is_letter = bar.grown(-_FRINGE_PX - 1).contains(stroke)
        if bar.grown(_REACH_PX).overlaps(stroke) and not is_letter:
            stroke.top = min(stroke.top, bar.top)
            stroke.bottom = max(stroke.bottom, bar.bottom)


def _find_bars(picture: Image.Image) -> list[_Stroke]:
    """Return the dark rectangles with light text, such as the header of a table, in a picture that is not evened."""
    min_run = _min_run(picture)
    darkest_paper = _MAX_BAR_SHADE * ImageStat.Stat(picture).median[0]
    dark = picture.point(lambda level: WHITE if level < darkest_paper else 0)
    return [stroke for stroke in _level_strokes(dark, min_run) if _is_bar(stroke, dark, min_run)]


def _is_bar(stroke: _Stroke, dark: Image.Image, min_run: int) -> bool:
    """Whether a stroke has a margin that runs through, and light marks inside. The text in a shadow is dark."""
    if not min_run * _MIN_BAR_RUNS < stroke.height < min(min_run * _MAX_BAR_RUNS, stroke.width / 2):
        return False
    full_rows = sum(run.width > _MIN_FULL_RUN_SHARE * stroke.width for run in stroke.runs)
    light_share = 1 - ImageStat.Stat(cut(dark, stroke.grown(-min_run / 4))).mean[0] / WHITE
    return full_rows > _MIN_BAR_MARGIN_SHARE * stroke.height and 0 < light_share < _MAX_BAR_TEXT_SHARE


def _with_light_bars(picture: Image.Image, original: Image.Image, bars: list[_Stroke]) -> Image.Image:
    """Return a copy of the picture with each bar of the original as dark text on white."""
    picture = picture.copy()
    for bar in bars:
        inverted = ImageChops.invert(cut(original, bar))
        light = ImageOps.autocontrast(inverted, cutoff=(0, 50))
        inside = ImageOps.crop(light, _FRINGE_PX)
        corner = (round(bar.left) - _FRINGE_PX, round(bar.top) - _FRINGE_PX)
        picture.paste(ImageOps.expand(inside, 2 * _FRINGE_PX, WHITE), corner)
    return picture


def _min_run(picture: Image.Image) -> int:
    return max(round(_MIN_RUN_SHARE * min(picture.size)), _MIN_RUN_PX)


def _connected(level: list[_Stroke], upright: list[_Stroke]) -> list[Grid]:
    """Group the level rules that upright ones join. A stroke that touches only one belongs to a letter."""
    grids: list[Grid] = []
    for stroke in upright:
        reach = stroke.grown(_REACH_PX)
        crossed = [rule for rule in level if rule.overlaps(reach)]
        if len(crossed) < 2:
            continue
        joined = [grid for grid in grids if any(rule in grid.level for rule in crossed)]
        grids = [grid for grid in grids if grid not in joined]
        all_level = dict.fromkeys(crossed + [rule for grid in joined for rule in grid.level])
        grids.append(Grid(list(all_level), [stroke, *(rule for grid in joined for rule in grid.upright)]))
    return grids


def _stacks(level: list[_Stroke], slack: int) -> list[list[_Stroke]]:
    """Group consecutive rules that begin and end together, as in a table with rules only between its rows."""
    stacks: list[list[_Stroke]] = []
    for rule in sorted(level, key=lambda rule: rule.top):
        if not stacks or abs(rule.left - stacks[-1][-1].left) + abs(rule.right - stacks[-1][-1].right) > slack:
            stacks.append([])
        stacks[-1].append(rule)
    return stacks


def _shadow(ink: Image.Image, axis: int) -> bytes:
    """Return a byte for each column (axis 0) or row (axis 1) of pixels, which is 255 if it has any ink."""
    return bytes(WHITE * has_ink for has_ink in ink.getprojection()[axis])


def _without_areas(ink: Image.Image, radius: int) -> Image.Image:
    """Keep only the ink that is thinner than twice `radius`. A dark header would join all the rules that touch it."""
    cores = ink.filter(ImageFilter.BoxBlur(radius)).point(lambda level: WHITE if level == WHITE else 0)
    if not cores.getbbox():
        return ink
    areas = cores.filter(ImageFilter.BoxBlur(radius)).point(lambda level: WHITE if level else 0)
    return ImageChops.subtract(ink, areas)


def _level_strokes(ink: Image.Image, min_run: int) -> list[_Stroke]:
    """Join the long runs of ink in each row of pixels with those that they touch in the row above."""
    long_run = re.compile(b"\xff" * min_run + b"+")
    pixels = ink.tobytes()
    finished: list[_Stroke] = []
    growing: list[_Stroke] = []
    for y in range(ink.height):
        for found in long_run.finditer(pixels, y * ink.width, (y + 1) * ink.width):
            left = found.start() % ink.width
            run = Box(left, y, left + len(found[0]), y + 1)
            reach = run.grown(1)
            touched = [stroke for stroke in growing if stroke.overlaps(reach)]
            growing = [stroke for stroke in growing if stroke not in touched]
            box = around([run, *touched])
            runs, *others = sorted([[run], *(stroke.runs for stroke in touched)], key=len, reverse=True)
            runs += chain(*others)  # in place, because copying the longest list would take quadratic time
            growing.append(_Stroke(box.left, box.top, box.right, box.bottom, runs))
        finished += (stroke for stroke in growing if stroke.bottom <= y)
        growing = [stroke for stroke in growing if stroke.bottom > y]
    return finished + growing


def _is_rule(stroke: _Stroke, min_run: int) -> bool:
    thickness = sum(run.width for run in stroke.runs) / stroke.width
    return stroke.width >= _MIN_LEVEL_RUNS * min_run and thickness <= _MAX_THICKNESS_SHARE * stroke.width


def _transposed(stroke: _Stroke) -> _Stroke:
    runs = [Box(run.top, run.left, run.bottom, run.right) for run in stroke.runs]
    return _Stroke(stroke.top, stroke.left, stroke.bottom, stroke.right, runs)
