"""Tells apart the formats that are stored as text. Names mislead: many exports named .xls are not Excel's."""

import io
import re
from typing import BinaryIO, Final, Literal

from domain.errors import DocumentRefused
from domain.job.documents import PageCount
from parsegate_local.file_types.file_kind import (
    HEAD_BYTES,
    FileKind,
    detect_bomless_utf16,
    file_kind,
    file_suffix,
    is_source_name,
    may_be_text,
    original_suffix,
)

TextKind = FileKind | Literal["mail", "xml_workbook", "flat_office", "rtf"]

TEXT_HEAD_BYTES: Final = 64 * 1024
"""The routing headers of an e-mail can be this long."""
WORD_AND_EXCEL_SUFFIXES: Final = frozenset(
    {".doc", ".docm", ".docx", ".dot", ".dotm", ".dotx", ".xls", ".xlsb", ".xlsm", ".xlsx", ".xlt", ".xltx", ".xlw"}
)
"""Both programs open MHTML, so exports such as Confluence's have it under these names."""
_MAIL_SUFFIXES: Final = frozenset({".eml", ".mht", ".mhtml", ".mbox", ".msg"})
_MARKDOWN_DIALECTS: Final = frozenset({".mdx", ".qmd", ".rmd"})
"""`file_kind` takes these for text, so they are uploaded as ``.txt``. Another name would pay again for a result."""
_DATA_SUFFIXES: Final = frozenset({".xml", ".xsd", ".xsl", ".ipynb"})
_MAIL_SOURCE_SUFFIXES: Final = _MAIL_SUFFIXES | {".emlx", ".mbx"}
_POSTSCRIPT_SUFFIXES: Final = frozenset({".ps", ".eps"})
_ENCODED_SUFFIXES: Final = _MAIL_SOURCE_SUFFIXES | _POSTSCRIPT_SUFFIXES
_POSTSCRIPT: Final = re.compile(r"\x04?%!(?:PS|\s*\n)|\x1b%-12345X")
"""The start of a program, or of the print job around it. A TeX file may start with "%!TEX"."""
_SHEET_SUFFIXES: Final = frozenset({".xls", ".xlsx", ".xlsm", ".xlt", ".ods"})
_OFFICE_SUFFIXES: Final = _SHEET_SUFFIXES | {".doc", ".docx", ".rtf", ".odt", ".ppt", ".pptx"}
_HEADER_BLOCK: Final = re.compile(r"(?:From .*\n(?:>From .*\n)*)?(?:[!-9;-~]+:.*\n(?:[ \t].*\n)*+)++")
_TRANSPORT_HEADER: Final = re.compile(r"^(?:mime-version: *1|received: *(?:from|by) |message-id:\s*<)", re.I | re.M)
"""A memo that starts with "From:" and "To:" has none of these."""
# Content-Type: multipart/related; boundary="b"
_MHTML_HEADER: Final = re.compile(r"^content-type:\s*multipart/related", re.I | re.M)
_GIT_PATCH: Final = re.compile(r"From [0-9a-f]{40,64} Mon Sep 17 00:00:00 2001\n")
"""Git writes a patch as a mailbox with this fixed date."""
_XML_WORKBOOK: Final = re.compile(r"<(?:\w+:)?Workbook\s[^<>]*urn:schemas-microsoft-com:office:spreadsheet")
# <w:wordDocument xmlns:w="..."> or <pkg:package xmlns:pkg="...">
_WORD_XML: Final = re.compile(r"<(?:w:wordDocument|pkg:package)[\s>]")
_FLAT_OPENDOCUMENT: Final = re.compile(r"<office:document\s")
_FLAT_OFFICE: Final = re.compile(
    r"(?:<\?.*?\?>\s*|<!--.*?-->\s*|<!DOCTYPE[^<>]*>\s*)*+<(?:w:wordDocument|pkg:package|office:document)\s"
    r"[^<>]*(?:urn:oasis:names:tc:opendocument:|http://schemas\.microsoft\.com/office/)",
    re.S,
)
"""One of those as the root, with its namespace. A stylesheet that writes such a document has it further inside."""
_RTF: Final = re.compile(r"[\s\0]*+\{\\rtf")
_RTF_AFTER_OTHER_BYTES: Final = re.compile(r"[^{]{0,4096}+\{\\rtf1?\s*[\\{]")
"""Such as the headers of a download. Only the name tells this from a text that quotes RTF."""
_HTML_TAG: Final = re.compile(r"<(?:html|head|body|meta|table|style|div|p|h[1-6]|br)[\s/>]", re.I)
_XML_DECLARATION: Final = re.compile(r"<\?xml\s")


def text_kind(content: BinaryIO, filename: str, kind: FileKind) -> TextKind:
    """Return the format of a file that `file_kind` took for text, or else `kind`.

    Raises:
        DocumentRefused: the file is named like an Office document, but is XML of an unknown kind.
    """
    if kind == "text" and original_suffix(filename) in _MARKDOWN_DIALECTS:
        return "markdown"
    suffix = file_suffix(filename)
    if kind not in {"text", "csv", "html", "unknown"} or is_source_name(filename):
        return kind
    head = _read_head(content)
    if _starts_as_mail(head, suffix):
        return "mail"
    if _starts_as_rtf(head, suffix):
        return "rtf"
    if kind == "unknown":
        return kind
    # Routing would otherwise pay for a text file of which the provider returns only the source.
    if suffix != ".txt" and _FLAT_OFFICE.match(head):
        return "flat_office"
    if head.startswith("<") and (workbook := _XML_WORKBOOK.search(head)):
        # Excel's web pages embed such an element.
        return "html" if _HTML_TAG.search(head, 0, workbook.start()) else "xml_workbook"
    if kind != "text" or suffix not in _OFFICE_SUFFIXES | _MAIL_SUFFIXES:
        return kind
    return _kind_of_export(head, suffix)


def is_plain_text(content: BinaryIO, filename: str) -> bool:
    """Whether a file is text in which no sign is markup. This opens no archive."""
    content.seek(0)
    if not may_be_text(content.read(HEAD_BYTES)):
        return False
    try:
        return text_kind(content, filename, file_kind(content, filename)) == "text"
    except DocumentRefused:
        return False


def has_literal_text(count: PageCount | None, filename: str) -> bool:
    """Whether a file is a sheet or plain text, whose signs the provider copies without escaping them.

    Without a `count`, as for a job of an early release, the name decides.
    """
    if count is None:
        return file_suffix(filename) in _SHEET_SUFFIXES | {".csv", ".tsv", ".txt"}
    if count.sheets or count.kind == "csv":
        return True
    # The count has shown that it is text, so only the name is open. The file itself may be gone by now.
    return count.kind == "text" and is_plain_text(io.BytesIO(b"text"), filename)


def is_code_name(filename: str) -> bool:
    """Whether a name is that of source code, a log or data such as XML."""
    return is_source_name(filename) or original_suffix(filename) in _DATA_SUFFIXES


def encodes_document(content: BinaryIO, filename: str) -> bool:
    """Whether a text only encodes a document: it is PostScript, or is named as mail, whatever its headers are."""
    return file_suffix(filename) in _ENCODED_SUFFIXES or _POSTSCRIPT.match(_read_head(content)) is not None


def is_mail_source(content: BinaryIO, filename: str) -> bool:
    """Whether a text is mail or MHTML. That includes forms which the mail reader cannot decode, such as Apple's."""
    if is_source_name(filename):
        return False
    head = _read_head(content)
    suffix = file_suffix(filename)
    if suffix in _MAIL_SOURCE_SUFFIXES:
        return _starts_as_mail(head, suffix) or _TRANSPORT_HEADER.search(head) is not None
    return _starts_as_mail(head, suffix) and not _GIT_PATCH.match(head)


def is_mailbox(content: BinaryIO, filename: str) -> bool:
    """Whether a file is read as mail, and starts with the line that separates messages. This opens no archive."""
    if not _read_head(content).startswith("From "):
        return False
    return text_kind(content, filename, file_kind(content, filename)) == "mail"


def is_postscript(content: BinaryIO, filename: str) -> bool:
    """Whether a text is a PostScript program. Under such a name, any first comment shows that."""
    head = _read_head(content)
    if file_suffix(filename) in _POSTSCRIPT_SUFFIXES and head.startswith("%"):
        return True
    return not is_source_name(filename) and _POSTSCRIPT.match(head) is not None


def is_word_xml(content: BinaryIO) -> bool:
    """Whether a text is a Word document that was saved as one XML file."""
    head = _read_head(content)
    return head.startswith("<") and _WORD_XML.search(head) is not None


def is_office_xml(content: BinaryIO) -> bool:
    """Whether a text is a document or a workbook that Office or LibreOffice saved as one XML file."""
    head = _read_head(content)
    return head.startswith("<") and any(root.search(head) for root in (_WORD_XML, _XML_WORKBOOK, _FLAT_OPENDOCUMENT))


def is_html_export(content: BinaryIO, filename: str) -> bool:
    """Whether a text is HTML under the name of an Office document. It may lack the tag ``<html>``."""
    if file_suffix(filename) not in _OFFICE_SUFFIXES | WORD_AND_EXCEL_SUFFIXES:
        return False
    head = _read_head(content)
    return _starts_as_html(head) and not _starts_as_mail(head, file_suffix(filename))


def _starts_as_html(head: str) -> bool:
    return _HTML_TAG.search(head) is not None and (head.startswith("<") or "<table" in head[:1024].lower())


def _starts_as_rtf(head: str, suffix: str) -> bool:
    if suffix in {".rtf", ".doc"} and _RTF_AFTER_OTHER_BYTES.match(head):
        return True
    return _RTF.match(head) is not None


def _starts_as_mail(head: str, suffix: str) -> bool:
    headers = _HEADER_BLOCK.match(head)
    if headers is None:
        return False
    if suffix in WORD_AND_EXCEL_SUFFIXES and _MHTML_HEADER.search(headers[0]):
        return True
    return suffix in _MAIL_SUFFIXES or _TRANSPORT_HEADER.search(headers[0]) is not None


def _kind_of_export(head: str, suffix: str) -> TextKind:
    if _starts_as_html(head):
        return "html"
    if _XML_DECLARATION.match(head):
        raise DocumentRefused(
            f"The file is named {suffix}, but is XML that the local parser does not support. Convert it to PDF.",
            reason="UNSUPPORTED_FILE_TYPE",
        )
    return "csv" if suffix in _SHEET_SUFFIXES else "text"


def _read_head(content: BinaryIO) -> str:
    """Return the start of the text. Only its ASCII characters are reliable."""
    content.seek(0)
    raw = content.read(TEXT_HEAD_BYTES)
    encoding = "utf-16" if raw.startswith((b"\xff\xfe", b"\xfe\xff")) else detect_bomless_utf16(raw)
    return raw.decode(encoding or "utf-8-sig", errors="replace").replace("\r\n", "\n").replace("\r", "\n").lstrip()
