"""Decides what happens when a poll yields no result: poll again, send the document once more, or fail the job."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from actors.context import Context
from actors.recovery.deadlines import OPERATOR_WAIT, extend_if_queued, is_overdue, schedule_poll, start_timeout
from actors.recovery.in_doubt import cancel_at_provider
from actors.recovery.retry import retry_job
from actors.results.parts import AttemptEnd, store_part
from actors.results.settlement import cost_of, read_bill
from actors.transitions import apply
from domain.errors import (
    DocumentRefused,
    InvalidResponse,
    ParsegateError,
    Permanent,
    ProviderBusy,
    ProviderUnavailable,
    Transient,
)
from domain.job import events
from domain.job.coverage import needed_pages, requested_pages_of
from domain.job.document_extensions import explain_refusal
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.parts import last_part, provider_part
from domain.job.states import FINAL, AttemptState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from llamaparse.provider import JobStatus, Missing, NoPages, ProviderJob
from models.jobs import attempts, records
from models.jobs.snapshot import Snapshot, locked
from models.storage.merging import NO_PAGES
from models.tables import Attempt, Job

INITIATOR: Final = "ingest_result"
EMPTY: Final = "NO_DATA_FOUND_IN_FILE"
CANCEL_TIMEOUT_S: Final = 600.0
"""How long the provider has to cancel a stuck job. The document is sent again only after the provider confirms."""
ABANDON_AFTER_S: Final = 86_400.0
"""How long past its deadline a provider job that never ends keeps its reservation, at least."""
ATTEMPT_STATE_FOR: Final = {
    JobStatus.COMPLETED: AttemptState.COMPLETED,
    JobStatus.FAILED: AttemptState.FAILED,
    JobStatus.CANCELLED: AttemptState.CANCELLED,
}


@dataclass(frozen=True)
class NoResult:
    """A poll that brought no result. The snapshot is from before the request, and may be stale."""

    context: Context
    snapshot: Snapshot
    attempt: Attempt

    @property
    def job(self) -> Job:
        return self.snapshot.job

    def again(self, message: str | None = None, due_at: datetime | None = None) -> None:
        """Schedule the next poll: at `due_at`, or after a backoff."""
        schedule_poll(self.context, self.job, self.attempt, message, due_at=due_at)

    def describe(self, error: ParsegateError) -> str:
        """The error's text, unless it could quote a borrowed job's name or metadata."""
        return f"Could not read the provider's cached result ({error.reason})." if self.attempt.borrowed else str(error)

    # The request failed

    def handle_other_provider(self) -> None:
        """Keep waiting for the paid result, because the operator may restore the provider's URL."""
        message = f"The job was sent to {self.attempt.base_url}, but this worker is not configured for that provider."
        if self._is_overdue(0.0 if self.job.state in FINAL else OPERATOR_WAIT.total_seconds()):
            self._abandon(DocumentRefused(message, reason="sent_elsewhere"))
        else:
            self.again(message)

    def handle_outage(self, error: ParsegateError) -> None:
        """Retry after a transient error, unless every request has failed for too long."""
        settings = self.context.settings
        now = self.context.clock()
        max_wait = OPERATOR_WAIT
        if isinstance(error, ProviderUnavailable):
            max_wait = timedelta(seconds=settings.stuck_after_seconds + settings.usage_wait_seconds)
        if self.attempt.state == AttemptState.SENT and self.job.state not in FINAL:
            if self.attempt.unreachable_since is None:
                attempts.set_attempt(self.attempt, unreachable_since=now)
            elif now >= self.attempt.unreachable_since + max_wait:
                # The attempt stays recoverable: a retry fetches its result before paying again.
                self._abandon(_no_result(self.describe(error)))
                return
        # A webhook may have announced the result, so retry soon instead of at the next poll.
        self.again(f"Will poll again: {self.describe(error)}", self.context.retry_at(self.job.tries))

    def handle_refusal(self, error: ParsegateError) -> None:
        """Retry until the deadline after an error that, if it persists, means that no result will come."""
        if self.attempt.borrowed and (isinstance(error, Permanent) or self.job.state in FINAL or self._is_overdue()):
            self._stop_borrowing(self.describe(error))
        elif not self._is_overdue():
            self.again(f"Will poll again: {self.describe(error)}")
        elif isinstance(error, Missing):
            self._abandon(DocumentRefused(f"The provider no longer has the job: {error}", reason="gone_at_provider"))
        else:
            self._give_up(_no_result(error))

    # The provider answered

    def handle_unusable_result(self, provider_job: ProviderJob, error: InvalidResponse) -> None:
        """Retry until the deadline when a completed job's pages are missing or inconsistent."""
        if isinstance(error, NoPages) and self.job.pages_guessed and self.job.paid_pages:
            self._store(provider_job, NO_PAGES, AttemptState.COMPLETED, "the document has no more pages")
        elif self._is_overdue() and not self.attempt.borrowed:
            self._close(provider_job, _no_result(error))
        else:
            self.handle_refusal(error)

    def handle_status(self, provider_job: ProviderJob) -> None:
        """Handle a provider job that has not completed, or whose result is no longer needed."""
        status = provider_job.status
        has_ended = self.job.state in FINAL
        if self.attempt.borrowed and status is not JobStatus.COMPLETED and (status.is_final or has_ended):
            self._stop_borrowing(f"The job from the provider's cache has status {status.value}.")
        elif has_ended and status.is_final:
            self._close(provider_job, None)
        elif has_ended:
            cancel_at_provider(self.context, self.attempt, provider_job.id)  # so that no more pages are billed
            self.again()
        elif not status.is_final:
            self._wait(provider_job)
        elif isinstance(provider_job.error, Transient) and self._may_send_again():
            self._send_again(provider_job, str(provider_job.error))
        elif provider_job.error is not None:
            self._close(provider_job, explain_refusal(provider_job.error, self.job.document.filename))
        elif self._is_overdue() and self._may_send_again():
            self._send_again(provider_job, "stuck provider job cancelled")
        else:
            error = DocumentRefused("The job was cancelled at the provider.", reason="cancelled_at_provider")
            self._close(provider_job, error)

    def abandon_if_expired(self) -> None:
        """Abandon the attempt of a job that ended long ago, so that its reservation can be settled."""
        if self.job.state in FINAL and self._is_overdue(max(ABANDON_AFTER_S, self.context.settings.usage_wait_seconds)):
            self._abandon(DocumentRefused("The provider never finished the job.", reason="stuck"))

    def _wait(self, provider_job: ProviderJob) -> None:
        start_timeout(self.context, self.job, self.attempt, provider_job.status)
        try:
            extend_if_queued(self.context, self.attempt, provider_job)
        except ProviderBusy as error:
            self.again(f"Will poll again: {error}", self.context.retry_at(self.job.tries))
            return
        if self._is_overdue():
            self._cancel_stuck(provider_job)
            return
        with locked(self.snapshot) as current:
            # A webhook that arrived during this poll has moved `due_at`, and may be newer than the response.
            if current.job.due_at == self.job.due_at:
                self.again()

    def _cancel_stuck(self, provider_job: ProviderJob) -> None:
        """Cancel a stuck job so that it can be sent once more, or fail it if that was tried or cannot be done."""
        attempt = self.attempt
        now = self.context.clock()
        hours = (now - (attempt.submitted_at or now)).total_seconds() / 3600
        message = f"The provider job is still {provider_job.status.value} after {hours:.1f} hours."
        cancelling_s = (now - (attempt.cancel_requested_at or now)).total_seconds()
        if attempt.borrowed:
            self._stop_borrowing(message)
        elif not self._may_send_again() or cancelling_s >= CANCEL_TIMEOUT_S:
            self._give_up(DocumentRefused(message, reason="stuck"))
        else:
            if attempt.cancel_requested_at is None:
                # This freezes the deadline, so that the cancellation is later recognized as ours.
                attempts.set_attempt(attempt, cancel_requested_at=now)
            cancel_at_provider(self.context, attempt, provider_job.id)
            message = "The provider job is stuck. It will be cancelled and sent once more."
            records.postpone(self.job, self.context.after(min(max(cancelling_s, 5.0), 120.0)), message=message)

    # The ways in which an attempt or its job ends without a result

    def _close(self, provider_job: ProviderJob, error: ParsegateError | None) -> None:
        """End the attempt as the provider did, and settle its cost. `error` is None if the job has already ended."""
        if error is not None and self._do_without(provider_job, error):
            return
        why = str(error or f"provider job {provider_job.id} is {provider_job.status.value}")
        ended = ATTEMPT_STATE_FOR[provider_job.status]
        cost = cost_of(self.context, self.attempt, read_bill(provider_job))
        self._apply(
            events.AttemptEnded(
                attempt_id=self.attempt.attempt_id,
                before=AttemptState.SENT,
                ended=ended,
                why=why,
                cost=cost,
                error=error,
                initiator=INITIATOR,
            )
        )

    def _do_without(self, provider_job: ProviderJob, error: ParsegateError) -> bool:
        """Keep a job from failing with one of its ranges, if it can do without that range. Returns True if it can."""
        job = self.job
        asked = requested_pages_of(self.attempt)
        if not asked or (not job.parsed_pages and asked == needed_pages(job)):
            return False
        if error.reason == EMPTY and not job.pages_guessed:
            # Blank pages must not keep a job from the pages after them.
            failed = tuple(ParsedPage(number, success=False, error=str(error)) for number in asked)
            self._store(provider_job, ParsedDocument(failed), AttemptState.FAILED, str(error))
        elif error.reason == EMPTY and job.paid_pages:
            self._store(provider_job, NO_PAGES, AttemptState.COMPLETED, "the document has no more pages")
        elif job.pages_guessed and job.paid_pages and not job.split:
            self._store(provider_job, NO_PAGES, AttemptState.FAILED, str(error))  # It ends truncated.
        else:
            return False
        return True

    def _store(self, provider_job: ProviderJob, parsed: ParsedDocument, ended: AttemptState, why: str) -> None:
        if ended is AttemptState.FAILED and not parsed.pages:
            part = last_part(self.job, parsed, Provenance.REAL, why=why)
        else:
            asked = requested_pages_of(self.attempt)
            part = provider_part(
                self.job, parsed, Provenance.REAL, asked=asked, why=why, parsed_at=self.context.clock()
            )
        bill = read_bill(provider_job, parsed_pages=0)
        store_part(self.context, self.snapshot, part, AttemptEnd(self.attempt, bill, ended))

    def _send_again(self, provider_job: ProviderJob, why: str) -> None:
        ended = ATTEMPT_STATE_FOR[provider_job.status]
        retry_job(self.context, self.snapshot, self.attempt, ended, read_bill(provider_job), why=why)

    def _stop_borrowing(self, why: str) -> None:
        """Drop a borrowed job at no cost, and send the document once more, bypassing the provider's cache."""
        if any(earlier.borrowed for earlier in self._earlier_attempts()):
            self._abandon(_no_result(why))
        else:
            retry_job(self.context, self.snapshot, self.attempt, AttemptState.CANCELLED, Bill(ZERO), why=why)

    def _abandon(self, error: Permanent) -> None:
        """End an attempt that the provider no longer reports on. Its cost is eventually assumed."""
        attempt_id = self.attempt.attempt_id
        ended = AttemptState.CANCELLED
        self._apply(
            events.AttemptEnded(
                attempt_id=attempt_id,
                before=AttemptState.SENT,
                ended=ended,
                why=str(error),
                cost=None,
                error=error,
                initiator=INITIATOR,
            )
        )

    def _give_up(self, error: Permanent) -> None:
        """Fail a job whose result never comes. Its attempt keeps the reservation until the provider ends it."""
        check_at = self.context.retry_at(self.attempt.tries, first_s=60.0)
        if self._apply(
            events.GaveUp(attempt_id=self.attempt.attempt_id, error=error, initiator=INITIATOR, check_at=check_at)
        ):
            cancel_at_provider(self.context, self.attempt, str(self.attempt.provider_job_id))

    def _apply(self, event: events.Event) -> bool:
        return bool(apply(self.context, self.snapshot, event))

    def _is_overdue(self, margin_s: float = 0.0) -> bool:
        # An attempt that is not sent yet is left to the in-doubt search.
        return self.attempt.state == AttemptState.SENT and is_overdue(self.context, self.attempt, margin_s)

    def _may_send_again(self) -> bool:
        """Whether the job may be sent again.

        A document, or each range of it, gets at most two provider jobs of its own.
        """
        return all(other.state == AttemptState.NEVER_MADE or other.borrowed for other in self._earlier_attempts())

    def _earlier_attempts(self) -> list[Attempt]:
        """The earlier attempts for the same pages."""
        earlier = [other for other in self.snapshot.attempts if other.number < self.attempt.number]
        stored = max((other.number for other in earlier if other.parsed_pages is not None), default=0)
        return earlier[stored:]


def _no_result(cause: object) -> DocumentRefused:
    return DocumentRefused(f"Could not fetch the result: {cause}", reason="no_result")
