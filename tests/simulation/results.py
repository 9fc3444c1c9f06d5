"""What users see in the results of completed jobs. They look before they delete a document, and at the end."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from domain.errors import ResultLost
from domain.job.states import JobState
from models.storage.results import read_pages
from models.storage.store import Store
from models.tables import Job


@dataclass(frozen=True)
class SeenResult:
    """A completed job's result. `parses` has the id of the provider job for each page that names one."""

    job_id: UUID
    document_id: UUID
    submitted_at: datetime
    completed_at: datetime
    parses: Mapping[int, str]


def read_results(store: Store, document_id: UUID) -> Iterator[SeenResult]:
    """A document's result, if it has one. That of an earlier job cannot be read once a retry has replaced it."""
    for job in Job.select().where(Job.document == document_id, Job.state == JobState.COMPLETED):
        with suppress(ResultLost):
            pages = read_pages(store, job)["pages"]
            named = ((page["page_number"], re.search(r"pjb-\d+", str(page))) for page in pages)
            parses = {number: match[0] for number, match in named if match}
            yield SeenResult(job.job_id, document_id, job.created_at, job.finished_at, parses)
