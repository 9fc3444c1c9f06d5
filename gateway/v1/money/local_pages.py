"""Counts the pages that `routing=auto` would parse locally, before a document is submitted."""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from typing import Any, BinaryIO, Final

from domain.errors import Waiting
from domain.job.page_sets import PageSet
from domain.job.routing import easy_pages, routing_note, why_not_kept, why_unrouted
from domain.job.submission import Submission
from gateway.http.bulkhead import Bulkhead
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.v1.money.page_counts import MAX_PAGES, Counted, Unpriced
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.pool import MAX_CHILDREN, ParserPool

TIME_LIMIT_S: Final = 20.0
"""For all documents of a request: enough for several hundred pages."""
UNCLASSIFIED: Final = "The pages were not classified, so all are priced. Easy pages will still be free."


class LocalPageCounter:
    """Classifies pages as a worker will. A document that it has no time for keeps its full price, as an upper bound."""

    def __init__(self, pool: ThreadPoolExecutor, parsers: ParserPool) -> None:
        self._pool, self._parsers = pool, parsers
        self._permits = Bulkhead(MAX_CHILDREN, MAX_CHILDREN, busy=Problem(503, "counting_busy", UNCLASSIFIED))

    async def count_all(
        self, submission: Submission, documents: Sequence[Counted | Unpriced]
    ) -> list[Counted | Unpriced]:
        """The documents of a form, each with its `local_pages` or a `routing_note`."""
        deadline = time.monotonic() + TIME_LIMIT_S
        return [
            await self.count(submission, one, None if one.copy is None else partial(nullcontext, one.copy), deadline)
            if isinstance(one, Counted)
            else one
            for one in documents
        ]

    async def count(
        self,
        submission: Submission,
        document: Counted,
        open_file: Callable[[], AbstractContextManager[Any]] | None,
        deadline: float,
    ) -> Counted:
        """One document with its `local_pages` or a `routing_note`. `deadline` is a `time.monotonic` value."""
        if (reason := why_unrouted(document.pages, submission.options)) is not None:
            return replace(document, routing_note=routing_note(reason, document.pages, submission.options))
        if open_file is None or time.monotonic() >= deadline or document.pages.pages > MAX_PAGES:
            return replace(document, routing_note=UNCLASSIFIED)

        def classify() -> Counted:
            with open_file() as content:
                return self._classify(submission, document, content, deadline)

        try:
            async with self._permits.permit(submission.tenant, wait_s=deadline - time.monotonic()):
                return await run_in(self._pool, classify)
        except Problem, Waiting:
            return replace(document, routing_note=UNCLASSIFIED)

    def _classify(self, submission: Submission, document: Counted, content: BinaryIO, deadline: float) -> Counted:
        def check_time() -> None:
            if time.monotonic() >= deadline:
                raise Waiting(UNCLASSIFIED)

        selected = PageSet.selected_by(submission.options).up_to(document.pages.pages)
        classified = self._parsers.classify(
            content,
            document.filename,
            pages=list(selected),
            with_text=False,
            encoding=submission.encoding,
            on_wait=check_time,
        )
        if (reason := why_not_kept(classified)) is not None:
            return replace(document, routing_note=routing_note(reason, document.pages, submission.options))
        if submission.encoding is not None:  # It decides between the local text and one that is paid for.
            is_unstated = ExaminedFile(self._parsers, content, document.filename).has_unstated_encoding
            document = replace(document, pages=replace(document.pages, has_unstated_encoding=is_unstated))
        return replace(document, local_pages=classified.saved_pages, easy=easy_pages(classified))


def check_declared(submission: Submission, document: Counted) -> Counted:
    """A document that is known only by its page counts, with a `routing_note` if none of its pages are local."""
    # A caller who knows how many pages are local need not say that the document is a PDF.
    pages = replace(document.pages, kind="pdf") if document.pages.kind == "unknown" else document.pages
    if (reason := why_unrouted(pages, submission.options)) is not None:
        return replace(document, local_pages=None, routing_note=routing_note(reason, pages, submission.options))
    return replace(document, routing_note=UNCLASSIFIED) if document.local_pages is None else document
