"""Remembers the choices of local mode, and applies them to retries. `domain.job.local_choice` has the rule.

A job's `is_kept_local` is a choice, also after its document was deleted. So is a deleted document's tag `local-only`.
`LocalChoice` has the choices for bytes that no job stands for: a command kept its job elsewhere or needed none, or a
correction replaced the file. It also has those of a trial, with `source_key` for a URL.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final
from uuid import UUID

from peewee import Case, chunked

from domain.errors import RequestConflict
from domain.job.callers import Caller
from domain.job.coverage import retryable_pages
from domain.job.fallback import has_mock_pages, was_meant_to_be_local
from domain.job.known_files import KnownFiles, Restriction
from domain.job.local_choice import (
    KEPT_LOCAL,
    LOCAL_ONCE,
    STILL_LOCAL,
    EffectiveMode,
    JobMode,
    LocalFlags,
    choose_job_mode,
)
from domain.job.local_only import LOCAL_ONLY_TAG, has_local_only_tag
from domain.job.local_switch import PROVIDER_MODES
from domain.job.states import JobState
from domain.reach import Reach
from domain.settings import Mode
from models.admin.runtime_settings import read_flags
from models.db.database import reading, transaction
from models.jobs.corrections import of_same_submission
from models.jobs.local_only import (
    IDS_PER_QUERY,
    content_hash,
    find_tagged_contents,
    has_provider_pages,
    is_local_only,
    was_uploaded,
)
from models.jobs.unbought import find_taken_job
from models.tables import Document, Job, LocalChoice

_NEVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass
class _History:
    """When a tenant last chose local mode for a file, and when it last asked for pages that the provider parsed.

    Attributes:
        requested_at: like `chosen_at`, without the jobs that only inherit a choice, as from a switch of mode.
        has_whole_result: a stored result has every page that was asked for, which outweighs every choice.
    """

    chosen_at: datetime = _NEVER
    requested_at: datetime = _NEVER
    bought_at: datetime = _NEVER
    has_whole_result: bool = False

    @property
    def is_kept(self) -> bool:
        return self.chosen_at > self.bought_at and not self.has_whole_result


_Histories = defaultdict[tuple[str, str], _History]
"""By a file's hash or URL, and the tenant."""


def record_choices(hashes: Collection[str], tenant: str, user_id: UUID, now: datetime) -> None:
    """Remember that local mode was chosen for the files with these SHA-256 hashes."""
    rows = [{"sha256": sha256, "tenant": tenant, "user_id": user_id, "chosen_at": now} for sha256 in sorted({*hashes})]
    key = [LocalChoice.sha256, LocalChoice.tenant, LocalChoice.user_id]
    with transaction():
        for some in chunked(rows, IDS_PER_QUERY):
            LocalChoice.insert_many(some).on_conflict(conflict_target=key, preserve=[LocalChoice.chosen_at]).execute()


def record_replaced_choice(last: Job, now: datetime) -> None:
    """Keep the choice for the file that a correction is about to replace. Call it in that transaction."""
    document = last.document
    if document.content_sha256 is not None and any(job.is_kept_local for job in jobs_of_submission(last)):
        record_choices([document.content_sha256], document.tenant, document.user_id, now)


def find_known_files(hashes: Sequence[str], reach: Reach) -> KnownFiles:
    """The tags and choices within reach for the files with these SHA-256 hashes."""
    return KnownFiles(find_tagged_contents(hashes, reach), find_kept_contents(hashes, reach))


def find_kept_contents(hashes: Collection[str], reach: Reach) -> set[str]:
    """Those of the SHA-256 hashes for which a tenant chose local mode, unless it has had the provider parse them."""
    histories = _Histories(_History)
    for some in chunked(hashes, IDS_PER_QUERY):
        _read_jobs(histories, content_hash(), some, reach)
        _read_choices(histories, {sha256: sha256 for sha256 in some}, reach)
    return _kept_files(histories)


def find_unbought_contents(hashes: Collection[str], reach: Reach) -> set[str]:
    """Those of the SHA-256 hashes that a new choice would keep local, because no whole paid result outweighs it."""
    histories = _Histories(_History)
    for some in chunked(hashes, IDS_PER_QUERY):
        _read_jobs(histories, content_hash(), some, reach)
    return set(hashes) - {file for (file, _), history in histories.items() if history.has_whole_result}


def find_kept_sources(urls: Sequence[str], reach: Reach) -> set[str]:
    """Like `find_kept_contents`, for URLs. This scans the documents, and a deleted one has no URL."""
    histories = _Histories(_History)
    if urls:
        _read_jobs(histories, Document.source, urls, reach)
        _read_choices(histories, {source_key(url): url for url in urls}, reach)
    return _kept_files(histories)


def source_key(url: str) -> str:
    """What stands for a URL in `LocalChoice`."""
    return hashlib.sha256(url.encode()).hexdigest()


def _kept_files(histories: _Histories) -> set[str]:
    return {file for (file, _), history in histories.items() if history.is_kept}


def _read_choices(histories: _Histories, files_by_key: Mapping[str, str], reach: Reach) -> None:
    """Add the rows of `LocalChoice` that have one of these keys."""
    with reading():
        choices = list(LocalChoice.select().where(LocalChoice.sha256.in_(list(files_by_key))))
    for choice in choices:
        if reach.covers(choice.tenant, choice.user_id):
            history = histories[files_by_key[choice.sha256], choice.tenant]
            history.chosen_at = max(history.chosen_at, choice.chosen_at)
            history.requested_at = max(history.requested_at, choice.chosen_at)


def _read_jobs(histories: _Histories, key: Any, values: Sequence[str], reach: Reach) -> None:
    """Add the jobs of the documents whose `key` is one of the `values`."""
    has_deleted_tag = Document.deleted_at.is_null(False) & is_local_only()
    is_choice = (Job.is_kept_local | has_deleted_tag) & ~Document.has_automatic_tag
    is_bought = has_provider_pages() & ~Job.simulated
    of_document = (key.alias("file"), Document.tenant, Document.user_id, Document.deleted_at)
    of_job = (Job.created_at, Job.state, Job.options, Case(None, [(is_bought, 1)], 0).alias("is_bought"))
    inherits_choice = Case(None, [(Job.inherits_choice & ~has_deleted_tag, 1)], 0).alias("is_inherited")
    # The reach is not part of the query, or the database might prefer the index of a user's documents.
    query = Job.select(*of_document, *of_job, inherits_choice).join(Document)
    with reading():
        rows: list[Any] = list(query.where(key.in_(values), Job.replaced_by.is_null(), is_choice | is_bought).objects())
    for row in rows:
        if not reach.covers(row.tenant, row.user_id):
            continue
        history = histories[row.file, row.tenant]
        if not row.is_bought:
            history.chosen_at = max(history.chosen_at, row.created_at)
            if not row.is_inherited:
                history.requested_at = max(history.requested_at, row.created_at)
            continue
        # A whole stored result outweighs every choice. Any other leaves pages to buy, so a later choice counts.
        is_whole = row.state == JobState.COMPLETED and not row.options.get("page_ranges")
        history.has_whole_result |= is_whole and row.deleted_at is None
        history.bought_at = max(history.bought_at, row.created_at)


def mode_for_retry(job: Job, last: Job, flags: LocalFlags, active: EffectiveMode) -> JobMode:
    """Decide the mode of a retry of `job`, whose document's latest job is `last`.

    Raises:
        RequestConflict: a switch to local mode has stopped the job, or the retry cannot do what `flags` ask for.
    """
    if flags.keep_local:
        return KEPT_LOCAL
    switch = read_flags().local_switch
    last_with_mode = last if last.mode in PROVIDER_MODES else job
    if switch is not None and switch.stops(last_with_mode) and not flags.repeats_mode:
        raise switch.refusal()
    requested = None if job.mode is Mode.LOCAL else job.mode
    if flags.upload_local:
        check_not_tagged(last)
        if (requested or active.mode) is Mode.LOCAL:
            raise RequestConflict(
                "The server is in local mode, so it uploads nothing. It needs an API key and the mode real or hybrid.",
                reason="stays_local",
            )
        return JobMode(requested)
    kept = mode_kept_by_retry(job, last)
    if kept is None:
        return choose_job_mode(requested, flags, active)
    if last.state == JobState.COMPLETED and last.pages_guessed and retryable_pages(last):
        raise RequestConflict(
            "The document is kept local, and only LlamaParse can add the pages that it lacks. To buy them, retry it "
            "with --upload-local, or choose Parse with LlamaParse on its page in the dashboard.",
            reason="stays_local",
        )
    if kept.is_kept_local or active.is_local_by_switch:
        return STILL_LOCAL
    return KEPT_LOCAL if active.is_local_by_choice else kept


def mode_kept_by_retry(job: Job, last: Job) -> JobMode | None:
    """The local mode that a plain retry has on any server, or None if it may upload the file."""
    if job.job_id == last.job_id and _was_cancelled_by_switch(last):
        is_tagged = _find_restriction(last, lifts_choice=True) is not None
        return STILL_LOCAL if is_tagged or _has_other_choice(last) else None
    if _has_reached_provider(last):
        return None
    jobs = jobs_of_submission(last)
    if any(each.is_kept_local for each in jobs) or _find_restriction(last, lifts_choice=not _is_of_person(jobs[0])):
        return STILL_LOCAL
    if job.mode not in PROVIDER_MODES and _has_whole_local_result(jobs):
        return LOCAL_ONCE
    return None


def check_not_tagged(last: Job) -> None:
    """Raise `RequestConflict` if the job's document, or another one with its bytes, has the tag `local-only`."""
    if has_local_only_tag(last.tags) or _find_restriction(last, lifts_choice=True):
        raise RequestConflict(
            f"A document with this file has the tag {LOCAL_ONLY_TAG}, so it is not uploaded.", reason="stays_local"
        )


def check_only_switched(last: Job) -> None:
    """Raise `RequestConflict` if a switch took the job's document, and local mode was also chosen for its file."""
    taken = find_taken_job(last)
    if taken is not None and _has_other_choice(taken):
        raise RequestConflict(
            "Local mode was also chosen for this file, apart from the switch, so it stays local. "
            "To buy it anyway, open the job and choose Parse with LlamaParse.",
            reason="stays_local",
        )


def _was_cancelled_by_switch(job: Job) -> bool:
    if job.state != JobState.CANCELLED or job.mode not in PROVIDER_MODES:
        return False
    taken = find_taken_job(job)
    return taken is not None and taken.job_id == job.job_id


def _has_other_choice(taken: Job) -> bool:
    """Whether anything but a switch chose local mode for the file of a job that a switch took."""
    document = taken.document
    reach = _reach_of(taken)
    histories = _Histories(_History)
    if document.content_sha256 is not None:
        _read_jobs(histories, content_hash(), [document.content_sha256], reach)
        _read_choices(histories, {document.content_sha256: document.content_sha256}, reach)
    elif document.source is not None:
        _read_jobs(histories, Document.source, [document.source], reach)
        _read_choices(histories, {source_key(document.source): document.source}, reach)
    # Only a program's plain submission gets to the provider without lifting the choices before it.
    lifts_choices = taken.mode in PROVIDER_MODES or taken.redoes is not None or _is_of_person(taken)
    lifted_at = taken.created_at if lifts_choices else _NEVER
    return any(history.requested_at > max(lifted_at, history.bought_at) for history in histories.values())


def _is_of_person(first: Job) -> bool:
    """Whether a command or the dashboard picked the file up for a person, so that choices for its bytes count."""
    return first.requested_by is Caller.COMMAND or bool(first.documents_only)


def jobs_of_submission(last: Job) -> list[Job]:
    """The job's submission with its retries and redos, oldest first."""
    with reading():
        return list(Job.select().where(of_same_submission(last)).order_by(Job.created_at))


def _has_reached_provider(last: Job) -> bool:
    """Whether the latest job was for the provider, which has the file. Its retry then continues that work."""
    is_local = last.mode is Mode.LOCAL or (has_mock_pages(last) and was_meant_to_be_local(last) is not False)
    if is_local:
        return False
    with reading():
        return bool(Job.select().where(of_same_submission(last), was_uploaded()).exists())


def _find_restriction(job: Job, *, lifts_choice: bool) -> Restriction | None:
    """What keeps the bytes of a job's file local."""
    content = job.document.content_sha256
    if content is None:
        return None
    return find_known_files([content], _reach_of(job)).restriction_of(content, lifts_choice=lifts_choice)


def _reach_of(job: Job) -> Reach:
    """Whose tags and choices bind a job. A private job must not reveal what other users have."""
    return Reach(job.document.tenant, job.document.user_id if job.is_private else None)


def _has_whole_local_result(jobs: Sequence[Job]) -> bool:
    """Whether a retry would only renew a result that local mode made, or may have made."""
    result = next((job for job in reversed(jobs) if job.state == JobState.COMPLETED), None)
    if result is None or retryable_pages(result):
        return False
    return has_mock_pages(result) and was_meant_to_be_local(result) is not False
