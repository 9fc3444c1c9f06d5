"""Reads an e-mail, a mailbox or a saved web page (MHTML) as one page. Attachments are named, but not read."""

from __future__ import annotations

import quopri
import re
from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy
from email import message_from_bytes
from email.errors import HeaderParseError
from email.header import decode_header
from email.message import Message
from functools import cache
from typing import BinaryIO, Final

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.text.mailbox import has_message, split_messages
from parsegate_local.text.reader import read_all
from parsegate_local.web.linked_files import LinkedFiles, resolve
from parsegate_local.web.reader import html_page
from parsegate_local.writing.clean_text import clean, text_page

_HEADERS: Final = ("From", "To", "Cc", "Bcc", "Date", "Subject")
_ENCRYPTED: Final = frozenset({"multipart/encrypted", "application/pkcs7-mime", "application/x-pkcs7-mime"})
_BLANK_LINE: Final = re.compile(rb"^[ \t]++(?=\r?\n)", re.M)
"""With spaces, it would continue the last header instead of ending the headers."""
_ENCODED_WORDS: Final = re.compile(r"=\?[^?\s]+\?[bq]\?[^?]*\?=(?:\s*=\?[^?\s]+\?[bq]\?[^?]*\?=)*", re.I)
_PADDED_SOFT_BREAK: Final = re.compile(rb"=[ \t]++(?=\r?\n|\Z)")
"""A mail server may add spaces to a quoted-printable line (RFC 2045, 6.7). The library then misses that it goes on."""
_MARKDOWN_SYNTAX: Final = re.compile(r"[\\*`\[]|<(?![^<>\s]+@[^<>\s]+>)")


def read_mail(content: BinaryIO) -> list[ParsedPage]:
    """Return the headers, the body and the names of the attachments.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (encrypted or damaged) or DOCUMENT_TOO_LARGE, if no message can be read.
    """
    raw = read_all(content)
    if b"\0" in raw[:4]:  # an editor saved it as UTF-16
        raw = decode_text(raw).encode()
    if b"\n" not in raw:  # the line ends of the classic Mac OS
        raw = raw.replace(b"\r", b"\n")
    raw = _BLANK_LINE.sub(b"", raw.removeprefix(b"\xef\xbb\xbf").lstrip())
    sections = _read_messages(split_messages(raw))
    markdown = "\n\n".join(section.markdown for section in sections if section.markdown)
    return [ParsedPage(1, markdown, "\n\n".join(section.text for section in sections if section.text))]


def _read_messages(sources: Iterable[bytes]) -> list[ParsedPage]:
    """Return the sections of all messages. One that cannot be read keeps its headers, and gets a warning."""
    sections: list[ParsedPage] = []
    unread: list[int] = []
    first_refusal: DocumentRefused | None = None
    count = 0
    for count, source in enumerate(sources, start=1):
        try:
            _add_message(source, sections)
        except DocumentRefused as refusal:
            unread.append(count)
            first_refusal = first_refusal or refusal
    if first_refusal is None:
        return sections
    if len(unread) == count:
        raise first_refusal
    note_caveat(
        Caveat.UNREAD_MESSAGE,
        f"{len(unread):,} of the mailbox's {count:,} messages could not be read in full. "
        f"The first is message {unread[0]:,}: {first_refusal}",
    )
    return sections


def _add_message(source: bytes, sections: list[ParsedPage]) -> None:
    """Add the sections of a message, up to the part for which it raises `DocumentRefused`."""
    try:
        for section in _message(message_from_bytes(source)):
            sections.append(section)
    except RecursionError:
        raise DocumentRefused("The e-mail is too deeply nested.", reason="DOCUMENT_TOO_LARGE") from None


def _message(message: Message) -> Iterator[ParsedPage]:
    if _is_web_page(message):
        yield from _saved_pages(message)
        return
    headers = [(name.title(), value) for name, value in message.raw_items()]
    yield _fields([(name, _decode_header(value)) for name in _HEADERS for key, value in headers if key == name])
    attachments: list[str] = []
    yield from _parts(message, attachments)
    yield _fields([("Attachment (not read)", name) for name in attachments])
    if attachments:
        note_caveat(
            Caveat.UNREAD_ATTACHMENT,
            "Attachments were not read. The result names each one. Save them as files to parse them.",
        )
    if has_message(message.epilogue or ""):  # the unseen text after the last part
        note_caveat(
            Caveat.UNREAD_PART,
            'Messages were left out, because no line that starts with "From " divides them from the one before. '
            "Export them again as MBOX or EML.",
        )


def _is_web_page(message: Message) -> bool:
    """Whether it is MHTML. Its headers describe the program that saved it, and each frame is a part."""
    if "To" in message or not any(part.get_content_type() == "text/html" for part in message.walk()):
        return False
    return any("Content-Location" in part for part in message.walk())


def _saved_pages(archive: Message) -> Iterator[ParsedPage]:
    """Yield the page and its frames. Each gets only the style sheets that it links to."""
    parts = [part for part in archive.walk() if part.get_content_type() in {"text/html", "text/css"}]
    by_address = {_address(part): part for part in parts if "Content-Location" in part}
    by_address |= {"cid:" + str(part["Content-ID"]).strip("<> "): part for part in parts if "Content-ID" in part}

    @cache
    def read(address: str) -> str | None:
        return _text(by_address[address]) if address in by_address else None

    pages = [part for part in parts if part.get_content_type() == "text/html"]
    for page in pages:
        yield html_page(_text(page), LinkedFiles(_address(page), read), is_frame=page is not pages[0])


def _address(part: Message) -> str:
    location = next((value for name, value in part.raw_items() if name.lower() == "content-location"), "")
    return resolve("", _decode_header("".join(map(str.strip, location.splitlines()))))


def _parts(part: Message, attachments: list[str]) -> Iterator[ParsedPage]:
    """Yield the text of a part, and add the names of its other content to `attachments`."""
    kind = part.get_content_type()
    children = [child for child in part.get_payload() if isinstance(child, Message)] if part.is_multipart() else []
    if kind in _ENCRYPTED:
        raise DocumentRefused(
            "The e-mail is encrypted or wrapped in S/MIME. Save it as PDF from a mail program.",
            reason="UNSUPPORTED_FILE_TYPE",
        )
    if kind == "message/rfc822":
        yield from (section for child in children for section in _message(child))
    elif kind == "multipart/alternative":
        yield from _best_alternative(children, attachments)
    elif part.get_content_maintype() == "multipart":
        if not children:
            raise DocumentRefused("The e-mail is damaged: its parts cannot be found.", reason="UNSUPPORTED_FILE_TYPE")
        yield from (section for child in children for section in _parts(child, attachments))
    elif kind in {"text/plain", "text/html"} and part.get_content_disposition() != "attachment":
        yield _body(part)
    else:
        attachments.append(_filename(part) or kind)


def _best_alternative(children: list[Message], attachments: list[str]) -> list[ParsedPage]:
    """Return the last version that has text. Senders put the richest one last."""
    for child in reversed(children):
        sections = list(_parts(child, attachments))
        if any(section.text.strip() for section in sections):
            return sections
    return []


def _body(part: Message) -> ParsedPage:
    text = _text(part)
    if part.get_content_type() == "text/html":
        return html_page(text, is_mail=True)
    text = clean(text)
    if str(part.get_param("format")).lower() == "flowed":  # RFC 3676: a line that ends in a space continues
        space = "" if str(part.get_param("delsp")).lower() == "yes" else " "
        text = re.sub(r"(?<!^--) \n(?=[^>\n])", space, text, flags=re.M)
    return text_page(1, text)


def _text(part: Message) -> str:
    raw = _payload(part)
    declared = declared_encoding(raw) if part.get_content_type() == "text/html" else None
    return decode_text(raw, part.get_content_charset(), declared)


def _payload(part: Message) -> bytes:
    """Return a part's content without its transfer encoding."""
    # The library does not know "base64 " or "base64;".
    encoding = str(part.get("Content-Transfer-Encoding", "")).strip(' \t\r\n;"').lower()
    if encoding == "quoted-printable":
        return quopri.decodestring(_PADDED_SOFT_BREAK.sub(b"=", _payload_as(part, "8bit")))
    return _payload_as(part, encoding)


def _payload_as(part: Message, transfer_encoding: str) -> bytes:
    part = deepcopy(part)  # a saved page's frames are read twice
    del part["Content-Transfer-Encoding"]
    part["Content-Transfer-Encoding"] = transfer_encoding
    payload = part.get_payload(decode=True)
    return payload if isinstance(payload, bytes) else b""


def _decode_header(value: str) -> str:
    """Decode raw 8-bit text and encoded words (RFC 2047). An encoded word that is damaged stays as it is."""

    def decode_words(words: re.Match[str]) -> str:
        try:
            pieces = decode_header(words[0])
            return "".join(decode_text(raw, charset) if isinstance(raw, bytes) else raw for raw, charset in pieces)
        except (HeaderParseError, DocumentRefused, ValueError):
            return words[0]

    text = value if value.isascii() else decode_text(value.encode(errors="surrogateescape"))
    return " ".join(clean(_ENCODED_WORDS.sub(decode_words, " ".join(text.split()))).split())


def _filename(part: Message) -> str:
    # The library replaces 8-bit characters in a header's parameters, so they are decoded first.
    decoded = Message()
    for name, value in part.raw_items():
        if name.lower() in {"content-type", "content-disposition"}:
            decoded[name] = _decode_header(value)
    return " ".join(clean(decoded.get_filename() or "").split())


def _fields(fields: Sequence[tuple[str, str]]) -> ParsedPage:
    lines = [(name, value, _MARKDOWN_SYNTAX.sub(r"\\\g<0>", value)) for name, value in fields if value]
    markdown = "\n".join(f"- **{name}:** {escaped}" for name, _, escaped in lines)
    return ParsedPage(1, markdown, "\n".join(f"{name}: {value}" for name, value, _ in lines))
