"""Splits a list that has no cursor into numbered pages. The macro `pager` shows the links."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

import falcon.asgi

from gateway.dashboard.frame import text_params
from gateway.http.parameters import IntParameter
from gateway.http.urls import url

MAX_PAGES: Final = 500
"""A page also reads the rows before it, so its number needs a bound."""


@dataclass(frozen=True)
class Listed[Row]:
    """One page of a list. `previous` and `next` are the URLs of its neighbours, if there are any."""

    rows: Sequence[Row]
    previous: str | None
    next: str | None


class Paging:
    """The page that a request asks for, of one of the lists on a screen. Raises a 400 `Problem` for a bad number.

    Args:
        name: the id of the list's element. The page's number is in the query parameter `NAME_page`.
        size: rows per page.
    """

    def __init__(self, req: falcon.asgi.Request, name: str, size: int) -> None:
        self._name = name
        self._size = size
        self._path = req.path
        self._query = text_params(req, [parameter for parameter in req.params if parameter != "done"])
        self._number = IntParameter(f"{name}_page", "The page's number.", default=1, maximum=MAX_PAGES).parse(req)

    def read[Row](self, first_rows: Callable[[int], Sequence[Row]]) -> Listed[Row]:
        """Return the page of a stored list. `first_rows` reads up to a given number of rows from its start."""
        return self.cut(first_rows(self._number * self._size + 1))

    def cut[Row](self, rows: Sequence[Row]) -> Listed[Row]:
        """Return the page, or the last one if the list has become shorter."""
        last = max(1, math.ceil(len(rows) / self._size))
        number = min(self._number, last)
        return Listed(
            rows=rows[(number - 1) * self._size : number * self._size],
            previous=self._link(number - 1) if number > 1 else None,
            next=self._link(number + 1) if number < min(last, MAX_PAGES) else None,
        )

    def _link(self, number: int) -> str:
        query = {**self._query, f"{self._name}_page": number}
        return f"{url(self._path, **query)}#{self._name}"
