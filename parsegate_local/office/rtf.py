"""Rewrites RTF for anydoc, which ignores raised, lowered, hidden and deleted text."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from parsegate_local.office.word_runs import MIN_SHIFT_HALF_POINTS
from parsegate_local.writing.inline_marks import Marks, Script

_FORMATTING: Final = re.compile(rb"\\(?:super|sub|up|dn|v|deleted)(?![a-z])")
_TOKEN: Final = re.compile(
    rb"(?P<text>(?:[^\\{}]++|\\'[0-9a-fA-F]{2}|\\[\\{}~_-]|\\u-?[0-9]++ ?"
    rb"|\\(?:e[mn]dash|[lr](?:dbl)?quote|bullet)(?![a-z]) ?)++)"
    rb"|\\(?P<word>[a-zA-Z]++)(?P<number>-?[0-9]{1,10})? ?|\\.?|[{}]",
    re.S,
)
_NOT_TEXT: Final = frozenset(
    {b"fonttbl", b"colortbl", b"stylesheet", b"listtable", b"listoverridetable", b"fldinst", b"pict", b"objdata"}
    | {b"bkmkstart", b"bkmkend", b"mmath", b"sp"}
)
"""Groups whose text is a name or data."""
_DEFAULT_SHIFT: Final = 6


@dataclass(frozen=True, slots=True)
class _State:
    script: Script = ""
    shift: Script = ""
    is_hidden: bool = False
    is_deleted: bool = False
    is_text: bool = True


def mark_rtf(data: bytes) -> bytes:
    """Return the document with its raised and lowered text marked, and without its hidden and deleted text."""
    return b"".join(_rewritten(data)) if _FORMATTING.search(data) else data


def _rewritten(data: bytes) -> Iterator[bytes]:
    states = [_State()]
    position = 0
    while token := _TOKEN.match(data, position):
        position = token.end()
        number = None if token["number"] is None else int(token["number"])
        if token["word"] == b"bin":
            position += max(0, number or 0)
        elif token["word"]:
            states[-1] = _after(states[-1], token["word"], number)
        elif token[0] == b"{":
            states.append(states[-1])
        elif token[0] == b"}" and len(states) > 1:
            states.pop()
        yield _text(token[0], states[-1]) if token["text"] else data[token.start() : position]


def _after(state: _State, word: bytes, number: int | None) -> _State:
    is_on = number != 0
    match word:
        case b"super" | b"sub":
            script: Script = "sup" if word == b"super" else "sub"
            return replace(state, script=script if is_on else "")
        case b"nosupersub":
            return replace(state, script="")
        case b"up" | b"dn":
            shift: Script = "sup" if word == b"up" else "sub"
            is_shifted = (_DEFAULT_SHIFT if number is None else number) >= MIN_SHIFT_HALF_POINTS
            return replace(state, shift=shift if is_shifted else "")
        case b"v":
            return replace(state, is_hidden=is_on)
        case b"deleted":
            return replace(state, is_deleted=is_on)
        case b"plain":
            return _State(is_text=state.is_text)
        case b"footnote":  # it is often inside the group of its raised number
            return replace(state, script="", shift="")
    return replace(state, is_text=False) if word in _NOT_TEXT else state


def _text(text: bytes, state: _State) -> bytes:
    if not state.is_text or not text.strip():
        return text
    if state.is_hidden or state.is_deleted:
        return b"{}"  # ends the control word before it
    marks = Marks(state.script or state.shift)
    return _escaped(marks.opening) + text + _escaped(marks.closing)


def _escaped(characters: str) -> bytes:
    return b"".join(rb"{\uc0\u%d }" % (ord(character) - 0x10000) for character in characters)
