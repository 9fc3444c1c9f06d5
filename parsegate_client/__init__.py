"""The Python client for Parsegate."""

from parsegate_client._many import Outcome
from parsegate_client.client import Client
from parsegate_client.errors import (
    APIError,
    AuthenticationError,
    ConfigurationError,
    Conflict,
    ConnectionFailed,
    InvalidRequest,
    InvalidSignature,
    JobDeferred,
    JobFailed,
    NotFound,
    ParsegateError,
    PermissionDenied,
    RateLimited,
    ServerError,
    UnexpectedResponse,
    WaitTimeout,
)
from parsegate_client.records import Artifact, Budget, FileQuote, Job, Page, Quote, Result, Usage, UsageRow

__all__ = [
    "APIError",
    "Artifact",
    "AuthenticationError",
    "Budget",
    "Client",
    "ConfigurationError",
    "Conflict",
    "ConnectionFailed",
    "FileQuote",
    "InvalidRequest",
    "InvalidSignature",
    "Job",
    "JobDeferred",
    "JobFailed",
    "NotFound",
    "Outcome",
    "Page",
    "ParsegateError",
    "PermissionDenied",
    "Quote",
    "RateLimited",
    "Result",
    "ServerError",
    "UnexpectedResponse",
    "Usage",
    "UsageRow",
    "WaitTimeout",
]
