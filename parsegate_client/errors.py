"""The client's errors.

ParsegateError
├── ConfigurationError
├── ConnectionFailed
│   └── UnexpectedResponse
├── APIError
│   ├── InvalidRequest        400, 408, 413, 415, 422
│   ├── AuthenticationError   401
│   ├── PermissionDenied      403
│   ├── NotFound              404, 410
│   ├── Conflict              409
│   ├── RateLimited           429
│   └── ServerError           5xx
├── JobFailed
├── WaitTimeout
│   └── JobDeferred
└── InvalidSignature
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from parsegate_client.records import Job


class ParsegateError(Exception):
    """The base of all of the client's errors."""

    job_id: str | None = None
    """Set if the job exists. Pass it to `wait` and `result` instead of submitting the document again."""
    idempotency_key: str | None = None
    """Set if a submission with a key failed. Submitting again with this key never creates a second job."""

    def __reduce__(self) -> tuple[Any, ...]:
        # Process pools and task queues pickle errors, and the default would call __init__ with the message alone.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[ParsegateError], args: tuple[Any, ...]) -> ParsegateError:
    return kind.__new__(kind, *args)


class ConfigurationError(ParsegateError, ValueError):
    """The client's URL or token is missing or malformed."""


class ConnectionFailed(ParsegateError):
    """No usable response arrived. The server may still have processed the request."""


class UnexpectedResponse(ConnectionFailed):
    """The response did not come from Parsegate."""


class APIError(ParsegateError):
    """An error response. `code` is the stable reason code, and `retry_after` is in seconds."""

    def __init__(
        self,
        message: str,
        *,
        status: int,
        code: str | None = None,
        body: Mapping[str, Any] | None = None,
        retry_after: float | None = None,
    ) -> None:
        super().__init__(message)
        self.message, self.status, self.code, self.retry_after = message, status, code, retry_after
        self.body = body or {}


class InvalidRequest(APIError):
    """The request or its document was refused."""


class AuthenticationError(APIError):
    """The token is invalid, expired or revoked."""


class PermissionDenied(APIError):
    """The token may not do this."""


class NotFound(APIError):
    """The resource does not exist, is not visible to the token, or was deleted."""


class Conflict(APIError):
    """The job's state does not allow this."""


class RateLimited(APIError):
    """The token exceeded its rate limit."""


class ServerError(APIError):
    """The server, or a proxy in front of it, failed or is unavailable."""


class JobFailed(ParsegateError):
    """The job ended without a result. `job.reason` is the stable reason code."""

    def __init__(self, job: Job) -> None:
        reason = f" ({job.reason})" if job.reason else ""
        super().__init__(f"Job {job.job_id} ended as {job.state}{reason}. {job.message or ''}".rstrip())
        self.job, self.job_id = job, job.job_id


class WaitTimeout(ParsegateError):
    """The client stopped waiting. The job continues on the server."""

    def __init__(self, message: str, job: Job) -> None:
        super().__init__(message)
        self.job, self.job_id = job, job.job_id


class JobDeferred(WaitTimeout):
    """The job is deferred, and `job.waits_for` says why.

    Unless `job.needs_higher_limit` is True, it starts by itself, probably at `job.expected_start_at`.
    """


class InvalidSignature(ParsegateError):
    """A callback is unsigned, signed with another secret, or too old."""
