"""Read which text a page's tags call a heading. Tags may be damaged, cyclic or huge, and are then left out."""

import re
from collections.abc import Sequence
from ctypes import create_string_buffer
from itertools import repeat
from typing import Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.style import HeadingTag

_MAX_CHILDREN: Final = 100_000
"""Bounds the work for one page. An element lists its children on all pages, about 30 for each."""
_TYPE_BYTES: Final = 32
_HEADING_TYPE: Final = re.compile(r"H([1-9])?|Title")


def read_heading_tags(page: pdfium.PdfPage, texts: Sequence[int]) -> dict[int, HeadingTag]:
    """Return the tag of each text object that is part of a heading. `texts` are PDFium's handles."""
    tree = pdfium_c.FPDF_StructTree_GetForPage(page)
    if not tree:
        return {}
    try:
        tags = _tags_by_content_id(bulk.address(tree))
    finally:
        pdfium_c.FPDF_StructTree_Close(tree)
    if not tags:
        return {}
    content_ids = zip(texts, map(bulk.content_id, texts), strict=True)
    return {text: tags[content_id] for text, content_id in content_ids if content_id in tags}


def _tags_by_content_id(tree: int) -> dict[int, HeadingTag]:
    """Walk a page's elements. PDFium gives no handle for those on other pages."""
    tags: dict[int, HeadingTag] = {}
    roots = map(bulk.tree_child, repeat(tree), range(min(bulk.count_tree_children(tree), _MAX_CHILDREN)))
    pending: list[tuple[int, HeadingTag | None]] = [(root, None) for root in roots if root]
    seen: set[int] = set()
    child_count = 0
    while pending:
        element, tag = pending.pop()
        if element in seen:
            continue
        seen.add(element)
        indexes = range(bulk.count_element_children(element))
        child_count += len(indexes)
        if child_count > _MAX_CHILDREN:
            return {}
        tag = _heading_tag(element) or tag
        pending += ((child, tag) for child in map(bulk.element_child, repeat(element), indexes) if child)
        if tag:
            content_ids = map(bulk.child_content_id, repeat(element), indexes)
            tags |= {content_id: tag for content_id in content_ids if content_id >= 0}
    return tags


def _heading_tag(element: int) -> HeadingTag | None:
    """Return a tag if the element is a heading. PDFium maps a file's own types to the standard ones."""
    buffer = create_string_buffer(_TYPE_BYTES)
    bulk.element_type(element, buffer, _TYPE_BYTES)
    found = _HEADING_TYPE.fullmatch(buffer.raw.decode("utf-16-le", "replace").rstrip("\0"))
    return HeadingTag(int(found[1] or 0)) if found else None
