"""Decides for a result that may lack pages. Nothing here does I/O."""

from domain.job.states import UNSENT
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.facts import Facts, Run
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job


def fill_gaps(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Take the document's best result, and find or create the retry that pays for only the pages that it lacks."""
    latest = facts.jobs[0]
    result = facts.result
    assert result is not None
    is_rest_useless = facts.has_truncated_source and not run.has_mode_real
    can_withdraw = latest.state in UNSENT and latest.is_only_for_commands
    if is_rest_useless and can_withdraw:
        return _take_result(entry, facts, result)  # A run withdraws the retry that its plan does not collect.
    if not latest.has_ended:
        return Decision(Action.COLLECT, Reason.HAS_JOB, latest, result)
    if wants_missing_pages(result, run) and not is_rest_useless:
        return Decision(Action.RETRY, Reason.MISSING_PAGES, latest, result)
    if _can_reread_failed_pages(entry, run, result):
        return Decision(Action.RETRY, Reason.FAILED_LOCAL_PAGES, latest, result)
    return _take_result(entry, facts, result)


def wants_missing_pages(job: Job, run: Run) -> bool:
    """Whether this run pays for the pages that the job's result lacks."""
    if job.is_kept_local and not run.uploads_local:
        return False  # Its retry would stay local too.
    is_truncated = job.truncated and bool(job.remaining_pages)
    is_wanted = is_truncated or (run.retry_all and bool(job.failed_pages))
    return is_wanted and run.origin != Origin.LOCAL_PARSER


def _take_result(entry: Entry, facts: Facts, result: Job) -> Decision:
    """Keep or write a result as it is."""
    if result.job_id == entry.job_id and facts.is_written:
        return Decision(Action.KEEP, Reason.HAS_RESULT, result=result)
    return Decision(Action.COLLECT, Reason.HAS_JOB, result)


def _can_reread_failed_pages(entry: Entry, run: Run, result: Job) -> bool:
    """Whether the local parser gets another try at a result's failed pages. The server retries only counted pages."""
    is_wanted = run.retry_all and bool(result.failed_pages) and not result.pages_guessed
    return is_wanted and entry.origin == Origin.LOCAL_PARSER
