"""Read plain text, Markdown or CSV if it can be read in only one way."""

import re
from typing import BinaryIO, Final

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import NeedsProvider
from parsegate_local.file_types.file_kind import FileKind
from parsegate_local.file_types.text_kind import text_kind
from parsegate_local.text.reader import read_csv, read_markdown, read_text

_EMBEDDED_PICTURE: Final = re.compile(r"data:image/|<svg\b", re.I)
_CHANGE_OF_ENCODING: Final = re.compile(rb"\x1b\$(?:[@AB]|[()][A-H])")
"""The escape sequences of ISO 2022, whose bytes also pass for ASCII."""


def read_checked_text(content: BinaryIO, filename: str, kind: FileKind, charset: str | None) -> list[ParsedPage]:
    """Return the pages of a file of the kind "text", "markdown" or "csv". Raises `NeedsProvider` if in doubt."""
    if kind == "csv":
        pages = read_csv(content, filename, charset)
    elif kind == "markdown":
        pages = read_markdown(content, charset)
        if _EMBEDDED_PICTURE.search(pages[0].text):
            raise NeedsProvider(PageReason.PICTURE)
    elif text_kind(content, filename, kind) == "markdown":
        # The provider gets a dialect such as MDX as plain text, so it would read no picture in it either.
        pages = read_markdown(content, charset)
    else:
        pages = read_text(content, filename, charset)
    content.seek(0)
    if _CHANGE_OF_ENCODING.search(content.read()):
        raise NeedsProvider(PageReason.GARBLED)
    return pages
