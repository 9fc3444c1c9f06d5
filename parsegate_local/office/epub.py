"""Reads an e-book as one page: its title, and then each chapter as a web page."""

import posixpath
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final
from urllib.parse import unquote

from bs4.element import Tag

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_types.archives import broken_archive_error
from parsegate_local.office.package import Package
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.reader import html_page
from parsegate_local.web.soup import local_name, parse_html
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.sections import join_sections

_MAX_NAME_CHARACTERS: Final = 80


def read_epub(package: Package) -> ParsedPage:
    """Return the book's text. A chapter whose file is missing gets a warning.

    Raises:
        DocumentRefused: the book has no chapter or no text, or a chapter exceeds a limit for web pages.
    """
    # Books that were made on Windows do not always spell a name in the same case.
    parts = {name.lower(): content for name, content in package.parts.items()} | package.parts
    contents_name = _contents_name(_parse_list(parts["meta-inf/container.xml"]))
    contents = _parse_list(parts[contents_name.lower()])
    book = join_sections([_title(contents), *_read_chapters(parts, _chapter_names(contents, contents_name))])
    if not book.text:
        raise DocumentRefused(
            "The book has no text. If it contains only images, convert it to PDF, so that they can be read with OCR.",
            reason="NO_DATA_FOUND_IN_FILE",
        )
    return ParsedPage(1, markdown_writer.keep_list_numbers(book.markdown), book.text)


def _parse_list(raw: bytes) -> Tag:
    """Parse a part that lists others. Like a chapter, it is not always well-formed XML."""
    return parse_html(decode_text(raw, declared_encoding(raw)), is_xml=True)


def _elements(root: Tag, name: str) -> list[Tag]:
    return [tag for tag in root.find_all(True) if local_name(tag) == name]


def _value(tag: Tag, attribute: str) -> str:
    return str(tag.get(attribute, ""))


def _contents_name(container: Tag) -> str:
    """Return the name of the part that lists the chapters. A book may also hold itself as a PDF."""
    roots = _elements(container, "rootfile")
    return next(_value(root, "full-path") for root in roots if _value(root, "media-type") != "application/pdf")


def _title(contents: Tag) -> ParsedPage:
    titles = (title.get_text() for title in _elements(contents, "title"))
    text = " ".join(clean(next(titles, "")).split())
    return ParsedPage(1, markdown_writer.heading(text, 1), text)


def _chapter_names(contents: Tag, contents_name: str) -> list[str]:
    """Return the name of each chapter once, in reading order. A page that is only a picture is left out."""
    items = {_value(item, "id"): item for item in _elements(contents, "item")}
    names = []
    for reference in _elements(contents, "itemref"):
        identifier = _value(reference, "idref")
        item = items.get(identifier)
        if item is not None and not _is_markup(item):
            item = items.get(_value(item, "fallback"), item)
        if item is None:
            names.append(identifier)  # The warning about missing chapters has no better name.
        elif _is_markup(item) or not _value(item, "media-type").startswith("image/"):
            path = posixpath.join(posixpath.dirname(contents_name), unquote(_value(item, "href").partition("#")[0]))
            names.append(posixpath.normpath(path).lstrip("/"))
    return list(dict.fromkeys(names))


def _is_markup(item: Tag) -> bool:
    return _value(item, "media-type").endswith(("html", "xml"))


def _read_chapters(parts: Mapping[str, bytes], names: list[str]) -> Iterator[ParsedPage]:
    missing = []
    for name in names:
        if raw := _find(parts, name):
            files = LinkedFiles(name, partial(_read_sheet, parts))
            yield html_page(decode_text(raw, declared_encoding(raw)), files, is_xml=True, is_chapter=True)
        else:
            missing.append(name)
    if not missing:
        return
    if len(missing) == len(names):
        raise broken_archive_error()
    note_caveat(
        Caveat.UNREAD_CHAPTER,
        f"The file lacks {len(missing):,} of the book's {len(names):,} chapters. "
        f"The first is {clean(missing[0])[:_MAX_NAME_CHARACTERS]}. Get a new copy of the book.",
    )


def _read_sheet(parts: Mapping[str, bytes], address: str) -> str | None:
    """Return a style sheet. Any other file counts as missing, so that a frame, which is not read, gets its warning."""
    raw = _find(parts, address.lstrip("/"))
    if raw is None or raw.lstrip(b"\xef\xbb\xbf \t\r\n").startswith(b"<"):
        return None
    return raw.decode("utf-8-sig", errors="replace")


def _find(parts: Mapping[str, bytes], name: str) -> bytes | None:
    return parts.get(name, parts.get(name.lower()))
