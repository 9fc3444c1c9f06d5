"""Reads the names of charsets, also from a `Content-Type` header."""

import codecs
import re
from typing import Final

import webencodings

_CHARSET: Final = re.compile(r';\s*charset\s*=\s*("?)([a-z0-9_.:-]{1,40})\1\s*(?:;|$)')
_SUPERSETS: Final = {"gbk": "gb18030", "iso2022_jp": "iso2022_jp_ext"}
_NOT_CHARSETS: Final = re.compile(r".*escape|punycode|idna|charmap|undefined|utf-8-sig")


def stated_charset(content_type: str | None) -> str | None:
    """Return the `charset` parameter of a media type in lower case, or None if it has no well-formed one."""
    found = _CHARSET.search((content_type or "").lower())
    return found[2] if found else None


def known_encoding(label: str) -> str:
    """Return one name for all the labels of a charset that a user may give. Raises `ValueError` for an unknown one."""
    name = codec_name(label)
    if name is None:
        raise ValueError("must be the name of a charset, such as windows-1252, cp850 or shift_jis")
    return name


def codec_name(label: str | None) -> str | None:
    """Return Python's name for a charset as browsers interpret it: they read Latin-1 as Windows-1252, for example."""
    if not label:
        return None
    try:
        # Python warns of a name that is not ASCII.
        name = _web_codec_name(label) or codecs.lookup(label.encode("ascii", errors="replace").decode()).name
        "".encode(name)  # fails for codecs such as base64
    except LookupError, ValueError:
        return None
    name = _web_codec_name(name) or name  # for Python's own labels, such as "latin_1"
    return None if _NOT_CHARSETS.fullmatch(name) else _SUPERSETS.get(name, name)


def _web_codec_name(label: str) -> str | None:
    web = webencodings.lookup(label)
    # Browsers refuse to decode ISO-2022-KR and a few others, which e-mail still uses.
    return None if web is None or web.name in {"replacement", "x-user-defined"} else str(web.codec_info.name)
