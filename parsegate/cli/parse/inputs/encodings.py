"""Finds the inputs that ``--encoding`` can affect, so that it leaves all others as they are."""

from collections.abc import Iterable
from contextlib import closing
from typing import Final

from parsegate.cli.parse.inputs.finder import Input
from parsegate_local.file_types.file_kind import file_suffix
from parsegate_local.pool import ParserPool

_NEVER_TEXT: Final = frozenset({".pdf", ".docx", ".xlsx", ".pptx", ".png", ".jpg", ".jpeg", ".tif", ".tiff"})


def find_inputs_without_encoding(inputs: Iterable[Input]) -> set[Input]:
    """Return the inputs whose encoding the local parser would guess. For a URL, only its name can rule that out."""
    with closing(ParserPool(max_children=1)) as parsers:
        return {item for item in inputs if _may_be_guessed(item, parsers)}


def _may_be_guessed(item: Input, parsers: ParserPool) -> bool:
    if item.is_url:
        return file_suffix(item.filename) not in _NEVER_TEXT
    try:
        with open(item.location, "rb") as content:
            return parsers.has_unstated_encoding(content, item.filename)
    except OSError:
        return False
