"""The manual's compatibility tables, for the tests that check them against the code and the real clients."""

import re

from tests.support.docs.markdown import manual


def listed(heading):
    """The rows under a heading: the cells from the status on, by each name in the first cell."""
    [section] = re.findall(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", manual(), re.MULTILINE | re.DOTALL)
    rows = {}
    for line in section.splitlines():
        if line.startswith("| `"):
            first, *cells = (cell.strip() for cell in line.strip("|").split("|"))
            for name in re.findall(r"`([^`]+)`", first):
                assert name not in rows, f"{name} is listed twice"
                rows[name] = cells
    return rows
