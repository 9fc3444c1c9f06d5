"""Learns at once that a new provider job has ended, where no webhook will say so.

The answer is only a hint, like a webhook: it triggers the usual fetch. The job's next poll is put off while a request
is held, because the free plan has no calls for both. That poll takes place if the answer or this process is lost.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime

from actors.context import Context, log
from domain.clock import boot_seconds
from domain.errors import ParsegateError, ProviderBusy, StoreUnavailable
from domain.job.long_polling import MAX_HOLD_S, next_hold_s, poll_after_hold_at, was_cut_short
from domain.job.polling import first_poll_at
from domain.ratelimit.policy import CallOutcome
from llamaparse.provider import Provider, ProviderJob
from models.db.database import close_connection
from models.jobs.schedule import move_poll
from models.tables import Attempt


@contextmanager
def long_poll_after(context: Context, attempt: Attempt, provider_job: ProviderJob) -> Iterator[datetime]:
    """Yield when a new provider job is first polled. Once the block has stored that, start a long poll if possible."""
    provider = context.provider
    threads = context.long_polls
    is_wanted = context.settings.public_url is None and not provider_job.status.is_final
    if provider is None or not is_wanted or not threads.try_reserve():
        yield _usual_poll_at(context, attempt)
        return
    try:
        poll_at = poll_after_hold_at(context.settings, context.clock(), attempt, MAX_HOLD_S)
        yield poll_at
        threads.start(_LongPoll(context, provider, attempt, provider_job.id, poll_at).run)
    except BaseException:
        threads.release()
        raise


def _usual_poll_at(context: Context, attempt: Attempt) -> datetime:
    return first_poll_at(context.settings, context.clock(), attempt, context.max_poll_delay_s)


class _LongPoll:
    """The requests for one provider job.

    Args:
        poll_at: the job's due time. If that changes, another step has taken the job over, and no request follows.
    """

    def __init__(
        self, context: Context, provider: Provider, attempt: Attempt, provider_job_id: str, poll_at: datetime
    ) -> None:
        self._context = context
        self._provider = provider
        self._attempt = attempt
        self._provider_job_id = provider_job_id
        self._poll_at = poll_at
        self._log = log.bind(job_id=str(attempt.job_id))

    def run(self) -> None:
        """Have the job fetched as soon as it ends, or else hand it back to the scheduler's polls."""
        context = self._context
        try:
            if self._wait_for_end():
                context.enqueue("ingest_result", job_id=self._attempt.job_id)
            else:
                self._move_poll(_usual_poll_at(context, self._attempt))
        except StoreUnavailable as error:
            self._log.warning("long poll ended, the scheduler will poll", error=str(error))
        finally:
            close_connection()

    def _wait_for_end(self) -> bool:
        """Hold one request after another. Return whether the provider job has ended."""
        context = self._context
        context.long_polls.wait_for_trial()
        while not context.long_polls.is_paused:
            now = context.clock()
            hold_s = next_hold_s(now, self._attempt)
            if hold_s is None or not self._move_poll(poll_after_hold_at(context.settings, now, self._attempt, hold_s)):
                return False
            permit_id = context.limiter.try_acquire_long_poll()
            if permit_id is None:
                return False
            close_connection()  # An idle connection would count against the database's limit.
            if self._hold(hold_s, permit_id):
                return True
        return False

    def _hold(self, hold_s: float, permit_id: int) -> bool:
        """Make one request, and return whether the provider job has ended."""
        context = self._context
        started_s = boot_seconds()
        try:
            answer = self._provider.wait_for_end(self._provider_job_id, hold_s)
        except ParsegateError as error:
            self._pause(str(error))
            if isinstance(error, ProviderBusy):
                context.limiter.finish(permit_id, CallOutcome.BUSY, retry_after_s=error.retry_after_s)
            return False
        has_ended = answer.job.status.is_final
        is_early = not has_ended and was_cut_short(boot_seconds() - started_s, hold_s)
        if answer.was_skipped or is_early:
            self._pause("the provider did not hold the request")
        else:
            context.long_polls.record_success()
        return has_ended

    def _pause(self, why: str) -> None:
        threads = self._context.long_polls
        if not threads.is_paused:
            self._log.info("long polls paused, results are polled instead", why=why)
        threads.record_failure()

    def _move_poll(self, poll_at: datetime) -> bool:
        if not move_poll(self._attempt.job_id, self._poll_at, poll_at):
            return False
        self._poll_at = poll_at
        return True
