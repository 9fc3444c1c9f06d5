"""Cancels and deletes the obsolete versions of a file, and passes the tag `local-only` on to its later ones.

Each change is a transaction of its own. One that cancelled several jobs would hold budget rows while it waits for the
next job, and could deadlock. Every change can be repeated, so a follow-up finishes what a killed worker began.
"""

from uuid import UUID

from actors.context import Context, log
from actors.transitions import apply
from domain.job.follow_ups import FollowUpKind
from domain.job.local_only import has_local_only_tag
from domain.job.rows import JobRow
from domain.job.states import FINAL, UNSENT
from domain.job.versions import Successor, Version, find_removals, name_in
from models.jobs import follow_ups, records
from models.jobs.snapshot import Snapshot, get_snapshot
from models.storage.erasures import open_erasure
from models.tables import VersionedFile
from models.versions import files


def review_versions(context: Context, job_id: UUID) -> None:
    """Review the file of a job that has ended, has been fetched or has been tagged."""
    follow_up = follow_ups.find(job_id, FollowUpKind.VERSIONS)
    if follow_up is not None:
        review_file(context, records.get_job(job_id).document.versioned_file_id)
        follow_ups.finish(follow_up)


def review_file(context: Context, file_id: UUID | None) -> None:
    """Apply the rules of `domain.job.versions` to a file as it is now."""
    file = files.find_file(file_id)
    if file is None:
        return  # Its tenant was deleted.
    versions = files.list_versions(file)
    for version in versions:
        _tag_if_bound(context, file, version.number, version.latest)
        if version.latest.state in UNSENT:
            _cancel_if_obsolete(context, file, version.number, get_snapshot(version.latest.job_id))
    for version, successor in find_removals(versions, file.deleted_through):
        _delete(context, version, successor)


def review_before_sending(context: Context, snapshot: Snapshot) -> bool:
    """Cancel or tag a version that is about to be sent, if a review is yet to do so. Return True if it must stop.

    An ordinary document takes no query.
    """
    job = snapshot.job
    number = job.document.file_version
    file = None if number is None else files.find_file(job.document.versioned_file_id)
    if number is None or file is None:
        return False
    if _cancel_if_obsolete(context, file, number, snapshot):
        return True
    return _tag_if_bound(context, file, number, job)  # The tag makes the job due again.


def _cancel_if_obsolete(context: Context, file: VersionedFile, number: int, snapshot: Snapshot) -> bool:
    successor = files.find_successor(file, number)
    if successor is None:
        return False
    apply(context, snapshot, successor.cancellation(name_in(snapshot.job.document.given_id, number)))
    return True


def _tag_if_bound(context: Context, file: VersionedFile, number: int, job: JobRow) -> bool:
    """Tag a version that was accepted before a lower one came with the tag, or got it."""
    if has_local_only_tag(job.tags) or not files.is_bound_to_local(file, number):
        return False
    records.request_local_only(job.document_id, files.SUBMITTER, context.clock())
    return True


def _delete(context: Context, version: Version, successor: Successor) -> None:
    job = version.latest
    if job.state not in FINAL:  # The deletion would cancel it too, but without naming the cause.
        snapshot = get_snapshot(job.job_id)
        name = name_in(snapshot.job.document.given_id, version.number)
        apply(context, snapshot, successor.cancellation(name, only_if_unsent=False))
    open_erasure(
        job.document_id,
        initiator=files.SUBMITTER,
        why=successor.why,
        now=context.clock(),
        instance=context.instance,
        exchange=context.events.exchange,
    )
    context.enqueue("erase_document", document_id=job.document_id)
    log.info("version deleted", document_id=str(job.document_id), why=successor.why)
