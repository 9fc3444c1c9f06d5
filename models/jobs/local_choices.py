"""Applies the tags and the choices of local mode to retries. `models.jobs.choice_histories` finds the choices."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from uuid import UUID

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
from models.db.database import reading
from models.jobs.choice_histories import NEVER, find_kept_contents, read_histories, record_choices, source_key
from models.jobs.corrections import of_same_submission
from models.jobs.local_only import (
    find_tagged_contents,
    was_uploaded,
)
from models.jobs.unbought import find_taken_job, find_taken_jobs
from models.tables import Job


def record_replaced_choice(last: Job, now: datetime) -> None:
    """Keep the choice for the file that a correction is about to replace. Call it in that transaction."""
    document = last.document
    if document.content_sha256 is not None and any(job.is_kept_local for job in jobs_of_submission(last)):
        record_choices([document.content_sha256], document.tenant, document.user_id, now)


def record_repeated_choice(last: Job, now: datetime) -> None:
    """Keep the choice of a request that gets no job of its own, because it repeats a document that a switch took."""
    document = last.document
    key = document.content_sha256
    if key is None and document.source is not None:
        key = source_key(document.source)
    if key is not None and find_taken_job(last) is not None:
        record_choices([key], document.tenant, document.user_id, now)


def find_known_files(hashes: Sequence[str], reach: Reach) -> KnownFiles:
    """The tags and choices within reach for the files with these SHA-256 hashes."""
    return KnownFiles(find_tagged_contents(hashes, reach), find_kept_contents(hashes, reach))


def mode_for_retry(job: Job, last: Job, flags: LocalFlags, active: EffectiveMode) -> JobMode:
    """Decide the mode of a retry of `job`, whose document's latest job is `last`.

    Raises:
        RequestConflict: a switch to local mode has stopped the job, or the retry cannot do what `flags` ask for.
    """
    if flags.keep_local:
        return choose_job_mode(None, flags, active)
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
        has_tagged_file = _find_restriction(last, lifts_choice=True) is not None
        return STILL_LOCAL if has_tagged_file or _has_other_choice(last) else None
    if _has_reached_provider(last):
        return None
    jobs = jobs_of_submission(last)
    if any(each.is_kept_local for each in jobs) or _find_restriction(last, lifts_choice=not _is_of_person(jobs[0])):
        return STILL_LOCAL
    if job.mode not in PROVIDER_MODES and _has_whole_local_result(jobs):
        return LOCAL_ONCE
    return None


def is_tagged(last: Job) -> bool:
    """Whether the job's document, or another one with its bytes, has the tag `local-only`."""
    return has_local_only_tag(last.tags) or _find_restriction(last, lifts_choice=True) is not None


def check_not_tagged(last: Job) -> None:
    """Raise `RequestConflict` if the job `is_tagged`."""
    if is_tagged(last):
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


def find_purchase_restrictions(latest: Sequence[Job]) -> dict[UUID, Restriction]:
    """The jobs that `check_not_tagged` or `check_only_switched` would refuse, by id. It takes few queries for many."""
    chosen_documents = {
        job.document_id
        for reach, taken in _by_reach(find_taken_jobs(latest).values()).items()
        for job in _with_other_choice(taken, reach)
    }
    restrictions = {}
    for reach, jobs in _by_reach(latest).items():
        hashes = [job.document.content_sha256 for job in jobs if job.document.content_sha256]
        tagged = find_tagged_contents(hashes, reach)
        for job in jobs:
            if has_local_only_tag(job.tags) or job.document.content_sha256 in tagged:
                restrictions[job.job_id] = Restriction.TAG
            elif job.document_id in chosen_documents:
                restrictions[job.job_id] = Restriction.CHOICE
    return restrictions


def _was_cancelled_by_switch(job: Job) -> bool:
    if job.state != JobState.CANCELLED or job.mode not in PROVIDER_MODES:
        return False
    taken = find_taken_job(job)
    return taken is not None and taken.job_id == job.job_id


def _has_other_choice(taken: Job) -> bool:
    """Whether anything but a switch chose local mode for the file of a job that a switch took."""
    return bool(_with_other_choice([taken], _reach_of(taken)))


def _with_other_choice(taken: Sequence[Job], reach: Reach) -> list[Job]:
    """Those of the jobs for which `_has_other_choice` is true. `reach` binds all of them."""
    documents = [job.document for job in taken]
    hashes = [document.content_sha256 for document in documents if document.content_sha256]
    urls = [document.source for document in documents if document.source and not document.content_sha256]
    histories = read_histories(hashes, urls, reach)
    chosen = []
    for job, document in zip(taken, documents, strict=True):
        history = histories.of_file(document.content_sha256 or document.source, document.tenant)
        # Only a program's plain submission gets to the provider without lifting the choices before it.
        lifts_choices = job.mode in PROVIDER_MODES or job.redoes is not None or _is_of_person(job)
        lifted_at = job.created_at if lifts_choices else NEVER
        if history.requested_at > max(lifted_at, history.bought_at):
            chosen.append(job)
    return chosen


def _by_reach(jobs: Iterable[Job]) -> dict[Reach, list[Job]]:
    groups = defaultdict(list)
    for job in jobs:
        groups[_reach_of(job)].append(job)
    return groups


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
