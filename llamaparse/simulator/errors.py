"""Error responses in the provider's format: ``{"detail": ...}``."""

from collections.abc import Iterable


class ApiError(Exception):
    """Ends a request with `status` and ``{"detail": detail}``. The error handler adds a correlation id to a 5xx."""

    def __init__(self, status: int, detail: object) -> None:
        super().__init__(status, detail)
        self.status = status
        self.detail = detail


def validation_error(location: Iterable[str | int], message: str, kind: str = "value_error") -> ApiError:
    """Return a 422 with a single validation entry, in FastAPI's format."""
    return ApiError(422, [{"type": kind, "loc": list(location), "msg": message}])


UNAUTHORIZED = 401, "Invalid API Key"
OUT_OF_CREDITS = 402, "You have exceeded the credits of your plan. Please upgrade your plan to continue."
TOO_MANY_REQUESTS = 429, "Too many requests"
GATEWAY_TIMEOUT = 504, "Gateway Timeout"
INTERNAL = 500, "Internal Server Error"
