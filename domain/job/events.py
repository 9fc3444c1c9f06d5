"""Everything that can happen to a job. `domain.job.transitions` decides what each event changes."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, dataclass_transform
from uuid import UUID, uuid4

from domain.errors import ParsegateError
from domain.job.callers import Caller
from domain.job.columns import JobColumns, ResultColumns
from domain.job.offers import Offer
from domain.job.states import AttemptState, Provenance
from domain.money.amounts import ZERO, Millicredits
from domain.money.settlement import DriftKind


@dataclass(frozen=True, kw_only=True)
class Pricing:
    """The job's columns that result from counting its pages. `estimate` is the smallest reservation it can use.

    `domain.job.duplicates.WorkKeys` explains the keys.
    """

    pages: int
    pages_guessed: bool
    page_count: dict[str, Any] | None
    estimate: Millicredits
    work_key: str | None
    retired_key: str | None = None
    shared_key: str | None = None


@dataclass(frozen=True)
class Reservation:
    """A page limit and its price. `page_price` is None if the document is not billed by the page.

    `target_pages` names the pages to ask the provider for.
    """

    pages: int | None
    amount: Millicredits = ZERO
    page_price: Millicredits | None = None
    target_pages: str = ""


@dataclass(frozen=True)
class Cost:
    """What to settle an attempt at. With a `drift`, `reported` is the provider's own figure, if it gave one.

    `may_be_corrected` marks a reported 0 that the provider is asked about again.
    """

    amount: Millicredits
    why: str
    assumed: bool = False
    drift: DriftKind | None = None
    reported: Millicredits | None = None
    may_be_corrected: bool = False


@dataclass(frozen=True)
class CostPending:
    """The provider has not reported an attempt's cost yet."""

    ask_at: datetime


FREE: Final = Cost(ZERO, "no charge")


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(field,))
class Event:
    """Something that happened to a job.

    Every subclass is a frozen, keyword-only dataclass. `initiator` and `why` go to the job's history.
    """

    def __init_subclass__(cls) -> None:
        dataclass(frozen=True, kw_only=True)(cls)


# Before admission


class FileStored(Event):
    """The document's source was fetched into the store."""

    sha256: str
    size: int
    charset: str | None = None


class SourceFailed(Event):
    """The document's source cannot be fetched."""

    error: ParsegateError


class Counted(Event):
    """The pages were counted, and the job gets some of them before it is admitted."""

    pricing: Pricing


class PagesKept(Event):
    """The job has pages in the store that it need not pay for. `job_columns` describe them and those that remain."""

    job_columns: JobColumns


class RoutingSkipped(Event):
    """A job with `routing=auto` goes to the provider whole. `reason` is an `Unrouted` or a `PageReason`."""

    reason: str
    note: str


class PagesLost(Event):
    """The earlier pages that a retry or redo was to take over are gone, so it needs every page."""


class Priced(Event):
    """The pages were counted, and the job has to wait in the admission queue.

    `waits_for` names a budget that is already known to have too little left for it.
    """

    pricing: Pricing
    waits_for: str | None = None


class PricingFailed(Event):
    """The job cannot be priced, or costs too much.

    With `pricing`, its price exceeds a budget's whole limit or its own quote. The job is then rejected, and keeps its
    page count for the quote of a retry.
    """

    error: ParsegateError
    pricing: Pricing | None = None


# Admission. With an `attempt_id`, the job was admitted already and gives up that unsent attempt.


class Admitted(Event):
    """The job gets an attempt. `pricing` is given if it was only just priced and skips the queue.

    For `is_local_by_choice`, see `IngestStarted`. The worker that parses the job may know of another mode.
    """

    provenance: Provenance
    reservation: Reservation
    pricing: Pricing | None = None
    is_local_by_choice: bool = False
    new_attempt_id: UUID = field(default_factory=uuid4)


class Deferred(Event):
    """A budget, or the provider account, has too little left. `estimate` is the reservation to wait for.

    `was_probe` means that the job was deferred before, and admitted only to find out whether there are credits again.
    """

    message: str
    until: datetime
    waits_for: str
    estimate: Millicredits | None = None
    attempt_id: UUID | None = None
    was_probe: bool = False


class Rejected(Event):
    """A budget, or the provider account, has too little left, and the job may not wait."""

    error: ParsegateError
    attempt_id: UUID | None = None


class DuplicateFound(Event):
    """Another job is paying for some of the same pages, so this one waits for them."""

    leader_id: UUID
    message: str
    due_at: datetime
    attempt_id: UUID | None = None


class PlanChanged(Event):
    """The job is planned again before it is admitted, usually because it can now copy some of its pages."""

    why: str
    attempt_id: UUID | None = None


# Sending


class UploadStarted(Event):
    """The file is about to be uploaded. The scheduler leaves the job alone until `due_at`."""

    attempt_id: UUID
    base_url: str
    due_at: datetime


class Uploaded(Event):
    """The provider has the file."""

    attempt_id: UUID
    base_url: str
    file_id: str
    project_id: str | None
    provider_date: datetime


class Unsendable(Event):
    """The job can never be sent, and no billable call was made."""

    attempt_id: UUID
    error: ParsegateError


class ReservationMissing(Event):
    """An attempt that is about to be sent has no reservation. An earlier release could leave such attempts."""

    attempt_id: UUID


class Submitting(Event):
    """The billable call is about to be made. `renewal` replaces a reservation of another window or price."""

    attempt_id: UUID
    base_url: str | None
    file_id: str | None
    key_id: str
    due_at: datetime
    renewal: Reservation | None = None


class Created(Event):
    """The attempt's provider job is known. `borrowed` means that it is an earlier one, from the provider's cache."""

    attempt_id: UUID
    provider_job_id: str
    project_id: str | None
    is_finished: bool
    poll_at: datetime
    borrowed: bool = False


class OriginCorrected(Event):
    """A poll showed that the attempt's provider job is, or is not, an earlier one. A `borrowed` job is not billed."""

    attempt_id: UUID
    borrowed: bool


class CreateFailed(Event):
    """The billable call certainly created nothing, and may be repeated."""

    attempt_id: UUID
    error: ParsegateError
    file_gone: bool = False


class CreateRefused(Event):
    """The provider refused the billable call for good."""

    attempt_id: UUID
    error: ParsegateError


class ResponseLost(Event):
    """The billable call may or may not have created a provider job."""

    attempt_id: UUID
    why: str


# Results and costs


class MarkedLocalOnly(Event):
    """The job's document was submitted again with the tag `local-only`."""


class IngestStarted(Event):
    """An unsent attempt gets its result for free. `pages` is the page limit that a salvaged result was made under.

    `is_local_by_choice` means that local mode was chosen while the job waited. It then stays local.
    """

    attempt_id: UUID
    provenance: Provenance
    initiator: str
    why: str
    due_at: datetime
    pages: int | None = None
    in_local_mode: bool = False
    is_local_by_choice: bool = False


class ResultStored(Event):
    """The attempt's result is in the store. `why` says how a provider job's completion became known.

    `pages` counts the attempt's own pages. Unless `is_final`, the next range is decided in the same transaction.
    """

    attempt_id: UUID
    why: str
    cost: Cost | CostPending
    job_columns: JobColumns
    result_columns: ResultColumns
    is_003: bool = False
    pages: int | None = None
    is_final: bool = True
    ended: AttemptState = AttemptState.COMPLETED


class NextRangeReserved(Event):
    """The job has stored a range, and gets an attempt for its next one."""

    why: str
    reservation: Reservation
    new_attempt_id: UUID = field(default_factory=uuid4)


class Finished(Event):
    """The job's result is in the store, and its last part needed no attempt."""

    why: str
    job_columns: JobColumns
    result_columns: ResultColumns


class Paused(Event):
    """A split job has stored a range, and queues for its next one. `estimate` is the smallest that it can reserve."""

    why: str
    estimate: Millicredits


class AttemptEnded(Event):
    """The attempt ended without a result. A `cost` of None is asked for at once.

    The job fails with `error`. Without one it has ended already, or its retry is decided in the same transaction.
    """

    attempt_id: UUID
    before: AttemptState
    ended: AttemptState
    why: str
    cost: Cost | CostPending | None
    error: ParsegateError | None = None
    initiator: str = "parsegate"


class Retried(Event):
    """The job gets another attempt. `reservation` is None if its pages were never counted."""

    why: str
    reservation: Reservation | None
    new_attempt_id: UUID = field(default_factory=uuid4)


class GaveUp(Event):
    """The job fails while its attempt may still run at the provider, which is asked again at `check_at`."""

    attempt_id: UUID
    error: ParsegateError
    initiator: str
    check_at: datetime
    counts: bool = True


class CostReported(Event):
    """The provider was asked for the cost of an attempt that has ended."""

    attempt_id: UUID
    cost: Cost | CostPending


class CostCorrected(Event):
    """The real cost of an attempt with an assumed cost is known. `again` overrides any other settled cost too.

    `is_manual` marks an amount that an operator entered. It is no bill, so it opens no discrepancy.
    """

    attempt_id: UUID
    billed: Millicredits
    why: str
    again: bool = False
    is_manual: bool = False


class ZeroCostsChecked(Event):
    """The provider was asked again about the job's free attempts. `started_at` is when these checks began."""

    started_at: datetime


# What a stored result offers for reuse


class OfferCorrected(Event):
    """Another job could not copy what this one offered. The other fields identify the files that it tried."""

    offer: Offer
    parsed_path: str | None
    archive_bytes: int | None


class FilesRestored(Event):
    """A stored result's files were written again, with the same pages. `job_columns` describe its archive."""

    job_columns: JobColumns


class WorkKeyUpgraded(Event):
    """A job of release 0.1 gets today's work key. `version` is the job's that `offer` was read from."""

    work_key: str | None
    offer: Offer
    version: int


class SharingEnded(Event):
    """No other job may use this job's work any more, because it was deleted or is a trial's."""


# Recovery


class Hinted(Event):
    """A signed webhook named a provider job."""

    provider_job_id: str | None


class Adopted(Event):
    """The provider has a job for a document that, as far as the database knows, was never sent.

    If the attempt is unknown too, as after a restore, it is opened with `reservation`.
    """

    created: Created
    base_url: str | None
    key_id: str | None
    work_key: str | None = None
    reservation: Reservation | None = None
    created_at: datetime | None = None
    """When the provider created its job."""


class SurplusFound(Event):
    """The provider created a job for an attempt that was given up."""

    attempt_id: UUID
    provider_job_id: str
    base_url: str | None
    project_id: str | None
    created_at: datetime | None = None
    """When the provider created its job."""
    new_attempt_id: UUID = field(default_factory=uuid4)


# At any time


class Cancelled(Event):
    """A user cancelled the job or deleted its document. `note` is added to its message, and `code` to its history."""

    initiator: str
    only_if_unsent: bool = False
    note: str | None = None
    code: str | None = None


class Joined(Event):
    """Another caller repeated the job's submission or retry, and so waits for it too."""

    caller: Caller = Caller.OTHER
    correlation_id: UUID | None = None


class Failed(Event):
    """The job cannot go on."""

    error: ParsegateError
    initiator: str


class Crashed(Event):
    """An actor raised an unexpected exception of the type `kind`."""

    kind: str
