"""Single byte ranges (RFC 9110, 14). A request for several ranges gets the whole content, as the RFC allows."""

import re
from typing import Final

from gateway.http.problems import Problem

_RANGE: Final = re.compile(r"bytes=(\d{0,18})-(\d{0,18})")


def parse_range(header: str | None, size: int) -> tuple[int, int] | None:
    """Return the first and last byte that a `Range` header selects, or None for all. A malformed header is ignored.

    Raises:
        Problem: 416, the range lies outside `size`.
    """
    match = _RANGE.fullmatch(header.strip()) if header is not None else None
    if match is None or match[1] == match[2] == "":
        return None
    if match[1]:
        first, last = int(match[1]), min(int(match[2] or size), size - 1)
        if match[2] and int(match[2]) < first:
            return None
    else:
        first, last = max(0, size - int(match[2])), size - 1
    if first > last:
        detail = f"The requested range is outside the result, which has {size} bytes."
        raise Problem(416, "range_not_satisfiable", detail, headers={"Content-Range": f"bytes */{size}"})
    return first, last
