"""What `parsegate live-check` tries with the real provider, and in which order.

The simulator behaves as the provider's documentation says. This module checks each of Parsegate's assumptions against
the provider itself; `live_probes` observes what the documentation leaves open.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from http import HTTPStatus
from typing import Final
from uuid import uuid4

from domain.errors import CallRefused, CredentialRefused, CreditsExhausted, ParsegateError, ProviderBusy
from domain.money.amounts import format_credits, format_credits_with_unit
from domain.money.pricing import Terms
from domain.wire.signatures import EVENT_ROUTE, job_secret
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job, JobStatus, WebhookConfiguration
from models.admin.rejected_webhooks import rejections_for_job
from parsegate.doctor import live_probes
from parsegate.doctor.checks import Finding
from parsegate.doctor.live_probes import REPORT
from parsegate.doctor.live_session import TAG, TIER, Differs, Observation, Sample, Session, job_metadata
from parsegate.doctor.sample_pdf import small_pdf

PAGES: Final = 4
"""One-page jobs: the first PDF, the same PDF again, a broken one and a cancelled one."""
WRONG_KEY: Final = "llx-wrong"
BEYOND: Final = "Not asked for"
"""On the second page of each document, of which one page is to be parsed."""
MIN_SETTLE_S: Final = 3.0
"""A usage of null or 0 is believed after this long, plus three times what the first job's usage took to appear."""
SKIPPED: Final = "skipped"

_DOUBT: Final = "do not go live: a paid job could not be found after a lost response, and would be paid for twice"


@dataclass(frozen=True)
class LiveFinding(Finding):
    """A finding without secrets. `observed` is a short code for the provider's behaviour."""

    observed: str = ""


def max_cost(terms: Terms) -> int:
    """The most that a run spends at the configured prices, in millicredits."""
    return PAGES * terms.page_price + live_probes.spreadsheet_allowance(terms)


class LiveCheck:
    """The checks of one run.

    Args:
        secret_keys: that events are signed with; the first one counts. Empty: no webhook is requested.
    """

    _first: Job

    def __init__(self, session: Session, secret_keys: tuple[bytes, ...] = ()) -> None:
        self._session, self._client, self._settings = session, session.client, session.settings
        self._secret_keys = secret_keys if session.settings.public_url is not None else ()
        self._text = f"Parsegate live check {session.check_id}"
        self._sample = self._pdf(self._text)
        self._metadata = job_metadata()
        self._listed: Job | None = None
        self._settle_s = session.wait_s

    def run(self) -> Iterator[LiveFinding]:
        """Each finding as it is made. Everything created at the provider is removed at the end."""
        try:
            yield (key := self._try("key", self._key))
            if not key.well:
                return
            yield self._try("wrong key", self._wrong_key)
            yield (created := self._try("create", self._create))
            if created.well:
                yield from self._with_first_job()
        finally:
            self._session.clean_up()

    def _with_first_job(self) -> Iterator[LiveFinding]:
        session, first = self._session, self._first
        yield self._try("list", self._list)
        yield self._try("metadata", lambda: live_probes.metadata(session, self._metadata, first, self._listed))
        yield (parsed := self._try("result", self._result))
        if not parsed.well:  # without a result there is no price, no event of success and no end
            return
        yield self._try("price", self._price)
        yield self._try("webhook", self._webhook)
        yield self._try("fast Markdown", lambda: live_probes.fast_markdown(session, first.id))
        yield self._try("link", lambda: live_probes.link(session, first.id))
        yield self._try("end is final", self._final)
        yield self._paid("cancel", self._cancel)
        yield self._try("unknown job", self._unknown)
        yield self._paid("same file", lambda: live_probes.same_file(session, self._sample, first.id, self._settle_s))
        yield self._paid("failed job", lambda: live_probes.failed_job(session, self._settle_s))
        yield self._paid("spreadsheet", lambda: live_probes.spreadsheet(session, self._settle_s))

    def _paid(self, name: str, check: Callable[[], Observation | str]) -> LiveFinding:
        """Run a check that creates a job, but only while the stated maximum cost is known to hold."""
        billed = self._session.billed
        if not billed[self._first.id]:
            return LiveFinding(name, True, "the price of a page is unknown", observed=SKIPPED)
        if any((amount or 0) > self._session.terms.page_price for amount in billed.values()):
            return LiveFinding(name, True, "at these prices it could exceed the stated cost", observed=SKIPPED)
        return self._try(name, check)

    def _try(self, name: str, check: Callable[[], Observation | str]) -> LiveFinding:
        redacted = self._session.redacted
        try:
            seen = check()
        except Differs as error:
            return LiveFinding(name, False, redacted(str(error)), error.mend, error.observed)
        except ParsegateError as error:
            return LiveFinding(name, False, redacted(str(error)), _advice(error), error.reason)
        if isinstance(seen, str):
            seen = Observation("as_expected", seen)
        return LiveFinding(name, True, redacted(seen.words), observed=seen.observed)

    def _pdf(self, text: str) -> Sample:
        return Sample("live-check.pdf", small_pdf([text, f"{BEYOND} {self._session.check_id}"]))

    def _key(self) -> str:
        # Not the versions: that route needs no key.
        self._session.call(lambda: self._client.list_jobs(page_size=1), ProviderBusy)
        return "the provider accepts the key"

    def _wrong_key(self) -> str:
        with LlamaParseClient(self._settings.base_url, WRONG_KEY) as other:
            try:
                self._session.call(lambda: other.list_jobs(page_size=1))
            except CredentialRefused:
                return "an invalid key is refused"
        raise Differs("an invalid key is accepted", "a proxy in front of the provider may be adding its own key")

    def _create(self) -> str:
        check_id = self._session.check_id
        webhooks = [
            WebhookConfiguration(
                url=f"{self._settings.public_url}{EVENT_ROUTE.format(job_id=check_id)}",
                signing_secret=job_secret(key, str(check_id)),
                events=("parse.success",),
            )
            for key in self._secret_keys[:1]
        ]
        self._first = self._session.submit(self._sample, self._metadata, webhooks)
        if not self._is_tagged(self._first) and not self._is_tagged(self._session.get(self._first.id).job):
            raise Differs("a job does not carry the user_metadata that it was created with", _DOUBT)
        return "a file was uploaded and its job created"

    def _is_tagged(self, job: Job) -> bool:
        return (job.user_metadata or {}).get(TAG) == self._metadata[TAG]

    def _list(self) -> str:
        began, since = time.monotonic(), self._first.created_at
        after = None if since is None else since - timedelta(minutes=1)

        def look() -> Job | None:
            rows = self._client.iterate_jobs(created_on_or_after=after)
            return next((job for job in rows if job.id == self._first.id), None)

        self._listed = self._session.wait_for(look, "the job is not listed", _DOUBT)
        if not self._is_tagged(self._listed):
            raise Differs("the job is listed without its user_metadata", _DOUBT)
        allowed = self._settings.doubt_seconds
        return f"the job is listed after {time.monotonic() - began:.1f} s; Parsegate allows {allowed} s"

    def _result(self) -> str:
        began = time.monotonic()
        job = self._session.ended(self._first.id)
        if job.status is not JobStatus.COMPLETED:
            raise Differs(f"a plain PDF ended as {job.status}: {job.error_message}", f"try again, or {REPORT}")
        text = "\n".join(page.text for page in self._session.get(job.id, "text").text_pages or ())
        if self._text not in text:
            raise Differs(f"the result is not the document's text: {text[:80]!r}", REPORT)
        if BEYOND in text:
            raise Differs("one page was requested, but more were parsed", "do not go live: budgets rely on this limit")
        return f"parsed after {time.monotonic() - began:.1f} s, with the right text and within the page limit"

    def _price(self) -> str:
        began, expected = time.monotonic(), self._session.terms.page_price
        billed = self._session.cost(self._first.id, self._session.wait_s)
        took_s = time.monotonic() - began
        if not billed:
            raise Differs(
                f"the provider has not reported the job's cost after {self._session.wait_s:g} s",
                "such jobs are settled at their estimate, and stay in 'parsegate drifts list'",
                "timeout",
            )
        self._settle_s = min(self._session.wait_s, MIN_SETTLE_S + 3 * took_s)
        if billed != expected:
            raise Differs(
                f"a page of {TIER} cost {format_credits_with_unit(billed)} "
                f"instead of the expected {format_credits(expected)}",
                "set PARSEGATE_PRICES to the provider's new prices",
            )
        return f"{format_credits_with_unit(billed)} for a page of {TIER}, as expected, reported after {took_s:.1f} s"

    def _webhook(self) -> Observation | str:
        if not self._secret_keys:
            return Observation(SKIPPED, "without PARSEGATE_PUBLIC_URL and a secret key, results are polled")

        def look() -> str | None:
            found = [row.reason for row in rejections_for_job(self._session.check_id)]
            return found[-1] if found else None

        mend = "start the gateway and a worker, and make sure that PARSEGATE_PUBLIC_URL reaches them from outside"
        reason = self._session.wait_for(look, "no webhook arrived", mend)
        # The event is about a job that Parsegate does not know: its signature is verified, then a worker sets it aside.
        if reason != "unknown_job":
            raise Differs(f"a webhook arrived but was rejected: {reason}", "give the gateway the same secret key")
        return "a correctly signed event arrived at the public URL, and a worker handled it"

    def _cancel_status(self, job_id: str) -> int | None:
        """The HTTP status with which a cancellation is refused; None if it is accepted."""
        try:
            self._session.call(lambda: self._client.cancel_job(job_id))
        except CallRefused as error:
            if error.status == HTTPStatus.NOT_FOUND:
                raise
            return error.status
        return None

    def _final(self) -> str:
        if (status := self._cancel_status(self._first.id)) is None:
            raise Differs("a job that has ended can be cancelled", f"a paid job could look unpaid; {REPORT}")
        return f"a job that has ended can't be cancelled ({status})"

    def _cancel(self) -> str:
        job = self._session.submit(self._pdf(f"To be cancelled {self._session.check_id}"))
        refusal = self._cancel_status(job.id)
        status = self._session.ended(job.id).status
        self._session.cost(job.id, 0)
        if refusal is not None:
            return "the job had ended before it could be cancelled"
        if status not in {JobStatus.CANCELLED, JobStatus.COMPLETED}:
            raise Differs(f"a cancelled job ended as {status}", REPORT)
        return f"a cancelled job ends as {status}"

    def _unknown(self) -> str:
        try:
            self._session.get(f"pjb-{uuid4()}")
        except CallRefused as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return "an unknown job id is answered with 404"
            raise
        raise Differs("an unknown job id is answered with a job", REPORT)


def _advice(error: ParsegateError) -> str:
    if isinstance(error, CredentialRefused):
        return "check LLAMA_CLOUD_API_KEY, and that LLAMA_CLOUD_BASE_URL is the key's region"
    if isinstance(error, CreditsExhausted):
        return "add credits to the provider's account, or wait until its plan renews"
    return f"check LLAMA_CLOUD_BASE_URL and the network, and try again; if it persists, {REPORT}"
