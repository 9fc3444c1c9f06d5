"""The provider calls of one live check: retried while the provider is busy, recorded, and cleaned up at the end."""

import hashlib
import io
import re
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit
from uuid import UUID, uuid4

from actors.steps.send import build_request
from domain.errors import ParsegateError, ProviderBusy, ProviderRejected, Transient
from domain.money.prices import Prices
from domain.money.pricing import Terms, pricing_terms
from domain.settings import Settings
from llamaparse.adapter import TAG_KEYS, LlamaParseProvider, to_parse_request
from llamaparse.client import LlamaParseClient
from llamaparse.provider import JobRequest
from llamaparse.schemas import Job, ParseRequest, ParseResult
from models import tables
from parsegate.doctor.live_limit import CallLimit

TIER: Final = "fast"
TAG: Final = TAG_KEYS["attempt_id"]
"""The metadata entry by which Parsegate finds a job again."""
FIRST_PAUSE_S: Final = 0.1
MAX_PAUSE_S: Final = 5.0
"""The free plan allows 20 requests a minute."""
_REDACTIONS: Final = {
    re.compile(r"\b[a-z][a-z0-9+.-]*://[^\s'\"]+", re.IGNORECASE): "[url]",
    re.compile(r"(?<=let the proxy resolve )[^\s,]+"): "[hidden]",
    re.compile(r"llx-[\w-]+"): "[key]",
    re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE): "[id]",
}


class UnexpectedBehaviour(ParsegateError):
    """The provider does not behave as Parsegate assumes.

    Args:
        fix: the suggested action.
        observed: a short code for the behaviour.
    """

    reason = "differs"

    def __init__(self, message: str, fix: str, observed: str = "differs") -> None:
        super().__init__(message)
        self.fix, self.observed = fix, observed


@dataclass(frozen=True)
class Observation:
    """Behaviour that Parsegate handles: a short code for programs, a sentence, and what to do about it."""

    observed: str
    message: str
    advice: str = ""


@dataclass(frozen=True)
class Sample:
    """A file to parse, and what a real job would know about it.

    Args:
        pages: how many of its first pages the job wants.
        hard_page: the only one that is left for the provider after routing.
        max_cost: the millicredits that it may cost, if the page limit does not cap its bill.
    """

    name: str
    content: bytes
    pages: int = 1
    hard_page: int | None = None
    tier: str = TIER
    options: Mapping[str, Any] = field(default_factory=dict)
    max_cost: int | None = None


@dataclass
class LiveRun:
    """One run against the provider.

    Args:
        prices: those that Parsegate expects.
        wait_s: the longest wait for any one thing.
        limit: the one that `provider` keeps.

    Attributes:
        billed: millicredits by job id; None until the provider reports them.
        requests: by job id, with all their metadata even if it was refused.
        metadata_refusal: the provider's message, if it refused the five metadata entries.
    """

    settings: Settings
    provider: LlamaParseProvider
    prices: Prices
    wait_s: float
    limit: CallLimit
    check_id: UUID = field(default_factory=uuid4)
    instance: str = field(default_factory=lambda: uuid4().hex)
    billed: dict[str, int | None] = field(default_factory=dict)
    requests: dict[str, ParseRequest] = field(default_factory=dict)
    metadata_refusal: str | None = None
    _max_costs: dict[str, int] = field(default_factory=dict)
    _files: list[str] = field(default_factory=list)
    _unfinished: set[str] = field(default_factory=set)
    _project_ids: set[str] = field(default_factory=set)

    @property
    def client(self) -> LlamaParseClient:
        return self.provider.client

    @property
    def has_overspent(self) -> bool:
        """True if a job cost more than its share of the stated maximum."""
        return any((self.billed[job_id] or 0) > amount for job_id, amount in self._max_costs.items())

    @property
    def _first_pause_s(self) -> float:
        """Under a rate limit, quick repeats would only use up the calls that later checks need."""
        spacings_s = [rate.seconds / rate.count for rate in self.settings.hourly_limit or ()]
        return min(max([FIRST_PAUSE_S, *spacings_s]), MAX_PAUSE_S)

    def terms(self, tier: str = TIER) -> Terms:
        """The prices that Parsegate expects on a tier."""
        return pricing_terms(tier, {}, self.prices)

    def call[T](self, request: Callable[[], T], retry_on: type[ParsegateError] = Transient) -> T:
        """Make a call, repeating it after `retry_on` for up to `wait_s`."""
        deadline, pause_s = time.monotonic() + self.wait_s, self._first_pause_s
        while True:
            try:
                return request()
            except retry_on:
                if time.monotonic() >= deadline:
                    raise
            pause_s = _pause(pause_s, deadline)

    def poll[T](self, fetch: Callable[[], T | None], seconds: float) -> T | None:
        """The first value that is not None, or None after `seconds`."""
        deadline, pause_s = time.monotonic() + seconds, self._first_pause_s
        while (value := self.call(fetch)) is None and time.monotonic() < deadline:
            pause_s = _pause(pause_s, deadline)
        return value

    def wait_for[T](self, fetch: Callable[[], T | None], message: str, fix: str) -> T:
        """The first value that is not None.

        Raises:
            Differs: there was none within `wait_s`.
        """
        value = self.poll(fetch, self.wait_s)
        if value is None:
            raise UnexpectedBehaviour(f"{message} after {self.wait_s:g} s", fix, "timeout")
        return value

    def submit(self, sample: Sample) -> Job:
        """Upload a file and create its job. This costs money, so the create call is repeated only after a refusal."""
        attempt_id = uuid4()
        file = self.call(lambda: self.provider.upload(io.BytesIO(sample.content), sample.name, attempt_id))
        self._files.append(file.id)
        self._project_ids.add(file.project_id or "")
        request = to_parse_request(self._build_request(sample, attempt_id, file.id))

        def create(metadata: Mapping[str, str]) -> Job:
            return self.call(lambda: self.client.create_job(replace(request, user_metadata=metadata)), ProviderBusy).job

        one_entry = {TAG: request.user_metadata[TAG]}
        try:
            job = create(one_entry if self.metadata_refusal else request.user_metadata)
        except ProviderRejected as error:
            if self.billed:  # an earlier job has shown whether five entries are accepted
                raise
            job = create(one_entry)
            self.metadata_refusal = str(error)
        self.billed.setdefault(job.id, None)
        self.requests.setdefault(job.id, request)
        self._max_costs[job.id] = sample.max_cost or sample.pages * self.terms(sample.tier).page_price
        self._unfinished.add(job.id)
        self._project_ids.add(job.project_id)
        return job

    def _build_request(self, sample: Sample, attempt_id: UUID, file_id: str) -> JobRequest:
        """Build a request as a worker does, from rows that are never stored."""
        sha256 = hashlib.sha256(sample.content).hexdigest()
        document = tables.Document(document_id=uuid4(), filename=sample.name, raw_sha256=sha256)
        job = tables.Job(
            job_id=self.check_id, document=document, tier=sample.tier, options=sample.options, pages=sample.pages
        )
        asked = f"1-{sample.pages}" if sample.hard_page is None else str(sample.hard_page)
        request = build_request(self, job, tables.Attempt(attempt_id=attempt_id, file_id=file_id, target_pages=asked))
        # Only the first job asks for a webhook, because the gateway records each event as rejected.
        return replace(request, webhook_url=None) if self.billed else request

    def get(self, job_id: str, *expand: str) -> ParseResult:
        """The job with these expansions."""
        return self.call(lambda: self.client.get_job(job_id, expand))

    def wait_until_final(self, job_id: str) -> Job:
        """Wait for a job to reach a final state and return it."""

        def fetch() -> Job | None:
            job = self.client.get_job(job_id).job
            return job if job.status.is_final else None

        job = self.wait_for(fetch, "the job has not ended", "try again later, or with a longer --wait")
        self._unfinished.discard(job_id)
        return job

    def cost(self, job_id: str, seconds: float) -> int | None:
        """The millicredits reported for a job. Null and 0 may be provisional, so they count only after `seconds`."""

        def fetch() -> int | None:
            self.billed[job_id] = self.client.get_job(job_id, ["usage"]).job.millicredits
            return self.billed[job_id] or None

        self.poll(fetch, seconds)
        return self.billed[job_id]

    def redact(self, text: str) -> str:
        """`text` without keys, URLs, host names and ids: the provider's own messages may quote any of them."""
        for pattern, placeholder in _REDACTIONS.items():
            text = pattern.sub(placeholder, text)
        hosts = (urlsplit(url or "").hostname for url in (self.settings.base_url, self.settings.public_url))
        for name in filter(None, (*self._project_ids, *hosts)):
            text = re.sub(rf"(?<!\w){re.escape(name)}(?!\w)", "[hidden]", text)
        return text

    def clean_up(self) -> None:
        """Cancel and delete what this run created, as far as the provider allows. Read any late usage first."""
        unreported = [job_id for job_id, amount in self.billed.items() if not amount]
        for finish, ids in (
            (self.client.cancel_job, self._unfinished),
            (partial(self.cost, seconds=0), unreported),
            (self.client.delete_job, self.billed),
            (self.client.delete_file, self._files),
        ):
            for resource_id in ids:
                with suppress(ParsegateError):
                    self.call(partial(finish, resource_id), ProviderBusy)


def _pause(seconds: float, deadline: float) -> float:
    """Sleep, but not past `end`, and return the length of the next pause."""
    time.sleep(max(0.0, min(seconds, deadline - time.monotonic())))
    return min(2 * seconds, MAX_PAUSE_S)
