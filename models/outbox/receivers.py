"""How a receiver's URL is shown in responses, pages, events, logs and the audit log."""

from typing import Final
from urllib.parse import urlsplit

from domain.config.servers import redact_query

OPERATOR_TENANT: Final = ""
"""The tenant of the operator's callbacks. No token or job can have it, so no tenant sees them or has their secret."""


def shown_url(tenant: str | None, url: str) -> str:
    """Return a receiver's URL without the parts that may be secret.

    A chat's alert URL has its secret in the path. The tenant identifies an alert URL, also one that is no longer set.
    """
    return only_host(url) if tenant == OPERATOR_TENANT else redact_query(url)


def only_host(url: str) -> str:
    """Hide everything in a URL but its scheme, host and port."""
    parts = urlsplit(url)
    origin = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
    return url if url == origin else f"{origin}/..."
