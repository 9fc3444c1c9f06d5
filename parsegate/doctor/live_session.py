"""The provider calls of one live check: retried while the provider is busy, recorded, and cleaned up at the end."""

from __future__ import annotations

import io
import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, TypeVar
from urllib.parse import urlsplit
from uuid import UUID, uuid4

from domain.errors import ParsegateError, ProviderBusy, ProviderRejected, Transient
from domain.money.pricing import Terms
from domain.settings import Settings
from llamaparse.adapter import TAG_KEYS, encode_tags
from llamaparse.client import LlamaParseClient
from llamaparse.provider import Tags
from llamaparse.schemas import Job, ParseRequest, ParseResult, WebhookConfiguration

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
_T = TypeVar("_T")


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
    """Behaviour that Parsegate handles: a short code for programs, and a sentence."""

    observed: str
    message: str


@dataclass(frozen=True)
class Sample:
    """A file to parse."""

    name: str
    content: bytes
    content_type: str = "application/pdf"


def job_metadata() -> dict[str, str]:
    """The five entries that Parsegate sends with every job, with random values of the real lengths."""
    return encode_tags(Tags(uuid4().hex, uuid4(), uuid4(), uuid4(), uuid4().hex))


@dataclass
class LiveRun:
    """One run against the provider.

    Args:
        terms: the prices that Parsegate expects on `TIER`.
        wait_s: the longest wait for any one thing.

    Attributes:
        billed: millicredits by job id; None until the provider reports them.
        metadata_refusal: the provider's message, if it refused the five metadata entries.
    """

    settings: Settings
    client: LlamaParseClient
    terms: Terms
    wait_s: float
    check_id: UUID = field(default_factory=uuid4)
    billed: dict[str, int | None] = field(default_factory=dict)
    metadata_refusal: str | None = None
    _files: list[str] = field(default_factory=list)
    _unfinished: set[str] = field(default_factory=set)
    _project_ids: set[str] = field(default_factory=set)

    def call(self, request: Callable[[], _T], retry_on: type[ParsegateError] = Transient) -> _T:
        """Make a call, repeating it after `retry_on` for up to `wait_s`."""
        deadline, pause_s = time.monotonic() + self.wait_s, FIRST_PAUSE_S
        while True:
            try:
                return request()
            except retry_on:
                if time.monotonic() >= deadline:
                    raise
            pause_s = _pause(pause_s, deadline)

    def poll(self, fetch: Callable[[], _T | None], seconds: float) -> _T | None:
        """The first value that is not None, or None after `seconds`."""
        deadline, pause_s = time.monotonic() + seconds, FIRST_PAUSE_S
        while (value := self.call(fetch)) is None and time.monotonic() < deadline:
            pause_s = _pause(pause_s, deadline)
        return value

    def wait_for(self, fetch: Callable[[], _T | None], message: str, fix: str) -> _T:
        """The first value that is not None.

        Raises:
            Differs: there was none within `wait_s`.
        """
        value = self.poll(fetch, self.wait_s)
        if value is None:
            raise UnexpectedBehaviour(f"{message} after {self.wait_s:g} s", fix, "timeout")
        return value

    def submit(
        self,
        sample: Sample,
        metadata: Mapping[str, str] | None = None,
        webhooks: Sequence[WebhookConfiguration] = (),
        max_pages: int = 1,
    ) -> Job:
        """Upload a file and create its job. This costs money, so the create call is repeated only after a refusal."""
        file = self.call(
            lambda: self.client.upload_file(io.BytesIO(sample.content), sample.name, content_type=sample.content_type)
        )
        self._files.append(file.id)
        self._project_ids.add(file.project_id or "")
        entries = metadata or job_metadata()

        def create(sent: Mapping[str, str]) -> Job:
            request = ParseRequest(
                tier=TIER, file_id=file.id, max_pages=max_pages, user_metadata=sent, webhook_configurations=webhooks
            )
            return self.call(lambda: self.client.create_job(request), ProviderBusy).job

        try:
            job = create({TAG: entries[TAG]} if self.metadata_refusal else entries)
        except ProviderRejected as error:
            if self.billed:  # an earlier job has shown that the metadata is not the reason
                raise
            job = create({TAG: entries[TAG]})
            self.metadata_refusal = str(error)
        self.billed.setdefault(job.id, None)
        self._unfinished.add(job.id)
        self._project_ids.add(job.project_id)
        return job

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
        """Cancel and delete what this run created, as far as the provider allows."""
        for remove, ids in (
            (self.client.cancel_job, self._unfinished),
            (self.client.delete_job, self.billed),
            (self.client.delete_file, self._files),
        ):
            for resource_id in ids:
                with suppress(ParsegateError):
                    self.call(partial(remove, resource_id), ProviderBusy)


def _pause(seconds: float, deadline: float) -> float:
    """Sleep, but not past `end`, and return the length of the next pause."""
    time.sleep(max(0.0, min(seconds, deadline - time.monotonic())))
    return min(2 * seconds, MAX_PAUSE_S)
