"""The `Provider` for LlamaParse. It translates between the neutral types and the client's wire format."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from datetime import datetime, timedelta
from functools import partial
from http import HTTPStatus
from itertools import batched
from typing import Any, BinaryIO, Final
from uuid import UUID

from domain.errors import (
    PERMANENT_FAILURES,
    SIMULATOR_NO_OCR,
    TRANSIENT_FAILURES,
    CredentialRefused,
    DocumentRefused,
    InvalidResponse,
    NotFound,
    ParsegateError,
    ProviderRejected,
    ProviderUnavailable,
    RequestRejected,
    Transient,
    failure_reason,
)
from domain.job.page_ranges import take_target_pages
from domain.job.page_sets import PageSet
from domain.job.provider_options import to_provider_options
from domain.ratelimit.policy import EndpointGroup
from domain.result.artifacts import has_links
from llamaparse.adapter_result import LlamaParseResult
from llamaparse.client import LlamaParseClient, follow_pages
from llamaparse.expansions import COST, Expansions, ResultRequest
from llamaparse.provider import (
    Forbidden,
    Gate,
    JobRequest,
    JobStatus,
    Missing,
    ProviderJob,
    Tags,
    Unsearchable,
    Upload,
    WaitAnswer,
)
from llamaparse.result_body import FullResult
from llamaparse.schemas import Job, JobPage, ParseRequest, ParseResult, WebhookConfiguration
from parsegate.egress.address_guard import AddressGuard

TAG_KEYS: Final = {
    "instance": "parsegate_instance",
    "job_id": "parsegate_job",
    "attempt_id": "parsegate_attempt",
    "document_id": "parsegate_document",
    "fingerprint": "parsegate_order",
}
"""The `user_metadata` key for each id in `Tags`."""
PAGES_KEY: Final = "parsegate_pages"
MAX_TAG_CHARS: Final = 64
"""The provider's limit for a value is not documented."""
WEBHOOK_EVENTS: Final = ("parse.success", "parse.error", "parse.partial_success", "parse.cancelled")
MAX_IDS_PER_LISTING: Final = 40
"""The provider documents no limit. So many keep the query under 2 KiB, above which some firewalls refuse it."""
MAX_DELETE_ROUNDS: Final = 20
MAX_FAILURE_CHARS: Final = 290
_NOT_SUPPORTED: Final = {HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.UNPROCESSABLE_ENTITY}
_MAY_CONCERN_ONE_PART: Final = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY}


def _no_gate(group: EndpointGroup, is_listing: bool) -> AbstractContextManager[None]:
    return nullcontext()


class LlamaParseProvider:
    """See `llamaparse.provider.Provider`.

    Args:
        private_hosts: the private addresses from which result files may be downloaded, besides the provider's own.
    """

    def __init__(self, client: LlamaParseClient, *, private_hosts: Sequence[str] = (), gate: Gate = _no_gate) -> None:
        self.client, self.base_url, self.key_id = client, client.base_url, client.key_id
        self._gate = gate
        self._expansions = Expansions()
        self._downloader = client.downloader(AddressGuard(private_hosts))

    def close(self) -> None:
        self._downloader.close()
        self.client.close()

    def upload(self, content: BinaryIO, filename: str, attempt_id: UUID) -> Upload:
        with self._request(EndpointGroup.UPLOAD):
            file = self.client.upload_file(content, filename, external_file_id=str(attempt_id))
        return Upload(file.id, file.project_id, file.server_date)

    def create(self, request: JobRequest, *, until: float | None = None) -> ProviderJob:
        body = to_parse_request(request)
        with self._request(EndpointGroup.CREATE):
            created = self.client.create_job(body, until=until)
        return to_provider_job(created.job, server_date=created.server_date)

    def get(self, job_id: str, *, with_cost: bool = False) -> ProviderJob:
        with self._request():
            return _job_in(self.client.get_job(job_id, sorted(COST) if with_cost else ()))

    def wait_for_end(self, job_id: str, hold_s: float) -> WaitAnswer:
        result, outcome = self.client.get_completion(job_id, hold_s)
        return WaitAnswer(_job_in(result), was_skipped=outcome == "skipped")

    def fetch_result(self, job_id: str, tier: str, options: Mapping[str, Any]) -> LlamaParseResult:
        request = ResultRequest(job_id, tier, to_provider_options(options))
        expansions = self._expansions
        fetch = partial(self._get_result, job_id)
        is_up = False
        while True:
            expand = expansions.choose(request)
            try:
                body = fetch(sorted(expand))
            except ProviderRejected as error:
                # A 404 may be about a file that the job never made. If the job is gone, the narrowest request fails.
                message = "" if isinstance(error, Missing) else str(error)
                if error.status not in _MAY_CONCERN_ONE_PART or not expansions.narrow(request, expand, message):
                    raise
            except ProviderUnavailable:
                # One broken part must not cost the whole result, and an outage must not cost any part. So narrow only
                # if the request fails again right after a minimal one has succeeded.
                if not is_up:
                    is_up = expansions.count_failure(request) and fetch(["text"]).text is not None
                    if not is_up:
                        raise
                elif not expansions.narrow(request, expand, ""):
                    raise
            else:
                expansions.forget(request)
                return LlamaParseResult(_job_in(body), body, request, expand, fetch, self._downloader)

    def fetch_links(self, job_id: str, tier: str, options: Mapping[str, Any]) -> LlamaParseResult:
        request = ResultRequest(job_id, tier, to_provider_options(options))
        expand = frozenset(filter(has_links, self._expansions.choose(request)))
        try:
            body = self._get_result(job_id, sorted(expand))
        except ProviderRejected, ProviderUnavailable:
            # The error may be about one expansion, which `fetch_result` finds and leaves out.
            return self.fetch_result(job_id, tier, options)
        fetch = partial(self._get_result, job_id)
        return LlamaParseResult(_job_in(body), body, request, expand, fetch, self._downloader)

    def iter_jobs(self, since: datetime, until: datetime | None = None) -> Iterator[ProviderJob]:
        fetch_page = partial(self._list, created_on_or_after=since, created_on_or_before=until)
        return map(to_provider_job, follow_pages(fetch_page))

    def iter_jobs_by_id(self, job_ids: Sequence[str]) -> Iterator[ProviderJob]:
        missing = set(job_ids)
        for batch in batched(job_ids, MAX_IDS_PER_LISTING, strict=False):
            for job in follow_pages(partial(self._list_by_id, batch)):
                if job.id in missing:
                    missing.remove(job.id)
                    yield to_provider_job(job)

    def time_since_progress(self, job: ProviderJob, now: datetime) -> timedelta | None:
        page = self._list(status=JobStatus.RUNNING, created_on_or_before=job.created_at)
        times = [row.updated_at for row in page.items if row.status is JobStatus.RUNNING and row.updated_at is not None]
        return max((page.server_date or now) - max(times), timedelta()) if times else None

    def cancel(self, job_id: str) -> None:
        self.client.cancel_job(job_id)

    def delete(self, job_id: str) -> bool:
        return self._delete(self.client.delete_job, job_id)

    def get_upload(self, file_id: str) -> Upload:
        with self._request():
            file = self.client.get_file(file_id)
        return Upload(file.id, file.project_id, file.server_date)

    def delete_upload(self, file_id: str) -> bool:
        return self._delete(self.client.delete_file, file_id)

    def delete_uploads_of(self, attempt_id: str) -> bool:
        for completed_rounds in range(MAX_DELETE_ROUNDS):
            try:
                with self._request():
                    listed = self.client.list_files(external_file_id=attempt_id).items
            except ProviderRejected as error:
                if error.status in _NOT_SUPPORTED:
                    raise Unsearchable(str(error), status=error.status) from None
                raise
            if not listed:
                return completed_rounds > 0
            own = [file.id for file in listed if file.external_file_id == attempt_id]
            for file_id in own:
                self.delete_upload(file_id)
            if len(own) < len(listed):
                # More of the attempt's files may be on pages that were not read.
                raise Unsearchable("the provider's file list ignores the filter", status=HTTPStatus.OK)
        raise InvalidResponse("The provider still lists files that it reported as deleted.")

    def get_versions(self) -> Mapping[str, Any]:
        with self._request():
            return self.client.versions().model_dump(mode="json")

    def _get_result(self, job_id: str, expand: Sequence[str]) -> FullResult:
        with self._request():
            return self.client.get_result(job_id, expand)

    def _list(self, **filters: Any) -> JobPage:
        with self._gate(EndpointGroup.READ, True):
            return self.client.list_jobs(**filters)

    def _list_by_id(self, job_ids: Sequence[str], page_token: str | None) -> JobPage:
        page = self._list(job_ids=job_ids, page_token=page_token)
        if any(job.id not in job_ids for job in page.items):
            # The server ignores the filter, so the further pages would hold the whole project.
            return page.model_copy(update={"next_page_token": None})
        return page

    def _delete(self, delete: Callable[[str], object], resource_id: str) -> bool:
        try:
            with self._request():
                delete(resource_id)
        except NotFound:
            return False
        except ProviderRejected as error:
            if error.status not in {HTTPStatus.NOT_FOUND, HTTPStatus.GONE}:
                raise
            return False
        return True

    @contextmanager
    def _request(self, group: EndpointGroup = EndpointGroup.READ) -> Iterator[None]:
        """Wrap one request about a job or file."""
        try:
            with self._gate(group, False):
                try:
                    yield
                except (ProviderRejected, CredentialRefused) as error:
                    if error.status == HTTPStatus.NOT_FOUND:
                        raise Missing(str(error), status=error.status) from None
                    if error.status == HTTPStatus.FORBIDDEN:
                        raise Forbidden(str(error), status=error.status) from None
                    raise
        except Forbidden:
            # A 403 may be about the key or about one resource. The list names none, so it fails only for a bad key.
            with suppress(ProviderRejected):
                self._list(page_size=1)
            raise


def to_parse_request(request: JobRequest) -> ParseRequest:
    """The create call's body. Raises `RequestRejected` if the options are invalid."""
    options = to_provider_options(request.options)
    version, disable_cache = options.pop("version", None), options.pop("disable_cache", None)
    target = (options.pop("page_ranges", None) or {}).get("target_pages")
    webhooks = []
    if request.webhook_url is not None:
        secret = request.webhook_secret
        webhooks.append(WebhookConfiguration(url=request.webhook_url, signing_secret=secret, events=WEBHOOK_EVENTS))
    return ParseRequest(
        tier=request.tier,
        version=str(version or "latest"),
        file_id=request.file_id,
        user_metadata=encode_tags(request.tags),
        target_pages=None if target is None else take_target_pages(target, request.page_limit),
        max_pages=request.page_limit if target is None else None,
        webhook_configurations=webhooks,
        disable_cache=request.bypass_cache or disable_cache,
        options=options,
    )


def to_provider_job(job: Job, *, server_date: datetime | None = None, cached: bool = False) -> ProviderJob:
    """Convert a job from the wire format."""
    return ProviderJob(
        id=job.id,
        status=job.status,
        project_id=job.project_id,
        tags=decode_tags(job.user_metadata or {}),
        created_at=job.created_at,
        server_date=server_date,
        cost=job.millicredits,
        cached=cached,
        error=_failure(job.error_message or "", job.error_code) if job.status is JobStatus.FAILED else None,
    )


def encode_tags(tags: Tags) -> dict[str, str]:
    """The `user_metadata` for a create call."""
    metadata = {key: str(getattr(tags, name) or "") for name, key in TAG_KEYS.items()}
    if tags.pages:
        metadata[PAGES_KEY] = f"{tags.pages},"[:MAX_TAG_CHARS].rpartition(",")[0]
    return metadata


def decode_tags(metadata: Mapping[str, str]) -> Tags:
    """The tags in a job's `user_metadata`."""
    values = {name: metadata.get(key) for name, key in TAG_KEYS.items()}
    attempt_id = _parse_uuid(values["attempt_id"])
    has_only_other_keys = bool(metadata) and not any(key.startswith("parsegate_") for key in metadata)
    return Tags(
        instance=values["instance"],
        job_id=_parse_uuid(values["job_id"]),
        attempt_id=attempt_id,
        document_id=_parse_uuid(values["document_id"]),
        fingerprint=values["fingerprint"] or None,
        foreign=has_only_other_keys or (attempt_id is None and values["attempt_id"] is not None),
        pages=_parse_pages(metadata.get(PAGES_KEY)),
    )


def _parse_pages(text: str | None) -> PageSet | None:
    try:
        return PageSet.parse(text) or None
    except RequestRejected:
        return None


def _failure(error_message: str, error_code: str | None) -> ParsegateError:
    """The error for a failed job. An unknown reason is permanent, because a retry could be billed again."""
    reason = failure_reason(error_message, error_code)
    printable = "".join(char if char.isprintable() else " " for char in error_message[: 10 * MAX_FAILURE_CHARS])
    text = " ".join(printable.split())
    if len(text) > MAX_FAILURE_CHARS:
        text = f"{text[: MAX_FAILURE_CHARS - 1]}…"
    known = PERMANENT_FAILURES | TRANSIENT_FAILURES
    if not text and reason == "UNKNOWN":
        text = "The provider failed the job without giving a reason."
    elif text in {"", reason}:
        text = known.get(reason, reason)
    elif SIMULATOR_NO_OCR in text:
        text = f"The document has pages without text, and {SIMULATOR_NO_OCR}. Only LlamaParse or local OCR reads scans."
    elif reason in known and reason not in text:
        text = f"{reason}: {text}"  # Callers whose SDK has no `error_code` search the message for it.
    return (Transient if reason in TRANSIENT_FAILURES else DocumentRefused)(text, reason=reason)


def _job_in(response: ParseResult) -> ProviderJob:
    metadata = response.raw.get("job_metadata")
    return to_provider_job(response.job, cached=isinstance(metadata, dict) and metadata.get("job_is_cache_hit") is True)


def _parse_uuid(text: str | None) -> UUID | None:
    try:
        return UUID(text) if text else None
    except ValueError:
        return None
