"""Corrections: a different submission under the id of a document that has no result.

The document's row always describes its current submission. A correction records the previous one as a
`ReplacedSubmission`, and marks that one's jobs with `replaced_by`. Those jobs keep their outcome, cost and paid pages.
Jobs with the same `replaced_by` belong to the same submission.

The corrected file is never written over the old one before the correction is committed. An upload waits at its
`pending_path`, and the new job's first step moves it into place, as it would fetch a source.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import Any
from uuid import UUID

from domain.job.duplicates import name_facts, work_options
from domain.job.states import FINAL, AttemptState, JobState
from domain.job.submission import Submission, extension, pending_path
from domain.wire.submit_message import SubmitMessage
from models.db.database import reading
from models.db.rows import refresh_row
from models.tables import Attempt, Document, Job, ReplacedSubmission


class Corrects(Enum):
    """Whether a submission that differs from its document's current one may replace it."""

    NEVER = auto()
    IF_NEW = auto()
    """Not if it was replaced itself: a message may be delivered again at any time."""
    ALWAYS = auto()


def why_not_correctable(last: Job, submission: Submission) -> str | None:
    """Why the document of a latest job takes no correction, and what to do instead. None if it takes one."""
    if last.document.tenant != submission.tenant:
        return "Use another document_id."
    if last.document.user_id != submission.user_uuid:
        return "It belongs to another user_id. Send that one, or use another document_id."
    if last.document.file_version is not None and not isinstance(submission, SubmitMessage):
        return "It is a version of a file, which only a message can correct. Use another document_id."
    with reading():
        has_result = Job.select().where(Job.document == last.document_id, Job.state == JobState.COMPLETED).exists()
    if has_result:
        return "It has a result, so use another document_id."
    if last.state not in FINAL:
        return f"Its job {last.job_id} has not ended. Cancel that job first, or use another document_id."
    return None


def replace_submission(document: Document, columns: Mapping[str, Any], *, job_id: UUID) -> None:
    """Give a locked document the `columns` of the submission whose first job is `job_id`."""
    ReplacedSubmission.create(
        replaced_by=job_id,
        document=document.document_id,
        request_sha256=document.request_sha256,
        raw_path=document.raw_path,
        raw_sha256=document.raw_sha256,
    )
    is_earlier = (Job.document == document.document_id) & (Job.job_id != job_id) & Job.replaced_by.is_null()
    Job.update(replaced_by=job_id, replaced_filename=document.filename).where(is_earlier).execute()
    expect_new_file(document, **columns)


def expect_new_file(document: Document, **columns: Any) -> None:
    """Make a locked document's next job fetch its file. The old one counts towards the quota until then."""
    changes = {"raw_sha256": None, "raw_bytes": None, "pending_bytes": document.counted_bytes} | columns
    Document.update(**changes).where(Document.document_id == document.document_id).execute()
    refresh_row(document, changes)


def clear_pending_bytes(document: Document) -> None:
    """Call it in the transaction that records the document's new file."""
    if document.pending_bytes:
        Document.update(pending_bytes=0, pending_sha256=None).where(
            Document.document_id == document.document_id
        ).execute()


def find_replaced_job(document_id: UUID, submission: Submission, content_sha256: str | None) -> Job | None:
    """The last job of the replaced submission that this one repeats, if any."""
    same = [row.replaced_by for row in _replaced(document_id) if submission.repeats(row.request_sha256, content_sha256)]
    if not same:
        return None
    query = Job.select().where(Job.document == document_id, Job.replaced_by.in_(same)).order_by(Job.created_at.desc())
    with reading():
        return next((job for job in query if submission.routing in (None, job.routing)), None)


def _replaced(document_id: UUID) -> Sequence[ReplacedSubmission]:
    with reading():
        return list(ReplacedSubmission.select().where(ReplacedSubmission.document == document_id))


def of_same_submission(job: Job) -> Any:
    """The condition for the jobs that belong to the same submission as `job`: the first, its retries and its redos."""
    is_same = Job.replaced_by.is_null() if job.replaced_by is None else Job.replaced_by == job.replaced_by
    return (Job.document == job.document_id) & is_same


def is_same_request(first: Job, second: Job) -> bool:
    """Whether two jobs of a document were submitted with the same request."""
    if first.replaced_by == second.replaced_by:
        return True
    return bool(_submission_of(first).request_sha256 == _submission_of(second).request_sha256)


def _submission_of(job: Job) -> Document | ReplacedSubmission:
    with reading():
        return job.document if job.replaced_by is None else ReplacedSubmission.get_by_id(job.replaced_by)


def file_of(job: Job) -> tuple[str | None, str]:
    """The hash and extension of the file that a job was for, which its document may no longer have."""
    row = _submission_of(job)
    return row.raw_sha256, extension(row.raw_path)


def is_same_work(earlier: Job, job: Job) -> bool:
    """Whether a result of an earlier job of the document may have pages for `job`."""
    is_same_request = earlier.tier == job.tier and work_options(earlier.options) == work_options(job.options)
    if not is_same_request or earlier.replaced_by == job.replaced_by:
        return is_same_request
    return file_of(earlier) == file_of(job) and _name_facts_of(earlier) == _name_facts_of(job)


def _name_facts_of(job: Job) -> list[object]:
    return name_facts(job.options, job.replaced_filename or job.document.filename)


def open_attempts_of_same_work(job: Job) -> Sequence[Attempt]:
    """The attempts of replaced jobs that may still be billed for the work of `job`."""
    if job.redoes is None:
        return ()
    is_open = Attempt.state.in_([AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT])
    query = Attempt.select(Attempt, Job).join(Job)
    with reading():
        found = list(query.where(Job.document == job.document_id, Job.replaced_by.is_null(False), is_open))
    return [attempt for attempt in found if is_same_work(attempt.job, job)]


def superseded_hashes(job: Job) -> set[str]:
    """The hashes of the other files that a job's document had before it was corrected."""
    document = job.document
    is_first_job = job.redoes is None
    if is_first_job:  # An ordinary document needs no query.
        return set()
    return {row.raw_sha256 for row in _replaced(document.document_id) if row.raw_sha256} - {document.raw_sha256}


def superseded_files(document: Document) -> set[str]:
    """The store paths that a corrected document has used for its file, apart from those that it needs now."""
    replaced = _replaced(document.document_id)
    if not replaced:
        return set()
    paths = {row.raw_path for row in replaced}
    paths |= {pending_path(document.user_id, document.document_id, row.request_sha256) for row in replaced}
    if document.raw_sha256 is None and document.deleted_at is None:
        paths.discard(document.pending_path)
    else:
        paths.add(document.pending_path)
    return paths - {document.raw_path}
