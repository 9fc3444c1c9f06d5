"""Response headers that say where a result came from."""

from collections.abc import Mapping
from typing import Final

from models.tables import Job
from models.trial.open_data import has_simulated_pages

SIMULATED_HEADER: Final[Mapping[str, str]] = {
    "Parsegate-Simulated": "`true` if the simulator made pages of the result in place of LlamaParse."
}
"""It is sent only if it applies."""


def provenance_headers(job: Job) -> dict[str, str]:
    """The headers for a job that has a result."""
    headers = {"Parsegate-Provenance": str(job.provenance)}
    if has_simulated_pages(job):
        headers["Parsegate-Simulated"] = "true"
    return headers
