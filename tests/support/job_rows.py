"""Job rows for the tests of rules that only read them. No database is needed."""

from uuid import uuid4

from models.db.rows import columns_of
from models.migrations.old_rows import OldJob
from models.tables import Job


def job_row(selection=None, **columns):
    """An unsaved job of ten pages. `selection` is its `target_pages`."""
    options = {"page_ranges": {"target_pages": selection}} if selection else {}
    return Job(**{"job_id": uuid4(), "tier": "fast", "pages": 10, "options": options, "done_pages": "", **columns})


def as_old_job(job, **columns):
    """A job as the migration `old_rows` would read it."""
    return OldJob(**columns_of(job) | columns)
