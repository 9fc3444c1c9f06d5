"""The provider's request and response types.

The official SDK (`llama_cloud.types.parsing_*`, `file_*`) is the reference for names and shapes. Unknown fields are
kept. A missing field, a wrong type or an unknown status is an error.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Final, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    FailFast,
    Field,
    StrictBool,
    model_validator,
)

from domain.errors import RequestRejected
from domain.money.amounts import Millicredits, from_credits
from domain.wire.strict_json import check_text, storable_text
from llamaparse.provider import JobStatus

MAX_CREDITS: Final = 10**9
"""A larger cost for one job is treated as invalid."""

type Many[Row] = Annotated[tuple[Row, ...], FailFast()]
"""Validation stops at the first bad item: collecting millions of errors would take seconds."""


def _parse_timestamp(value: object) -> datetime:
    """Parse RFC 3339 into UTC. A time without an offset is UTC, as on the provider's servers."""
    if not isinstance(value, str):
        raise ValueError("a timestamp must be a string")
    moment = datetime.fromisoformat(value)
    return moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)


def _millicredits(value: object) -> Millicredits | None:
    """Convert credits to whole millicredits, through Decimal, without float arithmetic."""
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError("credits must be a number")
    if not 0 <= value <= MAX_CREDITS:
        raise ValueError("credits must be finite, not negative and within a plausible range")
    # The provider's float error (0.1 + 0.2) must not round up to an extra millicredit.
    return from_credits(round(Decimal(repr(value)), 9))


def _sanitize(value: object) -> object:
    return storable_text(value) if isinstance(value, str) else value


def _check_storable(value: str) -> str:
    check_text(value)
    return value


Text = Annotated[str, BeforeValidator(_sanitize)]
Name = Annotated[str, AfterValidator(_check_storable)]
"""A value that is stored and sent back verbatim, so it is rejected instead of sanitized."""
Id = Annotated[Name, Field(min_length=1)]
Timestamp = Annotated[datetime, BeforeValidator(_parse_timestamp)]
PageNumber = Annotated[int, Field(strict=True, ge=1)]


class ResponseModel(BaseModel):
    """Part of a response. Unknown fields are in `model_extra`."""

    model_config = ConfigDict(frozen=True, extra="allow")


class File(ResponseModel):
    """An uploaded file. `server_date` is the response's `Date` header, in UTC."""

    id: Id
    name: Text | None = None
    project_id: Name | None = None
    external_file_id: Text | None = None
    purpose: Text | None = None
    server_date: datetime | None = None


class FilePage(ResponseModel):
    """One page of the list of files; `next_page_token` is None on the last one."""

    items: Many[File]
    next_page_token: Annotated[Name | None, BeforeValidator(lambda token: token or None)] = None


class Usage(ResponseModel):
    """The billed cost. None until billing has recorded it, which can be after the result is ready."""

    millicredits: Annotated[Millicredits | None, BeforeValidator(_millicredits)] = Field(default=None, alias="credits")


class Job(ResponseModel):
    """A parse job. Times are aware UTC datetimes."""

    id: Id
    project_id: Name
    status: JobStatus
    created_at: Timestamp | None = None
    updated_at: Timestamp | None = None
    error_code: Text | None = None
    error_message: Text | None = None
    name: Text | None = None
    tier: Text | None = None
    usage: Usage | None = None
    user_metadata: Mapping[Text, Text] | None = None

    @property
    def millicredits(self) -> Millicredits | None:
        """The billed cost, or None while it is unknown."""
        return None if self.usage is None else self.usage.millicredits


class MarkdownPage(ResponseModel):
    """A page's Markdown, or its `error` if `success` is false."""

    page_number: PageNumber
    success: StrictBool
    markdown: Text | None = None
    error: Text | None = None

    @model_validator(mode="after")
    def _require_markdown(self) -> MarkdownPage:
        if self.success and self.markdown is None:
            raise ValueError("a successful page has no markdown")
        return self


class TextPage(ResponseModel):
    """A page's plain text."""

    page_number: PageNumber
    text: Text


class MarkdownPages(ResponseModel):
    """The Markdown expansion."""

    pages: Many[MarkdownPage]


class TextPages(ResponseModel):
    """The text expansion."""

    pages: Many[TextPage]


class ParseResult(ResponseModel):
    """A job with the requested expansions. Those without a field (`items`, `metadata`, ...) are in `raw`.

    `server_date` is the response's `Date` header, in UTC.
    """

    job: Job
    markdown: MarkdownPages | None = None
    text: TextPages | None = None
    markdown_full: Text | None = None
    text_full: Text | None = None
    raw: dict[str, object] = Field(default_factory=dict, repr=False)
    server_date: datetime | None = None

    @property
    def markdown_pages(self) -> tuple[MarkdownPage, ...] | None:
        """The Markdown pages, or None if they were not requested or are not ready."""
        return None if self.markdown is None else self.markdown.pages

    @property
    def text_pages(self) -> tuple[TextPage, ...] | None:
        """The text pages, or None if they were not requested or are not ready."""
        return None if self.text is None else self.text.pages


class JobPage(ResponseModel):
    """One page of the list of jobs; `next_page_token` is None on the last one. Rows may lack `usage`."""

    items: Many[Job]
    next_page_token: Annotated[Name | None, BeforeValidator(lambda token: token or None)] = None
    server_date: datetime | None = None


class Deleted(ResponseModel):
    """The response to deleting a job."""

    id: Id
    project_id: Name


class Versions(ResponseModel):
    """The versions that each tier accepts, and what `latest` stands for in each."""

    latest: Mapping[Text, Text]
    fast: Many[Text] = ()
    cost_effective: Many[Text] = ()
    agentic: Many[Text] = ()
    agentic_plus: Many[Text] = ()


@dataclass(frozen=True)
class Created:
    """A created job, and the response's `Date` header in UTC, if there was one."""

    job: Job
    server_date: datetime | None


@dataclass(frozen=True, kw_only=True)
class WebhookConfiguration:
    """Where the provider sends a job's events. `repr` omits the secret and the headers.

    Args:
        url: a public HTTPS URL.
        signing_secret: the key of the HMAC in `LC-Signature`; None for unsigned events.
        events: such as ``parse.success``; empty means all.
        headers: sent with every event.
        output_format: ``json``, or the provider's default ``string``, a JSON string that contains JSON.
    """

    url: str
    signing_secret: str | None = field(default=None, repr=False)
    events: Sequence[str] = ()
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    output_format: Literal["json", "string"] = "json"

    def body(self) -> dict[str, object]:
        """The JSON object for the API."""
        optional = {
            "webhook_signing_secret": self.signing_secret,
            "webhook_events": list(self.events) or None,
            "webhook_headers": dict(self.headers) or None,
        }
        present = {name: value for name, value in optional.items() if value is not None}
        return {"webhook_url": self.url, "webhook_output_format": self.output_format, **present}


@dataclass(frozen=True, kw_only=True)
class ParseRequest:
    """The parameters of a new parse job.

    Args:
        tier: ``fast``, ``cost_effective``, ``agentic`` or ``agentic_plus``.
        version: the tier's version.
        file_id: an uploaded file. Give this or `source_url`, or neither for `upload_and_create`.
        source_url: a URL from which the provider fetches the document.
        user_metadata: returned by get and list.
        max_pages: the maximum number of pages to parse.
        target_pages: such as ``1,3,5-8``, counted from 1; overrides `max_pages`.
        webhook_configurations: where to send events.
        disable_cache: bypass the provider's 48-hour cache.
        options: other API fields (`processing_options`, `output_options`, ...), sent unchanged.

    Raises:
        RequestRejected: `options` sets one of the fields above, or a page limit is empty, which the provider would
            treat as no limit.
    """

    tier: str
    version: str = "latest"
    file_id: str | None = None
    source_url: str | None = None
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    max_pages: int | None = None
    target_pages: str | None = None
    webhook_configurations: Sequence[WebhookConfiguration] = ()
    disable_cache: bool | None = None
    options: Mapping[str, object] = field(default_factory=dict)

    def __post_init__(self) -> None:
        reserved = {"page_ranges", *self.__dataclass_fields__} - {"options"}
        clashing = sorted(reserved & set(self.options))
        if clashing:
            raise RequestRejected(f"the options must not set {', '.join(clashing)}")
        if self.max_pages is not None and self.max_pages < 1:
            raise RequestRejected("max_pages must be at least 1")
        if self.target_pages is not None and not self.target_pages.strip():
            raise RequestRejected("target_pages must not be empty")

    def body(self) -> dict[str, object]:
        """The JSON object for the API, without unset fields."""
        pages = {"max_pages": self.max_pages, "target_pages": self.target_pages}
        optional = {
            "file_id": self.file_id,
            "source_url": self.source_url,
            "user_metadata": dict(self.user_metadata) or None,
            "page_ranges": {name: value for name, value in pages.items() if value is not None} or None,
            "webhook_configurations": [webhook.body() for webhook in self.webhook_configurations] or None,
            "disable_cache": self.disable_cache,
        }
        present = {name: value for name, value in optional.items() if value is not None}
        return {**self.options, "tier": self.tier, "version": self.version, **present}
