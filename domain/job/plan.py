"""Decides where each of a job's missing pages comes from. Admission, the check before paying and quotes all use it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from uuid import UUID

from domain.job.coverage import Coverage
from domain.job.engines import Engine
from domain.job.page_sets import EMPTY, PageSet


@dataclass(frozen=True, kw_only=True)
class KnownPages:
    """What another job with the same work key has, or is paying for.

    Attributes:
        stored: pages that can be copied, including those that turned out not to exist.
        failed: pages that were paid for and could not be parsed. They are copied only if no job has them readable.
        being_bought: the pages of its open attempt. Those that it only intends to buy do not count.
    """

    job_id: UUID
    stored: PageSet = EMPTY
    failed: PageSet = EMPTY
    being_bought: PageSet = EMPTY


@dataclass(frozen=True, kw_only=True)
class Plan:
    """A job's missing pages, each in exactly one of `copy`, `wait_for`, `local` and `buy`.

    Attributes:
        copy: pages that are paid for already, by the job that has them.
        wait_for: pages that another job is paying for right now. `leader_id` is one such job.
        local: easy pages, and those that the local parser stands in for.
    """

    copy: Mapping[UUID, PageSet]
    wait_for: PageSet
    leader_id: UUID | None
    local: PageSet
    buy: PageSet

    @property
    def is_ready_to_parse(self) -> bool:
        """True if the job's next step is an attempt: it lacks pages, and no other job can provide any."""
        return not self.copy and not self.wait_for and bool(self.buy or self.local)


def plan(
    coverage: Coverage, known: Sequence[KnownPages], *, easy: PageSet = EMPTY, engine: Engine = Engine.PROVIDER
) -> Plan:
    """Divide the missing pages.

    Args:
        known: the other jobs, in order of preference.
        easy: the pages that routing may keep local. It does not if the provider's version of every page can be copied.
        engine: the parser for the pages that cannot be copied. The local parser does not wait for other jobs.
    """
    copy, rest = _choose_sources(coverage.missing, known)
    local = EMPTY
    if rest and easy:
        local = coverage.missing & easy
        copy, rest = _choose_sources(coverage.missing - local, known)
    if engine is Engine.LOCAL:
        return Plan(copy=copy, wait_for=EMPTY, leader_id=None, local=local | rest, buy=EMPTY)

    wait_for = EMPTY
    leader_id = None
    for other in known:
        if shared := rest & other.being_bought:
            wait_for |= shared
            leader_id = leader_id or other.job_id
    return Plan(copy=copy, wait_for=wait_for, leader_id=leader_id, local=local, buy=rest - wait_for)


def _choose_sources(pages: PageSet, known: Sequence[KnownPages]) -> tuple[dict[UUID, PageSet], PageSet]:
    """The pages to copy from each job, and those that none has. The job with the most of them comes first."""
    sources = sorted(known, key=lambda other: len(other.stored & pages), reverse=True)
    offers = [(other.job_id, other.stored) for other in sources]
    offers += [(other.job_id, other.failed) for other in sources]
    copy: dict[UUID, PageSet] = {}
    for job_id, offered in offers:
        if taken := pages & offered:
            copy[job_id] = copy.get(job_id, EMPTY) | taken
            pages -= taken
    return copy, pages
