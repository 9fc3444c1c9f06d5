"""The advice for a folder whose data has moved. Client commands import it, so it loads no database library."""

from typing import Final

MOVED_ADVICE: Final = (
    "Set PARSEGATE_URL to the new gateway and PARSEGATE_TOKEN to one of its tokens. "
    "To run a server or manage the database from here, use all of the new installation's settings, "
    "including both PARSEGATE_DATABASE_URL and its store (PARSEGATE_RESULTS_URL)."
)
"""The gateway comes first: with only the database's URL, a command would pair that database with the old store."""
