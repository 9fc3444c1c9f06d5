"""Decides where each of a job's missing pages comes from. Admission, the check before paying and quotes all use it.

A job pays for a page only if it is in `Plan.buy`: the document's earlier result lacks it, routing does not keep it
local, and no other job has it or is paying for it. `domain.job.sharing` says what counts as another job having it.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final
from uuid import UUID

from domain.job.coverage import Coverage
from domain.job.engines import Engine
from domain.job.page_sets import EMPTY, PageSet

_LONG_AGO: Final = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, kw_only=True)
class KnownPages:
    """What another job with the same work key has, or is paying for.

    Attributes:
        stored: pages that can be copied, including those that turned out not to exist.
        failed: pages that were paid for and could not be parsed. They are copied only if no job has them readable.
        parsed_at: when the provider parsed these pages. A job has one `KnownPages` for each such time.
        is_divisible: False if `stored` can only be copied together.
        being_bought: the pages of its open attempt. Those that it only intends to buy do not count.
    """

    job_id: UUID
    stored: PageSet = EMPTY
    failed: PageSet = EMPTY
    parsed_at: datetime = _LONG_AGO
    is_divisible: bool = True
    being_bought: PageSet = EMPTY


@dataclass(frozen=True, kw_only=True)
class Plan:
    """A job's missing pages, each in exactly one attribute. The job works through them in this order.

    Attributes:
        keep: pages of the document's earlier result, which a retry or redo takes over. None if there is no such result.
        classify: pages whose origin depends on whether they are easy. Plan again once that is known.
        easy: pages that routing keeps local.
        wait_for: pages that another job is paying for right now. `leader_id` is one such job.
        copy: pages that are paid for already, by the job that has them.
        fallback: pages that the local parser stands in for.
        buy: the others.
    """

    keep: PageSet | None = None
    classify: PageSet = EMPTY
    easy: PageSet = EMPTY
    wait_for: PageSet = EMPTY
    leader_id: UUID | None = None
    copy: Mapping[UUID, PageSet] = field(default_factory=dict)
    fallback: PageSet = EMPTY
    buy: PageSet = EMPTY

    @property
    def is_ready_to_parse(self) -> bool:
        """True if the job's next step is an attempt: it lacks pages, and none of them are free."""
        has_free_pages = self.keep is not None or self.easy or self.wait_for or self.copy
        return not has_free_pages and bool(self.buy or self.fallback)


def plan(
    coverage: Coverage,
    known: Sequence[KnownPages],
    *,
    inherited: PageSet | None = None,
    easy: PageSet | None = EMPTY,
    engine: Engine = Engine.PROVIDER,
    prefers_easy: bool = False,
) -> Plan:
    """Divide the missing pages.

    Args:
        known: the other jobs, in order of preference.
        inherited: the usable pages of the document's earlier result.
        easy: the pages that routing may keep local, or None if they are not classified yet. They do not stay local if
            the provider's version of every page can be copied.
        engine: the parser for the pages that cannot be copied. The local parser does not wait for other jobs.
        prefers_easy: the easy pages stay local in any case, because the provider's version may be wrong.
    """
    keep = None if inherited is None else coverage.missing & inherited
    missing = coverage.missing - (keep or EMPTY)
    copy, rest = _choose_sources(missing, known)
    if not rest and not (prefers_easy and missing):
        return Plan(keep=keep, copy=copy)
    if easy is None:
        return Plan(keep=keep, classify=missing)
    easy &= missing
    if easy:
        copy, rest = _choose_sources(missing - easy, known)
    if engine is Engine.LOCAL:
        return Plan(keep=keep, easy=easy, copy=copy, fallback=rest)

    wait_for = EMPTY
    leader_id = None
    for other in known:
        if shared := rest & other.being_bought:
            wait_for |= shared
            leader_id = leader_id or other.job_id
    return Plan(keep=keep, easy=easy, wait_for=wait_for, leader_id=leader_id, copy=copy, buy=rest - wait_for)


def _choose_sources(pages: PageSet, known: Sequence[KnownPages]) -> tuple[dict[UUID, PageSet], PageSet]:
    """The pages to copy from each job, and those that none has.

    The newest parse of a page wins. Among the copies of one parse, the job with the most of the pages comes first.
    """
    useful: Counter[UUID] = Counter()
    for other in known:
        useful[other.job_id] += len(other.stored & pages)
    sources = sorted(known, key=lambda other: (other.parsed_at, useful[other.job_id]), reverse=True)
    for other in sources:
        if pages and not other.is_divisible:
            return {other.job_id: pages}, EMPTY
    offers = [(other.job_id, other.stored) for other in sources]
    offers += [(other.job_id, other.failed) for other in sources]
    copy: dict[UUID, PageSet] = {}
    for job_id, offered in offers:
        if taken := pages & offered:
            copy[job_id] = copy.get(job_id, EMPTY) | taken
            pages -= taken
    return copy, pages
