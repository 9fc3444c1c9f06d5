"""Finds out whether a file is of a kind that `domain.job.local_kinds` keeps from the provider."""

from dataclasses import dataclass
from functools import cached_property
from typing import BinaryIO

from domain.job.documents import PageCount
from domain.job.long_sheets import has_sheets
from parsegate_local.file_types.file_kind import HEAD_BYTES, may_be_text
from parsegate_local.file_types.non_documents import detect_non_document, detect_unknown_type, has_private_key
from parsegate_local.pool import ParserPool


@dataclass(frozen=True)
class ExaminedFile:
    """The `FileFacts` of an open file. Each is found when it is first read, and raises as `ParserPool.count` does."""

    parsers: ParserPool
    content: BinaryIO
    filename: str

    @cached_property
    def pages(self) -> PageCount:
        return self.parsers.count(self.content, self.filename)

    @property
    def is_non_document(self) -> bool:
        return detect_non_document(self.content, self.filename) or self.has_unknown_type

    @cached_property
    def has_private_key(self) -> bool:
        return has_private_key(self.content)

    @cached_property
    def has_unknown_type(self) -> bool:
        return detect_unknown_type(self.content, self.filename, lambda: self.parsers.detect_extension(self.content))

    @property
    def has_long_sheet(self) -> bool:
        return has_sheets(self.pages) and self.parsers.has_long_sheet(self.content, self.filename)

    @property
    def has_unstated_encoding(self) -> bool:
        self.content.seek(0)
        is_text = may_be_text(self.content.read(HEAD_BYTES))
        return is_text and self.parsers.has_unstated_encoding(self.content, self.filename)
