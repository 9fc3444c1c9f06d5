"""Finds the pages that routing would keep local, and draws a sample of them."""

import hashlib
import heapq
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Final

from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_classes import ClassifiedPages, PageReason
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.plan.planner import file_signature
from parsegate.cli.savings.files import CountedFile, describe_read_error
from parsegate.cli.savings.pages import Verdicts, classify, verdicts_of
from parsegate.cli.savings.readers import Readers

MAX_WHOLE_PAGES: Final = 10
"""A file that is not a PDF is paid for and compared whole. A longer one would take most of a usual sample."""


@dataclass(frozen=True)
class SurveyedFile:
    """A file that pages are sampled from.

    Args:
        digest: the SHA-256 of its content.
        signature: its size and modification time when it was read.
    """

    input: Input
    digest: str
    signature: tuple[int, int]
    count: PageCount


@dataclass(frozen=True)
class SampledPage:
    """A page that routing would keep, with the local parser's result. The lowest `rank` is sampled first.

    Only in a PDF do both parsers mean the same by a page's number. Any other file is sampled as one long page.
    """

    rank: tuple[bool, int, bytes]
    file: SurveyedFile
    local: ParsedPage

    @property
    def number(self) -> int:
        return self.local.page_number

    @property
    def is_whole_file(self) -> bool:
        return self.file.count.kind != "pdf"

    @property
    def is_sheet(self) -> bool:
        """Whether the provider's Markdown of it has unescaped cells, and so is read literally."""
        return self.file.count.sheets > 0 or self.file.count.kind == "csv"

    @property
    def paid_pages(self) -> int:
        """How many pages the provider is expected to bill."""
        return self.file.count.pages if self.is_whole_file else 1

    @property
    def name(self) -> str:
        return self.file.input.shown if self.is_whole_file else f"{self.file.input.shown}, page {self.number}"


@dataclass
class Survey:
    """Classifies every page, and keeps only the pages of the sample in memory.

    Every file gives one page before any gives a second, and blank pages come last. A page's rank depends only on the
    seed and its file's content, so a larger sample includes a smaller one.

    Args:
        verdicts: where routing would parse the pages of each file.
    """

    readers: Readers
    size: int
    seed: int
    verdicts: dict[CountedFile, Verdicts] = field(default_factory=dict)
    _sample: list[SampledPage] = field(default_factory=list)

    @property
    def sample(self) -> list[SampledPage]:
        """The sampled pages, by file and page number."""
        totals = accumulate(page.paid_pages for page in self._sample)
        fitting = [page for page, total in zip(self._sample, totals, strict=True) if total <= self.size]
        return sorted(fitting, key=lambda page: (page.file.input.shown, page.number))

    def read(self, files: Sequence[CountedFile]) -> dict[str, str]:
        """Classify the files. Return the name of each that can no longer be read, with the error."""
        self.verdicts |= {file: {file.unrouted: file.pages} for file in files if file.unrouted}
        routed = [file for file in files if not file.unrouted]
        problems = {}
        for file, outcome in self.readers.run("Checking pages", self._classify, routed, size=lambda file: file.pages):
            if isinstance(outcome, OSError):
                problems[file.input.shown] = describe_read_error(outcome)
                continue
            surveyed, classified = outcome
            self.verdicts[file] = verdicts_of(file, classified)
            if not classified.is_whole_file:
                self._draw(surveyed, classified)
            elif file.pages <= min(self.size, MAX_WHOLE_PAGES):
                whole = ParsedDocument(classified.pages)
                self._draw(surveyed, ClassifiedPages(pages=(ParsedPage(1, whole.markdown, whole.text),)))
        return problems

    def _classify(self, file: CountedFile) -> tuple[SurveyedFile, ClassifiedPages] | OSError:
        try:
            signature = file_signature(file.input.location)
            with open(file.input.location, "rb") as content:
                digest = hashlib.file_digest(content, "sha256").hexdigest()
        except OSError as error:
            return error
        return SurveyedFile(file.input, digest, signature, file.count), classify(self.readers, file, with_text=True)

    def _draw(self, file: SurveyedFile, classified: ClassifiedPages) -> None:
        def lot(page: ParsedPage) -> bytes:
            return hashlib.sha256(f"{self.seed} {file.digest} {page.page_number}".encode()).digest()

        blank = {page.page_number for page in classified.classes if page.reason is PageReason.BLANK}
        shuffled = sorted(classified.pages, key=lambda page: (page.page_number in blank, lot(page)))
        drawn = [
            SampledPage((page.page_number in blank, index, lot(page)), file, page)
            for index, page in enumerate(shuffled)
        ]
        self._sample = heapq.nsmallest(self.size, self._sample + drawn, key=lambda page: page.rank)
