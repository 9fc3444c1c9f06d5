"""The client's job, with what a run concludes from it by the server's rules, which the client cannot import."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

import parsegate_client
from domain.job.callers import Caller
from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT
from domain.job.fallback import has_mock_pages
from domain.job.local_only import has_local_only_tag
from domain.job.page_sets import PageSet
from domain.job.states import FINAL, JobState, Provenance
from domain.money.amounts import from_credits
from domain.settings import Mode, Routing


class JobPrice(NamedTuple):
    """The millicredits that an unfinished job is expected to cost from now on."""

    amount: int
    is_upper_bound: bool
    assumed: int = 0
    """The part of `amount` that is for a first attempt which may have been billed."""


@dataclass(frozen=True, kw_only=True)
class Job(parsegate_client.Job):
    """The fields are the client's. It has strings for these two enums, because it may meet a newer server."""

    state: JobState  # type: ignore[assignment]
    provenance: Provenance | None = None  # type: ignore[assignment]

    @classmethod
    def from_json(cls, raw: Mapping[str, Any], **decoded: Any) -> Self:
        """Read a job without keeping its JSON, because a run holds a job for each of its files."""
        provenance = raw["provenance"] and Provenance(raw["provenance"])
        job = super().from_json(raw, state=JobState(raw["state"]), provenance=provenance, **decoded)
        job.raw.clear()
        return job

    def __hash__(self) -> int:
        return hash(self.job_id)

    @property
    def is_local_only(self) -> bool:
        return has_local_only_tag(self.tags)

    @property
    def is_routed(self) -> bool:
        return self.routing == Routing.AUTO

    @property
    def request_id(self) -> str:
        """What its sender knew of it before the response: the job that it retries, or else its correlation id."""
        return self.redoes or self.correlation_id

    @property
    def is_only_for_commands(self) -> bool:
        """Whether no caller but ``parse`` and ``compare`` has asked for it."""
        return self.requested_by == Caller.COMMAND and self.joined_by != Caller.OTHER

    @property
    def stays_local(self) -> bool:
        """Whether its own mode or tag keeps it from the provider, whatever the server's mode."""
        return self.mode == Mode.LOCAL or self.is_local_only

    @property
    def sends_any_file(self) -> bool:
        """See `Run.sends_any_file`."""
        return self.mode == Mode.REAL and not self.documents_only

    @property
    def price(self) -> JobPrice | None:
        """The server's estimate, if it has one yet."""
        if self.estimate_credits is None:
            return None
        return JobPrice(from_credits(str(self.estimate_credits)), is_upper_bound=not self.pages_guessed)

    @property
    def paid_pages(self) -> int:
        """How many pages of its result, which may be partial, came from the provider."""
        if self.parsed_pages is None or self.is_all_local:
            return 0
        return self.parsed_pages - self.local_pages - len(PageSet.parse(self.fallback_pages))

    @property
    def has_ended(self) -> bool:
        return self.state in FINAL

    @property
    def is_running(self) -> bool:
        """Whether it has neither ended nor been deferred."""
        return not self.has_ended and self.state != JobState.DEFERRED

    @property
    def is_completed(self) -> bool:
        return self.state == JobState.COMPLETED

    @property
    def local_kind(self) -> str | None:
        """A key of `LOCAL_KINDS`, if it is parsed locally because of what its file is."""
        if self.is_encoded_text:
            return ENCODED_TEXT
        if self.is_non_document:
            return NON_DOCUMENT
        return LONG_SHEET if self.has_long_sheet else None

    @property
    def has_local_kind(self) -> bool:
        return self.local_kind is not None

    @property
    def missing_pages(self) -> list[int]:
        """The pages that failed or are cut off. If the length is unknown, the first cut page stands for the rest."""
        missing = PageSet.of(self.failed_pages)
        if self.truncated:
            rest = PageSet.parse(self.remaining_pages) or PageSet.of([(self.parsed_pages or 0) + 1])
            missing |= rest.first(1) if self.pages_guessed else rest
        return list(missing)

    @property
    def has_fallback_pages(self) -> bool:
        """Whether its result has pages from local mode or a fallback. Routed ones and local kinds do not count."""
        return has_mock_pages(self) and not self.has_local_kind

    @property
    def is_all_local(self) -> bool:
        """Whether it has a result, none of whose pages came from the provider."""
        local_pages = self.local_pages + len(PageSet.parse(self.fallback_pages))
        return self.provenance == Provenance.STAND_IN or local_pages == self.parsed_pages
