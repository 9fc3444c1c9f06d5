"""The server's job, with the fields that ``parse`` reads."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any, Final, NamedTuple, Self

from domain.job.callers import Caller
from domain.job.fallback import has_mock_pages
from domain.job.local_only import has_local_only_tag
from domain.job.page_sets import PageSet
from domain.job.states import FINAL, JobState, Provenance
from domain.money.amounts import from_credits
from domain.settings import Mode, Routing

_FIELD_TYPES: Final[Mapping[str, type]] = {
    "state": JobState,
    "mode": Mode,
    "provenance": Provenance,
    "requested_by": Caller,
    "joined_by": Caller,
    "warnings": tuple,
}


class JobPrice(NamedTuple):
    """The millicredits that an unfinished job is expected to cost from now on."""

    amount: int
    is_upper_bound: bool
    assumed: int = 0
    """The part of `amount` that is for a first attempt which may have been billed."""


@dataclass(frozen=True, slots=True)
class Job:
    """A job as ``GET /v1/documents/{job_id}`` describes it. The defaults stand in for null."""

    job_id: str
    document_id: str
    state: JobState
    correlation_id: str = ""
    tenant: str = ""
    tier: str = ""
    requested_by: Caller | None = None
    joined_by: Caller | None = None
    uploaded: bool = False
    kept_until: str | None = None
    redoes: str | None = None
    filename: str = ""
    raw_sha256: str | None = None
    raw_bytes: int | None = None
    is_local_only: bool = False
    is_kept_local: bool = False
    documents_only: bool = False
    reason: str | None = None
    message: str | None = None
    waits_for: str | None = None
    """A `WaitCause`, or a value that only a newer server knows."""
    estimate_credits: float | None = None
    credits: float = 0
    settled: bool = True
    saved_credits: float = 0
    due_at: str | None = None
    expected_start_at: str | None = None
    mode: Mode | None = None
    split: bool = False
    is_routed: bool = False
    provenance: Provenance | None = None
    warnings: tuple[str, ...] = ()
    pages_guessed: bool = False
    parsed_pages: int | None = None
    local_pages: int = 0
    local_version: int | None = None
    is_outdated: bool = False
    is_encoded_text: bool = False
    is_non_document: bool = False
    has_long_sheet: bool = False
    fallback_pages: str | None = None
    truncated: bool = False
    remaining_pages: str | None = None
    has_failed_pages: bool = False

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Self:
        """Read a job from the body of a response."""
        values = {field.name: body[field.name] for field in fields(cls) if body.get(field.name) is not None}
        for name, convert in _FIELD_TYPES.items():
            if name in values:
                values[name] = convert(values[name])
        values["has_failed_pages"] = bool(body["failed_pages"])
        values["is_local_only"] = has_local_only_tag(body["tags"])
        values["is_routed"] = body["routing"] == Routing.AUTO
        return cls(**values)

    @property
    def request_id(self) -> str:
        """What its sender knew of it before the response: the job that it retries, or else its correlation id."""
        return self.redoes or self.correlation_id

    @property
    def is_only_for_commands(self) -> bool:
        """Whether no caller but ``parse`` and ``compare`` has asked for it."""
        return self.requested_by is Caller.COMMAND and self.joined_by is not Caller.OTHER

    @property
    def stays_local(self) -> bool:
        """Whether its own mode or tag keeps it from the provider, whatever the server's mode."""
        return self.mode == Mode.LOCAL or self.is_local_only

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
    def has_local_kind(self) -> bool:
        """Whether it is parsed locally because of what its file is."""
        return self.is_encoded_text or self.is_non_document or self.has_long_sheet

    @property
    def has_fallback_pages(self) -> bool:
        """Whether its result has pages from local mode or a fallback. Routed ones and local kinds do not count."""
        return has_mock_pages(self) and not self.has_local_kind

    @property
    def is_all_local(self) -> bool:
        """Whether it has a result, none of whose pages came from the provider."""
        local_pages = self.local_pages + len(PageSet.parse(self.fallback_pages))
        return self.provenance == Provenance.STAND_IN or local_pages == self.parsed_pages
