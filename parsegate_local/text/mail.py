"""Reads an e-mail, a mailbox or a saved web page (MHTML) as one page. Attachments are named, but not read."""

import math
import re
from collections.abc import Iterable, Iterator
from email.errors import HeaderParseError
from email.header import decode_header
from email.message import Message
from functools import cache
from typing import BinaryIO, Final

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES, file_size, file_suffix
from parsegate_local.file_types.pictures import is_picture
from parsegate_local.file_types.size_limit import LARGE_MAILBOX_ADVICE
from parsegate_local.file_types.text_kind import is_mailbox
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.text.mail_fields import list_attachments, list_fields
from parsegate_local.text.mail_source import read_blocks
from parsegate_local.text.mailbox import has_message, header_block, is_deleted, split_messages
from parsegate_local.text.mime import attached_message, decode_payload, message_from_bytes, salvage_payload, subparts
from parsegate_local.web.linked_files import LinkedFiles, resolve
from parsegate_local.web.reader import html_page
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.plain_text import text_page
from parsegate_local.writing.sections import join_sections

MAX_MARKDOWN_CHARACTERS: Final = MAX_TEXT_BYTES
"""A mailbox that is larger than any other text file may not have a larger result, which is held in memory."""
MAX_ICON_BYTES: Final = 4 * 1024
"""A picture up to this size gets no warning, because a wiki exports its bullets and emoticons too."""

_HEADERS: Final = ("From", "To", "Cc", "Bcc", "Date", "Subject")
_DELIVERY_HEADERS: Final = ("To", "Cc", "Bcc", "Received", "Return-Path", "Delivered-To")
"""A saved page has none of these. It may have a Message-ID, as Confluence's exports do."""
_XHTML: Final = "application/xhtml+xml"
_PAGE_TYPES: Final = frozenset({"text/html", _XHTML})
_ENCRYPTED: Final = frozenset({"multipart/encrypted", "application/pkcs7-mime", "application/x-pkcs7-mime"})
_ENCODED_WORDS: Final = re.compile(r"=\?[^?\s]+\?[bq]\?[^?]*\?=(?:\s*=\?[^?\s]+\?[bq]\?[^?]*\?=)*", re.I)
_FLOWED_LINE: Final = re.compile(r"^(?!>|-- $)(?P<text>.*) \n(?=[^>\n])", re.M)
"""A line such as "The fee rises ", unless it or the next is quoted. One that starts a signature does not continue."""


def read_mail(content: BinaryIO, filename: str) -> list[ParsedPage]:
    """Return the headers, the body and the names of the attachments.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (encrypted or damaged) or DOCUMENT_TOO_LARGE, if no message can be read.
            DOCUMENT_TOO_LARGE also if a mailbox has too much text, and NO_DATA_FOUND_IN_FILE if all of it is deleted.
    """
    size = file_size(content)
    is_large = size > MAX_TEXT_BYTES
    if is_large and not is_mailbox(content, filename):
        raise DocumentRefused(
            f"The file is {size:,} bytes. The local parser's limit for one e-mail or saved page is "
            f"{MAX_TEXT_BYTES:,} bytes. Save it without its attachments or pictures.",
            reason="DOCUMENT_TOO_LARGE",
        )
    sources = split_messages(read_blocks(content), MAX_TEXT_BYTES)
    is_saved_message = file_suffix(filename) == ".eml"  # it keeps the flags that it had in its folder
    if is_mailbox(content, filename) and not is_saved_message:
        sources = _without_deleted(sources)
    sections = _collect(_read_messages(sources), MAX_MARKDOWN_CHARACTERS if is_large else math.inf)
    return [join_sections(sections)]


def encrypted_error() -> DocumentRefused:
    """Return the error for a mail whose text cannot be had without a key."""
    return DocumentRefused(
        "The e-mail is encrypted or wrapped in S/MIME. Save it as PDF from a mail program.",
        reason="UNSUPPORTED_FILE_TYPE",
    )


def _without_deleted(sources: Iterable[bytearray]) -> Iterator[bytearray]:
    """Yield the messages that a mail program shows. Raises `DocumentRefused` if there are none."""
    is_empty = True
    for source in sources:
        if not is_deleted(source):
            is_empty = False
            yield source
    if is_empty:
        raise DocumentRefused(
            "The mailbox has only messages that Thunderbird deleted or moved to another folder.",
            reason="NO_DATA_FOUND_IN_FILE",
        )


def _collect(sections: Iterable[ParsedPage], max_characters: float) -> list[ParsedPage]:
    """Return the sections, or raise `DocumentRefused` as soon as their Markdown is too long."""
    collected = []
    characters = 0
    for section in sections:
        collected.append(section)
        characters += len(section.markdown)
        if characters > max_characters:
            raise DocumentRefused(
                f"The mailbox's text exceeds the local parser's limit of {max_characters:,} characters. "
                f"{LARGE_MAILBOX_ADVICE}",
                reason="DOCUMENT_TOO_LARGE",
            )
    return collected


def _read_messages(sources: Iterable[bytearray]) -> Iterator[ParsedPage]:
    """Yield the sections of all messages. One that cannot be read keeps its headers, and gets a warning."""
    too_large: list[int] = []
    unread: list[int] = []
    first_refusal: DocumentRefused | None = None
    count = 0
    for count, source in enumerate(sources, start=1):
        try:
            if len(source) > MAX_TEXT_BYTES:
                too_large.append(count)
                yield _headers(message_from_bytes(header_block(source)))
            else:
                yield from _read_message(source)
        except DocumentRefused as refusal:
            unread.append(count)
            # A copy, because the traceback would keep the message in memory.
            first_refusal = first_refusal or DocumentRefused(str(refusal), reason=refusal.reason)
        source.clear()  # Free it before the next message is collected.
    if too_large:
        note_caveat(
            Caveat.LARGE_MESSAGE,
            f"Only the headers of {len(too_large):,} of the mailbox's {count:,} messages were read, because the limit "
            f"for a message is {MAX_TEXT_BYTES // 2**20} MiB. The first is message {too_large[0]:,}.",
        )
    if first_refusal is None:
        return
    if len(unread) == count:
        raise first_refusal
    note_caveat(
        Caveat.UNREAD_MESSAGE,
        f"{len(unread):,} of the mailbox's {count:,} messages could not be read in full. "
        f"The first is message {unread[0]:,}: {first_refusal}",
    )


def _read_message(source: bytearray) -> Iterator[ParsedPage]:
    """Yield the sections of a message, up to the part for which it raises `DocumentRefused`."""
    try:
        yield from _message(message_from_bytes(source))
    except RecursionError:
        raise DocumentRefused("The e-mail is too deeply nested.", reason="DOCUMENT_TOO_LARGE") from None


def _message(message: Message) -> Iterator[ParsedPage]:
    if _is_web_page(message):
        yield from _saved_pages(message)
        return
    yield _headers(message)
    attachments: list[str] = []
    yield from read_part(message, attachments)
    yield list_attachments(attachments)
    if has_message(message.epilogue or ""):  # the unseen text after the last part
        note_caveat(
            Caveat.UNREAD_PART,
            'Messages were left out, because no line that starts with "From " divides them from the one before. '
            "Export them again as MBOX or EML.",
        )


def _headers(message: Message) -> ParsedPage:
    headers = [(name.title(), value) for name, value in message.raw_items()]
    return list_fields(
        [(name, decode_header_value(value)) for name in _HEADERS for key, value in headers if key == name]
    )


def _is_page(part: Message) -> bool:
    return part.get_content_type() in _PAGE_TYPES


def _is_web_page(message: Message) -> bool:
    """Whether it is MHTML. Its headers describe the program that saved it, and each frame is a part."""
    if any(name in message for name in _DELIVERY_HEADERS):
        return False
    pages = [part for part in message.walk() if _is_page(part)]
    if not pages:
        return False
    has_sender = "@" in str(message.get("From", ""))
    if has_sender:  # a mail's pictures may have a location too
        return any("Content-Location" in page for page in pages)
    return any("Content-Location" in part for part in message.walk())


def _saved_pages(archive: Message) -> Iterator[ParsedPage]:
    """Yield the page and its frames. Each gets only the style sheets that it links to."""
    parts = [part for part in archive.walk() if _is_page(part) or part.get_content_type() == "text/css"]
    by_address = {_address(part): part for part in parts if "Content-Location" in part}
    by_address |= {"cid:" + str(part["Content-ID"]).strip("<> "): part for part in parts if "Content-ID" in part}

    @cache
    def read(address: str) -> str | None:
        return _text(by_address[address]) if address in by_address else None

    pages = [part for part in parts if _is_page(part)]
    for page in pages:
        files = LinkedFiles(_address(page), read)
        yield html_page(_text(page), files, is_frame=page is not pages[0], is_xml=page.get_content_type() == _XHTML)
    if any(map(_is_unread_picture, archive.walk())):
        note_caveat(
            Caveat.UNREAD_PICTURE,
            "Pictures were not read. To get the text in them, export the page as PDF and parse that with LlamaParse.",
        )


def _is_unread_picture(part: Message) -> bool:
    """Whether a part is a picture, and no icon. Its type does not say: Confluence's is `application/octet-stream`."""
    if part.is_multipart() or _is_page(part):  # A page may begin with an inline SVG.
        return False
    content = salvage_payload(part)
    return len(content) > MAX_ICON_BYTES and is_picture(content)


def _address(part: Message) -> str:
    location = next((value for name, value in part.raw_items() if name.lower() == "content-location"), "")
    return resolve("", decode_header_value("".join(map(str.strip, location.splitlines()))))


def read_part(part: Message, attachments: list[str]) -> Iterator[ParsedPage]:
    """Yield the text of a part, and add the names of its other content to `attachments`."""
    kind = part.get_content_type()
    children = subparts(part)
    if kind in _ENCRYPTED:
        raise encrypted_error()
    if kind == "message/rfc822":
        yield from _attached_mail(part, attachments)
    elif kind == "multipart/alternative":
        yield from _best_alternative(children, attachments)
    elif part.get_content_maintype() == "multipart":
        if not children:
            raise DocumentRefused("The e-mail is damaged: its parts cannot be found.", reason="UNSUPPORTED_FILE_TYPE")
        yield from (section for child in children for section in read_part(child, attachments))
    elif (kind == "text/plain" or _is_page(part)) and part.get_content_disposition() != "attachment":
        yield _body(part)
    else:
        attachments.append(_filename(part) or kind)


def _attached_mail(part: Message, attachments: list[str]) -> Iterator[ParsedPage]:
    """Yield the text of an attached mail. One that cannot be read keeps its headers, and is added to `attachments`."""
    try:
        yield from _message(attached_message(part))
    except DocumentRefused:
        attachments.append(_filename(part) or part.get_content_type())


def _best_alternative(children: list[Message], attachments: list[str]) -> list[ParsedPage]:
    """Return the last version that has text. Senders put the richest one last."""
    for child in reversed(children):
        sections = list(read_part(child, attachments))
        if any(section.text.strip() for section in sections):
            return sections
    return []


def _body(part: Message) -> ParsedPage:
    text = _text(part)
    if _is_page(part):
        return html_page(text, is_mail=True, is_xml=part.get_content_type() == _XHTML)
    text = clean(text)
    if str(part.get_param("format")).lower() == "flowed":  # RFC 3676: a line that ends in a space continues
        space = "" if str(part.get_param("delsp")).lower() == "yes" else " "
        text = _FLOWED_LINE.sub(rf"\g<text>{space}", text)
    return text_page(1, text)


def _text(part: Message) -> str:
    raw = decode_payload(part)
    declared = declared_encoding(raw) if _is_page(part) else None
    return decode_text(raw, part.get_content_charset(), declared)


def decode_header_value(value: str) -> str:
    """Decode raw 8-bit text and encoded words (RFC 2047). An encoded word that is damaged stays as it is."""

    def decode_words(words: re.Match[str]) -> str:
        try:
            pieces = decode_header(words[0])
            return "".join(decode_text(raw, charset) if isinstance(raw, bytes) else raw for raw, charset in pieces)
        except HeaderParseError, DocumentRefused, ValueError:
            return words[0]

    text = value if value.isascii() else decode_text(value.encode(errors="surrogateescape"))
    return " ".join(clean(_ENCODED_WORDS.sub(decode_words, " ".join(text.split()))).split())


def _filename(part: Message) -> str:
    # The library replaces 8-bit characters in a header's parameters, so they are decoded first.
    decoded = Message()
    for name, value in part.raw_items():
        if name.lower() in {"content-type", "content-disposition"}:
            decoded[name] = decode_header_value(value)
    return " ".join(clean(decoded.get_filename() or "").split())
