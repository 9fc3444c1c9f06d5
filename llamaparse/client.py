"""The provider's client: every v2 call of LlamaParse, typed, each sent exactly once.

Retries live in the database, so nothing here repeats a request. The SDK repeats POSTs by itself up to five times; a
create has no idempotency key, so that would pay twice. What each error means is in `llamaparse.responses`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from datetime import datetime
from types import TracebackType
from typing import BinaryIO, Final, Self
from urllib.parse import quote

import httpx

from domain.clock import format_utc
from domain.errors import NotFound, OddAnswer, OrderRefused
from llamaparse.downloads import Downloader
from llamaparse.egress.address_guard import AddressGuard
from llamaparse.expansions import Expansions
from llamaparse.responses import JsonResponse
from llamaparse.result_body import FullResult, read_full_result
from llamaparse.schemas import (
    Created,
    Deleted,
    File,
    FilePage,
    Job,
    JobPage,
    JobStatus,
    ParseRequest,
    ParseResult,
    Versions,
)
from llamaparse.session import Call, Session, Timeouts, UploadStream

__all__ = ["LlamaParseClient", "Timeouts"]

FILES: Final = "/api/v1/beta/files"
PARSE: Final = "/api/v2/parse"

MIB: Final = 1024 * 1024
MAX_ID_LENGTH: Final = 512
MIN_SECRET_LENGTH: Final = 8
MAX_LIST_PAGES: Final = 10_000
"""A list of more pages than this isn't one: the provider goes in circles."""
FULL_RESULT_FACTOR: Final = 4
"""A full result repeats its text in `markdown_full`, `text_full` and the items, so it may be this much larger."""


class LlamaParseClient:
    """Speaks to LlamaParse, or to whatever speaks its API at `base_url`. Safe to share between threads.

    Every call raises, beside what it says itself, the errors of `domain.errors`: `ProviderUnavailable`,
    `ProviderBusy`, `OddAnswer`, `CallRefused`, `CredentialRefused`, `CreditsExhausted`; the two that make a job raise
    `AnswerLost` whenever the job may have been made.

    Args:
        base_url: such as ``https://api.cloud.llamaindex.ai``; a path in it is kept.
        api_key: the bearer token; never shown, also where the provider echoes it.
        timeouts: how long calls may take.
        transport: the HTTP edge, for tests; it must honour `extensions["deadline_s"]` for deadlines to hold.
        max_result_bytes: the largest decoded answer of `get_job`.
        max_answer_bytes: the largest decoded answer of the other calls.

    Raises:
        BadSetting: the URL or the key can't be used.
    """

    def __init__(
        self,
        base_url: str,
        api_key: str,
        *,
        timeouts: Timeouts = Timeouts(),  # noqa: B008 - frozen
        transport: httpx.BaseTransport | None = None,
        max_result_bytes: int = 256 * MIB,
        max_answer_bytes: int = 8 * MIB,
    ) -> None:
        self._session = Session(base_url, api_key, timeouts=timeouts, transport=transport)
        self._timeouts = timeouts
        self._transport = transport
        self.expansions = Expansions()
        self._max_result_bytes = max_result_bytes
        self._max_answer_bytes = max_answer_bytes

    @property
    def base_url(self) -> str:
        """Where the calls go, without a slash at the end: an attempt is settled only there."""
        return self._session.base_url

    @property
    def key_id(self) -> str:
        """Tells one key from another without telling the key: the first 12 hex digits of its SHA-256."""
        return self._session.key_id

    def __repr__(self) -> str:
        return f"{type(self).__name__}(base_url={self.base_url!r})"

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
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
        """Upload a document for parsing; free of charge. `content` is sent from its start, in constant memory.

        Raises:
            StoreUnavailable: `content` could not be read, or changed its length meanwhile.
        """
        form = {"purpose": "parse"} | ({} if external_file_id is None else {"external_file_id": external_file_id})
        call = Call(
            method="POST",
            path=FILES,
            form=form,
            document=UploadStream(content, filename, content_type),
            deadline_s=self._timeouts.upload_deadline_s,
            limit_bytes=self._max_answer_bytes,
        )
        response = self._session.request_json(call)
        return response.parse(File, server_date=response.raw.server_date)

    def get_file(self, file_id: str) -> File:
        """What is known of an uploaded file."""
        response = self._request("GET", f"{FILES}/{_path_segment(file_id, 'file')}")
        file = response.parse(File, server_date=response.raw.server_date)
        _check_id(file.id, file_id, response)
        return file

    def list_files(self, *, external_file_id: str) -> FilePage:
        """The first page of the files that were uploaded under an id of ours (SDK, `files.list`).

        Look at each one's id: a server that does not know the filter shows everybody's.
        """
        return self._request("GET", FILES, params={"external_file_id": external_file_id}).parse(FilePage)

    def delete_file(self, file_id: str) -> None:
        """Delete an uploaded file."""
        self._session.send(self._free_call("DELETE", f"{FILES}/{_path_segment(file_id, 'file')}"))

    # Jobs

    def create_job(self, request: ParseRequest, *, until: float | None = None) -> Created:
        """Make a parse job for `request.file_id` or `request.source_url`. This is what costs money.

        Args:
            until: nothing is sent later, in `domain.clock.boot_seconds`, however long this process stood still before.

        Raises:
            AnswerLost: the job may have been made: look for it among the provider's jobs before paying again.
            OrderRefused: the request can't be sent; nothing was.
        """
        if (request.file_id is None) == (request.source_url is None):
            raise OrderRefused("a job needs either a file_id or a source_url")
        call = Call(
            method="POST",
            path=PARSE,
            body=_encode_request(request),
            paid=True,
            secrets=_secrets(request),
            deadline_s=self._timeouts.deadline_s,
            until=until,
            limit_bytes=self._max_answer_bytes,
        )
        response = self._session.request_json(call)
        return Created(response.parse(Job), response.raw.server_date)

    def upload_and_create(
        self, content: BinaryIO, filename: str, request: ParseRequest, *, content_type: str | None = None
    ) -> Created:
        """Upload a document and make its job in one call (`POST /api/v2/parse/upload`). This costs money.

        Prefer `upload_file` and `create_job`: their doubt is shorter, since the bytes travel before the paid call.

        Raises:
            AnswerLost: the job may have been made.
            OrderRefused: the request can't be sent; nothing was.
        """
        if request.file_id is not None or request.source_url is not None:
            raise OrderRefused("a job with an uploaded file must not have a file_id or source_url")
        call = Call(
            method="POST",
            path=f"{PARSE}/upload",
            form={"configuration": _encode_request(request).decode()},
            document=UploadStream(content, filename, content_type),
            paid=True,
            secrets=_secrets(request),
            deadline_s=self._timeouts.upload_deadline_s,
            limit_bytes=self._max_answer_bytes,
        )
        response = self._session.request_json(call)
        return Created(response.parse(Job), response.raw.server_date)

    def get_job(self, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        """A job with the expansions asked for, such as ``markdown``, ``text``, ``items``, ``metadata``, ``usage``."""
        call = Call(
            method="GET",
            path=f"{PARSE}/{_path_segment(job_id, 'job')}",
            params={"expand": list(expand)} if expand else {},
            deadline_s=self._timeouts.result_deadline_s,
            limit_bytes=self._max_result_bytes,
        )
        response = self._session.request_json(call)
        result = response.parse(ParseResult, raw=response.data, server_date=response.raw.server_date)
        _check_id(result.job.id, job_id, response)
        return result

    def get_result(self, job_id: str, expand: Sequence[str]) -> FullResult:
        """Like `get_job`, for storing a result: its parts are kept as the JSON text that the provider sent."""
        call = Call(
            method="GET",
            path=f"{PARSE}/{_path_segment(job_id, 'job')}",
            params={"expand": list(expand)},
            deadline_s=self._timeouts.result_deadline_s,
            limit_bytes=FULL_RESULT_FACTOR * self._max_result_bytes,
        )
        result, response = read_full_result(self._session.send(call), self._session.policy(call))
        _check_id(result.job.id, job_id, response)
        return result

    def downloader(self, guard: AddressGuard) -> AbstractContextManager[Downloader]:
        """A downloader for a result's presigned links. `guard` decides about every address but the provider's own."""
        return closing(Downloader(self.base_url, guard, self._timeouts, self._transport))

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
        """One page of the project's jobs. Times are aware datetimes; None, or no job id, filters nothing."""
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
        """Every job of the list, page by page. It ends well only after the last page: half a list proves nothing.

        Raises:
            OddAnswer: a page token came twice, or the list has no end.
        """
        token: str | None = None
        seen: set[str] = set()
        for _ in range(MAX_LIST_PAGES):
            page = self.list_jobs(
                created_on_or_after=created_on_or_after,
                created_on_or_before=created_on_or_before,
                status=status,
                job_ids=job_ids,
                page_size=page_size,
                page_token=token,
            )
            yield from page.items
            token = page.next_page_token
            if token is None:
                return
            if token in seen:
                raise OddAnswer("the provider's job list returned the same page token twice")
            seen.add(token)
        raise OddAnswer(f"the provider's job list has more than {MAX_LIST_PAGES:,} pages")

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

    def _free_call(self, method: str, path: str, params: Mapping[str, str | Sequence[str]] | None = None) -> Call:
        """A free call with the ordinary limits."""
        return Call(
            method=method,
            path=path,
            params=params or {},
            deadline_s=self._timeouts.deadline_s,
            limit_bytes=self._max_answer_bytes,
        )

    def _request(self, method: str, path: str, params: Mapping[str, str | Sequence[str]] | None = None) -> JsonResponse:
        return self._session.request_json(self._free_call(method, path, params))


def _path_segment(opaque_id: str, kind: str) -> str:
    """An id as one segment of a path, whatever is in it.

    Raises:
        NotFound: nothing can have this id: empty it would name the list, and dots would name the folder above.
    """
    if opaque_id.strip(".") and len(opaque_id) <= MAX_ID_LENGTH:
        try:
            return quote(opaque_id, safe="")
        except UnicodeEncodeError:  # a lone surrogate
            pass
    raise NotFound(f"there is no {kind} with the id {opaque_id[:60]!r}")


def _encode_request(request: ParseRequest) -> bytes:
    """The request's body.

    Raises:
        OrderRefused: an option is no JSON (NaN, an object of Python's, a circle).
    """
    try:
        return json.dumps(request.body(), allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise OrderRefused(f"the options cannot be serialized as JSON: {error}") from error


def _secrets(request: ParseRequest) -> list[str | None]:
    """What the request carries that nobody may see, but for words too short to be a secret."""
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
    """A cache or a proxy that mixes up its answers must not settle one job with another's.

    Raises:
        OddAnswer: the answer is about something else than was asked for.
    """
    if actual != expected:
        raise response.invalid("the response has a different id than the request")
