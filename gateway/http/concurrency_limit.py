"""How much of a kind may be under way at once: in all, for one token, and for the tokens of one tenant together.

So no token keeps out those beside it, and no tenant the others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from uuid import UUID

from gateway.http.problems import RETRY_AFTER_S, Problem
from models.admin.tokens import Bearer


class ConcurrencyLimit:
    """Places in this process.

    Args:
        most: in all; a quarter of it is for other tenants.
        most_a_token: for one token.
        reason, words: of the problem that those get who find none.
    """

    def __init__(self, total: int, per_token: int, reason: str, detail: str) -> None:
        self._most, self._most_a_token, self._reason, self._words = total, per_token, reason, detail
        self._by_token, self._by_tenant = Counter[UUID](), Counter[str]()

    def check(self, bearer: Bearer) -> None:
        """Say no if there is no place.

        Raises:
            Problem: 503.
        """
        if (
            self._by_tenant.total() >= self._most
            or self._by_tenant[bearer.tenant] >= self._most * 3 // 4
            or self._by_token[bearer.token_id] >= self._most_a_token
        ):
            raise Problem(503, self._reason, self._words, headers={"Retry-After": str(RETRY_AFTER_S)})

    @contextmanager
    def acquire(self, bearer: Bearer) -> Iterator[None]:
        """Have a place, whether there is one or not: `check` comes first where there may be none."""
        self._by_token[bearer.token_id] += 1
        self._by_tenant[bearer.tenant] += 1
        try:
            yield
        finally:
            self._by_token[bearer.token_id] -= 1
            self._by_tenant[bearer.tenant] -= 1
            # Who holds nothing any more is forgotten.
            self._by_token, self._by_tenant = +self._by_token, +self._by_tenant
