"""Decides what a run does with each input, and so whether it pays for it. Nothing here does I/O.

`decide` has the rules, and takes some from `outdated_results.py` and `missing_pages.py`. Every decision then passes
`local_retries.py`. `Reason` says what each outcome costs, and `jobs/job_requests.py` makes the requests.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from domain.errors import is_unlisted_failure
from domain.job.documents import UNVERIFIED_WARNING
from domain.job.states import UNSENT, WAITING, JobState
from domain.settings import Mode
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.facts import Facts, Run, is_needlessly_paid, is_unprotected
from parsegate.cli.parse.decisions.local_retries import without_upload
from parsegate.cli.parse.decisions.missing_pages import fill_gaps
from parsegate.cli.parse.decisions.outdated_results import decide_renewal, renew_earlier_job
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job

PERMANENT_REASONS: Final = frozenset(
    {
        *("UNSUPPORTED_FILE_TYPE", "PDF_IS_PROTECTED", "PDF_IS_BROKEN", "NO_DATA_FOUND_IN_FILE"),
        *("DOCUMENT_TOO_LARGE", "TOO_MANY_PAGES", "document_refused", "call_refused", "order_refused"),
        *("not_priced", "no_such_pages", "file_empty", "lfs_pointer"),
    }
)
"""Failures that the same content and options would probably meet again, and may be billed for."""


def decide(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Choose what to do with an input, given its entry in the output folder's record.

    A paid result in the output folder comes first: it is not bought again, and no free result takes its place.
    """
    if facts.would_lose_pages:
        return Decision(Action.REFUSE, Reason.WOULD_LOSE_PAID_PAGES)
    facts = _without_needless_job(entry, run, facts)
    decision = _decide_by_jobs(entry, run, facts)
    decision = without_upload(decision, entry, run, facts, can_submit=True)
    if decision.is_new_parse:
        is_free = run.origin <= Origin.SIMULATOR
    else:
        is_free = decision.action is Action.COLLECT and entry.origin <= Origin.SIMULATOR
    if facts.has_copy and (decision.is_new_parse or is_free or decision.action is Action.REFUSE):
        return Decision(Action.COPY, Reason.HAS_COPY, decision.job)
    if facts.has_paid_files and is_free and run.origin <= Origin.SIMULATOR:
        return Decision(Action.REFUSE, Reason.WOULD_LOSE_PAID_RESULT)
    return decision


def _without_needless_job(entry: Entry, run: Run, facts: Facts) -> Facts:
    """Treat an unsent job for the provider as cancelled in a local run, which withdraws it or does not wait for it."""
    if not facts.jobs or run.is_local_only:
        return facts
    latest, *earlier = facts.jobs
    if latest.state in UNSENT and is_needlessly_paid(latest, entry, run):
        return replace(facts, jobs=[replace(latest, state=JobState.CANCELLED), *earlier])
    return facts


def _decide_by_jobs(entry: Entry, run: Run, facts: Facts) -> Decision:  # noqa: C901 - one list of rules
    """The first rule that fits wins."""
    if entry.job_id is None:
        return Decision(Action.SUBMIT, Reason.NO_JOB)
    if _can_verify(entry.warnings, run):
        return Decision(Action.SUBMIT, Reason.BETTER_LOCAL_RESULT)
    if facts.jobs and _has_other_routing(facts.result or facts.jobs[0], run):
        return Decision(Action.SUBMIT, Reason.OTHER_ROUTING, facts.jobs[0])
    if _sends_local_kind(entry, run, facts):
        return Decision(Action.SUBMIT, Reason.OTHER_PARSER)
    if _needs_encoding(entry, run, facts):
        unsent = next((job for job in facts.jobs if job.state in UNSENT), None)
        return Decision(Action.SUBMIT, Reason.OTHER_ENCODING, unsent)
    if run.is_kept_local and _was_bought_since(entry, facts.result):
        return Decision(Action.COLLECT, Reason.HAS_JOB, facts.result)

    has_better_parser = entry.origin < run.origin
    if entry.state == JobState.COMPLETED and not has_better_parser:
        if (renewal := decide_renewal(entry, run, facts)) is not None:
            return renewal
        if entry.has_gaps and facts.job_of(entry) is not None:
            return fill_gaps(entry, run, facts)
        if facts.is_written:
            # Also if the server has lost the job: a new one would pay for every page again.
            return Decision(Action.KEEP, Reason.HAS_RESULT)

    if not facts.jobs:
        return _replace_lost_job(entry, run, facts)

    latest = facts.jobs[0]
    if (has_better_parser and not is_redo(latest, entry)) or _is_local_in_paid_run(latest, run):
        return Decision(Action.SUBMIT, Reason.BETTER_PARSER, None if latest.has_ended else latest)
    if is_unprotected(latest, run) and latest.state in WAITING:
        return Decision(Action.SUBMIT, Reason.UNPROTECTED_JOB, latest)
    if run.split and not latest.split and _is_stopped_by_budget(latest):
        return Decision(Action.SUBMIT, Reason.NEEDS_SPLIT, latest)
    if _is_now_read_locally(latest, run, facts):
        return Decision(Action.SUBMIT, Reason.OTHER_PARSER)
    if _is_retryable(latest, run):
        return _try_again(latest, run, facts)
    if latest.is_completed and latest.warnings and not entry.is_unfinished:
        return fill_gaps(entry, run, facts)
    return Decision(Action.COLLECT, Reason.HAS_JOB, latest)


def decide_for_earlier_job(job: Job, entry: Entry, run: Run, facts: Facts) -> Decision:
    """Choose what to do when a submission's idempotency key brings back a job that the record does not have."""
    facts = _without_needless_job(entry, run, facts)
    is_replaced = not job.is_completed or _is_local_in_paid_run(job, run)
    if facts.jobs and is_replaced:
        job = facts.jobs[0]  # The key brings back the first job, which may have been retried since.
    decision = _decide_by_earlier_job(job, entry, run, facts)
    return without_upload(decision, entry, run, facts, can_submit=run.can_resubmit_for_free)


def _decide_by_earlier_job(job: Job, entry: Entry, run: Run, facts: Facts) -> Decision:
    if job.is_routed and _has_other_routing(job, run):
        return Decision(Action.REFUSE, Reason.OTHER_ROUTING)  # With ``--document-id``, no key gives another job.
    if _is_retryable(job, run):
        return Decision(Action.RETRY, Reason.FAILED, job)
    if job.is_outdated:
        return renew_earlier_job(job, entry, run, facts)
    if job.is_completed and job.warnings:
        return fill_gaps(entry, run, facts)
    if job.is_completed and facts.result is not None:
        job = facts.result  # The server gives the text of a retry or redo for both jobs, but not its warnings.
    return Decision(Action.COLLECT, Reason.HAS_JOB, job)


def is_up_to_date(entry: Entry, origin: Origin, local_version: int) -> bool:
    """Whether the entry's result, once it is written, needs no request: `decide` would keep it in any case."""
    is_whole = entry.state == JobState.COMPLETED and not entry.has_gaps
    return is_whole and not entry.may_be_outdated(local_version) and entry.origin >= origin


def needs_another_key(job: Job, run: Run, retry: Job | None = None) -> bool:
    """Whether to pass over the earlier job that a submission returned, because a new one is better.

    A retry would keep that job's routing, and its mode, which need not be the free one of this run.

    Args:
        retry: its newest retry, if it ended without a result.
    """
    has_other_parser = _is_local_in_paid_run(retry or job, run) or (job.is_routed and _has_other_routing(job, run))
    if has_other_parser and not run.has_document_id:
        return True
    return (run.can_resubmit_for_free and job.is_outdated) or _can_verify(job.warnings, run)


def is_redo(job: Job, entry: Entry) -> bool:
    """Whether ``jobs redo`` created this job, to replace the entry's fallback result."""
    return entry.origin == Origin.LOCAL_PARSER and job.job_id != entry.job_id and job.mode == Mode.REAL


def _sends_local_kind(entry: Entry, run: Run, facts: Facts) -> bool:
    """Whether this run uploads a file that an earlier one parsed locally because of what it is."""
    latest = facts.jobs[0] if facts.jobs else None
    if latest is not None and latest.is_non_document:
        return run.sends_any_file
    has_long_sheet = entry.has_long_sheet or (latest is not None and latest.has_long_sheet)
    return has_long_sheet and run.sends_any_file and run.origin != Origin.LOCAL_PARSER


def _needs_encoding(entry: Entry, run: Run, facts: Facts) -> bool:
    """Whether to read a text again with the run's encoding. What the provider has or had is never submitted for it."""
    if not entry.lacks_encoding(run.encoding) or facts.has_paid_files or any(job.paid_pages for job in facts.jobs):
        return False
    if not facts.jobs:
        return entry.origin == Origin.LOCAL_PARSER or entry.is_all_local
    latest = facts.jobs[0]
    return latest.is_completed or latest.state in UNSENT or _is_retryable(latest, run)


def _was_bought_since(entry: Entry, result: Job | None) -> bool:
    """Whether a retry or a redo has replaced the entry's local result with a paid one."""
    if result is None or result.job_id == entry.job_id or entry.origin != Origin.LOCAL_PARSER:
        return False
    return result.paid_pages > 0 and not result.has_fallback_pages


def _is_local_in_paid_run(job: Job, run: Run) -> bool:
    """Whether a choice made a job local, although this run wants the provider for its input."""
    return job.is_kept_local and run.origin != Origin.LOCAL_PARSER


def _is_now_read_locally(job: Job, run: Run, facts: Facts) -> bool:
    """Whether a job was refused for its type, and a new one gets the file as encoded text, as Outlook's ``.msg``."""
    was_refused = job.reason == "UNSUPPORTED_FILE_TYPE" and not job.is_completed and not job.has_local_kind
    return was_refused and facts.has_encoded_text and not run.has_mode_real and not run.has_document_id


def _try_again(failed: Job, run: Run, facts: Facts) -> Decision:
    """Retry a job, unless the retry would get another parser than the run's quote does."""
    would_be_local = failed.mode is None and run.server_mode is Mode.LOCAL
    if would_be_local and run.origin != Origin.LOCAL_PARSER and not run.has_document_id:
        return Decision(Action.SUBMIT, Reason.OTHER_PARSER)
    has_paid_pages = any(job.paid_pages for job in facts.jobs)
    if facts.has_encoded_text and (failed.mode == Mode.REAL or has_paid_pages) != run.has_mode_real:
        return Decision(Action.SUBMIT, Reason.OTHER_PARSER)
    if facts.has_long_sheet and (failed.sends_any_file or has_paid_pages) != run.sends_any_file:
        return Decision(Action.SUBMIT, Reason.OTHER_PARSER)
    return Decision(Action.RETRY, Reason.FAILED, failed)


def _replace_lost_job(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Decide for an input whose job this server does not have."""
    is_paid = entry.origin > Origin.SIMULATOR and not entry.has_failed
    has_better_parser = entry.origin < run.origin
    if is_paid and facts.is_on_other_server:
        return Decision(Action.REFUSE, Reason.OTHER_SERVER)
    return Decision(Action.SUBMIT, Reason.BETTER_PARSER if has_better_parser else Reason.LOST)


def _can_verify(warnings: Sequence[str], run: Run) -> bool:
    """Whether a result with these warnings was not verified, and this run can verify it for free."""
    return UNVERIFIED_WARNING in warnings and run.verifies_pages and run.can_resubmit_for_free


def _has_other_routing(job: Job, run: Run) -> bool:
    if run.origin == Origin.LOCAL_PARSER or job.is_routed == run.is_routed:
        return False
    if job.is_completed:
        return job.local_pages > 0
    # A job that the provider is working on is paid for in any case, and its pages serve a routed request.
    return job.is_routed or job.state in UNSENT or job.has_ended


def _is_stopped_by_budget(job: Job) -> bool:
    """Cancelled counts too, because a run cancels the deferred job that it replaces before it submits the new one."""
    return job.state in {JobState.DEFERRED, JobState.REJECTED, JobState.CANCELLED} and not job.parsed_pages


def _is_retryable(job: Job, run: Run) -> bool:
    has_failed = job.has_ended and not job.is_completed
    may_fail_again = job.reason in PERMANENT_REASONS or is_unlisted_failure(job.reason)
    return has_failed and (run.retry_all or not may_fail_again)
