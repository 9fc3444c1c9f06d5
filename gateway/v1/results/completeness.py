"""Response headers that flag an incomplete result, also where the body is plain Markdown or text."""

import json
from collections.abc import Mapping
from typing import Final

from domain.result.completeness import Completeness, page_ranges

MAX_RANGES: Final = 50
MAX_WARNINGS_BYTES: Final = 2000
"""Proxies commonly allow 4 KB for all headers of a response. The job itself always has the full lists."""
HEADERS: Final[Mapping[str, str]] = {
    "Parsegate-Truncated": "`true` if pages may be missing at the end of the result.",
    "Parsegate-Failed-Pages": f"Pages that failed to parse, such as `2,5-7`; after {MAX_RANGES} ranges, `...` follows.",
    "Parsegate-Warnings": "A JSON array of warnings that say what is missing from the result and how to get it.",
}
"""Each is sent only if it applies."""
_MORE_WARNINGS: Final = "There are more warnings. See `warnings` on the job."


def completeness_headers(completeness: Completeness) -> dict[str, str]:
    """The `HEADERS` that apply; none for a complete result."""
    headers = {"Parsegate-Truncated": "true"} if completeness["truncated"] else {}
    if ranges := page_ranges(completeness["failed_pages"] or ()):
        headers["Parsegate-Failed-Pages"] = ",".join(ranges[:MAX_RANGES] + ["..."] * (len(ranges) > MAX_RANGES))
    shown: list[str] = []
    for warning in completeness["warnings"]:
        if len(json.dumps([*shown, warning, _MORE_WARNINGS])) > MAX_WARNINGS_BYTES:
            shown.append(_MORE_WARNINGS)
            break
        shown.append(warning)
    if shown:
        headers["Parsegate-Warnings"] = json.dumps(shown)  # escapes control and non-ASCII characters
    return headers
