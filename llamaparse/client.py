"""A typed client for the LlamaParse v2 API. It sends each request exactly once.

The official SDK repeats POSTs up to five times. A create call has no idempotency key, so that could pay twice. Retries
are scheduled in the database instead. `llamaparse.responses` maps responses to errors.
"""

import json
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from datetime import datetime
from functools import partial
from typing import Any, BinaryIO, Final, Self
from urllib.parse import quote

import httpx

from domain.clock import format_utc
from domain.config.proxies import Proxies
from domain.errors import InvalidResponse, NotFound, RequestRejected
from llamaparse.downloads import Downloader
from llamaparse.identity import ExpectedProvider
from llamaparse.provider import JobStatus
from llamaparse.responses import JsonResponse
from llamaparse.result_body import FullResult, read_full_result
from llamaparse.schemas import Created, Deleted, File, FilePage, Job, JobPage, ParseRequest, ParseResult, Versions
from llamaparse.session import ApiSession, Call, Timeouts, UploadStream
from parsegate.egress.address_guard import AddressGuard

__all__ = ["LlamaParseClient", "Timeouts"]

FILES: Final = "/api/v1/beta/files"
PARSE: Final = "/api/v2/parse"

MIB: Final = 1024 * 1024
MAX_ID_LENGTH: Final = 512
MIN_SECRET_LENGTH: Final = 8
MAX_LIST_PAGES: Final = 10_000
"""A job list with more pages than this is assumed to loop."""
FULL_RESULT_FACTOR: Final = 4
"""A full result repeats its text in `markdown_full`, `text_full` and the items, so it may be this much larger."""


class LlamaParseClient:
    """A client for LlamaParse or a compatible API. Thread-safe.

    Every call may raise `ProviderUnavailable`, `ProviderBusy`, `InvalidResponse`, `ProviderRejected`,
    `CredentialRefused` or `CreditsExhausted`. The two calls that create a job raise `ProviderResponseLost` whenever the
    job may exist.

    Args:
        base_url: such as ``https://api.cloud.llamaindex.ai``; it may include a path.
        api_key: the bearer token; redacted everywhere, even if the provider echoes it.
        transport: for tests; deadlines apply only if it honours `extensions["deadline_s"]`.
        proxies: by default, those of the process environment.
        max_result_bytes: the size limit of a decoded `get_job` response.
        max_answer_bytes: the size limit of other decoded responses.
        permit: surrounds every request to the API, and may delay it.

    Raises:
        BadSetting: the URL, the key or the proxy is invalid.
    """

    def __init__(
        self,
        base_url: str,
        api_key: str,
        *,
        timeouts: Timeouts = Timeouts(),  # noqa: B008 - frozen
        transport: httpx.BaseTransport | None = None,
        proxies: Proxies | None = None,
        max_result_bytes: int = 256 * MIB,
        max_answer_bytes: int = 8 * MIB,
        expected: ExpectedProvider | None = None,
        permit: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        self._proxies = proxies or Proxies(os.environ)
        self._session = ApiSession(
            base_url,
            api_key,
            timeouts=timeouts,
            transport=transport,
            proxies=self._proxies,
            expected=expected,
            permit=permit,
        )
        self._timeouts = timeouts
        self._transport = transport
        self._max_result_bytes = max_result_bytes
        self._max_answer_bytes = max_answer_bytes

    @property
    def base_url(self) -> str:
        """The provider's URL, without a trailing slash."""
        return self._session.base_url

    @property
    def key_id(self) -> str:
        """Identifies the key without revealing it: the first 12 hex digits of its SHA-256."""
        return self._session.key_id

    def __repr__(self) -> str:
        return f"{type(self).__name__}(base_url={self.base_url!r})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def close(self) -> None:
        """Close all connections."""
        self._session.close()

    # Files

    def upload_file(
        self,
        content: BinaryIO,
        filename: str,
        *,
        content_type: str | None = None,
        external_file_id: str | None = None,
    ) -> File:
        """Upload a document, free of charge. `content` is streamed from its start.

        Raises:
            StoreUnavailable: `content` could not be read, or its length changed during the upload.
        """
        form = {"purpose": "parse"} | ({} if external_file_id is None else {"external_file_id": external_file_id})
        document, deadline_s = UploadStream(content, filename, content_type), self._timeouts.upload_deadline_s
        response = self._request("POST", FILES, form=form, document=document, deadline_s=deadline_s)
        return response.parse(File, server_date=response.raw.server_date)

    def get_file(self, file_id: str) -> File:
        """Fetch an uploaded file's metadata."""
        response = self._request("GET", f"{FILES}/{_path_segment(file_id, 'file')}")
        file = response.parse(File, server_date=response.raw.server_date)
        _check_id(file.id, file_id, response)
        return file

    def list_files(self, *, external_file_id: str) -> FilePage:
        """The first page of the files with this external id.

        Check each file's `external_file_id`: a server that ignores the filter returns all files.
        """
        return self._request("GET", FILES, params={"external_file_id": external_file_id}).parse(FilePage)

    def delete_file(self, file_id: str) -> None:
        """Delete an uploaded file."""
        self._session.send(self._call("DELETE", f"{FILES}/{_path_segment(file_id, 'file')}"))

    # Jobs

    def create_job(self, request: ParseRequest, *, until: float | None = None) -> Created:
        """Create a parse job for `request.file_id` or `request.source_url`. This is billable.

        Args:
            until: nothing is sent after this time, in `domain.clock.boot_seconds`, even if the process was suspended.

        Raises:
            ProviderResponseLost: the job may exist. Search the provider's job list before paying again.
            RequestRejected: the request is invalid and was not sent.
        """
        if (request.file_id is None) == (request.source_url is None):
            raise RequestRejected("a job needs either a file_id or a source_url")
        body = _encode_request(request)
        response = self._request("POST", PARSE, body=body, paid=True, secrets=_secrets(request), until=until)
        return Created(response.parse(Job), response.raw.server_date)

    def upload_and_create(
        self, content: BinaryIO, filename: str, request: ParseRequest, *, content_type: str | None = None
    ) -> Created:
        """Upload a document and create its job in one call. This is billable.

        Prefer `upload_file` and `create_job`: the billable call is shorter, so its outcome is less often unknown.

        Raises:
            ProviderResponseLost: the job may exist.
            RequestRejected: the request is invalid and was not sent.
        """
        if request.file_id is not None or request.source_url is not None:
            raise RequestRejected("a job with an uploaded file must not have a file_id or source_url")
        response = self._request(
            "POST",
            f"{PARSE}/upload",
            form={"configuration": _encode_request(request).decode()},
            document=UploadStream(content, filename, content_type),
            paid=True,
            secrets=_secrets(request),
            deadline_s=self._timeouts.upload_deadline_s,
        )
        return Created(response.parse(Job), response.raw.server_date)

    def get_job(self, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        """Fetch a job with expansions such as ``markdown``, ``text``, ``items``, ``metadata`` or ``usage``."""
        response = self._session.request_json(self._result_call(job_id, expand, self._max_result_bytes))
        result = response.parse(ParseResult, raw=response.data, server_date=response.raw.server_date)
        _check_id(result.job.id, job_id, response)
        return result

    def get_completion(self, job_id: str, hold_s: float) -> tuple[ParseResult, str | None]:
        """Fetch a job once it has ended, or after `hold_s` seconds, which must be below the read timeout.

        Returns:
            The job, and why the provider answered: ``met``, ``timeout``, ``skipped``, or None if it does not say.
        """
        path = f"{PARSE}/{_path_segment(job_id, 'job')}/completion"
        response = self._request("GET", path, params={"timeout_seconds": f"{hold_s:g}"})
        result = response.parse(ParseResult, raw=response.data, server_date=response.raw.server_date)
        _check_id(result.job.id, job_id, response)
        return result, response.raw.headers.get("X-Wait-Outcome")

    def get_result(self, job_id: str, expand: Sequence[str]) -> FullResult:
        """Like `get_job`, for storing a result: its parts are kept as the JSON text that the provider sent."""
        call = self._result_call(job_id, expand, FULL_RESULT_FACTOR * self._max_result_bytes)
        result, response = read_full_result(self._session.send(call), self._session.policy(call))
        _check_id(result.job.id, job_id, response)
        return result

    def downloader(self, guard: AddressGuard) -> Downloader:
        """A downloader for a result's presigned links. `guard` checks every address except the provider's own."""
        return Downloader(self.base_url, guard, self._timeouts, self._transport, self._proxies)

    def list_jobs(
        self,
        *,
        created_on_or_after: datetime | None = None,
        created_on_or_before: datetime | None = None,
        status: JobStatus | None = None,
        job_ids: Sequence[str] | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> JobPage:
        """Fetch one page of the project's jobs. Times must be timezone-aware. Empty filters are ignored."""
        filters: dict[str, str | Sequence[str] | None] = {
            "created_at_on_or_after": _format_time(created_on_or_after),
            "created_at_on_or_before": _format_time(created_on_or_before),
            "status": None if status is None else status.value,
            "job_ids": list(job_ids or ()),
            "page_size": None if page_size is None else str(page_size),
            "page_token": page_token,
        }
        response = self._request("GET", PARSE, params={name: value for name, value in filters.items() if value})
        return response.parse(JobPage, server_date=response.raw.server_date)

    def iterate_jobs(
        self,
        *,
        created_on_or_after: datetime | None = None,
        created_on_or_before: datetime | None = None,
        status: JobStatus | None = None,
        job_ids: Sequence[str] | None = None,
        page_size: int | None = None,
    ) -> Iterator[Job]:
        """Yield every job of the list; see `follow_pages`."""
        period: dict[str, Any] = {
            "created_on_or_after": created_on_or_after,
            "created_on_or_before": created_on_or_before,
        }
        return follow_pages(partial(self.list_jobs, **period, status=status, job_ids=job_ids, page_size=page_size))

    def cancel_job(self, job_id: str) -> Job:
        """Cancel a job that has not ended."""
        response = self._request("POST", f"{PARSE}/{_path_segment(job_id, 'job')}/cancel")
        job = response.parse(Job)
        _check_id(job.id, job_id, response)
        return job

    def delete_job(self, job_id: str) -> Deleted:
        """Delete a job that has ended."""
        response = self._request("DELETE", f"{PARSE}/{_path_segment(job_id, 'job')}")
        deleted = response.parse(Deleted)
        _check_id(deleted.id, job_id, response)
        return deleted

    def versions(self) -> Versions:
        """The versions of each tier."""
        return self._request("GET", f"{PARSE}/versions").parse(Versions)

    def _call(self, method: str, path: str, **fields: Any) -> Call:
        limits: dict[str, Any] = {"deadline_s": self._timeouts.deadline_s, "limit_bytes": self._max_answer_bytes}
        return Call(method=method, path=path, **limits | fields)

    def _result_call(self, job_id: str, expand: Sequence[str], limit_bytes: int) -> Call:
        path, deadline_s = f"{PARSE}/{_path_segment(job_id, 'job')}", self._timeouts.result_deadline_s
        return self._call("GET", path, params={"expand": list(expand)}, deadline_s=deadline_s, limit_bytes=limit_bytes)

    def _request(self, method: str, path: str, **fields: Any) -> JsonResponse:
        return self._session.request_json(self._call(method, path, **fields))


def follow_pages(fetch_page: Callable[..., JobPage]) -> Iterator[Job]:
    """Yield the jobs of all pages.

    Raises `InvalidResponse` if they do not end: a partial list proves no job's absence.
    """
    token: str | None = None
    seen: set[str] = set()
    for _ in range(MAX_LIST_PAGES):
        page = fetch_page(page_token=token)
        yield from page.items
        token = page.next_page_token
        if token is None:
            return
        if token in seen:
            raise InvalidResponse("the provider's job list returned the same page token twice")
        seen.add(token)
    raise InvalidResponse(f"the provider's job list has more than {MAX_LIST_PAGES:,} pages")


def _path_segment(opaque_id: str, kind: str) -> str:
    """Quote an id as one path segment. An empty one would address the list, and dots the parent path."""
    if opaque_id.strip(".") and len(opaque_id) <= MAX_ID_LENGTH:
        try:
            return quote(opaque_id, safe="")
        except UnicodeEncodeError:  # a lone surrogate
            pass
    raise NotFound(f"there is no {kind} with the id {opaque_id[:60]!r}")


def _encode_request(request: ParseRequest) -> bytes:
    try:
        return json.dumps(request.body(), allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise RequestRejected(f"the options cannot be serialized as JSON: {error}") from error


def _secrets(request: ParseRequest) -> list[str | None]:
    """The request's secrets. Very short header values are not treated as secrets."""
    webhooks = request.webhook_configurations
    headers = [value for webhook in webhooks for value in webhook.headers.values() if len(value) >= MIN_SECRET_LENGTH]
    return [*(webhook.signing_secret for webhook in webhooks), *headers]


def _format_time(moment: datetime | None) -> str | None:
    if moment is None:
        return None
    if moment.tzinfo is None:
        raise ValueError("the time has no UTC offset; pass an aware datetime")
    return format_utc(moment)


def _check_id(actual: str, expected: str, response: JsonResponse) -> None:
    """Raise `InvalidResponse` if a cache or proxy mixed up responses, so that no job is settled with another's."""
    if actual != expected:
        raise response.invalid("the response has a different id than the request")
