"""Reads the provider's responses and maps the bad ones to errors.

The provider's own errors are JSON with a `detail`; a proxy's are not. After a paid call (one that creates a job), any
failure that is not provably the provider's is an `ProviderResponseLost`, because the job may exist.
"""

import html
import io
import json
import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Final, NoReturn

import httpx
from pydantic import BaseModel, ValidationError

from domain.errors import (
    MAX_EVIDENCE_CHARS,
    InvalidResponse,
    ParsegateError,
    ProviderResponseLost,
    ProviderUnavailable,
    error_for_status,
)
from parsegate_client.certificates import with_certificate_advice

MAX_ERROR_BYTES: Final = 64 * 1024
CHUNK_BYTES: Final = 64 * 1024
MAX_RETRY_AFTER: Final = timedelta(days=1)
REDACTED: Final = "[secret]"

_MAY_ECHO_SECRETS: Final = frozenset({"error_code", "error_message", "error", "name"})
"""Fields in which the provider may echo the request. The document's text is never redacted."""

_HTML: Final = re.compile(r"<(?:!doctype html|html|head|body|title|h1|p|div|center)[\s>]", re.IGNORECASE)
_TITLE: Final = re.compile(r"<(?:title|h1|p)\b[^<>]{0,200}>([^<>]{1,120})", re.IGNORECASE)
"""A page's title, or else its first heading or paragraph."""

NOTHING_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.UnsupportedProtocol)

# These statuses are accepted even from a proxy. None of them fails a document, except 413, which always means that it
# is too large. A proxy sends none of them after forwarding a request, except 408 and 409, which count as lost.
TRUSTED_STATUSES: Final = frozenset({401, 402, 408, 409, 413, 425, 429})


class BadBody(Exception):
    """The body does not match its declared encoding."""


@dataclass(frozen=True)
class RawResponse:
    """An HTTP response, decompressed and within its size limit."""

    status: int
    headers: httpx.Headers
    body: bytes

    @property
    def server_date(self) -> datetime | None:
        """The `Date` header in UTC; None if it is missing or invalid."""
        return _http_date(self.headers.get("Date"))


@dataclass(frozen=True)
class ResponsePolicy:
    """How to interpret a response.

    Args:
        paid: the call creates a job, which may exist unless the provider itself refused the call.
        secrets: redacted if the server echoes them.
    """

    paid: bool
    secrets: Sequence[str] = field(repr=False)

    def redact(self, text: str) -> str:
        """Replace the secrets in `text`."""
        for secret in self.secrets:
            text = text.replace(secret, REDACTED)
        return text

    def printable(self, text: str) -> str:
        """`text` as one line, without secrets or control characters."""
        return " ".join("".join(char if char.isprintable() else " " for char in self.redact(text)).split())

    def quote(self, body: str) -> str:
        """A response's text for a message. An HTML page is only named, with its title."""
        if not _HTML.search(body):
            return self.printable(body)
        title = _TITLE.search(self.redact(body))
        name = self.printable(html.unescape(title[1])) if title else ""
        return f"an HTML page, probably from a proxy ({name})" if name else "an HTML page, probably from a proxy"

    def invalid(self, message: str, body: bytes | str = b"") -> ParsegateError:
        """The error for a response that cannot be the provider's. It quotes the start of `body`."""
        text = body if isinstance(body, str) else body[:MAX_ERROR_BYTES].decode("utf-8", "replace")
        evidence = self.quote(text)[:MAX_EVIDENCE_CHARS]
        if not self.paid:
            return InvalidResponse(message, evidence=evidence)
        suffix = f": {evidence!r}" if evidence else ""
        return ProviderResponseLost(f"the job may have been created, but {message}{suffix}")

    def transport_error(self, error: Exception) -> ParsegateError:
        """The error for a missing or incomplete response."""
        cause = self.printable(f"{type(error).__name__}: {error}" if str(error) else type(error).__name__)
        if isinstance(error, NOTHING_SENT):
            message = f"the provider could not be reached and nothing was sent ({cause})"
            return ProviderUnavailable(with_certificate_advice(message))
        if self.paid:
            return ProviderResponseLost(f"the request may have reached the provider, but no response arrived ({cause})")
        return ProviderUnavailable(f"the provider did not respond ({cause})")


@dataclass(frozen=True)
class JsonResponse:
    """A 2xx response with a JSON object."""

    data: dict[str, object]
    raw: RawResponse
    policy: ResponsePolicy

    def parse[Model: BaseModel](self, model: type[Model], **overrides: object) -> Model:
        """Validate the object as `model`, with `overrides` added to its fields. Raises `invalid`'s error."""
        try:
            return model.model_validate({**self.data, **overrides})
        except ValidationError as error:
            problem = _first_problem(error)
        # Raised outside the handler: pydantic's error holds the whole input and must not become the context.
        raise self.invalid(f"the response has an unexpected format ({self.policy.printable(problem)})")

    def invalid(self, message: str) -> ParsegateError:
        """The error for a response that does not match its request."""
        return self.policy.invalid(message, self.raw.body)


def read_response(response: httpx.Response, limit_bytes: int, policy: ResponsePolicy) -> RawResponse:
    """Read the body, up to its limit. An error's body may be incomplete, since the status is enough.

    Raises:
        InvalidResponse: the body is too large or does not match its headers (ProviderResponseLost after a paid call).
        httpx.TransportError: the connection failed.
    """
    body = io.BytesIO()  # unlike a bytearray, it becomes bytes without a copy
    is_error = not 200 <= response.status_code < 300
    limit = MAX_ERROR_BYTES if is_error else limit_bytes
    problem: ParsegateError | None = None
    try:
        for chunk in _iter_decoded(response):
            body.write(chunk[: limit + 1 - body.tell()])
            if body.tell() > limit:
                problem = policy.invalid(f"the response is larger than {limit:,} bytes", body.getvalue())
                break
    except BadBody as error:
        problem = policy.invalid(str(error))
    except httpx.TransportError:
        if not is_error:
            raise
    if problem is not None and not is_error:
        raise problem
    return RawResponse(response.status_code, response.headers, body.getvalue())


def _iter_decoded(response: httpx.Response) -> Iterator[bytes]:
    """Yield the body in bounded chunks. httpx's decoders would expand 64 KB of a gzip bomb to 64 MB at once."""
    encoding = response.headers.get("Content-Encoding", "identity").strip().lower()
    if encoding in {"", "identity"}:
        yield from response.iter_raw()
        return
    if encoding not in {"gzip", "x-gzip"}:
        raise BadBody(f"the response has the unsupported encoding {encoding[:40]!r}")
    inflate = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS)
    try:
        for chunk in response.iter_raw():
            pending = chunk
            while pending:
                yield inflate.decompress(pending, CHUNK_BYTES)
                pending = inflate.unconsumed_tail
        yield inflate.flush(CHUNK_BYTES)
    except zlib.error:
        raise BadBody("the response's gzip data is corrupt") from None
    if not inflate.eof or inflate.unused_data:
        raise BadBody("the response's gzip data is truncated or has trailing bytes")


def status_error(raw: RawResponse, policy: ResponsePolicy) -> ParsegateError | None:
    """The error for an HTTP status, or None for a 2xx.

    A 400, 404 or 422 fails a document permanently, so its body must look like the provider's; otherwise it is an
    `InvalidResponse`. The same goes for a 403, which stops all sending: content filters send one because of a single
    document, and may block the response to a paid call after the job was created.
    """
    if 200 <= raw.status < 300:
        return None
    detail = _provider_detail(raw)
    is_json = raw.status == 403 and not policy.paid and _try_json_object(raw) is not None
    is_trusted = raw.status in TRUSTED_STATUSES or raw.status >= 500 or is_json
    if raw.status < 400 or (detail is None and not is_trusted):
        return policy.invalid(f"the HTTP {raw.status} response does not look like the provider's", raw.body)
    text = policy.quote(raw.body.decode("utf-8", "replace") if detail is None else detail) or "(no details)"
    return error_for_status(raw.status, text, retry_after_s=_retry_after_s(raw), paid_call=policy.paid)


def json_object(raw: RawResponse, policy: ResponsePolicy) -> dict[str, object]:
    """Decode the JSON object in a 2xx response. Raises `policy.invalid`'s error if there is none."""
    media_type = raw.headers.get("Content-Type", "application/json").partition(";")[0].strip().lower()
    if not media_type.endswith("json"):
        raise policy.invalid(f"the response is {policy.printable(media_type)[:40]!r} instead of JSON", raw.body)

    def without_secrets(fields: dict[str, object]) -> dict[str, object]:
        return {
            name: policy.redact(value) if name in _MAY_ECHO_SECRETS and isinstance(value, str) else value
            for name, value in fields.items()
        }

    echoed = any(secret.encode() in raw.body for secret in policy.secrets)
    try:
        data = json.loads(raw.body, parse_constant=_reject_constant, object_hook=without_secrets if echoed else None)
    except ValueError, RecursionError:  # ValueError covers truncated JSON, invalid UTF-8 and overlong numbers
        data = None
    if not isinstance(data, dict):
        raise policy.invalid("the response is not a complete JSON object", raw.body)
    return data


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


def _try_json_object(raw: RawResponse) -> dict[str, object] | None:
    try:
        data = json.loads(raw.body)
    except ValueError, RecursionError:
        return None
    return data if isinstance(data, dict) else None


def _provider_detail(raw: RawResponse) -> str | None:
    """The provider's error text, with its correlation id if any; None if the body is not the provider's."""
    data = _try_json_object(raw)
    if data is None:
        return None
    text = _format_detail(data.get("detail"))
    correlation_id = data.get("correlation_id")
    if text is not None and isinstance(correlation_id, str):
        # Both must fit into what `error_for_status` keeps.
        return f"{text[: MAX_EVIDENCE_CHARS - 60]} (correlation id {correlation_id[:40]})"
    return text


def _format_detail(detail: object) -> str | None:
    """Format `detail`: text, or a list of validation errors, whose `input` is omitted because it echoes the request."""
    if isinstance(detail, str):
        return detail
    if isinstance(detail, dict):
        return _format_detail(detail.get("msg", detail.get("message", "")))
    if not isinstance(detail, list):
        return None
    problems = [problem for problem in detail if isinstance(problem, dict)]
    return "; ".join(
        f"{_format_location(problem.get('loc'))}{problem.get('msg', 'invalid')}" for problem in problems[:5]
    )


def _format_location(loc: object) -> str:
    return f"{'.'.join(str(step) for step in loc)}: " if isinstance(loc, list) and loc else ""


def _first_problem(error: ValidationError) -> str:
    first = error.errors(include_input=False, include_url=False, include_context=False)[0]
    return f"{'.'.join(str(step) for step in first['loc'])}: {first['msg']}"


def _retry_after_s(raw: RawResponse) -> float | None:
    """`Retry-After` in seconds (RFC 9110, 10.2.3). A date is measured from the server's own time."""
    value = raw.headers.get("Retry-After", "").strip()
    max_s = MAX_RETRY_AFTER.total_seconds()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", value):
        return min(float(value), max_s)
    until = _http_date(value)
    if until is None:
        return None
    remaining_s = (until - (raw.server_date or datetime.now(UTC))).total_seconds()
    return min(max(remaining_s, 0.0), max_s)


def _http_date(value: str | None) -> datetime | None:
    try:
        moment = parsedate_to_datetime(value or "")
        return moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)
    except ValueError, OverflowError:
        return None


def sort_secrets(*candidates: str | None) -> tuple[str, ...]:
    """The non-empty secrets, longest first, so that redacting one cannot leave part of another."""
    return tuple(sorted({secret for secret in candidates if secret}, key=len, reverse=True))
