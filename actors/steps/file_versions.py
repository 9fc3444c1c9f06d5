"""Cancels and deletes the obsolete versions of a file, and passes the tag `local-only` on to its later ones.

Each change is a transaction of its own. One that cancelled several jobs would hold budget rows while it waits for the
next job, and could deadlock. Every change can be repeated, so a follow-up finishes what a killed worker began.
"""

from collections.abc import Sequence
from uuid import UUID

from actors.context import Context, log
from actors.transitions import apply
from domain.job.follow_ups import FollowUpKind
from domain.job.local_only import has_local_only_tag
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
    files.adopt_unversioned(file)
    versions = files.list_versions(file)
    _pass_on_tag(context, file, versions)
    for version in versions:
        if version.latest.state in UNSENT:
            cancel_if_obsolete(context, get_snapshot(version.latest.job_id))
    for version, successor in find_removals(versions, file.deleted_through):
        _delete(context, version, successor)


def cancel_if_obsolete(context: Context, snapshot: Snapshot) -> bool:
    """Cancel an unsent job, and return True, if its document is an obsolete version. Others take no query."""
    document = snapshot.job.document
    number = document.file_version
    file = None if number is None else files.find_file(document.versioned_file_id)
    if number is None or file is None:
        return False
    successor = files.find_successor(file, number)
    if successor is None:
        return False
    apply(context, snapshot, successor.cancellation(name_in(document.given_id, number)))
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


def _pass_on_tag(context: Context, file: VersionedFile, versions: Sequence[Version]) -> None:
    """Tag the versions that were accepted before a lower one came with the tag, or got it."""
    first = files.first_local_only(file)
    if first is None:
        return
    for version in versions:
        if version.number > first and not has_local_only_tag(version.latest.tags):
            records.request_local_only(version.latest.document_id, files.SUBMITTER, context.clock())
