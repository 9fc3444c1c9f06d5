"""Job rows for the tests of rules that only read them. No database is needed."""

from uuid import uuid4

from models.tables import Job


def job_row(selection=None, **columns):
    """An unsaved job of ten pages. `selection` is its `target_pages`."""
    options = {"page_ranges": {"target_pages": selection}} if selection else {}
    return Job(**{"job_id": uuid4(), "tier": "fast", "pages": 10, "options": options, "done_pages": "", **columns})
