"""A job's work key depends on the name under which the provider gets its document."""

from __future__ import annotations

from functools import partial

from actors.context import Context
from llamaparse.file_names import upload_name
from models.jobs.old_work_keys import upgrade_work_keys
from models.tables import Document


def upload_name_of(context: Context, document: Document) -> str:
    """The name under which a stored document is uploaded. Its content is read only if the name shows no type.

    Raises:
        Waiting: every parser is busy.
        NotFound, StoreUnavailable: the document cannot be read.
    """

    def detect_extension() -> str | None:
        with context.counter_bulkhead.permit(document.tenant), context.store.open(document.raw_path) as content:
            return context.parsers.detect_extension(content)

    return upload_name(document.filename, detect_extension)


def upgrade_old_work_keys(context: Context) -> None:
    """Give the jobs of earlier versions today's work keys."""
    upgrade_work_keys(context.settings, context.store, context.clock(), partial(upload_name_of, context))
