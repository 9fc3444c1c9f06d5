"""Reads the body of an item, which may be stored as HTML, as RTF and as plain text."""

from functools import partial
from typing import Final

lazy import compressed_rtf
lazy import ottertf

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.reader import translated_errors
from parsegate_local.office.rtf.groups import find_group_end
from parsegate_local.office.rtf.reader import read_rtf
from parsegate_local.outlook.code_pages import charset_of
from parsegate_local.outlook.properties import Properties, Tag
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.web.reader import html_page
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.plain_text import text_page

_NATIVE_TEXT: Final = 1
_NATIVE_RTF: Final = 2
_NATIVE_HTML: Final = 3
"""The values of `Tag.NATIVE_BODY`, which names the body that the others were made from. They may be out of date."""
_UTF8_CODE_PAGE: Final = 65001
_RTF_HEADER_BYTES: Final = 16
_COMPRESSION: Final = slice(8, 12)
_UNCOMPRESSED: Final = b"MELA"


def read_body(item: Properties) -> ParsedPage:
    """Return the body in which the item was written, or else the richest one that has text.

    Raises:
        DocumentRefused: the body exceeds a limit.
    """
    if item.number(Tag.NATIVE_BODY) == _NATIVE_TEXT and (body := _plain_text(item)).text.strip():
        return body
    stored_rtf = item.binary(Tag.RTF_BODY)
    rtf = _decompress(stored_rtf)
    is_damaged = _is_uncompressed(stored_rtf) and _is_cut_off(rtf)  # no checksum has noticed that
    if is_damaged and _plain_text(item).text.strip():
        _note_unread_rtf()
        rtf = b""
    readers = [partial(_html, item), partial(_rtf, rtf)]
    for read in reversed(readers) if _prefers_rtf(item, rtf) else readers:
        body = read()
        if body.text.strip():
            return body
    return _plain_text(item)


def _prefers_rtf(item: Properties, rtf: bytes) -> bool:
    """Whether the RTF is nearer than the HTML to what was written."""
    native = item.number(Tag.NATIVE_BODY)
    if native in {_NATIVE_RTF, _NATIVE_HTML}:
        return native == _NATIVE_RTF
    wraps_text = bool(rtf) and ottertf.detect_content_type(rtf) is ottertf.ContentType.TEXT
    return _is_ordinary_rtf(rtf) or (wraps_text and item.flag(Tag.IS_RTF_IN_SYNC))


def _plain_text(item: Properties) -> ParsedPage:
    # Outlook converts this body to the computer's code page, but other programs leave one in UTF-8 as it came.
    stated = "utf-8" if item.number(Tag.INTERNET_CODE_PAGE) == _UTF8_CODE_PAGE else None
    return text_page(1, clean(item.text(Tag.TEXT_BODY, stated) or item.text(Tag.REPORT_TEXT)))


def _html(item: Properties) -> ParsedPage:
    charset = charset_of(item.number(Tag.INTERNET_CODE_PAGE))
    raw = item.binary(Tag.HTML_BODY).rstrip(b"\0")
    markup = decode_text(raw, charset, declared_encoding(raw)) if raw else item.text(Tag.HTML_BODY, charset)
    return html_page(markup, is_mail=True)


def _is_uncompressed(stored: bytes) -> bool:
    return stored[_COMPRESSION] == _UNCOMPRESSED


def _is_cut_off(rtf: bytes) -> bool:
    return find_group_end(rtf, rtf.find(b"{") + 1) is None


def _decompress(stored: bytes) -> bytes:
    """Return the RTF, or no bytes if it is missing or damaged."""
    if not stored:
        return b""
    if _is_uncompressed(stored):  # The library checks the checksum, which [MS-OXRTFCP] says to ignore.
        return stored[_RTF_HEADER_BYTES:].rstrip(b"\0")
    try:
        return bytes(compressed_rtf.decompress(stored)).rstrip(b"\0")
    except MemoryError:
        raise
    except Exception:  # noqa: BLE001 - the library raises no narrower class
        _note_unread_rtf()
        return b""


def _is_ordinary_rtf(rtf: bytes) -> bool:
    """Whether there is RTF that is more than a wrapper around HTML or plain text."""
    return bool(rtf) and ottertf.detect_content_type(rtf) is ottertf.ContentType.NATIVE_RTF


def _rtf(rtf: bytes) -> ParsedPage:
    if not rtf:
        return ParsedPage(1)
    try:
        with translated_errors():
            return read_rtf(rtf) if _is_ordinary_rtf(rtf) else _wrapped_body(rtf)
    except DocumentRefused, ottertf.OtteRTFError:
        _note_unread_rtf()
        return ParsedPage(1)


def _wrapped_body(rtf: bytes) -> ParsedPage:
    inner = ottertf.deencapsulate(rtf)
    if _is_cut_off(rtf):
        _note_unread_rtf()
    body = text_page(1, clean(inner.body)) if inner.html is None else html_page(inner.html, is_mail=True)
    has_invalid_bytes = any(found.code == ottertf.DiagnosticCode.UNDECODABLE_BYTES for found in inner.diagnostics)
    if has_invalid_bytes and "\ufffd" in body.text:
        note_caveat(Caveat.GUESSED_ENCODING, "Some bytes of the text are invalid in its encoding, and were replaced.")
    return body


def _note_unread_rtf() -> None:
    note_caveat(
        Caveat.DAMAGED_ITEM,
        "The formatted text of the e-mail is damaged or too large, so tables and other text may be missing.",
    )
