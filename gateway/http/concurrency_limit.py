"""Limits concurrent requests in total, per tenant and per token, so that no caller starves the others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from uuid import UUID

from gateway.http.problems import RETRY_AFTER_S, Problem
from models.admin.tokens import Bearer


class ConcurrencyLimit:
    """A per-process limit. One tenant may use three quarters of it."""

    def __init__(self, total: int, per_token: int, reason: str, detail: str) -> None:
        self._most, self._most_a_token, self._reason, self._words = total, per_token, reason, detail
        self._by_token, self._by_tenant = Counter[UUID](), Counter[str]()

    def check(self, bearer: Bearer) -> None:
        """Raise a 503 `Problem` if the limit is reached."""
        if (
            self._by_tenant.total() >= self._most
            or self._by_tenant[bearer.tenant] >= self._most * 3 // 4
            or self._by_token[bearer.token_id] >= self._most_a_token
        ):
            raise Problem(503, self._reason, self._words, headers={"Retry-After": str(RETRY_AFTER_S)})

    @contextmanager
    def acquire(self, bearer: Bearer) -> Iterator[None]:
        """Count the block against the limit, even if it is reached. Call `check` first."""
        self._by_token[bearer.token_id] += 1
        self._by_tenant[bearer.tenant] += 1
        try:
            yield
        finally:
            self._by_token[bearer.token_id] -= 1
            self._by_tenant[bearer.tenant] -= 1
            self._by_token, self._by_tenant = +self._by_token, +self._by_tenant
