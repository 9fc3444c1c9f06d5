"""The tables of docs/compatibility.md, for the tests that check them against the code and the real clients."""

from __future__ import annotations

import re
from pathlib import Path

PAGE = Path(__file__).parents[3] / "docs" / "compatibility.md"


def listed(heading):
    """The rows under a heading: the cells from the status on, by each name in the first cell."""
    section = PAGE.read_text().split(f"\n### {heading}\n")[1].split("\n#")[0]
    rows = {}
    for line in section.splitlines():
        if line.startswith("| `"):
            first, *cells = (cell.strip() for cell in line.strip("|").split("|"))
            for name in re.findall(r"`([^`]+)`", first):
                assert name not in rows, f"{name} is listed twice"
                rows[name] = cells
    return rows
