"""Detect a file's type from its first bytes, falling back to its name."""

import codecs
import os
import re
from pathlib import PurePosixPath
from typing import BinaryIO, Final, Literal

from domain.errors import DocumentRefused, RequestRejected
from parsegate_local.file_types.archives import Archive

FileKind = Literal[
    "empty", "pdf", "image", "tiff", "html", "markdown", "csv", "text", "docx", "xlsx", "pptx", "old_office", "unknown"
]

HEAD_BYTES: Final = 8192
SPLIT_ADVICE: Final = "Split it into smaller files, and parse those with the tag local-only."
"""A text is often large because of its inline pictures. Uploaded, it would cost many times its estimate."""
MAX_TEXT_BYTES: Final = 64 * 1024 * 1024
"""For every format that is stored as text. Reading it takes 10 to 15 times its size in memory."""
MAX_CONTROL_SHARE: Final = 0.05
"""Logs and exports have a few control characters. In random or compressed data, they are a tenth of the bytes."""
ZIP_MAGIC: Final = (b"PK\x03\x04", b"PK\x05\x06")
_PDF_MAGIC: Final = b"%PDF-"
_PDF_SEARCH_BYTES: Final = 1024
"""PDF readers accept this many bytes before the header."""

JPEG_MAGIC: Final = b"\xff\xd8\xff"
_IMAGE_MAGIC: Final = (
    b"\x89PNG\r\n\x1a\n",
    JPEG_MAGIC,
    b"GIF87a",
    b"GIF89a",
    b"\0\0\0\x0cJXL ",
    b"\0\0\0\x0cjP  ",
)
_PREVIEWED_IMAGE: Final = re.compile(rb"\x89PNG|\xff\xd8\xff|GIF8[79]a|RIFF....WEBP|....ftyp(?:hei[cx]|m[is]f1)", re.S)
_TIFF_MAGIC: Final = (b"II*\0", b"MM\0*", b"II+\0", b"MM\0+")
_BITMAP_HEADER_BYTES: Final = {b"\x0c\0\0\0", b"\x28\0\0\0", b"\x6c\0\0\0", b"\x7c\0\0\0"}
OLE_MAGIC: Final = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
_BYTE_ORDER_MARKS: Final = {
    codecs.BOM_UTF8: "utf-8-sig",
    **dict.fromkeys((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE), "utf-32"),
    **dict.fromkeys((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE), "utf-16"),
}
_PROLOG: Final = rb"(?>\s*)(?><\?xml[^>]*>)?(?>(?>\s*<!--.*?-->)*)(?>\s*)"
"""Matches the text before the first tag. Atomic groups keep nested comments from causing exponential backtracking."""
_HTML: Final = re.compile(_PROLOG + rb"<(?:!doctype\s+html|html)\b", re.I | re.S)
_SVG: Final = re.compile(_PROLOG + rb"(?:<!doctype\s+svg[^>]*>\s*)?<svg\b", re.I | re.S)
_BINARY: Final = re.compile(rb"[\x00-\x08\x0e-\x1a\x1c-\x1f]")
_CONTROLS_BUT_NULL: Final = bytes([*range(0x01, 0x09), *range(0x10, 0x1B), *range(0x1C, 0x20)])
"""Also without the shift codes of ISO 2022."""
_CONTROL_RUN: Final = re.compile(_BINARY.pattern + b"+")

_OFFICE_PARTS: Final[tuple[tuple[re.Pattern[str], FileKind], ...]] = (
    (re.compile(r"word/document\d*\.xml"), "docx"),
    (re.compile(r"xl/workbook\d*\.xml"), "xlsx"),
    (re.compile(r"ppt/presentation\d*\.xml"), "pptx"),
)
_OFFICE_SUFFIXES: Final[dict[str, FileKind]] = {".docx": "docx", ".xlsx": "xlsx", ".pptx": "pptx"}
_TEXT_SUFFIXES: Final[dict[str, FileKind]] = {
    ".htm": "html",
    ".html": "html",
    ".xhtml": "html",
    ".md": "markdown",
    ".markdown": "markdown",
    ".csv": "csv",
    ".tsv": "csv",
    ".tab": "csv",
}
_PLAIN_TEXT_SUFFIXES: Final = frozenset({".txt", ".text", ".xml", ".adoc", ".asciidoc", ".org", ".textile", ".wiki"})
_SOURCES: Final = (
    "astro bash bat c cc cfg cjs cmd conf cpp cs cshtml css dart diff ejs env erb ex exs ftl go gsp h haml handlebars "
    "hbs heex hpp hs ini j2 java jinja jinja2 js json jsonl jsx kt liquid log lua mdx mjs mustache ndjson njk patch "
    "phtml pl pm properties ps1 py r razor rb rs rst scala scss sh sql svelte swift tex tmpl toml tpl ts tsx twig vb "
    "vm vue yaml yml"
)
_SOURCE_SUFFIXES: Final = frozenset(f".{name}" for name in _SOURCES.split())
"""Source code, templates and logs. They are plain text, even if they start with HTML or SVG."""
_SERVER_PAGE_SUFFIXES: Final = frozenset({".php", ".asp", ".aspx", ".ascx", ".jsp", ".cfm"})
"""Either source code, or the page that it produced, named after its address."""
_SERVER_CODE: Final = re.compile(rb"<\?(?:php|=|\s)|<%|<cf[a-z]|<jsp:|<asp:", re.I)
_SERVER_PAGE_BYTES: Final = 1024 * 1024
_NAME_ENDING: Final = re.compile(r"(?:\.txt|[.-][0-9]+)+$", re.I)
"""What log rotation or the gateway appends to a name."""
_MEDIA: Final = (
    "3g2 3ga 3gp 3gpp aac ac3 adts aif aifc aiff alac amr ape asf au avi awb caf divx dss dts dv eac3 f4a f4v flac flv "
    "gsm m1v m2a m2ts m2v m4a m4b m4p m4r m4v mid midi mka mkv mov mp1 mp2 mp3 mp4 mpa mpc mpe mpeg mpg mpga mts "
    "mxf oga ogg ogm ogv opus pcm qt ra rm rmvb snd spx tta vob voc wav wave weba webm wma wmv wv"
)
_MEDIA_SUFFIXES: Final = frozenset(f".{name}" for name in _MEDIA.split())
_MEDIA_MAGIC: Final = re.compile(
    rb"ID3|fLaC|OggS|FLV\x01|#!AMR|\x1aE\xdf\xa3|RIFF....(?:WAVE|AVI )|FORM....AIF|....ftyp|G.{187}G.{187}G", re.S
)


def reject_media(content: BinaryIO, filename: str) -> None:
    """Reject audio and video by name or content. They are billed by the minute, which no page limit caps.

    Raises:
        RequestRejected: with the reason ``not_priced``.
    """
    content.seek(0)
    head, suffix = content.read(HEAD_BYTES), file_suffix(filename)
    if suffix in _MEDIA_SUFFIXES or (_MEDIA_MAGIC.match(head) and _is_binary(head) and not _kind_by_magic(head)):
        raise RequestRejected(
            f"Audio and video files{f' ({suffix[:12]})' if suffix else ''} are billed by the minute and cannot be "
            "priced in advance. Submit a transcript, or send the file to the provider directly.",
            reason="not_priced",
        )


def file_kind(content: BinaryIO, filename: str) -> FileKind:
    """Detect a document's type.

    Args:
        content: seekable. It is left at an arbitrary position.
        filename: only its suffix matters.
    """
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if not head:
        return "empty"
    kind = _kind_by_magic(head) or _kind_by_container(content, head, filename)
    if kind is not None:
        is_markup = kind == "html" or _SVG.match(head) is not None
        return _kind_of_markup(content, filename, kind) if is_markup else kind
    suffix = file_suffix(filename)
    if suffix == ".pdf" or (_PDF_MAGIC in head[:_PDF_SEARCH_BYTES] and _is_binary(head)):
        return "pdf"
    if _is_binary(head) and not detect_bomless_utf16(head) and not _is_text_with_controls(content, filename):
        return "unknown"
    return _TEXT_SUFFIXES.get(suffix, "text")


def may_be_text(head: bytes) -> bool:
    """Whether a file that starts with `head` is in none of the binary formats. This opens no archive."""
    return not head.startswith(ZIP_MAGIC) and _kind_by_magic(head) in {None, "html"}


def is_source_name(filename: str) -> bool:
    """Whether a name is that of source code or a log, such as ``index.php`` or ``app.log.1``."""
    return original_suffix(filename) in _SOURCE_SUFFIXES | _SERVER_PAGE_SUFFIXES


def has_text_name(filename: str) -> bool:
    """Whether a name is that of plain text, markup, a table in text, or source code."""
    return file_suffix(filename) in _PLAIN_TEXT_SUFFIXES | _TEXT_SUFFIXES.keys() or is_source_name(filename)


def has_few_controls(raw: bytes) -> bool:
    """Whether bytes may be text. Null bytes do not count, because a crash leaves whole blocks of them in a log."""
    controls = len(raw) - len(raw.translate(None, _CONTROLS_BUT_NULL))
    return controls <= MAX_CONTROL_SHARE * (len(raw) - raw.count(0))


def text_too_large_error(size: int, limit: int = MAX_TEXT_BYTES) -> DocumentRefused:
    """Return the error for a file of more than `limit` bytes."""
    return DocumentRefused(
        f"The document is {size:,} bytes. The local parser's limit for this file type is {limit:,} bytes. "
        f"{SPLIT_ADVICE}",
        reason="DOCUMENT_TOO_LARGE",
    )


def preview_kind(head: bytes) -> Literal["pdf", "image"] | None:
    """Return how to preview a file that starts with `head`, or None if it has no preview. SVG has none."""
    if _PREVIEWED_IMAGE.match(head) or head.startswith(_TIFF_MAGIC) or _is_bitmap(head):
        return "image"
    is_pdf = _kind_by_magic(head) == "pdf" or (_PDF_MAGIC in head[:_PDF_SEARCH_BYTES] and _is_binary(head))
    return "pdf" if is_pdf else None


def marked_encoding(raw: bytes) -> str | None:
    """Return the encoding that a byte order mark states, if there is one."""
    return next((name for mark, name in _BYTE_ORDER_MARKS.items() if raw.startswith(mark)), None)


def detect_bomless_utf16(raw: bytes) -> str | None:
    """Return the encoding of UTF-16 text without a byte order mark, otherwise None.

    Text in any script has spaces, digits or line ends, which are ASCII in only one byte order.
    """
    head = raw[:HEAD_BYTES]
    # UTF-8 or single-byte text with a few stray null bytes decodes too, as Chinese.
    is_utf8_like = head.decode(errors="replace").count("\ufffd") * 20 <= len(head)
    is_8_bit = is_utf8_like and _BINARY.search(head.replace(b"\0", b"")) is None
    best, best_count = None, 0
    for encoding in ("utf-16-le", "utf-16-be") if b"\0" in head else ():
        try:
            text = codecs.getincrementaldecoder(encoding)().decode(head, final=len(head) < HEAD_BYTES)
        except UnicodeDecodeError:
            continue
        ascii_part = text.encode("ascii", errors="ignore")
        if len(ascii_part) > max(best_count, len(text) * (0.5 if is_8_bit else 0.01)) and not _is_binary(ascii_part):
            best, best_count = encoding, len(ascii_part)
    return best


def file_suffix(filename: str) -> str:
    """Return the lower-case suffix with its dot, or an empty string."""
    return PurePosixPath(filename.replace("\\", "/")).suffix.lower()


def original_suffix(filename: str) -> str:
    """Return the suffix that a name had before log rotation or the gateway appended another."""
    return file_suffix(_NAME_ENDING.sub("", filename))


def file_size(content: BinaryIO) -> int:
    """Return the size in bytes, leaving `content` positioned at its end."""
    return content.seek(0, os.SEEK_END)


def _kind_by_magic(head: bytes) -> FileKind | None:
    if head.lstrip(b"\xef\xbb\xbf\0\t\n\f\r ").startswith(_PDF_MAGIC):
        return "pdf"
    if head.startswith(_TIFF_MAGIC):
        return "tiff"
    if head.startswith(_IMAGE_MAGIC) or _is_riff_or_heif(head) or _is_bitmap(head) or _SVG.match(head):
        return "image"
    if head.startswith(OLE_MAGIC):
        return "old_office"
    if head.startswith(b"{\\rtf"):
        return "unknown"
    return "html" if _HTML.match(head.removeprefix(b"\xef\xbb\xbf")) else None


def _kind_of_markup(content: BinaryIO, filename: str, kind: FileKind) -> FileKind:
    """Return `kind` for a file that starts with HTML or SVG, unless that is part of source code or of Markdown."""
    suffix = original_suffix(filename)
    if suffix in _SERVER_PAGE_SUFFIXES:
        content.seek(0)
        return "text" if _SERVER_CODE.search(content.read(_SERVER_PAGE_BYTES)) else kind
    if _TEXT_SUFFIXES.get(file_suffix(filename)) == "markdown":
        return "markdown"
    return "text" if suffix in _SOURCE_SUFFIXES else kind


def _is_text_with_controls(content: BinaryIO, filename: str) -> bool:
    """Whether a file that has control characters is text all the same."""
    head = _head_after_nulls(content)
    if not head or not has_few_controls(head):
        return False
    if file_suffix(filename) in {".txt", *_TEXT_SUFFIXES} or is_source_name(filename):
        return True
    # Binary formats with much text in them, such as TAR and dBASE, have control characters in their first bytes.
    first_line, _, rest = head.partition(b"\n")
    return not _is_binary(first_line) and len(_CONTROL_RUN.findall(rest)) <= head.count(b"\n")


def _head_after_nulls(content: BinaryIO) -> bytes:
    """Return the first bytes after any null bytes, with which a log starts if it was truncated while it was open."""
    content.seek(0)
    while content.tell() < MAX_TEXT_BYTES and (block := content.read(HEAD_BYTES)):
        if start := block.lstrip(b"\0"):
            return start + content.read(HEAD_BYTES - len(start))
    return b""


def _kind_by_container(content: BinaryIO, head: bytes, filename: str) -> FileKind | None:
    if not head.startswith(ZIP_MAGIC):
        return None
    try:
        with Archive(content) as archive:
            names = set(archive.names)
    except DocumentRefused:
        return _OFFICE_SUFFIXES.get(file_suffix(filename), "unknown")
    return next((office_kind for part, office_kind in _OFFICE_PARTS if any(map(part.fullmatch, names))), "unknown")


def _is_riff_or_heif(head: bytes) -> bool:
    heif = head[4:8] == b"ftyp" and head[8:12] in {b"heic", b"heix", b"mif1", b"msf1", b"avif"}
    return heif or (head.startswith(b"RIFF") and head[8:12] == b"WEBP")


def _is_bitmap(head: bytes) -> bool:
    """Whether a file starts like a BMP image.

    Text can also start with "BM", so check the header's reserved bytes and size too.
    """
    return head.startswith(b"BM") and head[6:10] == b"\0\0\0\0" and head[14:18] in _BITMAP_HEADER_BYTES


def _is_binary(head: bytes) -> bool:
    return not marked_encoding(head) and _BINARY.search(head) is not None
