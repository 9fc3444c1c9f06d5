"""Write the lines of a block as running text, with its emphasis, superscripts and deletions."""

import re
from collections.abc import Collection
from dataclasses import dataclass
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from parsegate_local.pdf.addresses import must_continue
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.lines import Line, is_spaced
from parsegate_local.pdf.layout.repeated_hyphens import is_split_compound
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.output.fractions import find_fractions
from parsegate_local.pdf.output.line_ends import Joiner, Joint, LineEnd
from parsegate_local.writing.inline_marks import Marks, Script, marks_to_plain

_WRAP: Final = "\r"
"""A line end that only wraps: a space in running text."""
_CLOSE_WRAP: Final = "\v"
"""The same in a script without spaces."""
_NARROW_SPACE: Final = "\u200a"
"""It is written as a space, but plays no part in judging a line's end."""
_SEPARATORS: Final = {Joint.SPACE: _WRAP, Joint.UNSPACED: _CLOSE_WRAP, Joint.NOTHING: "", Joint.SPLIT_WORD: ""}
_MAX_FULL_SLACK: Final = 0.15
"""As a share of a line's width. A line that is cut inside a word leaves less room."""
_MAX_WORD_PIECES: Final = 30
_NEVER_SCRIPT: Final = re.compile(r"[®™©°²³¹'’\"”′″.•●■▪█_]+")
_MIN_SHIFT_EM: Final = 0.2
_MIN_SMALL_SHIFT_EM: Final = 0.08
"""Text off the baseline by this much is raised or lowered. Text of full size needs more, as fonts differ a little."""
_MAX_SMALL_RATIO: Final = 0.9
_MAX_MARK_CHARACTERS: Final = 3
"""A part of a row this short may be a superscript itself, and so is measured against the whole row."""


class _Emphasis(NamedTuple):
    is_bold: bool = False
    is_italic: bool = False


@dataclass(slots=True)
class _Piece:
    """A word or part of one, and what separates it from the piece before it."""

    separator: str
    text: str
    marks: Marks
    emphasis: _Emphasis


class RunningText:
    """The text of some lines that belong together."""

    def __init__(self, lines: list[Line], joiner: Joiner, breaks: Collection[Line] = ()) -> None:
        self._pieces = _pieces_of(lines[0]) if lines else []
        right = max((line.right for line in lines), default=0.0)
        for upper, lower in pairwise(lines):
            following = _pieces_of(lower)
            if upper in breaks and not _is_cut_off(self._last_word(), upper, lower):
                following[0].separator = "\n"
            elif following[0].marks.script and not self._pieces[-1].marks.script:
                following[0].separator = _WRAP
            else:
                is_full = right - upper.right < _MAX_FULL_SLACK * upper.width
                joint = joiner.judge(LineEnd(self._last_word(), lower.text.partition(" ")[0], upper, lower, is_full))
                following[0].separator = _SEPARATORS[joint]
                if joint is Joint.SPLIT_WORD:
                    self._pieces[-1].text = self._pieces[-1].text[:-1]
            self._pieces += following

    def _last_word(self) -> str:
        """The text since the last space, which may have begun several lines ago."""
        word = ""
        for piece in reversed(self._pieces[-_MAX_WORD_PIECES:]):
            word = piece.text + word
            if piece.separator not in {"", _NARROW_SPACE}:
                break
        return word

    def level_detached_scripts(self) -> None:
        """Take raised or lowered text for ordinary text unless it touches a word, as it may be another cell's."""
        stretches = [list(group) for _, group in groupby(self._pieces, key=lambda piece: bool(piece.marks.script))]
        for index, stretch in enumerate(stretches):
            joints = [following[0].separator for following in stretches[max(index, 1) : index + 2]]
            if all(joint == " " for joint in joints):
                for piece in stretch:
                    piece.marks = Marks(is_struck=piece.marks.is_struck)

    def plain(self, *, keep_lines: bool = False) -> str:
        """Return it without markup. With `keep_lines`, lines end where they do on the page, but split no word."""
        text = marks_to_plain(_written(self._pieces))
        if keep_lines:
            text = text.replace(_WRAP, "\n").replace(_CLOSE_WRAP, "\n")
        return _unwrapped(text)

    def marked(self, *, with_emphasis: bool = True) -> str:
        """Return it unescaped and with its `Marks`, for `markdown_writer`."""
        pieces = [piece for piece in self._pieces if piece.text]
        return _unwrapped(_emphasized(pieces) if with_emphasis else _written(pieces))


def _is_cut_off(word: str, line: Line, following: Line) -> bool:
    """Whether the last word of a line goes on in the next one, however much room the line has left."""
    if is_split_compound(line.text, following.text):
        return True
    if word.endswith("-") and word[-2:-1].isalpha():
        return following.text[0].islower()
    return must_continue(word, following.text) or (word.endswith("_") and word[-2:-1].isalnum())


def _unwrapped(text: str) -> str:
    return text.replace(_WRAP, " ").replace(_CLOSE_WRAP, "").replace(_NARROW_SPACE, " ")


def _pieces_of(line: Line) -> list[_Piece]:
    pieces: list[_Piece] = []
    last = None
    part_of = {word: part for part in line.parts if len(part.text) > _MAX_MARK_CHARACTERS for word in part.words}
    fractions = find_fractions(line.words)
    in_fraction = {word for fraction in fractions for word in fraction}
    numerators = {fraction[0] for fraction in fractions}
    for word in line.words:
        separator = " " if last is not None and is_spaced(last, word) else ""
        if word in numerators:
            separator = _NARROW_SPACE
        if last is not None and last.text.endswith(("http:", "https:")) and word.text.startswith("//"):
            separator = ""  # LaTeX stretches an address there
        script = "" if word in in_fraction else _script(word, part_of.get(word, line))
        marks = Marks(script, word.is_struck)
        emphasis = _Emphasis(word.style.is_bold, word.style.is_italic)
        for text in word.written_parts:
            if text:
                pieces.append(_Piece(separator, text, marks, emphasis))
                separator = _NARROW_SPACE
            elif pieces:
                separator = separator or _NARROW_SPACE
        last = word
    return pieces


def _script(word: Word, line: Line) -> Script:
    raised = (line.baseline - word.baseline) / line.size
    is_small = word.size < _MAX_SMALL_RATIO * line.size
    if abs(raised) < (_MIN_SMALL_SHIFT_EM if is_small else _MIN_SHIFT_EM) or _NEVER_SCRIPT.fullmatch(word.text):
        return ""
    if word.left < line.text_left and not (is_small and raised > 0):
        return ""  # a marker is often set a little off its line
    return "sup" if raised > 0 else "sub"


def _written(pieces: list[_Piece]) -> str:
    """Join pieces, with one pair of marks around each stretch that has the same ones."""
    parts: list[str] = []
    for marks, group in groupby(pieces, key=lambda piece: piece.marks):
        first, *others = group
        text = "".join([first.text, *(piece.separator + piece.text for piece in others)])
        parts += (first.separator, marks.wrap(text))
    return "".join(parts)


def _emphasized(pieces: list[_Piece]) -> str:
    """Like `_written`, with emphasis. It covers whole words only, so that no star divides a word."""
    words = group_neighbours(pieces, lambda _, piece: piece.separator in {"", _CLOSE_WRAP})
    parts: list[str] = []
    for emphasis, group in groupby(words, key=_emphasis_of):
        stretch = [piece for word in group for piece in word]
        parts.append(Marks(is_bold=emphasis.is_bold, is_italic=emphasis.is_italic).wrap(_written(stretch)))
    return "".join(parts)


def _emphasis_of(word: list[_Piece]) -> _Emphasis:
    if len(word) == 1:
        return word[0].emphasis
    styles = {piece.emphasis for piece in word if not piece.marks.script and any(map(str.isalnum, piece.text))}
    return styles.pop() if len(styles) == 1 else _Emphasis()
