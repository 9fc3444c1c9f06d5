"""Decides whether to renew a result of an earlier local parser. Nothing here does I/O.

Only the server says whether a result is outdated. The output folder's record says whether a run must ask.
"""

from typing import Final

from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.facts import Facts, Run
from parsegate.cli.parse.decisions.missing_pages import fill_gaps, wants_missing_pages
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job

OUTDATED_WARNING: Final = (
    "An earlier version of the local parser made some of its pages, and they may be wrong. "
    "--retry-failed parses them again, and pays only for those that now need the provider."
)
EDITED_WARNING: Final = (
    "A newer result is available, because the local parser has improved. This one was edited, so it stays. "
    "To get the newer one, move or delete the edited file, and run the command again. "
    "If it needs LlamaParse, add --retry-failed."
)
UPLOAD_WARNING: Final = (
    "An earlier version of the local parser made some of its pages, and they may be wrong. "
    "This result stays, because renewing it could upload the document. "
    "For a new local result, parse this file into another output folder, with a new --document-id."
)
RENEWAL_WARNINGS: Final = {
    Reason.RENEWAL_NOT_FREE: OUTDATED_WARNING,
    Reason.RENEWAL_COULD_UPLOAD: UPLOAD_WARNING,
    Reason.RENEWAL_WOULD_LOSE_EDIT: EDITED_WARNING,
}
_RENEWAL_REASONS: Final = frozenset({Reason.BETTER_LOCAL_RESULT, Reason.OUTDATED, Reason.RENEWAL_NOT_FREE})


def decide_renewal(entry: Entry, run: Run, facts: Facts) -> Decision | None:
    """Decide for an input that has a result. None leaves it to the other rules."""
    if not entry.may_be_outdated(run.local_version):
        return None
    decision = _decide_as_if_unedited(entry, run, facts)
    if decision is None:
        return None
    has_edited_result = facts.is_written and facts.is_edited
    if has_edited_result and _is_only_renewal(decision, entry, facts):
        return Decision(Action.KEEP, Reason.RENEWAL_WOULD_LOSE_EDIT)
    return decision


def renew_earlier_job(job: Job, entry: Entry, run: Run, facts: Facts) -> Decision:
    """Decide for an outdated job that a submission's idempotency key brought back.

    This may pay without ``--retry-failed``, because the input has no result yet, and was quoted as a new document.
    """
    if facts.result is None:
        return Decision(Action.RETRY, Reason.OUTDATED, job)
    if not facts.result.is_outdated:
        return fill_gaps(entry, run, facts)  # A retry has renewed it already.
    latest = facts.jobs[0]
    if not latest.has_ended:
        return Decision(Action.COLLECT, Reason.HAS_JOB, latest)
    return Decision(Action.RETRY, Reason.OUTDATED, latest)


def note_version(entry: Entry, result: Job, server_version: int) -> None:
    """Note in the entry up to which version of the local parser its result is known to be current."""
    if not result.is_outdated:
        entry.local_version = server_version
    elif result.local_version is not None:
        entry.local_version = result.local_version


def _decide_as_if_unedited(entry: Entry, run: Run, facts: Facts) -> Decision | None:
    result = facts.result
    if _needs_new_local_parse(entry, run, result):
        return Decision(Action.SUBMIT, Reason.BETTER_LOCAL_RESULT)
    if result is None:
        return None
    # A retry for missing pages renews the others too.
    needs_own_retry = result.is_outdated and not wants_missing_pages(result, run)
    if needs_own_retry and (retry := _choose_retry(run, facts)) is not None:
        return retry
    has_newer_result = result.job_id != entry.job_id
    if has_newer_result:
        return fill_gaps(entry, run, facts)
    if not facts.is_written:
        return None
    if needs_own_retry:
        return Decision(Action.KEEP, Reason.RENEWAL_NOT_FREE)
    if entry.has_gaps:
        return None
    return Decision(Action.KEEP, Reason.HAS_RESULT, result=result)  # Writing it records that it is current.


def _needs_new_local_parse(entry: Entry, run: Run, result: Job | None) -> bool:
    """Whether a free submission replaces the result. It does so too if the server has no job to judge by."""
    stays_local = run.origin == entry.origin == Origin.LOCAL_PARSER
    if not stays_local:
        return False
    if result is None:
        return True
    return result.is_outdated and result.is_all_local


def _choose_retry(run: Run, facts: Facts) -> Decision | None:
    """Find or create the retry that renews the result. None if that waits for ``--retry-failed``."""
    latest = facts.jobs[0]
    if not latest.has_ended:
        return Decision(Action.COLLECT, Reason.HAS_JOB, latest, facts.result)
    if run.retry_all or facts.is_renewal_free:
        return Decision(Action.RETRY, Reason.OUTDATED, latest, facts.result)
    return None


def _is_only_renewal(decision: Decision, entry: Entry, facts: Facts) -> bool:
    """Whether a newer local parser is the only reason to replace the written result."""
    if decision.reason in _RENEWAL_REASONS:
        return True
    if decision.action is Action.KEEP:
        return False
    # The document has a retry already, which also adds any missing pages.
    written = facts.job_of(entry)
    if written is None:
        return False
    lacks_pages = written.truncated or written.failed_pages
    return not lacks_pages
