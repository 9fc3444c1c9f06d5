"""Guesses the legacy encoding of a text, and tells whether the guess is certain.

chardet scores how much each reading resembles a language. Its own verdict is not used, because it is often wrong for
text in capitals and for tables, and its confidence depends more on the language than on the runner-up.
"""

from __future__ import annotations

import codecs
import re
import unicodedata
from typing import Final, NamedTuple

import chardet

MIN_LEAD: Final = 1.5
"""A guess is certain if it scores this many times more than any other reading. Wrong guesses seldom lead by more."""
MIN_WESTERN_LEAD: Final = 0.9
"""The same for Windows-1252 without odd spellings, whose languages differ from other readings in few letters."""
MIN_EVIDENCE_CHARACTERS: Final = 8
"""The non-ASCII ones in the distinct words that a certain guess needs. A few can resemble a language by chance."""
WESTERN_WEIGHT: Final = 3.0
"""For Windows-1252 if its reading has no odd spelling. It is by far the most common, and lists of names score low."""
MIN_CHARACTERS_PER_ODDITY: Final = 10
"""A Western text may have one odd spelling, such as a Czech name, in this many non-ASCII characters."""
MIN_SCORE: Final = 0.1
"""A lower score resembles no language, as when the true encoding is not among the candidates."""
MAX_DAMAGE_IN_LEGACY: Final = 0.02
"""The share of invalid characters among the non-ASCII ones. A wrong legacy encoding accepts most bytes too."""
RARE_WEIGHT: Final = 0.99
"""Decides a near tie against an encoding that Windows does not use by default."""
SAMPLE_BYTES: Final = 16 * 1024
"""chardet scores no more than this."""
CONTEXT_BYTES: Final = 100
"""How much of a long line is sampled on each side of a non-ASCII byte: enough words to show the language."""
MAX_SCANNED_PIECES: Final = 50_000
"""Bounds the search for distinct lines in a file that repeats a few."""

_COMMON: Final = (
    *("cp1252", "cp1250", "cp1251", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "cp1258", "cp874"),
    *("cp932", "gb18030", "cp950", "cp949"),
)
_RARE: Final = (
    *("iso8859_2", "iso8859_5", "iso8859_6", "iso8859_7", "koi8_r", "koi8_u", "euc_jp", "big5hkscs"),
    *("cp850", "cp852", "cp862", "cp866", "mac_roman", "mac_cyrillic"),
)
_WEIGHTS: Final = dict.fromkeys(_COMMON, 1.0) | dict.fromkeys(_RARE, RARE_WEIGHT)

_NON_ASCII: Final = re.compile(rb"[\x80-\xff]")
_LINE_REST: Final = re.compile(rb"[^\r\n]{1,%d}[0-9@-\xff]{0,%d}" % (CONTEXT_BYTES, SAMPLE_BYTES))
"""Ends with a word, so that it does not split a character."""
_WORD: Final = re.compile(rb"[0-9@-\xff]+")
"""Any other byte is a character of its own in every candidate."""
_MISLEADING: Final = re.compile(rb"[\x00-\x09\x0b-\x1f<=]")
"""With these, chardet would take a sample for binary data, or believe a charset that it mentions."""
_NOT_WESTERN_PUNCTUATION: Final = re.compile(
    r"[^\x00-\x7f‘’“”–—…•€£¢¥™©®°§«»±¼½¾²×\xa0]|[^\x00-\x7f]{2}|[A-Za-z][^\x00-\x7f’–—\xa0][A-Za-z]|[€£¥©®¼¾«][a-z]"
)
"""Finds a letter, or a sign in the place of one, such as £ for the Polish Ł."""
_ODD_IN_WESTERN: Final = re.compile(
    r"[žýðÿ]|(?<=[a-z])[šþ]|õ(?!e)|[ìù](?=[a-z])|ã(?![oes])|œ(?![uin])|[^\x00-\x7f\xa0«»“”’…]{3}"
    r"|(?<=[a-z])[^\x00-\x7fß-ÿœ‘’´–—·…•™®©°«»€\xa0\xad](?=[a-zà-ÿ])"
    r"|(?<![^\s,;])[£³¹º¯](?=[a-zà-ÿ])"
)
"""Spellings that are rare in Western languages, but common where another encoding is read as Windows-1252."""
_LETTERS: Final = re.compile(r"[^\W\d_]{2,}")
_IMPOSSIBLE: Final = re.compile(r"[\x80-\x9f]|¶[ά-ώ]")
"""Unassigned bytes, and the one letter in which the two Greek encodings differ."""
_OTHER_ALPHABET: Final = re.compile(r"[\u0370-\u0e7f]")
_WORD_OF_OTHER_ALPHABET: Final = re.compile(r"[\u0370-\u0e7f]{2}")
"""Greek, Cyrillic, Hebrew, Arabic and Thai."""
_HALF_WIDTH_KANA: Final = re.compile(r"(?<![^\x00-\x7f])[\uff66-\uff9f]{2,}(?![^\x00-\x7f])")
_KANA_WORD: Final = re.compile(r"[ぁ-ヿ]{3}")
_KANJI: Final = " 亜 漢 字 齢"
"""chardet rules out a multibyte encoding if the text has few distinct lead bytes, as text in kana alone does."""


class Guess(NamedTuple):
    """The most likely encoding, by Python's name."""

    encoding: str
    is_certain: bool


def guess_encoding(raw: bytes) -> Guess | None:
    """Guess the encoding of text that is not UTF-8. Return None if no candidate can decode it."""
    lines = _sample_lines(raw)
    if _has_only_western_punctuation(lines):
        return Guess("cp1252", is_certain=True)
    readings = {encoding: text for encoding in _WEIGHTS if (text := _plausible_reading(lines, encoding))}
    if not readings:
        return None
    words = [word for word in dict.fromkeys(_WORD.findall(lines)) if not word.isascii()]
    # The lines show the language. The words alone show how the readings differ.
    scores = {
        encoding: _WEIGHTS[encoding] * (_score(text, encoding) + _score_words(words, encoding))
        for encoding, text in readings.items()
    }
    weighted = dict(scores)
    looks_western = "cp1252" in readings and _looks_western(readings["cp1252"])
    if looks_western:
        weighted["cp1252"] *= WESTERN_WEIGHT
    best = max(weighted, key=weighted.__getitem__)
    lead = MIN_WESTERN_LEAD if looks_western and best == "cp1252" else MIN_LEAD
    close = (encoding for encoding, score in scores.items() if lead * score >= scores[best])
    rivals = (encoding for encoding in close if readings[encoding] != readings[best])
    is_supported = weighted[best] >= MIN_SCORE and _has_evidence(words, best)
    return Guess(best, is_supported and all(_beats(best, rival, words) for rival in rivals))


def count_non_ascii(text: str) -> int:
    """Return the number of characters outside ASCII."""
    return len(text) - len(text.encode("ascii", errors="ignore"))


def _beats(encoding: str, rival: str, words: list[bytes]) -> bool:
    """Whether an encoding leads on the words that a similar one reads differently."""
    disputed = [word for word in words if word.decode(encoding, "ignore") != word.decode(rival, "ignore")]
    leads = _score_words(disputed, encoding) > MIN_LEAD * _score_words(disputed, rival)
    return leads and _has_evidence(disputed, encoding)


def _has_evidence(words: list[bytes], encoding: str) -> bool:
    return count_non_ascii(b" ".join(words).decode(encoding, errors="ignore")) >= MIN_EVIDENCE_CHARACTERS


def _looks_western(text: str) -> bool:
    return MIN_CHARACTERS_PER_ODDITY * len(_ODD_IN_WESTERN.findall(text.lower())) <= count_non_ascii(text)


def _sample_lines(raw: bytes) -> bytes:
    """Return the first distinct lines that have non-ASCII bytes. Of a long line, only the part around them."""
    pieces: dict[bytes, None] = {}
    position = size = 0
    for _ in range(MAX_SCANNED_PIECES):
        first = _NON_ASCII.search(raw, position)
        rest = first and _LINE_REST.match(raw, first.start())
        if rest is None or size >= SAMPLE_BYTES:
            break
        start = max(position, rest.start() - CONTEXT_BYTES)
        start = max(start, raw.rfind(b"\n", start, rest.start()) + 1)
        position = rest.end()
        piece = raw[start:position]
        if piece not in pieces:
            pieces[piece] = None
            size += len(piece)
    return _MISLEADING.sub(b" ", b"\n".join(pieces))


def _has_only_western_punctuation(lines: bytes) -> bool:
    """Whether it is ASCII but for quotation marks, currency signs and the like, in which there is no language."""
    return _NOT_WESTERN_PUNCTUATION.search(lines.decode("cp1252", errors="replace")) is None


def _plausible_reading(lines: bytes, encoding: str) -> str | None:
    # The sample may end within a character.
    text = codecs.getincrementaldecoder(encoding)(errors="replace").decode(lines)
    if text.count("\ufffd") > MAX_DAMAGE_IN_LEGACY * count_non_ascii(text):
        return None
    has_stray_letters = _OTHER_ALPHABET.search(text) and not _WORD_OF_OTHER_ALPHABET.search(text)
    return None if has_stray_letters or _IMPOSSIBLE.search(text) else text


def _score_words(words: list[bytes], encoding: str) -> float:
    return _score((b" %b " % b" ".join(words)).decode(encoding, errors="ignore"), encoding)


def _score(text: str, encoding: str) -> float:
    """Return how much a reading resembles any language that is written in the encoding, from 0 to 1."""
    text = _LETTERS.sub(lambda word: word[0].lower() if word[0].isupper() else word[0], text)
    text = _HALF_WIDTH_KANA.sub(lambda kana: unicodedata.normalize("NFKC", kana[0]), text)
    if encoding in {"cp932", "euc_jp"} and _KANA_WORD.search(text):
        text += _KANJI
    sample = text.encode(encoding, errors="replace")
    return chardet.detect(sample, include_encodings=[encoding], no_match_encoding=None)["confidence"]
