"""Presigned URLs, which work without a key until they expire."""

import hashlib
import hmac
import secrets
from collections.abc import Callable
from typing import Final

import falcon.asgi

from llamaparse.simulator.errors import ApiError

PREFIX: Final = "/_sim/download/"


class Links:
    """Signs and verifies links. Their lifetime is measured on the simulator's clock."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._key = secrets.token_bytes(32)

    def sign(self, req: falcon.asgi.Request, path: str, lifetime_s: float) -> str:
        """Return a presigned absolute URL on the host that received `req`."""
        expires = f"{self._clock() + lifetime_s:.3f}"
        return f"{req.prefix}{PREFIX}{path}?expires={expires}&signature={self._signature(path, expires)}"

    def verify(self, req: falcon.asgi.Request, path: str) -> None:
        """Raise a 403 `ApiError` if the link was altered or has expired."""
        expires, signature = req.get_param("expires") or "", req.get_param("signature") or ""
        is_valid = hmac.compare_digest(signature.encode(), self._signature(path, expires).encode())
        if not is_valid or float(expires) <= self._clock():
            raise ApiError(403, "Request has expired or its signature does not match")

    def expire_all(self) -> None:
        """Invalidate every link issued so far."""
        self._key = secrets.token_bytes(32)

    def _signature(self, path: str, expires: str) -> str:
        return hmac.new(self._key, f"{path}?{expires}".encode(), hashlib.sha256).hexdigest()
