"""The Python client for Parsegate."""

from importlib import import_module
from typing import TYPE_CHECKING

from parsegate_client._many import Outcome
from parsegate_client.callbacks import verify_callback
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
from parsegate_client.records import (
    Artifact,
    Budget,
    Deletion,
    Event,
    FileQuote,
    Job,
    Page,
    Quote,
    Result,
    Usage,
    UsageRow,
)

if TYPE_CHECKING:
    from parsegate_client.async_client import AsyncClient
else:

    def __getattr__(name: str) -> object:
        # asyncio is slow to import, and synchronous programs do not need it.
        if name == "AsyncClient":
            return import_module("parsegate_client.async_client").AsyncClient
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


__all__ = [
    "APIError",
    "Artifact",
    "AsyncClient",
    "AuthenticationError",
    "Budget",
    "Client",
    "ConfigurationError",
    "Conflict",
    "ConnectionFailed",
    "Deletion",
    "Event",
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
    "verify_callback",
]
