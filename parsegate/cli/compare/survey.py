"""Finds the pages that routing would keep local, and draws a sample of them."""

from __future__ import annotations

import hashlib
import heapq
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import BinaryIO

from domain.errors import RequestRejected
from domain.job.documents import PageCount, ParsedPage
from domain.job.page_classes import PageReason
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.plan import file_signature
from parsegate_local.pool import ParserInternalError, ParserPool


@dataclass(frozen=True)
class SurveyedFile:
    """What routing would do with a file.

    Args:
        digest: the SHA-256 of its content.
        signature: its size and modification time when it was read.
        local_pages: how many pages would be parsed locally, blank ones included.
        note: why routing does not apply to it.
    """

    input: Input
    digest: str
    signature: tuple[int, int]
    count: PageCount
    local_pages: int = 0
    note: str = ""


@dataclass(frozen=True)
class SampledPage:
    """A page that routing would keep, with the local parser's result. The lowest `rank` is sampled first."""

    rank: tuple[bool, int, bytes]
    file: SurveyedFile
    local: ParsedPage

    @property
    def number(self) -> int:
        return self.local.page_number

    @property
    def name(self) -> str:
        return f"{self.file.input.shown}, page {self.number}"


@dataclass
class Survey:
    """Reads one file after another, and keeps only the pages of the sample in memory.

    Every file gives one page before any gives a second, and blank pages come last. A page's rank depends only on the
    seed and its file's content, so a larger sample includes a smaller one.

    Args:
        skipped: the name of each file that is left out, and why.
    """

    parsers: ParserPool
    size: int
    seed: int
    files: list[SurveyedFile] = field(default_factory=list)
    skipped: list[tuple[str, str]] = field(default_factory=list)
    _sample: list[SampledPage] = field(default_factory=list)
    _names: dict[str, str] = field(default_factory=dict)

    @property
    def sample(self) -> list[SampledPage]:
        """The sampled pages, by file and page number."""
        return sorted(self._sample, key=lambda page: (page.file.input.shown, page.number))

    def add(self, item: Input) -> str | None:
        """Read a file. Return what is wrong with it, if it cannot be used."""
        if item.is_url:
            return "A URL cannot be compared. Download the file first."
        try:
            signature = file_signature(item.location)
            if not signature[0]:
                return "The file is empty."
            with open(item.location, "rb") as content:
                return self._read(item, content, signature)
        except OSError as error:
            return f"Cannot read it: {error.strerror}."
        except (RequestRejected, ParserInternalError) as error:
            return str(error)

    def _read(self, item: Input, content: BinaryIO, signature: tuple[int, int]) -> str | None:
        digest = hashlib.file_digest(content, "sha256").hexdigest()  # type: ignore[arg-type]
        if digest in self._names:
            self.skipped.append((item.shown, f"It is a copy of {self._names[digest]}."))
            return None
        count = self.parsers.count(content, item.filename)
        if count.kind != "pdf":
            self.files.append(SurveyedFile(item, digest, signature, count, note="Not a PDF, so routing keeps no page"))
        elif not count.guessed and (classified := self.parsers.classify(content)).classes:
            file = SurveyedFile(item, digest, signature, count, len(classified.pages))
            blank = {page.page_number for page in classified.classes if page.reason is PageReason.BLANK}
            self.files.append(file)
            self._draw(file, classified.pages, blank)
        else:
            return "The PDF is damaged or protected. Routing would send all of it to the provider."
        self._names[digest] = item.shown
        return None

    def _draw(self, file: SurveyedFile, pages: Sequence[ParsedPage], blank: set[int]) -> None:
        def lot(page: ParsedPage) -> bytes:
            return hashlib.sha256(f"{self.seed} {file.digest} {page.page_number}".encode()).digest()

        shuffled = sorted(pages, key=lambda page: (page.page_number in blank, lot(page)))
        drawn = [
            SampledPage((page.page_number in blank, turn, lot(page)), file, page) for turn, page in enumerate(shuffled)
        ]
        self._sample = heapq.nsmallest(self.size, self._sample + drawn, key=lambda page: page.rank)
