"""The interface between the actors and a parsing service. `llamaparse.adapter` implements it for LlamaParse."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, BinaryIO, Protocol
from uuid import UUID

from domain.errors import InvalidResponse, ParsegateError, ProviderRejected
from domain.job.documents import ParsedDocument
from domain.job.page_sets import PageSet
from domain.money.amounts import Millicredits
from domain.ratelimit.policy import EndpointGroup
from domain.result.artifacts import Artifact, ResumePoint


class Missing(ProviderRejected):
    """The provider does not have the job or file."""


class Forbidden(ProviderRejected):
    """The provider accepts the key, but not for this job or file."""


class Unsearchable(ProviderRejected):
    """The provider cannot list an attempt's uploads, so some may remain."""


class NoPages(InvalidResponse):
    """A completed job has no pages. That is the expected result of a range that begins after the document's end."""


class DownloadFailed(Exception):
    """A result's file could not be downloaded. The message never contains the link.

    Args:
        permanent: a retry cannot help.
        unreachable: the server did not respond, so the other files will probably fail too.
        expired: the link may have expired.

    Attributes:
        resume_at: set if the transfer broke off, and the server may be able to continue it.
    """

    def __init__(
        self, message: str, *, permanent: bool = False, unreachable: bool = False, expired: bool = False
    ) -> None:
        super().__init__(message)
        self.permanent, self.unreachable, self.expired = permanent, unreachable, expired
        self.resume_at: ResumePoint | None = None


class JobStatus(StrEnum):
    """The status of a provider job."""

    PENDING = "PENDING"
    RUNNING = "RUNNING"
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    CANCELLED = "CANCELLED"

    @property
    def is_final(self) -> bool:
        """True if the status can no longer change."""
        return self not in {JobStatus.PENDING, JobStatus.RUNNING}


@dataclass(frozen=True, slots=True)
class Tags:
    """Our ids on a provider job, by which it is found after a lost response. None where a response lacks one.

    Args:
        instance: the installation's id.
        fingerprint: identifies the submission under any document id.
        foreign: the job has metadata that Parsegate cannot have written.
        pages: the range that the attempt asked for, or its beginning if it is long. None for a whole document.
    """

    instance: str | None = None
    job_id: UUID | None = None
    attempt_id: UUID | None = None
    document_id: UUID | None = None
    fingerprint: str | None = None
    foreign: bool = False
    pages: PageSet | None = None

    def match(self, instance: str, attempt_id: UUID) -> bool:
        """True if the tags prove that this attempt created the job."""
        return self.instance == instance and self.attempt_id == attempt_id

    def contradict(self, instance: str, attempt_id: UUID) -> bool:
        """True if the tags prove that another request created the job. Missing tags prove nothing."""
        # Not by `job_id`: after a restore, an adopted attempt belongs to another job than it was sent for.
        return self.foreign or self.instance not in {None, instance} or self.attempt_id not in {None, attempt_id}


@dataclass(frozen=True, kw_only=True)
class JobRequest:
    """A job to create.

    Args:
        options: the submission's parse options.
        page_limit: the number of pages reserved. The provider is never asked for more.
    """

    file_id: str
    tier: str
    options: Mapping[str, Any]
    page_limit: int
    tags: Tags
    webhook_url: str | None = None
    webhook_secret: str | None = field(default=None, repr=False)
    bypass_cache: bool = False


@dataclass(frozen=True, slots=True)
class Upload:
    """An uploaded file. `server_date` is the provider's clock at the time of the response."""

    id: str
    project_id: str | None
    server_date: datetime | None


@dataclass(frozen=True, slots=True)
class ProviderJob:
    """A job as the provider reports it.

    Args:
        server_date: the provider's clock at the time of the response; set by `Provider.create` only.
        cost: None if it was not requested or is not billed yet.
        cached: the provider labels the job as a cache hit.
        error: why a FAILED job failed; `Transient` if another attempt may succeed.
    """

    id: str
    status: JobStatus
    project_id: str
    tags: Tags = Tags()
    created_at: datetime | None = None
    server_date: datetime | None = None
    cost: Millicredits | None = None
    cached: bool = False
    error: ParsegateError | None = None


@dataclass(frozen=True, slots=True)
class Download:
    """A file being downloaded. Iterating `chunks` raises `DownloadFailed` if the transfer breaks off.

    With `is_resumed`, the chunks start at the requested `ResumePoint`. Otherwise they are the whole file.
    """

    content_type: str | None
    chunks: Iterator[bytes]
    is_resumed: bool = False


@dataclass(frozen=True)
class WaitAnswer:
    """The answer to a long poll. With `was_skipped`, the provider says that it did not wait."""

    job: ProviderJob
    was_skipped: bool


class ProviderResult(Protocol):
    """A job with its cost and, if it is completed, everything that the provider made for it."""

    @property
    def job(self) -> ProviderJob: ...

    @property
    def parts(self) -> Mapping[str, bytes | memoryview]:
        """The response's parts as JSON text, without credentials."""

    @property
    def lacking(self) -> Sequence[str]:
        """The parts that the job should have, but the provider refused to return."""

    @property
    def files(self) -> Sequence[Artifact]:
        """The linked files."""

    @property
    def margins(self) -> Sequence[str]:
        """The pages' headers and footers, also those that their text repeats."""

    def document(self) -> ParsedDocument:
        """The pages. Raises `InvalidResponse` if they are missing or inconsistent."""

    def download(self, file: Artifact, resume_at: ResumePoint | None = None) -> AbstractContextManager[Download]:
        """Prepare the download of one of `files`, with a new link if its last one had expired.

        Call it in the message's thread, because a new link takes a permit. The download starts when the returned
        context is entered, which any thread may do, and which raises `DownloadFailed`.
        """


Gate = Callable[[EndpointGroup, bool], AbstractContextManager[None]]
"""Wraps each API request for the rate limiter. The arguments are its group, and whether it reads the job list."""


class Provider(Protocol):
    """A parsing service. Thread-safe.

    Every call may raise `Transient`, `Misconfigured` or `ProviderRejected`, and `NotFound` for a malformed id.
    """

    @property
    def base_url(self) -> str:
        """Identifies the service. An attempt is settled only where it was sent."""

    @property
    def key_id(self) -> str:
        """Identifies the API key without revealing it."""

    def upload(self, content: BinaryIO, filename: str, attempt_id: UUID) -> Upload:
        """Upload an attempt's document, free of charge. Raises `StoreUnavailable` if `content` cannot be read."""

    def create(self, request: JobRequest, *, until: float | None = None) -> ProviderJob:
        """Create a job. This is billable, and the response may be an earlier job from the provider's cache.

        Args:
            until: nothing is sent after this time, in `domain.clock.boot_seconds`.

        Raises:
            ProviderResponseLost: the job may exist. Search the job list before paying again.
            RequestRejected: the request is invalid and was not sent.
        """

    def get(self, job_id: str, *, with_cost: bool = False) -> ProviderJob:
        """Fetch a job without its result."""

    def wait_for_end(self, job_id: str, hold_s: float) -> WaitAnswer:
        """Like `get`, but answered once the job has ended or `hold_s` seconds have passed. `close` interrupts it.

        It does not pass the `Gate`, for which it would be a slow call. The caller must count it as a read.
        """

    def fetch_result(self, job_id: str, tier: str, options: Mapping[str, Any]) -> ProviderResult:
        """Fetch a job with its result. `tier` and `options` are those that it was created with."""

    def fetch_links(self, job_id: str, tier: str, options: Mapping[str, Any]) -> ProviderResult:
        """Like `fetch_result`, but only `files` and `download` need work, which saves transferring the pages."""

    def iter_jobs(self, since: datetime, until: datetime | None = None) -> Iterator[ProviderJob]:
        """Yield the project's jobs created in this period, inclusive. It raises instead of ending early."""

    def iter_jobs_by_id(self, job_ids: Sequence[str]) -> Iterator[ProviderJob]:
        """Yield those of these jobs that the provider lists, each once. A job that is omitted may still exist."""

    def time_since_progress(self, job: ProviderJob, now: datetime) -> timedelta | None:
        """How long ago a running job that is ahead of `job` in the provider's queue last made progress."""

    def cancel(self, job_id: str) -> None:
        """Cancel a job that has not ended. It is exempt from the rate limit, because waiting costs money."""

    def delete(self, job_id: str) -> bool:
        """Delete a job that has ended; False if the provider does not have it."""

    def get_upload(self, file_id: str) -> Upload:
        """Fetch an upload's metadata."""

    def delete_upload(self, file_id: str) -> bool:
        """Delete an upload; False if the provider does not have it."""

    def delete_uploads_of(self, attempt_id: str) -> bool:
        """Find and delete an attempt's uploads; False if there are none. May raise `Unsearchable`."""

    def get_versions(self) -> Mapping[str, Any]:
        """The parser versions by tier, as JSON."""

    def close(self) -> None:
        """Close all connections."""
