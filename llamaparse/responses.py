"""How an answer of the provider is read, and what each bad one means.

One question decides: can the answer be the provider's own? Its errors are JSON with a `detail`; a proxy's are not. And
after a paid call (one that makes a job) whatever is not the provider's own word is an `AnswerLost`: the job may exist.
"""

from __future__ import annotations

import io
import json
import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Final, NoReturn, TypeVar

import httpx
from pydantic import BaseModel, ValidationError

from domain.errors import (
    MAX_EVIDENCE_CHARS,
    AnswerLost,
    OddAnswer,
    ParsegateError,
    ProviderUnavailable,
    error_for_status,
)

Model = TypeVar("Model", bound=BaseModel)

MAX_ERROR_BYTES: Final = 64 * 1024
"""How much of an error's body is read."""

CHUNK_BYTES: Final = 64 * 1024
MAX_RETRY_AFTER: Final = timedelta(days=1)
REDACTED: Final = "[secret]"

_MAY_ECHO_SECRETS: Final = frozenset({"error_message", "error", "name"})
"""Fields in which a provider speaks of the call, and could echo it; the document's own text is never touched."""

NOTHING_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.UnsupportedProtocol)

# Sorted by status even when a proxy says it: none of these fails a document, but 413, which is about its size whoever
# says so; and none is what a proxy answers once it has let the request through, or (408, 409) it counts as lost.
TRUSTED_STATUSES: Final = frozenset({401, 402, 408, 409, 413, 425, 429})


class BadBody(Exception):
    """The body can't be read as it was declared; the text says why."""


@dataclass(frozen=True)
class RawResponse:
    """What came back over HTTP, decoded and within its limit."""

    status: int
    headers: httpx.Headers
    body: bytes

    @property
    def server_date(self) -> datetime | None:
        """The server's own time (`Date`), aware UTC; None if it sent none that can be read."""
        return _http_date(self.headers.get("Date"))


@dataclass(frozen=True)
class ResponsePolicy:
    """How strictly an answer is judged.

    Args:
        paid: the call makes a job: after anything but the provider's own word the job may exist.
        secrets: never to be shown, even if the server echoes them.
    """

    paid: bool
    secrets: Sequence[str] = field(repr=False)

    def redact(self, text: str) -> str:
        """`text` without the secrets."""
        for secret in self.secrets:
            text = text.replace(secret, REDACTED)
        return text

    def printable(self, text: str) -> str:
        """One line of `text` for people, without the secrets and without control characters."""
        return " ".join("".join(char if char.isprintable() else " " for char in self.redact(text)).split())

    def invalid(self, message: str, body: bytes | str = b"") -> ParsegateError:
        """The error for an answer that can't be the provider's own; the first 200 characters of `body` go with it."""
        text = body if isinstance(body, str) else body[:MAX_ERROR_BYTES].decode("utf-8", "replace")
        evidence = self.printable(text)[:MAX_EVIDENCE_CHARS]
        if not self.paid:
            return OddAnswer(message, evidence=evidence)
        suffix = f": {evidence!r}" if evidence else ""
        return AnswerLost(f"the job may have been created, but {message}{suffix}")

    def transport_error(self, error: Exception) -> ParsegateError:
        """The error for a call without an answer, or with half of one."""
        cause = self.printable(f"{type(error).__name__}: {error}" if str(error) else type(error).__name__)
        if isinstance(error, NOTHING_SENT):
            return ProviderUnavailable(f"the provider could not be reached and nothing was sent ({cause})")
        if self.paid:
            return AnswerLost(f"the request may have reached the provider, but no response arrived ({cause})")
        return ProviderUnavailable(f"the provider did not respond ({cause})")


@dataclass(frozen=True)
class JsonResponse:
    """A JSON object that came with a 2xx."""

    data: dict[str, object]
    raw: RawResponse
    policy: ResponsePolicy

    def parse(self, model: type[Model], **overrides: object) -> Model:
        """The object as a `shape`, with the fields of `known` set by us.

        Raises:
            OddAnswer: it has another shape; AnswerLost if the call was a paid one.
        """
        try:
            return model.model_validate({**self.data, **overrides})
        except ValidationError as error:
            problem = _first_problem(error)
        # Outside the handler: pydantic's error holds the whole input, and must not ride along as the context.
        raise self.invalid(f"the response has an unexpected format ({self.policy.printable(problem)})")

    def invalid(self, message: str) -> ParsegateError:
        """The error for an object that means something else than was asked for."""
        return self.policy.invalid(message, self.raw.body)


def read_response(response: httpx.Response, limit_bytes: int, policy: ResponsePolicy) -> RawResponse:
    """Read the body against its limit; of an error's body what can be had, since the status has spoken already.

    Raises:
        OddAnswer: the body is over the limit or not what its headers say (AnswerLost after a paid call).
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
    """The body in pieces of bounded size: httpx's own decoders let 64 KB of a bomb grow to 64 MB at once."""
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
    """The error that an HTTP status stands for (`domain.errors.error_for_status`), or None for a 2xx.

    A 400, 404 or 422 ends a document for good, so it must be proven to be the provider's own; without that it is an
    odd answer. So is a 403, which stops all sending: filters that read requests and answers block them with a page of
    their own, for what a single document says, and a paid call's after the job was made.
    """
    if 200 <= raw.status < 300:
        return None
    detail = _provider_detail(raw)
    is_json = raw.status == 403 and not policy.paid and _try_json_object(raw) is not None
    is_trusted = raw.status in TRUSTED_STATUSES or raw.status >= 500 or is_json
    if raw.status < 400 or (detail is None and not is_trusted):
        return policy.invalid(f"the HTTP {raw.status} response does not look like the provider's", raw.body)
    text = raw.body.decode("utf-8", "replace") if detail is None else detail
    return error_for_status(
        raw.status,
        policy.printable(text) or "(no details)",
        retry_after_s=_retry_after_s(raw),
        paid_call=policy.paid,
    )


def json_object(raw: RawResponse, policy: ResponsePolicy) -> dict[str, object]:
    """The JSON object in a 2xx.

    Raises:
        OddAnswer: there is none (AnswerLost after a paid call).
    """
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
    except (ValueError, RecursionError):  # ValueError covers truncated JSON, wrong UTF-8 and numbers without an end
        data = None
    if not isinstance(data, dict):
        raise policy.invalid("the response is not a complete JSON object", raw.body)
    return data


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


def _try_json_object(raw: RawResponse) -> dict[str, object] | None:
    """The body, if it is a JSON object."""
    try:
        data = json.loads(raw.body)
    except (ValueError, RecursionError):
        return None
    return data if isinstance(data, dict) else None


def _provider_detail(raw: RawResponse) -> str | None:
    """The provider's words, with the correlation id of a 5xx if there is one; None if the body is not its own."""
    data = _try_json_object(raw)
    if data is None:
        return None
    text = _format_detail(data.get("detail"))
    correlation_id = data.get("correlation_id")
    if text is not None and isinstance(correlation_id, str):
        # Both must fit into what `refusal` keeps.
        return f"{text[: MAX_EVIDENCE_CHARS - 60]} (correlation id {correlation_id[:40]})"
    return text


def _format_detail(detail: object) -> str | None:
    """`detail` as a sentence: it is text, or a list of validation errors. Their `input` is left out: it echoes us."""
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
    """`Retry-After` in seconds (RFC 9110, 10.2.3): a number, or a date, which counts from the server's own time."""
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
    except (ValueError, OverflowError):
        return None


def sort_secrets(*candidates: str | None) -> tuple[str, ...]:
    """Those that are set, longest first, so that one inside another can't leave a part of it behind."""
    return tuple(sorted({secret for secret in candidates if secret}, key=len, reverse=True))
