"""Divides the reading of a long document into steps, each with its own time limit, which two children can share.

The result never depends on how many children take part. The batches follow from the pages alone, a batch is drafted
without regard to any other, and it is written with the findings of itself and of all earlier batches.
"""

import json
import logging
import traceback
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import ceil
from typing import Any, Final, Protocol

from domain.job.documents import ParsedPage

logger = logging.getLogger(__name__)

BATCH_PAGES: Final = 25
_LOGGED_FRAMES: Final = 4


def log_page_error(description: str) -> None:
    """Log what `Steps.report_error` reports."""
    logger.warning("The local parser could not read %.500s", description)


class BatchReader(Protocol):
    """Reads one batch of pages at a time. Findings and results must survive being sent as JSON."""

    def draft(self, numbers: Sequence[int]) -> Any:
        """Do the work that needs no other batch. Return the findings that help to write this one and later ones."""

    def learn(self, findings: Any) -> None:
        """Take in the findings of one batch. They come in the order of the batches."""

    def write(self) -> Any:
        """Return the result of the batch that was drafted last."""


class HelperFinished(Exception):
    """A helper has delivered its last batch. The lead child returns the document."""


@dataclass(frozen=True, slots=True)
class Steps:
    """What a reader and the pool tell each other about pages, so that one bad page does not lose the others.

    Args:
        begin: call it with the pages that are read next. It restarts the time limit.
        suspects: pages of a step during which an earlier child died. Each is read alone.
        skipped: pages that exceeded a limit even when read alone.
        ask: calls a method of the parent's `SharedDocument`. None outside a child process.
        is_helper: this child only reads batches for another one.
        report: takes the description of an error to the log. A child has no log of its own.
    """

    begin: Callable[[Sequence[int]], None] = lambda numbers: None
    suspects: Collection[int] = ()
    skipped: Collection[int] = ()
    ask: Callable[..., Any] | None = None
    is_helper: bool = False
    report: Callable[[str], None] = log_page_error

    def report_error(self, subject: str, error: BaseException) -> None:
        """Report where an error was raised, since it may be a bug. Its message is left out: it may quote the text."""
        frames = list(traceback.walk_tb(error.__traceback__))[-_LOGGED_FRAMES:]
        places = " from ".join(f"{frame.f_globals.get('__name__')}:{line}" for frame, line in reversed(frames))
        self.report(f"{subject}: {type(error).__name__} in {places}")

    def read(self, numbers: Sequence[int], reader: BatchReader) -> Iterator[Any]:
        """Yield the result of each batch, in any order. Together they have every page that is not skipped.

        Raises:
            HelperFinished: in a helper, instead of yielding anything.
        """
        batches = self._batches(numbers)
        if self.ask is not None and len(batches) > 1:
            yield from self._read_shared(batches, reader, self.ask)
            return
        for batch in batches:
            self.begin(batch)
            reader.learn(reader.draft(batch))
            yield reader.write()

    def skipped_pages(self) -> list[ParsedPage]:
        """Return a failed page for each skipped one."""
        return [
            ParsedPage(number, success=False, error=f"Page {number} exceeded the memory or time limit.")
            for number in self.skipped
        ]

    def _read_shared(self, batches: list[list[int]], reader: BatchReader, ask: Callable[..., Any]) -> Iterator[Any]:
        learned = 0
        while (index := ask("claim", len(batches))) is not None:
            self.begin(batches[index])
            findings = reader.draft(batches[index])
            for earlier in ask("exchange", index, json.dumps(findings, ensure_ascii=False), learned):
                self.begin(())
                reader.learn(json.loads(earlier))
            reader.learn(findings)
            learned = index + 1
            if self.is_helper:
                ask("deliver", index, reader.write())
            else:
                yield reader.write()
        if self.is_helper:
            raise HelperFinished
        while (delivered := ask("collect")) is not None:
            index, result = delivered
            self.begin(batches[index])
            yield result

    def _batches(self, numbers: Sequence[int]) -> list[list[int]]:
        wanted = [number for number in numbers if number not in self.skipped]
        trusted = [number for number in wanted if number not in self.suspects]
        return [[number] for number in wanted if number in self.suspects] + _divide(trusted)


def _divide(numbers: list[int]) -> list[list[int]]:
    """Divide pages into batches.

    Several batches are of equal size and even in number, so that two children finish together.
    """
    if len(numbers) <= BATCH_PAGES:
        return [numbers] if numbers else []
    count = 2 * ceil(len(numbers) / (2 * BATCH_PAGES))
    bounds = [len(numbers) * index // count for index in range(count + 1)]
    return [numbers[start:end] for start, end in pairwise(bounds)]
