"""Decode text files whose encoding is not known."""

from __future__ import annotations

import codecs
import re
from collections import Counter
from typing import Final

from bs4.dammit import EncodingDetector
from charset_normalizer import from_bytes

from domain.errors import DocumentRefused
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_kind import detect_bomless_utf16

_BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_DETECTION_BYTES: Final = 256 * 1024
_DECLARED_BYTES: Final = 16 * 1024
_MIN_NON_ASCII_BYTES: Final = 12
"""With fewer non-ASCII bytes, statistical detection is unreliable."""
_CODE_PAGES: Final = (
    *("cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "iso8859_2", "koi8_r"),
    *("cp932", "euc_jp", "gb18030", "big5", "cp949"),
)
"""The common legacy encodings. Allowing rarer ones mostly produces wrong guesses."""
_WESTERN_ALPHABETS: Final = (
    *("àâæçéèêëîïôœùûüÿ", "äöüßé", "áéíóúüñªº", "áâãàçéêíóôõúªº", "àèéìíîòóùúªº", "åäöé", "æøåéèòôü"),
    *("ëïéöüèêáóç", "áéíóúýþæöð"),
)
"""French, German, Spanish, Portuguese, Italian, Swedish and Finnish, Danish and Norwegian, Dutch, Icelandic."""
_CENTRAL_ALPHABETS: Final = (*("áčďéěíňóřšťúůýž", "ąćęłńóśźż", "áéíóöőúüű", "áäčďéíľňóôšťúýž", "čćđšž", "ăâîşţ"),)
"""Czech, Polish, Hungarian, Slovak, Croatian and Slovene, Romanian."""
_LATIN_CODE_PAGES: Final = {
    "cp1250": _CENTRAL_ALPHABETS,
    "iso8859_2": _CENTRAL_ALPHABETS,
    "cp1254": ("çğıöşüâîû",),
    "cp1252": _WESTERN_ALPHABETS,
    "cp1257": ("ąčęėįšųūž", "āčēģīķļņšūž", "äöõüšž"),
    "cp850": _WESTERN_ALPHABETS,
    "mac_roman": _WESTERN_ALPHABETS,
}
"""Statistical detection confuses these, so they are told apart by their languages' alphabets, in this order."""
_NOT_WESTERN: Final = re.compile(
    r"[šžýþðÿ]|õ(?!e)|[ìù](?=[a-z])|ã(?![oes])|œ(?![uin])|[à-ÿ]{3}"
    r"|(?<=[a-z])[^\x00-\x7fß-ÿœ‘’´–—·…•™®©°«»€\xa0\xad](?=[a-zà-ÿ])"
    r"|(?<![^\s,;])[£³¹º¯](?=[a-zà-ÿ])"
)
"""Spellings that are rare in Western languages, but common where another code page is read as cp1252."""
_ISOLATED_LETTER: Final = re.compile(r"(?<![a-z])[^\W\d_a-z](?=[^\x00-\x7f](?![a-z]))")
_NON_ASCII_LETTER: Final = re.compile(r"[^\W\d_a-zµ²³¹¼½¾]|(?<=[a-z])[^\x00-\x7f‘’–—·](?=[a-z])")
_BROWSER_ENCODINGS: Final = {
    **{"ascii": "cp1252", "iso8859-1": "cp1252", "iso8859-9": "cp1254"},
    **{"gb2312": "gb18030", "gbk": "gb18030", "shift_jis": "cp932", "euc_kr": "cp949"},
}
"""How browsers interpret these declared encodings (https://encoding.spec.whatwg.org/#names-and-labels)."""
_IGNORED_ENCODINGS: Final = re.compile(r"utf-?(?:7|16|32)|.*escape|punycode|idna", re.I)
"""Ignored if declared: UTF-16 and UTF-32 would have a byte order mark, and the rest are not web encodings."""
_NON_ASCII_BYTE: Final = re.compile(rb"[\x80-\xff]")
_CONTROLS: Final = re.compile(r"[\x00-\x08\x0e-\x1a\x1c-\x1f]")


def decode_text(raw: bytes, declared: str | None = None) -> str:
    """Decode by byte order mark, then as UTF-16 or UTF-8, then by the declared encoding, then by detection.

    Raises:
        DocumentRefused: the content is not text.
    """
    for mark, encoding in _BYTE_ORDER_MARKS:
        if raw.startswith(mark):
            return raw.decode(encoding, errors="replace")
    if utf16 := detect_bomless_utf16(raw):
        return raw.decode(utf16, errors="replace")
    text = _try_decode(raw, "utf-8")
    if text is None:
        text = _decode_damaged_utf8(raw)
    if text is None:
        text = _try_decode(raw, declared)
    if text is None:
        guess = _detect_encoding(raw)
        text = _try_decode(raw, guess)
        warning = f"The text's encoding is not stated, and was assumed to be {guess}. If it is wrong, save it as UTF-8."
        note_caveat(Caveat.GUESSED_ENCODING, warning)
    if text is None:
        raise DocumentRefused("The file is neither text nor a supported document type.", reason="UNSUPPORTED_FILE_TYPE")
    return text


def _try_decode(raw: bytes, encoding: str | None, errors: str = "strict") -> str | None:
    if encoding is None:
        return None
    try:
        text = raw.decode(encoding, errors)
    except (LookupError, UnicodeError, ValueError):
        return None
    return None if len(_CONTROLS.findall(text)) * 20 > len(text) else text


def _decode_damaged_utf8(raw: bytes) -> str | None:
    """Decode text that is UTF-8 except for a few bytes, such as a truncated last character."""
    text = _try_decode(raw, "utf-8", errors="replace")
    if text is None:
        return None
    replaced = text.count("\ufffd")
    non_ascii = len(text) - len(text.encode("ascii", errors="ignore"))
    return text if non_ascii > 3 * replaced else None


def declared_encoding(raw: bytes) -> str | None:
    """Return the encoding that a web page declares, as browsers interpret it."""
    name = EncodingDetector.find_declared_encoding(raw[:_DECLARED_BYTES], is_html=True)
    if name is None or _IGNORED_ENCODINGS.match(name):
        return None
    try:
        canonical = codecs.lookup(name).name
    except (LookupError, ValueError):
        return None
    return _BROWSER_ENCODINGS.get(canonical, canonical)


def _detect_encoding(raw: bytes) -> str | None:
    """Return the most likely code page, or None if the content is not text."""
    first = _NON_ASCII_BYTE.search(raw)
    start = raw.rfind(b"\n", 0, first.start()) + 1 if first else 0
    sample = raw[start : start + _DETECTION_BYTES]
    if len(raw) > start + len(sample):
        sample = sample[: sample.rfind(b"\n") + 1] or sample
    non_ascii = len(_NON_ASCII_BYTE.findall(sample))
    readings = {
        name: sample.decode(name).replace("İ", "i").lower()
        for name in _LATIN_CODE_PAGES
        if _try_decode(raw, name) is not None
    }
    western = readings.get("cp1252")
    # Lists of names and places mix languages, so no single alphabet fits them.
    oddities = len(_NOT_WESTERN.findall(western)) if western is not None and _is_latin(western) else non_ascii + 1
    if 25 * oddities <= non_ascii:
        return "cp1252"
    for name, text in readings.items():
        if _is_latin(text) and _fits_an_alphabet(text, _LATIN_CODE_PAGES[name]):
            return name
    if western is not None and (non_ascii < _MIN_NON_ASCII_BYTES or 5 * oddities <= non_ascii):
        return "cp1252"
    best = from_bytes(sample, cp_isolation=list(_CODE_PAGES)).best()
    return best.encoding if best is not None else None


def _is_latin(text: str) -> bool:
    """Whether most non-ASCII letters are next to an ASCII one. In other scripts, whole words are non-ASCII."""
    return 2 * len(_ISOLATED_LETTER.findall(text)) <= len(_NON_ASCII_LETTER.findall(text))


def _fits_an_alphabet(text: str, alphabets: tuple[str, ...]) -> bool:
    """Whether nearly all non-ASCII letters belong to one language."""
    letters = Counter(_NON_ASCII_LETTER.findall(text))
    return bool(letters) and any(
        25 * sum(number for letter, number in letters.items() if letter not in alphabet) <= letters.total()
        for alphabet in alphabets
    )
