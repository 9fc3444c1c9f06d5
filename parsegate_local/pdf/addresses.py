"""Decide whether a web address or a DOI at the end of a line goes on in the next one."""

import re
from enum import Enum, auto
from typing import Final

_ADDRESS: Final = re.compile(r"://|www\.|^\W?https?:$|^\W?doi\.org|\b10\.\d{4,5}/")
_NEW_ADDRESS: Final = re.compile(r"\W?(?:https?:|www\.|(?i:doi):|[\w.+-]{1,64}@\w)")
_HOST: Final = re.compile(r"[a-z][a-z\d-]+(?:\.[a-z\d-]+)*\.(?:(?:com|org|net|edu|gov)\b|[a-z]{2}/)")
_DOI: Final = re.compile(r"\b10\.\d{4,5}/")
_UNFINISHED_DOI: Final = re.compile(r"\b10\.\d{4,5}/(?:\S*/)?$")
"""Unlike a web address, a DOI does not end with a slash."""
_NUMBERED_PART: Final = re.compile(r"\w*(?:\d[.()-]+\w|[A-Za-z][.-]?\d|\d[A-Za-z])")
"""Such as "2021.04", "S0140" and "30183-5", which seldom begin a sentence."""
_MAIL: Final = re.compile(r"\w@[\w.-]+$")
_UNFINISHED: Final = ("://", "www.", "http:", "https:", "_", "=", "?", "&", "%", "#")
_FINISHED: Final = re.compile(r"[,;)\]>”\"]\.?$")
_PLAIN_WORD: Final = re.compile(r"[(\[“\"]?[^\W\d_]+(?:[’'-][^\W\d_]+)?[)\]”\".,:;]*|[(\[].*|\W{1,2}")
_ADDRESS_PART: Final = re.compile(r"[/_=%#]|\w\.[a-z]|[a-z]\d|\d[a-z]|\w-\w+-\w|[a-z]-\d")
_MAX_SEARCHED_CHARACTERS: Final = 500
_FILE_ENDINGS: Final = frozenset({"pdf", "html", "php", "aspx"})
_ENDINGS: Final = _FILE_ENDINGS | {"com", "org", "net", "edu", "gov", "htm"}


class Continuation(Enum):
    """Whether the first word of a line is the rest of an address."""

    YES = auto()
    NO = auto()
    UNSURE = auto()


def is_address(text: str) -> bool:
    """Whether a text without spaces is, or begins, a web address."""
    return _ADDRESS.search(text[:_MAX_SEARCHED_CHARACTERS]) is not None


def is_new_address(text: str) -> bool:
    """Whether a text begins with a web address, a DOI or an email address."""
    return _NEW_ADDRESS.match(text) is not None


def may_be_new_address(text: str) -> bool:
    """Like `is_new_address`, but also true for a bare host, which may be the rest of a longer one."""
    return is_new_address(text) or _HOST.match(text) is not None


def must_continue(before: str, after: str) -> bool:
    """Whether the word `before` is an address that surely goes on in the text `after`, whatever the layout suggests."""
    if not before.endswith(("/", ".", "-")) or is_new_address(after):
        return before.endswith("://")
    end = before[-_MAX_SEARCHED_CHARACTERS:]
    if end.endswith("-"):
        return _DOI.search(end) is not None and end[-2].isalnum() and after[0].isdecimal()
    if end.endswith("doi.org/"):
        return after.startswith("10.")
    if end.endswith("10.") and _DOI.match(f"10.{after}"):
        return True
    if end.endswith(".") and _MAIL.search(end):
        has_full_host = "." in end.rpartition("@")[2][:-1]
        return after.partition(" ")[0].rstrip(".,;)") in _ENDINGS or (after[0].islower() and not has_full_host)
    return end.endswith("://") or _UNFINISHED_DOI.search(end) is not None


def ends_with_file_name(address: str) -> bool:
    """Whether no letter can follow an address. One can follow ".com" or ".net", as in "www.company.example"."""
    return address.rpartition(".")[2] in _FILE_ENDINGS


def begins_address(before: str, after: str) -> bool:
    """Whether a line ends inside the "https://" of an address."""
    start = before.lstrip("([<")
    return bool(start) and (start + after).startswith(("http://", "https://"))


def continues_address(address: str, after: str, *, is_line_full: bool) -> Continuation:
    """Judge the word `after`, which begins the next line."""
    if address.endswith(_UNFINISHED):
        return Continuation.YES
    if is_new_address(after):
        return Continuation.NO
    may_wrap = address.endswith("/") or (address.endswith((".", ")")) and _DOI.search(address) is not None)
    if may_wrap and _NUMBERED_PART.match(after) and not _DOI.match(after):
        return Continuation.YES
    if _FINISHED.search(address) or _DOI.match(after):
        return Continuation.NO
    if _HOST.match(after) and not address.endswith("."):
        return Continuation.UNSURE
    if after.startswith(".") and after.strip(".,)") in _ENDINGS:
        return Continuation.YES
    if _ADDRESS_PART.search(after) or (address.endswith(".") and after.rstrip(".,)") in _ENDINGS):
        is_likely = is_line_full or (address.endswith((".", "/")) and after[0].islower())
        return Continuation.YES if is_likely else Continuation.UNSURE
    if address.endswith("/") and after[0].isdecimal():
        return Continuation.UNSURE
    is_complete = address.rpartition(".")[2] in _ENDINGS
    if not is_line_full or (_PLAIN_WORD.fullmatch(after) and (is_complete or _begins_sentence_or_aside(after))):
        return Continuation.NO
    return Continuation.UNSURE


def _begins_sentence_or_aside(word: str) -> bool:
    return word.istitle() or not word[0].isalpha()
