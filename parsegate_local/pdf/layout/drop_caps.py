"""Give a large initial letter, which stands beside several lines, to the word that it begins."""

from dataclasses import replace
from typing import Final

from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.layout.lines import Line, line_of

_MIN_SIZE_RATIO: Final = 1.8
"""An initial is at least two lines tall."""
_MAX_INITIAL_CHARACTERS: Final = 3
"""The letter, and quotation marks."""
_MAX_INITIALS: Final = 20
"""On one page. Each is compared with every line."""
_MAX_RISE_EM: Final = 0.2
"""The first line may begin this far above the initial, in the initial's ems."""
_MAX_GAP_EM: Final = 2.0
"""Between the initial and its lines, in their ems."""
_ONE_LETTER_WORDS: Final = frozenset("AIO")


def attach_drop_caps(lines: list[Line]) -> list[Line]:
    """Return the lines, each initial joined to the first line beside it."""
    lines = list(lines)
    caps = [line for line in lines if len(line.text) <= _MAX_INITIAL_CHARACTERS and _is_one_capital(line.text)]
    for cap in caps[:_MAX_INITIALS]:
        beside = sorted((line for line in lines if _is_beside(cap, line)), key=lambda line: line.baseline)
        if len(beside) < 2 or cap not in lines:
            continue
        first, *others = beside
        lines.remove(cap)
        lines[lines.index(first)] = _with_initial(cap, first)
        for line in others:
            line.left = line.text_left = cap.left  # they make room for the initial, and are not indented
    return lines


def _is_one_capital(text: str) -> bool:
    return sum(map(str.isalnum, text)) == 1 and text.isupper()


def _is_beside(cap: Line, line: Line) -> bool:
    is_level = cap.top - _MAX_RISE_EM * cap.size < line.top and line.baseline < cap.baseline + line.size / 2
    is_close = -line.size < line.left - cap.right < _MAX_GAP_EM * line.size
    return cap.size >= _MIN_SIZE_RATIO * line.size and is_level and is_close


def _with_initial(cap: Line, line: Line) -> Line:
    word, *others = line.words
    space = " " if _is_whole_word(cap.text, word.text) else ""
    begun = replace(word, left=cap.left, text=f"{cap.text}{space}{word.text}")
    return line_of([begun, *others])


def _is_whole_word(initial: str, following: str) -> bool:
    rest = "".join(filter(str.isalpha, following))
    if rest.istitle() and len(rest) > 1:
        return True
    return initial[-1] in _ONE_LETTER_WORDS and is_word(rest, "en") and not is_word(initial[-1] + rest, "en")
