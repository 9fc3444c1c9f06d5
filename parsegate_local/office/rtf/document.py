"""Rewrites RTF for anydoc, which ignores some of what Word shows and hides.

That is symbol fonts, forms, alignment tabs, old text boxes, and raised, lowered, hidden and deleted text.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from parsegate_local.office.computed_fields import computed_text
from parsegate_local.office.rtf.fonts import decode_rtf_symbols, escaped, used_symbol_fonts
from parsegate_local.office.rtf.forms import FORM_WORDS, FormField
from parsegate_local.office.unread import note_object
from parsegate_local.office.word.runs import MIN_SHIFT_HALF_POINTS
from parsegate_local.writing.inline_marks import Marks, Script

_FORMATTING: Final = re.compile(rb"\\(?:super|sub|up|dn|v|deleted|dptxbxtext|p(?:mar|ind)tabq[lcr])(?![a-z])")
_COMPUTED_FIELD: Final = re.compile(rb"\\fldinst(?:[\s{}]|\\[a-z]++-?[0-9]*+){0,200}+(?i:SYM|EQ)")
_FORM_FIELD: Final = re.compile(rb"FORM(?:CHECKBOX|DROPDOWN)")
_ALIGNMENT_TABS: Final = frozenset({b"pmartabql", b"pmartabqc", b"pmartabqr", b"pindtabql", b"pindtabqc", b"pindtabqr"})
_OBJECT_CLASS: Final = re.compile(rb"\\objclass\s+([\w.]+)")
_TOKEN: Final = re.compile(
    rb"(?P<text>(?:[^\\{}]++|\\'[0-9a-fA-F]{2}|\\[\\{}~_-]|\\u-?[0-9]++ ?"
    rb"|\\(?:e[mn]dash|[lr](?:dbl)?quote|bullet)(?![a-z]) ?)++)"
    rb"|\\(?P<word>[a-zA-Z]++)(?P<number>-?[0-9]{1,10})? ?|\\.?|[{}]",
    re.S,
)
_NOT_TEXT: Final = frozenset(
    {b"fonttbl", b"colortbl", b"stylesheet", b"listtable", b"listoverridetable", b"fldinst", b"pict", b"objdata"}
    | {b"bkmkstart", b"bkmkend", b"mmath", b"sp", b"formfield", b"datafield"}
)
"""Groups whose text is a name or data."""
_NOT_BODY: Final = frozenset(
    {b"header", b"headerl", b"headerr", b"headerf", b"footer", b"footerl", b"footerr", b"footerf"}
    | {b"info", b"annotation", b"listtext", b"pntext", b"pn", b"shprslt"}
)
"""Groups that anydoc leaves out, the bullets of lists, and the copy of a shape for older programs."""
_DEFAULT_SHIFT: Final = 6


@dataclass(slots=True)
class _Field:
    code: bytearray
    form: FormField
    has_result: bool = False
    state: _State | None = None
    """The formatting of its code."""


class _State(NamedTuple):
    script: Script = ""
    shift: Script = ""
    symbol_font: str = ""
    is_hidden: bool = False
    is_deleted: bool = False
    is_text: bool = True
    is_body: bool = True
    is_list_entry: bool = False
    fallback_length: int = 1
    field: _Field | None = None


def mark_rtf(data: bytes) -> bytes:
    """Return the document with its signs decoded, raised and lowered text marked, and hidden text removed."""
    for program in _OBJECT_CLASS.findall(data):
        note_object(program.decode())
    fonts = used_symbol_fonts(data)
    if fonts or _FORMATTING.search(data) or _COMPUTED_FIELD.search(data) or _FORM_FIELD.search(data):
        return b"".join(_rewritten(data, fonts))
    return data


def _rewritten(data: bytes, fonts: dict[int, str]) -> Iterator[bytes]:
    states = [_State()]
    position = 0
    while token := _TOKEN.match(data, position):
        position = token.end()
        written, word, state = token[0], token["word"], states[-1]
        number = None if token["number"] is None else int(token["number"])
        if token["text"]:
            _add_to_field(written, state)
            written = _text(written, state)
        elif word == b"bin":
            position += max(0, number or 0)
            written = data[token.start() : position]
        elif word == b"f" and fonts:
            states[-1] = state._replace(symbol_font=fonts.get(number or 0, ""))
        elif word:
            written = _substitute(word, state) or written
            states[-1] = _after(state, word, number)
        elif written == b"{":
            states.append(state)
        elif written == b"}" and len(states) > 1:
            states.pop()
            if state.field and state.field is not states[-1].field and states[-1].is_text:
                written += _computed_result(state.field)
        yield written


def _substitute(word: bytes, state: _State) -> bytes | None:
    """Return what anydoc reads in place of a control word that it does not know."""
    if word == b"dptxbxtext" and state.is_body:
        return rb"\shptxt\par "  # anydoc would join its first word to the one before
    return rb"\tab " if word in _ALIGNMENT_TABS else None


def _after(state: _State, word: bytes, number: int | None) -> _State:
    is_on = number != 0
    match word:
        case b"super" | b"sub":
            script: Script = "sup" if word == b"super" else "sub"
            return state._replace(script=script if is_on else "")
        case b"nosupersub":
            return state._replace(script="")
        case b"up" | b"dn":
            shift: Script = "sup" if word == b"up" else "sub"
            is_shifted = (_DEFAULT_SHIFT if number is None else number) >= MIN_SHIFT_HALF_POINTS
            return state._replace(shift=shift if is_shifted else "")
        case b"v":
            return state._replace(is_hidden=is_on)
        case b"deleted":
            return state._replace(is_deleted=is_on)
        case b"plain":
            return state._replace(script="", shift="", symbol_font="", is_hidden=False, is_deleted=False)
    return _after_structure(state, word, number)


def _after_structure(state: _State, word: bytes, number: int | None) -> _State:
    match word:
        case b"uc":
            return state._replace(fallback_length=number or 0)
        case b"field":
            return state._replace(field=_Field(bytearray(), FormField()), is_list_entry=False)
        case b"footnote":  # it is often inside the group of its raised number
            return state._replace(script="", shift="")
    if word in FORM_WORDS and state.field:
        state.field.form.add_word(word, number)
        return state._replace(is_list_entry=word == b"ffl")
    if word in _NOT_BODY:
        return state._replace(is_body=False)
    return state._replace(is_text=False) if word in _NOT_TEXT else state


def _text(text: bytes, state: _State) -> bytes:
    if not state.is_text or not text.strip():
        return text
    if state.is_hidden or state.is_deleted:
        return b"{}"  # ends the control word before it
    if state.symbol_font and state.is_body:
        text = decode_rtf_symbols(state.symbol_font, text, state.fallback_length)
    if script := state.script or state.shift:
        marks = Marks(script)
        return escaped(marks.opening) + text + escaped(marks.closing)
    return text


def _add_to_field(text: bytes, state: _State) -> None:
    if state.field is None:
        return
    if state.is_list_entry:
        state.field.form.entries[-1] += text
    elif state.is_text:
        state.field.has_result |= bool(text.strip())
    else:
        state.field.code += text
        state.field.state = state


def _computed_result(field: _Field) -> bytes:
    """Return the text of a field that stores none."""
    state = field.state
    if field.has_result or state is None:
        return b""
    if state.is_hidden or state.is_deleted or not state.is_body:
        return b""
    if _FORM_FIELD.match(field.code.lstrip()):
        return field.form.shown(state.fallback_length)
    code = field.code.translate(None, b"\r\n").replace(b"\\\\", b"\\").decode("latin-1")
    return escaped(Marks(state.script or state.shift).wrap(computed_text(code, state.symbol_font)))
