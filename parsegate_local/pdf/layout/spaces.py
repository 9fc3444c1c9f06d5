"""Find the spaces between the glyphs of a line. Some PDFs have only gaps, and some have spaces inside their words.

There are three sources: the width of a gap, the file's own space characters, and PDFium's guess. Where they disagree,
the word list decides. Where it cannot, the gap is reported as unsure.
"""

from dataclasses import dataclass, field
from itertools import islice, pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.layout.markers import is_bullet, is_number
from parsegate_local.pdf.writing_systems import is_east_asian, is_hangul, is_unspaced

MIN_SPACE_EM: Final = 0.14
"""A wider gap looks like a space. The thin space of TeX is 0.167 em."""
_MIN_TIGHT_SPACE_EM: Final = 0.105
"""A tightly justified line shrinks its spaces to about this."""
_MAX_KERN_EM: Final = 0.07
"""Kerning seldom moves two letters further apart."""
MAX_ROUNDING_EM: Final = 0.03
"""Programs round the places of glyphs by up to this."""
_MAX_UNEVEN_SHARE: Final = 0.15
"""If more of a line's letters are off by more than rounding, a narrow gap in it says nothing."""
_MIN_SHARE_OF_SPACE: Final = 0.6
"""The spaces of one line are about equally wide, so a gap below this share of them is something else."""
_MIN_SHARE_OF_EQUAL_SPACE: Final = 0.85
"""The same for a justified line of Korean, which has no kerning."""
_PADDING_EM: Final = 0.28
"""Word processors put up to a quarter of an em between East Asian and Latin letters, which is no space."""
_MIN_UNSPACED_GAP_EM: Final = 0.55
"""Justification seldom stretches that padding further. A wider gap is a tab or a space."""
_HALF_BLANK_SIGNS: Final = frozenset("、。，．・：；「」『』（）【】《》")
_BLANK_HALF_EM: Final = 0.5
"""These signs fill half of their square. Some programs draw only that half, and leave a gap for the other."""
_MIN_BARE_GAPS: Final = 8
"""LibreOffice leaves out the space characters of some justified lines, so a few gaps say nothing of the page."""
_TRACKING_EM: Final = (0.05, 0.6)
"""Less room between all letters is rounding. With more, they are single letters, as in the head of a table."""
_TRACKING_SAMPLE_GLYPHS: Final = 30
_MIN_TRACKING_GAPS: Final = 3
_MIN_TELLING_LETTERS: Final = 3
"""The word list has almost every pair of letters, so it would divide the German "alle" at a kern."""
_MAX_WORD_LETTERS: Final = 30
_MAX_NUMBER_GLYPHS: Final = 10
"""The length of a clause number such as "10.12.3.1."."""
_LAST_ALPHABETIC: Final = "\u0dff"
"""No character up to this one is East Asian, which settles most of them without a regex."""


@dataclass(slots=True)
class Spacing:
    """The spaces of a run of glyphs.

    Args:
        spaces: the indexes of the glyphs that have a space before them.
        overruled: the indexes at which the file has a space character, but with too little room.
        is_unsure: some gap between letters or digits could be read in both ways.
    """

    spaces: set[int] = field(default_factory=set)
    overruled: set[int] = field(default_factory=set)
    is_unsure: bool = False


def omits_space_characters(glyphs: list[Glyph]) -> bool:
    """Whether a page has words with gaps between them, but no space characters, as pages from TeX have."""
    if any(glyph.precedes_space for glyph in glyphs):
        return False
    gaps = (
        glyph
        for last, glyph in pairwise(glyphs)
        if glyph.follows_space and glyph.baseline == last.baseline and _are_in_one_spaced_script(last.text, glyph.text)
    )
    return len(list(islice(gaps, _MIN_BARE_GAPS))) == _MIN_BARE_GAPS


def _are_in_one_spaced_script(before: str, after: str) -> bool:
    is_spaced = (before + after).isalpha() and not is_unspaced(before) and not is_unspaced(after)
    return is_spaced and is_hangul(before) == is_hangul(after)


def find_spaces(run: list[Glyph], *, has_only_gaps: bool) -> Spacing:
    """Find the spaces in glyphs that follow each other along a line.

    Args:
        has_only_gaps: the page's spaces are not characters; see `omits_space_characters`.
    """
    tracking = _tracking(run)
    spacing = Spacing()
    written: list[float] = []
    unwritten: dict[int, float] = {}
    narrow: dict[int, float] = {}
    east_asian: list[int] = []
    uneven = 0
    for index, (last, glyph) in enumerate(pairwise(run), 1):
        gap = (glyph.start - last.end) / last.style.size - tracking
        if gap <= MAX_ROUNDING_EM and not glyph.follows_space and not last.precedes_space:
            continue
        if (last.text > _LAST_ALPHABETIC or glyph.text > _LAST_ALPHABETIC) and _has_east_asian(last, glyph):
            east_asian.append(index)
            continue
        gap *= min(last.style.size / glyph.style.size, 1)
        has_space = glyph.follows_space or last.precedes_space
        if last.precedes_space and _has_room(last, glyph, gap, tracking):
            spacing.spaces.add(index)
            written.append(gap)
            continue
        if last.precedes_space or last.precedes_blank:
            spacing.overruled.add(index)
        if gap > MIN_SPACE_EM or (has_space and _has_room(last, glyph, gap, tracking)):
            unwritten[index] = gap
        elif has_space or (gap > _MAX_KERN_EM and not _is_ligature_in_word(last, written)):
            narrow[index] = gap
        else:
            uneven += 1
    if east_asian:
        _judge_east_asian(run, east_asian, spacing, has_only_gaps=has_only_gaps)
    disputed = _judge_unwritten(run, unwritten, written, spacing)
    if narrow or disputed:
        is_even = uneven <= _MAX_UNEVEN_SHARE * len(run) and not tracking
        likely = disputed | {index for index, gap in narrow.items() if is_even and gap >= _MIN_TIGHT_SPACE_EM}
        _judge_by_words(run, disputed | narrow.keys(), likely, spacing)
    spacing.overruled -= spacing.spaces
    return spacing


def _is_ligature_in_word(glyph: Glyph, written: list[float]) -> bool:
    """Whether the gap after a glyph is only a ligature's, and no space.

    A ligature's room may end with its ink, which leaves a narrow gap. A space there would have been written.
    """
    return len(glyph.text) > 1 and bool(written)


def gap_em(last: Glyph, glyph: Glyph) -> float:
    """Return the room between two glyphs, in ems of the first."""
    return (glyph.start - last.end) / last.style.size


def _has_east_asian(last: Glyph, glyph: Glyph) -> bool:
    return is_east_asian(last.text) or is_east_asian(glyph.text)


def _tracking(run: list[Glyph]) -> float:
    """Return the extra room between all alphabetic letters, in ems. Titles are often set that way."""
    return _usual_gap([
        gap_em(first, second)
        for first, second in pairwise(run[:_TRACKING_SAMPLE_GLYPHS])
        if first.text <= _LAST_ALPHABETIC >= second.text and (first.text + second.text).isalpha()
    ])  # fmt: skip


def _usual_gap(gaps: list[float]) -> float:
    """Return the gap that stands between all letters, or 0. Up to two thirds of `gaps` may be spaces."""
    if len(gaps) < _MIN_TRACKING_GAPS:
        return 0.0
    usual = sorted(gaps)[len(gaps) // 3]
    low, high = _TRACKING_EM
    return usual if low < usual < high else 0.0


def _has_room(last: Glyph, glyph: Glyph, gap: float, tracking: float) -> bool:
    """Whether there is room for a space. Some fonts give their glyphs wrong widths, so ink counts too."""
    if tracking:
        return gap > _MIN_TIGHT_SPACE_EM
    if gap > _MAX_KERN_EM:
        return True
    has_wrong_width = gap < 0 and glyph.left - last.right > MIN_SPACE_EM * last.style.size
    overhangs = last.text.endswith("f") and (last.style.is_italic or len(last.text) > 1)
    return has_wrong_width or (overhangs and gap > -MIN_SPACE_EM)


def _judge_east_asian(run: list[Glyph], indexes: list[int], spacing: Spacing, *, has_only_gaps: bool) -> None:
    """Judge the gaps beside East Asian characters. Justification widens all of them, so the file's spaces decide."""
    pairs = (pair for pair in pairwise(run) if _has_east_asian(*pair) and not pair[0].precedes_space)
    tracking = _usual_gap([gap_em(*pair) for pair in pairs])
    gaps = {index: gap_em(run[index - 1], run[index]) - tracking for index in indexes}
    bare_spaces = [
        gap
        for index, gap in gaps.items()
        if gap > MIN_SPACE_EM and not run[index - 1].precedes_space and _are_hangul(run[index - 1], run[index])
    ]
    for index, gap in gaps.items():
        last, glyph = run[index - 1], run[index]
        if last.precedes_space:
            is_space = not is_unspaced(last.text, glyph.text) or _has_room(last, glyph, gap, 0)
        elif is_unspaced(last.text, glyph.text) or (not has_only_gaps and _may_be_padded(last.text, glyph.text)):
            blank_em = _BLANK_HALF_EM * sum(side.text in _HALF_BLANK_SIGNS for side in (last, glyph))
            is_space = gap - blank_em >= _MIN_UNSPACED_GAP_EM or (gap > _PADDING_EM and _follows_marker(run, index))
            if gap > MIN_SPACE_EM and bare_spaces:
                # This line of Korean has gaps for its spaces, so only its width tells padding from a space.
                least = _MIN_SHARE_OF_EQUAL_SPACE * median(bare_spaces)
                is_space = gap >= least
                spacing.is_unsure |= least < _PADDING_EM
            elif gap > _PADDING_EM and _may_be_spaced(last.text, glyph.text):
                # In a loose line, Word stretches padding and LibreOffice omits spaces.
                spacing.is_unsure |= not is_space or is_hangul(last.text) or is_hangul(glyph.text)
        else:
            is_space = gap > MIN_SPACE_EM
            is_narrow = gap < _PADDING_EM and _are_hangul(last, glyph)
            spacing.is_unsure |= is_narrow and is_space != glyph.follows_space
        if is_space:
            spacing.spaces.add(index)


def _are_hangul(last: Glyph, glyph: Glyph) -> bool:
    return is_hangul(last.text) and is_hangul(glyph.text)


def _may_be_spaced(before: str, after: str) -> bool:
    """Whether a writer may have typed a space between two characters, of which at least one is East Asian."""
    if is_hangul(before) or is_hangul(after):
        return True
    return (before + after).isalnum() and not is_unspaced(before, after)


def _may_be_padded(before: str, after: str) -> bool:
    """Whether a word processor may have put room between two characters that have no space between them."""
    if is_unspaced(before) or is_unspaced(after):
        return True
    # In Korean, a particle follows a Latin word directly, and a number may stand inside a word.
    return (before.isalnum() and not is_hangul(before)) or after.isdecimal()


def _judge_unwritten(run: list[Glyph], gaps: dict[int, float], written: list[float], spacing: Spacing) -> set[int]:
    """Judge the gaps that look like spaces but have no space character. Return those that only words can decide.

    Args:
        written: the widths of the line's space characters, in ems.
    """
    if not gaps:
        return set()
    least = _MIN_SHARE_OF_SPACE * min(median(written or gaps.values()), _MIN_UNSPACED_GAP_EM)
    disputed = set()
    for index, gap in gaps.items():
        last, glyph = run[index - 1], run[index]
        if written and glyph.text == "-" and glyph is run[-1] and last.text.isalpha():
            continue  # LibreOffice sets the hyphen of a justified line apart
        # It is as wide as the line's spaces; PDFium takes it for one; the file would not have written one.
        votes = [gap >= least, glyph.follows_space, not written]
        is_in_word = last.text.isalpha() and glyph.text.isalpha()
        if is_in_word and last.style is glyph.style and sum(votes) <= 1:
            disputed.add(index)
        else:
            spacing.spaces.add(index)
            spacing.is_unsure |= not glyph.follows_space and (last.text + glyph.text).isdecimal()
    return disputed


def _judge_by_words(run: list[Glyph], indexes: set[int], likely: set[int], spacing: Spacing) -> None:
    """Judge the gaps about which the sources disagree. Those in `likely` look more like spaces than not."""
    clear = set(spacing.spaces)
    bounds = clear | likely
    for index in indexes:
        last, glyph = run[index - 1], run[index]
        if _ends_clause_number(run, index):
            spacing.spaces.add(index)
        if not glyph.text.isalpha() or last.text.isdecimal():
            continue
        if last.text.isalpha() and is_word("".join(letters_around(run, index, clear)), "en"):
            continue
        parts = letters_around(run, index, bounds)
        if all(len(part) == 1 for part in parts):
            continue  # variables, or initials
        are_words = all(is_word(part, "en") and (len(part) > 1 or part in "aAI") for part in parts)
        is_suggested = index in likely or glyph.follows_space
        if are_words and (is_suggested or min(map(len, parts)) >= _MIN_TELLING_LETTERS):
            spacing.spaces.add(index)
            continue
        if index in likely:
            spacing.spaces.add(index)
        spacing.is_unsure |= last.text.isalpha() and (are_words or index in likely or last.precedes_space)


def _ends_clause_number(run: list[Glyph], index: int) -> bool:
    """Whether a gap stands between a clause's number and its text. A number that fills its tab stop leaves little."""
    is_apart = gap_em(run[index - 1], run[index]) > _MAX_KERN_EM
    return is_apart and run[index].text.isupper() and _follows_marker(run, index)


def _follows_marker(run: list[Glyph], index: int) -> bool:
    """Whether only a bullet or a number such as "2.1" comes before a glyph."""
    before = "".join(glyph.text for glyph in run[:index]) if index <= _MAX_NUMBER_GLYPHS else ""
    return is_number(before) or is_bullet(before)


def letters_around(run: list[Glyph], index: int, bounds: set[int]) -> tuple[str, str]:
    """Return the letters before and after a gap, up to the nearest bounds or punctuation."""
    start = end = index
    while start > max(index - _MAX_WORD_LETTERS, 0) and run[start - 1].text.isalpha():
        start -= 1
        if start in bounds:
            break
    while end < min(index + _MAX_WORD_LETTERS, len(run)) and run[end].text.isalpha():
        end += 1
        if end in bounds:
            break
    return "".join(glyph.text for glyph in run[start:index]), "".join(glyph.text for glyph in run[index:end])
