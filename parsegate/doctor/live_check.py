"""The sequence of checks that `parsegate live-check` runs against the real provider.

The simulator follows the provider's documentation. This module tests Parsegate's assumptions against the provider
itself, and `live_probes` observes what the documentation leaves open.
"""

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from http import HTTPStatus
from typing import Final
from uuid import uuid4

from domain.errors import (
    ADD_CREDITS,
    CredentialRefused,
    CreditsExhausted,
    ParsegateError,
    ProviderBusy,
    ProviderRejected,
)
from domain.money.amounts import format_credits, format_credits_with_unit
from domain.money.prices import Prices
from domain.money.pricing import pricing_terms
from llamaparse.client import LlamaParseClient
from llamaparse.provider import JobStatus
from llamaparse.schemas import Job
from models.admin.rejected_webhooks import rejections_for_job
from parsegate.doctor import live_probes, live_routing, live_text
from parsegate.doctor.findings import Finding
from parsegate.doctor.live_probes import REPORT_ADVICE
from parsegate.doctor.live_session import TAG, TIER, LiveRun, Observation, Sample, UnexpectedBehaviour
from parsegate.doctor.sample_pdf import build_pdf

PAGES: Final = 4
"""One-page jobs: the first PDF, the same PDF again, a broken one and a cancelled one."""
WRONG_KEY: Final = "llx-wrong"
SECOND_PAGE_TEXT: Final = "Not asked for"
"""Only the first page is requested, so this text must not appear in a result."""
MIN_SETTLE_S: Final = 3.0
"""A usage of null or 0 is taken as final after this long, plus three times the delay of the first job's usage."""
SKIPPED: Final = "skipped"

_DOUBLE_PAYMENT_WARNING: Final = (
    "do not go live: a paid job could not be found after a lost response, and would be paid for twice"
)


@dataclass(frozen=True)
class LiveFinding(Finding):
    """A finding without secrets. `observed` is a short code for the provider's behaviour."""

    observed: str = ""


def max_cost(prices: Prices) -> int:
    """Return the maximum cost of a run at the configured prices, in millicredits."""
    terms = pricing_terms(TIER, {}, prices)
    return (
        PAGES * terms.page_price
        + live_probes.spreadsheet_allowance(terms)
        + live_routing.max_cost(prices)
        + live_text.max_cost(terms)
    )


class LiveCheck:
    """The checks of one run."""

    _first_job: Job

    def __init__(self, session: LiveRun) -> None:
        self._session, self._client, self._settings = session, session.client, session.settings
        self._text = f"Parsegate live check {session.check_id}"
        self._sample = self._pdf(self._text)
        self._listed_job: Job | None = None
        self._settle_s = session.wait_s

    def run(self) -> Iterator[LiveFinding]:
        """Yield each finding as it is made. Everything created at the provider is removed at the end."""
        try:
            yield (key := self._run_check("key", self._check_key))
            if not key.ok:
                return
            yield self._run_check("wrong key", self._check_wrong_key)
            yield (created := self._run_check("create", self._check_create))
            if created.ok:
                yield from self._run_job_checks()
        finally:
            self._session.clean_up()

    def _run_job_checks(self) -> Iterator[LiveFinding]:
        session, first = self._session, self._first_job
        yield self._run_check("list", self._check_list)
        yield self._run_check("metadata", lambda: live_probes.probe_metadata(session, first, self._listed_job))
        yield self._run_check("long poll", lambda: live_probes.probe_long_poll(session, first.id))
        yield (parsed := self._run_check("result", self._check_result))
        if not parsed.ok:  # the remaining checks need a completed job
            return
        yield self._run_check("price", self._check_price)
        yield self._run_check("webhook", self._check_webhook)
        yield self._run_check("fast Markdown", lambda: live_probes.probe_fast_markdown(session, first.id))
        yield self._run_check("link", lambda: live_probes.probe_link(session, first.id))
        yield self._run_check("end is final", self._check_final_state)
        yield self._run_paid_check("routed job", lambda: live_routing.check_routed_job(session))
        yield self._run_paid_check("cancel", self._check_cancel)
        yield self._run_check("unknown job", self._check_unknown_job)
        yield self._run_paid_check(
            "same file", lambda: live_probes.probe_same_file(session, self._sample, first.id, self._settle_s)
        )
        yield self._run_paid_check("failed job", lambda: live_probes.probe_failed_job(session, self._settle_s))
        yield self._run_paid_check("spreadsheet", lambda: live_probes.probe_spreadsheet(session, self._settle_s))
        yield self._run_paid_check(
            "Markdown picture", lambda: live_text.probe_markdown_picture(session, self._settle_s)
        )
        # Last, because its bill is the least certain, and one that is too high would skip the checks after it.
        yield self._run_paid_check("long sheet", lambda: live_text.probe_long_sheet(session, self._settle_s))

    def _run_paid_check(self, name: str, check: Callable[[], Observation | str]) -> LiveFinding:
        """Run a check that creates a job, but only while the stated maximum cost is known to hold."""
        if not self._session.billed[self._first_job.id]:
            return LiveFinding(name, True, "the price of a page is unknown", observed=SKIPPED)
        if self._session.has_overspent:
            return LiveFinding(name, True, "at these prices it could exceed the stated cost", observed=SKIPPED)
        return self._run_check(name, check)

    def _run_check(self, name: str, check: Callable[[], Observation | str]) -> LiveFinding:
        redact = self._session.redact
        try:
            observation = check()
        except UnexpectedBehaviour as error:
            return LiveFinding(name, False, redact(str(error)), error.fix, error.observed)
        except ParsegateError as error:
            return LiveFinding(name, False, redact(str(error)), _suggest_fix(error), error.reason)
        if isinstance(observation, str):
            observation = Observation("as_expected", observation)
        return LiveFinding(name, True, redact(observation.message), observation.advice, observation.observed)

    def _pdf(self, text: str) -> Sample:
        return Sample("live-check.pdf", build_pdf([text, f"{SECOND_PAGE_TEXT} {self._session.check_id}"]))

    def _check_key(self) -> str:
        # The versions route would not test the key.
        self._session.call(lambda: self._client.list_jobs(page_size=1), ProviderBusy)
        return "the provider accepts the key"

    def _check_wrong_key(self) -> str:
        with LlamaParseClient(self._settings.base_url, WRONG_KEY, permit=self._session.limit.permit) as client:
            try:
                self._session.call(lambda: client.list_jobs(page_size=1))
            except CredentialRefused:
                return "an invalid key is refused"
        raise UnexpectedBehaviour(
            "an invalid key is accepted", "a proxy in front of the provider may be adding its own key"
        )

    def _check_create(self) -> str:
        self._first_job = self._session.submit(self._sample)
        if not self._is_tagged(self._first_job) and not self._is_tagged(self._session.get(self._first_job.id).job):
            raise UnexpectedBehaviour(
                "a job does not carry the user_metadata that it was created with", _DOUBLE_PAYMENT_WARNING
            )
        return "a file was uploaded and its job created"

    def _is_tagged(self, job: Job) -> bool:
        sent = self._session.requests[self._first_job.id].user_metadata
        return (job.user_metadata or {}).get(TAG) == sent[TAG]

    def _check_list(self) -> str:
        started, since = time.monotonic(), self._first_job.created_at
        after = None if since is None else since - timedelta(minutes=1)

        def fetch() -> Job | None:
            rows = self._client.iterate_jobs(created_on_or_after=after)
            return next((job for job in rows if job.id == self._first_job.id), None)

        self._listed_job = self._session.wait_for(fetch, "the job is not listed", _DOUBLE_PAYMENT_WARNING)
        if not self._is_tagged(self._listed_job):
            raise UnexpectedBehaviour("the job is listed without its user_metadata", _DOUBLE_PAYMENT_WARNING)
        allowed = self._settings.doubt_seconds
        return f"the job is listed after {time.monotonic() - started:.1f} s; Parsegate allows {allowed} s"

    def _check_result(self) -> str:
        started = time.monotonic()
        job = self._session.wait_until_final(self._first_job.id)
        if job.status is not JobStatus.COMPLETED:
            raise UnexpectedBehaviour(
                f"a plain PDF ended as {job.status}: {job.error_message}", f"try again, or {REPORT_ADVICE}"
            )
        text = "\n".join(page.text for page in self._session.get(job.id, "text").text_pages or ())
        if self._text not in text:
            raise UnexpectedBehaviour(f"the result is not the document's text: {text[:80]!r}", REPORT_ADVICE)
        if SECOND_PAGE_TEXT in text:
            raise UnexpectedBehaviour(
                "one page was requested, but more were parsed", "do not go live: budgets rely on this limit"
            )
        return f"parsed after {time.monotonic() - started:.1f} s, with the right text and within the page limit"

    def _check_price(self) -> str:
        started, expected = time.monotonic(), self._session.terms().page_price
        billed = self._session.cost(self._first_job.id, self._session.wait_s)
        elapsed_s = time.monotonic() - started
        if not billed:
            raise UnexpectedBehaviour(
                f"the provider has not reported the job's cost after {self._session.wait_s:g} s",
                "such jobs are settled at their estimate, and stay in 'parsegate drifts list'; "
                f"try a longer --wait, and until the routed job passes, {live_routing.LEAVE_ROUTING_OFF}",
                "timeout",
            )
        self._settle_s = min(self._session.wait_s, MIN_SETTLE_S + 3 * elapsed_s)
        if billed != expected:
            fix = "set PARSEGATE_PRICES to the provider's new prices"
            if billed > expected:
                fix += "; if they have not changed, it bills pages beyond the page limit, so do not go live"
            raise UnexpectedBehaviour(
                f"a page of {TIER} cost {format_credits_with_unit(billed)} "
                f"instead of the expected {format_credits(expected)}",
                fix,
            )
        return f"{format_credits_with_unit(billed)} for a page of {TIER}, as expected, reported after {elapsed_s:.1f} s"

    def _check_webhook(self) -> Observation | str:
        if not self._session.requests[self._first_job.id].webhook_configurations:
            return Observation(SKIPPED, "without PARSEGATE_PUBLIC_URL and a secret key, results are polled")

        def fetch() -> str | None:
            reasons = [row.reason for row in rejections_for_job(self._session.check_id)]
            return reasons[-1] if reasons else None

        fix = "start the gateway and a worker, and make sure that PARSEGATE_PUBLIC_URL reaches them from outside"
        reason = self._session.wait_for(fetch, "no webhook arrived", fix)
        # Parsegate does not know this job, so a correctly signed event is rejected by the worker as `unknown_job`.
        if reason != "unknown_job":
            raise UnexpectedBehaviour(
                f"a webhook arrived but was rejected: {reason}", "give the gateway the same secret key"
            )
        return "a correctly signed event arrived at the public URL, and a worker handled it"

    def _try_cancel(self, job_id: str) -> int | None:
        """Cancel a job. Return the HTTP status if the provider refuses, otherwise None."""
        try:
            self._session.call(lambda: self._client.cancel_job(job_id))
        except ProviderRejected as error:
            if error.status == HTTPStatus.NOT_FOUND:
                raise
            return error.status
        return None

    def _check_final_state(self) -> str:
        if (status := self._try_cancel(self._first_job.id)) is None:
            raise UnexpectedBehaviour(
                "a job that has ended can be cancelled", f"a paid job could look unpaid; {REPORT_ADVICE}"
            )
        return f"a job that has ended can't be cancelled ({status})"

    def _check_cancel(self) -> str:
        job = self._session.submit(self._pdf(f"To be cancelled {self._session.check_id}"))
        refusal = self._try_cancel(job.id)
        status = self._session.wait_until_final(job.id).status
        self._session.cost(job.id, 0)
        if refusal is not None:
            return "the job had ended before it could be cancelled"
        if status not in {JobStatus.CANCELLED, JobStatus.COMPLETED}:
            raise UnexpectedBehaviour(f"a cancelled job ended as {status}", REPORT_ADVICE)
        return f"a cancelled job ends as {status}"

    def _check_unknown_job(self) -> str:
        try:
            self._session.get(f"pjb-{uuid4()}")
        except ProviderRejected as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return "an unknown job id is answered with 404"
            raise
        raise UnexpectedBehaviour("an unknown job id is answered with a job", REPORT_ADVICE)


def _suggest_fix(error: ParsegateError) -> str:
    if isinstance(error, CredentialRefused):
        return "check LLAMA_CLOUD_API_KEY, and that LLAMA_CLOUD_BASE_URL is the key's region"
    if isinstance(error, CreditsExhausted):
        return f"{ADD_CREDITS}, or wait until the plan renews"
    return f"check LLAMA_CLOUD_BASE_URL and the network, and try again; if it persists, {REPORT_ADVICE}"
