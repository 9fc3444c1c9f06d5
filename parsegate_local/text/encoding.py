"""Decodes text by its byte order mark, by the encoding that is stated for it, or else by chardet's guess."""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

import webencodings
lazy import chardet
lazy from bs4.dammit import EncodingDetector

from domain.errors import DocumentRefused
from domain.result.encoding_advice import GUESS_ADVICE
from domain.wire.charsets import codec_name
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_types.file_kind import detect_bomless_utf16, has_few_controls, marked_encoding
from parsegate_local.text.japanese import JAPANESE_ESCAPE, JIS_ENCODINGS, decode_jis

MIN_UTF8_CHARACTERS: Final = 5
"""With fewer distinct non-ASCII characters, legacy text can be valid UTF-8 by chance, as 茅台 is in GBK."""
MAX_DAMAGE_IN_UTF8: Final = 0.25
"""The share of invalid characters among the non-ASCII ones. Legacy text that is read as UTF-8 has more."""
MAX_DAMAGE_IN_LEGACY: Final = 0.02
"""The same share for any other stated charset. A wrong one accepts most bytes too."""
MIN_CONFIDENCE: Final = 0.42
"""Routing keeps a file whose guess has this confidence. Few wrong guesses reach it."""

_CANDIDATES: Final = (
    *("cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "cp1258", "cp874"),
    *("cp932", "cp949", "cp950", "gb18030", "euc_jp", "cp866", "koi8_r", "koi8_u", "mac_cyrillic", "iso8859_7"),
)
"""The code pages of Windows, and their common rivals, whose texts chardet would be sure of under the wrong name.

With the Western code page of DOS, it misreads four times as many files in Windows-1252. ISO-8859-2 would take short
tables from Windows-1250.
"""
_CONTROLS: Final = bytes([*range(0x09), *range(0x0E, 0x20)])
"""chardet takes a file for binary if it has a few of these, as a log with colours or padding does."""
_DECLARATION_BYTES: Final = 16 * 1024
_CODING_COMMENT: Final = re.compile(rb"(?:.*\n)?[ \t]*(?:#|//|/\*|--|;|%).*?\b(?:file|en)?coding[:=][ \t]*([-\w.]+)")
"""As in the first two lines of Python and Ruby files, and for Emacs and Vim."""
_WIDE: Final = ("utf-16", "utf-32")
_NON_ASCII_CHARACTER: Final = re.compile(r"[^\x00-\x7f]")
_WEB_LABELS: Final = {"cp932": "shift_jis", "cp949": "euc-kr", "gb18030": "gbk", "mac-roman": "macintosh"}
"""The names that users give, for the codecs whose own names do not lead to them."""


@dataclass
class Assumption:
    """The charset that replaces a guess, and whether any text has needed one."""

    encoding: str | None
    is_needed: bool = False


_assumption: ContextVar[Assumption | None] = ContextVar("assumed_encoding", default=None)


@contextmanager
def assume_encoding(encoding: str | None) -> Iterator[Assumption]:
    """Within the block, use this charset for any text whose encoding would be guessed, such as a part of an e-mail."""
    assumption = Assumption(encoding)
    token = _assumption.set(assumption)
    try:
        yield assumption
    finally:
        _assumption.reset(token)


def decode_text(raw: bytes, *stated: str | None) -> str:
    """Decode text. If the encoding is guessed, or some bytes do not fit it, note a caveat.

    Args:
        stated: the charsets that are stated for the text. The first that fits the bytes wins.

    Raises:
        DocumentRefused: the content is not text.
    """
    text = decode_without_guess(raw, *stated)
    given = None
    if text is None and (assumption := _assumption.get()):
        assumption.is_needed = True
        if given := assumption.encoding:
            text = decode_without_guess(raw, given)
    return _decode_by_guess(raw, [*stated, given]) if text is None else text


def decode_without_guess(raw: bytes, *stated: str | None) -> str | None:
    """Decode text that is Unicode, or fits one of the stated charsets. Return None for any other bytes."""
    if marked := marked_encoding(raw):
        return raw.decode(marked, errors="replace")
    encodings = [name for label in stated if (name := codec_name(label))]
    if wide := _wide_encoding(raw, encodings):
        return raw.decode(wide, errors="replace")
    if not has_few_controls(raw):
        return None
    for encoding in _likely_encodings(raw, encodings):
        if (text := _decode_if_fitting(raw, encoding)) is not None:
            return text
    return None


def declared_encoding(raw: bytes) -> str | None:
    """Return the charset that a web page or an XML document declares at its start."""
    head = raw[:_DECLARATION_BYTES]
    return _if_ascii_based(EncodingDetector.find_declared_encoding(head, is_html=True, search_entire_document=True))


def source_encoding(raw: bytes) -> str | None:
    """Return the charset that plain text declares, if it is source code or markup."""
    head = raw[:_DECLARATION_BYTES]
    if comment := _CODING_COMMENT.match(head):
        return _if_ascii_based(comment[1].decode())
    return declared_encoding(head) if head.lstrip().startswith(b"<") else None


def _if_ascii_based(label: str | None) -> str | None:
    """Return a declared charset, unless the declaration itself would not be readable in it, as in UTF-16."""
    encoding = codec_name(label)
    return encoding if encoding and _try_decode(b"<a+b>", encoding) == "<a+b>" else None


def _wide_encoding(raw: bytes, stated: list[str]) -> str | None:
    """Return the encoding of UTF-16 or UTF-32 text that has no byte order mark."""
    wide = next((encoding for encoding in stated if encoding.startswith(_WIDE)), None)
    if wide is not None and wide.startswith("utf-32"):
        return wide if b"\0" in raw else None
    # Any bytes decode as UTF-16, so a label on text that is plainly UTF-8 is not believed.
    is_believed = wide is not None and (b"\0" in raw or _try_decode(raw, "utf-8") is None)
    return detect_bomless_utf16(raw) or (wide if is_believed else None)


def _likely_encodings(raw: bytes, stated: list[str]) -> Iterator[str]:
    for encoding in stated:
        if not encoding.startswith(_WIDE) and not _is_mislabelled_utf8(raw, encoding):
            yield encoding
    if raw.isascii() and JAPANESE_ESCAPE.search(raw):
        yield "iso2022_jp_ext"
    yield "utf-8"


def _is_mislabelled_utf8(raw: bytes, stated: str) -> bool:
    """Whether text is evidently UTF-8. Editors convert a file but keep its declaration, and Latin-1 is a default."""
    if stated == "utf-8" or raw.isascii() or (text := _try_decode(raw, "utf-8")) is None:
        return False
    distinct: set[str] = set()
    for character in _NON_ASCII_CHARACTER.finditer(text):
        distinct.add(character[0])
        if len(distinct) >= MIN_UTF8_CHARACTERS:
            return True
    return stated == "cp1252"


def _decode_if_fitting(raw: bytes, encoding: str) -> str | None:
    """Decode text in which at most a few bytes are invalid, such as those of a truncated last character."""
    if (text := _try_decode(raw, encoding)) is not None:
        return text
    text = decode_jis(raw, encoding) if encoding.startswith(JIS_ENCODINGS) else raw.decode(encoding, errors="replace")
    damage = text.count("\ufffd")
    if not damage:
        return text
    max_damage = MAX_DAMAGE_IN_UTF8 if encoding == "utf-8" else MAX_DAMAGE_IN_LEGACY
    # Any other encoding would turn all the words into escape codes.
    is_evident = encoding.startswith("iso2022_jp") and JAPANESE_ESCAPE.search(raw) is not None
    if not is_evident and damage > max_damage * _count_non_ascii(text):
        return None
    _note_damage(encoding)
    return text


def _count_non_ascii(text: str) -> int:
    return len(text) - len(text.encode("ascii", errors="ignore"))


def _decode_by_guess(raw: bytes, stated: Sequence[str | None]) -> str:
    """Decode text by chardet's guess, and say so. `stated` are the charsets that did not fit."""
    if not has_few_controls(raw):
        raise _not_text_error()
    printable = raw.translate(None, _CONTROLS)
    guess = chardet.detect(printable, max_bytes=len(printable), include_encodings=_CANDIDATES, compat_names=False)
    encoding = codec_name(guess["encoding"])
    if encoding is None:
        raise _not_text_error()
    caveat = Caveat.LIKELY_ENCODING if guess["confidence"] >= MIN_CONFIDENCE else Caveat.GUESSED_ENCODING
    note_caveat(caveat, _describe_guess(encoding, stated))
    text = raw.decode(encoding, errors="replace")
    if "\ufffd" in text:
        _note_damage(encoding)
    return text


def _describe_guess(encoding: str, stated: Sequence[str | None]) -> str:
    sentences = [f"The text's encoding is uncertain, and was assumed to be {_display_name(encoding)}."]
    for unfitting in dict.fromkeys(filter(None, map(codec_name, stated))):
        sentences.append(f"The stated encoding, {_display_name(unfitting)}, does not fit the text, and was not used.")
    return " ".join([*sentences, GUESS_ADVICE])


def _try_decode(raw: bytes, encoding: str) -> str | None:
    try:
        return raw.decode(encoding)
    except UnicodeError:
        return None


def _note_damage(encoding: str) -> None:
    note_caveat(
        Caveat.GUESSED_ENCODING,
        f"The text was read as {_display_name(encoding)}, but some bytes are invalid in it and were replaced.",
    )


def _display_name(encoding: str) -> str:
    """Return the name that editors show, such as "windows-1251 (cp1251)"."""
    web = webencodings.lookup(_WEB_LABELS.get(encoding, encoding))
    if web is not None and web.name != encoding:
        return f"{web.name} ({encoding})"
    return encoding.replace("_", "-")


def _not_text_error() -> DocumentRefused:
    return DocumentRefused("The file is neither text nor a supported document type.", reason="UNSUPPORTED_FILE_TYPE")
