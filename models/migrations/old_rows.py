"""The part of the migration `old_rows` that needs Python: it converts the rows that releases up to 0.2.0 wrote.

Those releases had two kinds of job. A "whole" job got its result in one request, and recorded no coverage. Any other
job recorded the pages that it still needed. Only the job that had paid for a page offered it, and nothing recorded when
it was parsed. The models here have the columns as they are at that migration.

It imports none of today's rules, because a change to them must not change what a released migration does.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, Final

from peewee import BigIntegerField, BooleanField, ForeignKeyField, IntegerField, JSONField, TextField, UUIDField

from models.db.compiled_queries import PreparedUpdate
from models.db.database import Base, OptionalUtcField, UtcField
from models.migrations.old_pages import OldOffer, Pages

BATCH: Final = 2_000
COMPLETED: Final = "completed"
FROM_PROVIDER: Final = "real"
FROM_LOCAL_PARSER: Final = ("local", "mock")
MISSING_FILES: Final = "files could not be downloaded from the provider"
"""Part of a stored warning, which was the only record of that."""
REUSE_PERIOD: Final = timedelta(hours=48)
"""By default, those releases copied no pages that were older than this."""


class OldJob(Base):
    """The columns of a job that the conversion reads and writes."""

    job_id = UUIDField(primary_key=True)
    state = TextField()
    provenance = TextField(null=True)
    options = JSONField()
    split = BooleanField()
    pages = IntegerField(null=True)
    pages_guessed = BooleanField()
    page_count = JSONField(null=True)
    created_at = UtcField()
    updated_at = UtcField()
    finished_at = OptionalUtcField()
    redoes = UUIDField(null=True)
    reused_from = UUIDField(null=True)
    parsed_path = TextField(null=True)
    archive_bytes = BigIntegerField(null=True)
    truncated = BooleanField()
    warnings = JSONField(null=True)
    parsed_pages = IntegerField(null=True)
    failed_pages = JSONField(null=True)
    fallback_pages = TextField(null=True)
    local_pages = IntegerField()
    copied_pages = IntegerField()

    # The next migration drops these.
    remaining_pages = TextField(null=True)
    own_pages = TextField()
    absent_from = IntegerField(null=True)

    # These replace them.
    done_pages = TextField(null=True)
    inherited_pages = TextField(null=True)
    parsed_at = OptionalUtcField()
    offer = JSONField(null=True)
    offer_key = TextField(null=True)
    newest_parse_at = OptionalUtcField()

    class Meta:
        table_name = "job"


class OldAttempt(Base):
    """The columns of an attempt that the conversion reads and writes."""

    attempt_id = UUIDField(primary_key=True)
    job = ForeignKeyField(OldJob)
    state = TextField()
    provenance = TextField()
    provider_job_id = TextField(null=True)
    settled_at = OptionalUtcField()
    page_limit = IntegerField(null=True)
    target_pages = TextField(null=True)
    parsed_pages = IntegerField(null=True)

    class Meta:
        table_name = "attempt"


def convert_old_rows() -> None:
    """Give the old jobs their coverage and offer, and the old attempts the pages that they asked the provider for."""
    update_job = PreparedUpdate(OldJob, lambda job_id: OldJob.job_id == job_id, OldJob.job_id)
    for job in _in_batches(OldJob.select().where(OldJob.done_pages.is_null()), OldJob.job_id):
        update_job.run(convert_job(job), job.job_id)

    key = OldAttempt.attempt_id
    update_attempt = PreparedUpdate(OldAttempt, lambda attempt_id: key == attempt_id, key)
    is_for_provider = (OldAttempt.provenance == FROM_PROVIDER) | OldAttempt.provider_job_id.is_null(False)
    attempts = OldAttempt.select(OldAttempt, OldJob).join(OldJob)
    for attempt in _in_batches(attempts.where(OldAttempt.target_pages.is_null(), is_for_provider), key):
        update_attempt.run(convert_attempt(attempt), attempt.attempt_id)


def _in_batches(query: Any, key: Any) -> Iterator[Any]:
    """Yield a query's rows. No cursor is open while the caller changes them."""
    rows = list(query.order_by(key).limit(BATCH))
    while rows:
        yield from rows
        rows = list(query.where(key > rows[-1].get_id()).order_by(key).limit(BATCH))


def convert_job(job: OldJob) -> dict[str, Any]:
    """The coverage and the offer of a job that has none."""
    selected = Pages.selected_by(job.options)
    done = Pages()
    inherited = None
    if _is_whole(job):
        done = selected if job.state == COMPLETED else Pages()
    elif job.parsed_path is None:
        inherited = str(selected - Pages.parse(job.remaining_pages))
    else:
        done = selected - Pages.parse(job.remaining_pages)
    columns: dict[str, Any] = {"done_pages": str(done), "inherited_pages": inherited, "parsed_at": _parsed_at(job)}
    return columns | _offer_columns(job, selected)


def convert_attempt(attempt: OldAttempt) -> dict[str, Any]:
    """The pages of an attempt that names none, because it asked for the caller's own selection."""
    job = attempt.job
    columns: dict[str, Any] = {"target_pages": _target_pages(job, attempt)}
    # Only its job had the count, which a late bill is checked against. Reports know that of a settled attempt.
    if attempt.state == COMPLETED and attempt.settled_at is None and _is_whole(job):
        columns["parsed_pages"] = job.parsed_pages
    return columns


def _target_pages(job: OldJob, attempt: OldAttempt) -> str:
    if attempt.page_limit is None and (job.split or not _is_whole(job)):
        return ""  # It was adopted after a restore.
    limit = attempt.page_limit or job.pages
    return "" if limit is None else str(Pages.selected_by(job.options).first(limit))


def _parsed_at(job: OldJob) -> datetime | None:
    if job.parsed_path is None:
        return None
    return job.created_at - REUSE_PERIOD if _has_copies(job) else _stored_at(job)


def _stored_at(job: OldJob) -> datetime:
    return job.finished_at or job.updated_at


def _offer_columns(job: OldJob, selected: Pages) -> dict[str, Any]:
    bought = Pages.parse(job.own_pages)
    absent_from = _absent_from(job, selected)
    if absent_from is not None:
        bought |= selected - selected.before(absent_from)
    if not bought:
        offer = _offer_of_whole_result(job, selected)
    elif _has_copies(job):
        offer = _offer_of_whole_result(job, selected).joined(bought, _stored_at(job), absent_from)
    else:
        offer = OldOffer({_stored_at(job): bought}, absent_from)
    failed = Pages((page, page) for page in job.failed_pages or () if page >= 1)
    # Release 0.1 stored only Markdown and text, and no warnings.
    lacks_files = job.warnings is None or any(MISSING_FILES in warning for warning in job.warnings)
    return offer.columns(selected, failed, lacks_files=lacks_files)


def _absent_from(job: OldJob, selected: Pages) -> int | None:
    """Where an estimated document ends. None if the job has more pages than that, because a range was only blank."""
    if job.absent_from is None or (job.parsed_pages or 0) > len(selected.before(job.absent_from)):
        return None
    return job.absent_from


def _offer_of_whole_result(job: OldJob, selected: Pages) -> OldOffer:
    """An offer of every selected page, if the row proves that they are all the provider's, on this tier."""
    parsed_at = _parsed_at(job)
    is_complete = job.state == COMPLETED and not job.truncated
    has_local_pages = job.provenance in FROM_LOCAL_PARSER or job.local_pages > 0 or job.fallback_pages is not None
    may_have_other_tier = job.redoes is not None and job.copied_pages > 0 and not _is_whole(job)
    if parsed_at is None or not is_complete or has_local_pages or may_have_other_tier:
        return OldOffer()
    is_spreadsheet = bool(job.page_count and job.page_count.get("sheets"))
    if is_spreadsheet or job.parsed_pages is None or job.archive_bytes is None:
        return OldOffer({parsed_at: selected}, sharing="undivided")
    stored = selected.first(job.parsed_pages)
    if _is_whole(job) and stored.last != len(stored):
        return OldOffer()  # If the provider numbered the selection from 1, these pages have kept the wrong numbers.
    if not job.pages_guessed:
        return OldOffer({parsed_at: stored})
    return OldOffer({parsed_at: selected}, absent_from=stored.last + 1)


def _has_copies(job: OldJob) -> bool:
    return job.reused_from is not None or job.copied_pages > 0


def _is_whole(job: OldJob) -> bool:
    return job.remaining_pages is None
