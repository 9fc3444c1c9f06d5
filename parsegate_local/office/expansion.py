"""Refuses tables whose few bytes stand for millions of cells, before anydoc builds them."""

import io
import re
from contextlib import suppress
from dataclasses import dataclass
from math import prod
from typing import Final
from xml.parsers.expat import ExpatError

from domain.errors import DocumentRefused
from parsegate_local.file_types.xml_stream import Attributes, XmlReader, read_xml
from parsegate_local.office.package import Package, check_element_count

MAX_EMPTY_CELLS: Final = 2_000_000
"""Those that spans cover, and repeated ones before the last value of a row."""
MAX_COPIES: Final = 500_000
"""The cells, paragraphs and other elements with content that OpenDocument's repeated rows and columns add."""
_MAX_SPAN: Final = 1000
"""anydoc shortens a longer one."""

_SPANNING_TAG: Final = re.compile(rb"[<:](?:t[cdh]|gridSpan|gridBefore|gridAfter)\s([^<>]{1,2000})")
_SPAN: Final = re.compile(rb"""(?:[sS]pan|val)\s*=\s*["']?\+?0*([0-9]{1,9})""")
_REPEATABLE: Final = frozenset({"table-row", "table-cell", "covered-table-cell"})


def check_expansion(package: Package, format_name: str) -> None:
    """Raise `DocumentRefused` if a document's spans and repeats exceed the limits."""
    if format_name in {"docx", "pptx", "epub"}:
        _check(empty_cells=sum(map(_spanned_cells, package.parts.values())))
    elif format_name in {"odt", "ods", "odp"}:
        counter = _RepeatCounter()
        for name in ("content.xml", "styles.xml"):
            part = package.parts.get(name, b"")
            if b"-repeated" in part or b"-spanned" in part or b"\0" in part:
                check_element_count(part)
                with suppress(ExpatError):  # anydoc may repair it
                    read_xml(io.BytesIO(part), counter)


def _check(*, empty_cells: int, copies: int = 0) -> None:
    if empty_cells > MAX_EMPTY_CELLS:
        raise _expansion_error(f"{MAX_EMPTY_CELLS:,} merged or empty cells")
    if copies > MAX_COPIES:
        raise _expansion_error(f"{MAX_COPIES:,} repeated cells and paragraphs")


def _expansion_error(limit: str) -> DocumentRefused:
    return DocumentRefused(
        f"The document's tables exceed the local parser's limit of {limit}. Split it or convert it to PDF.",
        reason="DOCUMENT_TOO_LARGE",
    )


def _spanned_cells(part: bytes) -> int:
    tags = _SPANNING_TAG.finditer(part.replace(b"\0", b""))  # without its zero bytes, UTF-16 matches too
    return sum(prod(min(int(span) or 1, _MAX_SPAN) for span in _SPAN.findall(tag[1])) - 1 for tag in tags)


@dataclass(slots=True)
class _Element:
    """An open element, and what it holds once its children are repeated.

    Args:
        trailing: the empty rows or cells since its last content. Sheets end in millions, which are never built.
    """

    repeats: int = 1
    covered: int = 0
    has_content: bool = False
    children: int = 0
    copies: int = 0
    empty_cells: int = 0
    trailing: int = 0


class _RepeatCounter(XmlReader):
    def __init__(self) -> None:
        self._open = [_Element()]

    def start(self, name: str, attributes: Attributes) -> None:
        element = _Element()
        if name in _REPEATABLE:
            element.repeats = _area(attributes, "repeated")
            element.covered = _area(attributes, "spanned") - 1
            element.has_content = element.covered > 0 or "value-type" in attributes
        self._open.append(element)

    def text(self, text: str) -> None:
        self._open[-1].has_content |= not text.isspace()

    def end(self, name: str) -> None:
        element = self._open.pop()
        parent = self._open[-1]
        if not element.has_content:
            parent.trailing += element.repeats if name in _REPEATABLE else 0
            return
        size = 1 + element.children
        parent.has_content = True
        parent.children += element.repeats * size
        parent.copies += element.copies + (element.repeats - 1) * size
        parent.empty_cells += parent.trailing + element.repeats * (element.empty_cells + element.covered)
        parent.trailing = 0
        _check(empty_cells=parent.empty_cells, copies=parent.copies)


def _area(attributes: Attributes, kind: str) -> int:
    numbers = (attributes.get(f"number-{direction}-{kind}", "").strip()[:12] for direction in ("rows", "columns"))
    return prod(max(int(number), 1) for number in numbers if number.isdecimal())
