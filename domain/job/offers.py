"""An offer says which of the provider's pages a job's stored result has for other jobs, and when they were parsed.

It is in the job's row, because a plan is made under a lock, where no file may be read. The copy then verifies it.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from hashlib import sha256
from typing import Any, Final, NamedTuple

from domain.clock import format_utc, parse_utc
from domain.job.columns import JobColumns
from domain.job.page_sets import EMPTY, PageSet

MAX_PARSES: Final = 16
"""A split job may have hundreds of ranges. Beyond this many, its oldest pages share the earliest time."""


class Parse(NamedTuple):
    """Pages, and when the provider parsed them. Copying does not change that time."""

    pages: PageSet
    at: datetime


class Sharing(StrEnum):
    """Which jobs can use a result."""

    ANY_SELECTION = "any_selection"
    SAME_SELECTION = "same_selection"
    """Some of its files do not show which page they belong to."""
    UNDIVIDED = "undivided"
    """Its page numbers cannot be relied upon, so a job takes all of it or nothing."""


@dataclass(frozen=True, kw_only=True)
class Offer:
    """What a result has for other jobs, whether its job bought or copied it. Local pages are never offered.

    Attributes:
        parses: oldest first. They include the pages that failed, and those that turned out not to exist.
        absent_from: the first page that an estimated document is known not to have.
        lacks_files: some of the provider's files or outputs are missing.
        is_lost: the stored result could not be read. It is offered again once it is restored.
    """

    parses: tuple[Parse, ...] = ()
    failed: PageSet = EMPTY
    absent_from: int | None = None
    sharing: Sharing = Sharing.ANY_SELECTION
    lacks_files: bool = False
    is_lost: bool = False

    @property
    def pages(self) -> PageSet:
        """The pages of all parses."""
        return PageSet.joining(span for parse in self.parses for span in parse.pages.spans)

    @property
    def absent(self) -> PageSet:
        """The pages that are after the document's end."""
        if self.absent_from is None:
            return EMPTY
        return self.pages - self.pages.up_to(self.absent_from - 1)

    @property
    def oldest_parse_at(self) -> datetime | None:
        """When the oldest page was parsed; None if there is no page."""
        return self.parses[0].at if self.parses else None

    def only(self, pages: PageSet) -> Offer:
        """The offer for some of its pages."""
        parses = _in_order(Parse(parse.pages & pages, parse.at) for parse in self.parses)
        return replace(self, parses=parses, failed=self.failed & pages)

    def joined(self, new: Offer) -> Offer:
        """The offer with further pages, which replace those that it has."""
        kept = self.only(self.pages - new.pages)
        return Offer(
            parses=_in_order((*kept.parses, *new.parses)),
            failed=kept.failed | new.failed,
            absent_from=new.absent_from or self.absent_from,
            lacks_files=self.lacks_files or new.lacks_files,
        )

    def columns(self, options: Mapping[str, Any]) -> JobColumns:
        """The columns of a job with these options and this offer.

        Offers that differ only in their times have the same key, and the lookup reads only the newest of them.
        """
        if not self.parses:
            return {"offer": None, "offer_key": "", "newest_parse_at": None}
        facts = {
            "failed": str(self.failed),
            "absent_from": self.absent_from,
            "sharing": self.sharing.value,
            "lacks_files": self.lacks_files,
        }
        shape = json.dumps([str(self.pages), str(PageSet.selected_by(options)), facts])
        parses = [[str(parse.pages), format_utc(parse.at)] for parse in self.parses]
        return {
            "offer": {**facts, "parses": parses, "is_lost": self.is_lost},
            "offer_key": "" if self.is_lost else sha256(shape.encode()).hexdigest()[:32],
            "newest_parse_at": self.parses[-1].at,
        }


def offer_of_pages(pages: PageSet, parsed_at: datetime, *, sharing: Sharing = Sharing.ANY_SELECTION) -> Offer:
    """An offer of pages that were parsed together."""
    return Offer(parses=_in_order([Parse(pages, parsed_at)]), sharing=sharing)


def decode_offer(stored: Mapping[str, Any] | None) -> Offer:
    """The offer in a job's column `offer`."""
    if stored is None:
        return Offer()
    return Offer(
        parses=tuple(Parse(PageSet.parse(pages), parse_utc(at)) for pages, at in stored["parses"]),
        failed=PageSet.parse(stored["failed"]),
        absent_from=stored["absent_from"],
        sharing=Sharing(stored["sharing"]),
        lacks_files=stored["lacks_files"],
        is_lost=stored["is_lost"],
    )


def _in_order(parses: Iterable[Parse]) -> tuple[Parse, ...]:
    by_time: dict[datetime, PageSet] = {}
    for pages, at in parses:
        if pages:
            by_time[at] = by_time.get(at, EMPTY) | pages
    ordered = [Parse(by_time[at], at) for at in sorted(by_time)]
    while len(ordered) > MAX_PARSES:
        oldest, second, *others = ordered
        ordered = [Parse(oldest.pages | second.pages, oldest.at), *others]
    return tuple(ordered)
