"""Decides what a run does with each input, and so whether it pays for it. Nothing here does I/O.

`decide` has the rules, `Reason` says what each outcome costs, and `jobs.py` makes the requests.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final

from domain.job.documents import UNVERIFIED_WARNING
from domain.job.states import UNSENT, WAITING, JobState
from domain.settings import Mode
from parsegate.cli.parse.manifest import Entry, Origin
from parsegate.cli.parse.records import Job

PERMANENT_REASONS: Final = frozenset(
    {
        *("UNSUPPORTED_FILE_TYPE", "PDF_IS_PROTECTED", "PDF_IS_BROKEN", "NO_DATA_FOUND_IN_FILE"),
        *("DOCUMENT_TOO_LARGE", "TOO_MANY_PAGES", "document_refused", "call_refused", "order_refused"),
        *("not_priced", "no_such_pages", "file_empty", "UNKNOWN"),
    }
)
"""Failures that the same content and options would probably meet again, and may be billed for."""


@dataclass(frozen=True)
class Run:
    """What this run asks for, and what its server offers."""

    origin: Origin
    """What would parse the input now."""
    retry_all: bool = False
    """``--retry-failed``."""
    split: bool = False
    is_routed: bool = False
    has_document_id: bool = False
    """With ``--document-id``, another idempotency key does not give another document."""
    verifies_pages: bool = False
    """The server's local parser is known to verify pages."""
    is_local_only: bool = False
    """The input must not be uploaded. `origin` is then the local parser, so no rule asks for the provider."""

    @property
    def can_resubmit_for_free(self) -> bool:
        return self.origin == Origin.LOCAL_PARSER and not self.has_document_id


@dataclass(frozen=True)
class Facts:
    """What the server and the output folder have for an entry now."""

    jobs: Sequence[Job] = ()
    """The jobs of its document, newest first. Empty if the server does not have the document."""
    is_written: bool = False
    """The output folder has every file that this run wants of the entry's job."""
    has_copy: bool = False
    """It has every such file of a paid result that serves this input, under another name or set aside."""
    has_paid_files: bool = False
    """This input's own files are a paid result of its current content, whatever the options."""
    is_on_other_server: bool = False
    """The entry's job went to another server, which may still exist."""
    is_renewal_free: bool = False
    """Routing still keeps every page that it kept for the outdated result."""
    is_edited: bool = False
    """A file of the written result was changed by hand. This is only looked up for a result that may be renewed."""

    @property
    def result(self) -> Job | None:
        """The newest completed job."""
        return next((job for job in self.jobs if job.is_completed), None)


class Action(Enum):
    """What to do with an input. Only `SUBMIT` and `RETRY` can cost money."""

    SUBMIT = auto()
    """Submit it as a new document."""
    RETRY = auto()
    """Retry the job, which pays only for the pages that its document lacks."""
    COLLECT = auto()
    """Wait for the job, and write its result or report its failure."""
    COPY = auto()
    """Copy the result that was written for another input."""
    KEEP = auto()
    """Leave the written result as it is."""
    REFUSE = auto()
    """Report the input as failed, because going on would pay twice, lose a paid result or give a wrong one."""


class Reason(Enum):
    """Why the action was chosen."""

    # These may be billed.
    NO_JOB = auto()
    """The input is new, its content or options changed (see `Fingerprints`), or only a trial has parsed it."""
    BETTER_PARSER = auto()
    """Its job went to the local parser or the simulator, and the server now has something better."""
    LOST = auto()
    """The output folder lacks the result, or one of its formats, and the server no longer has the job."""
    OTHER_ROUTING = auto()
    """Its job has or may get local pages that this run does not want, or has not started and can now be routed."""
    NEEDS_SPLIT = auto()
    """The budget has kept its job from starting, and this run adds ``--split``."""
    FAILED = auto()
    """Its job ended without a result, for a reason that may have passed or with ``--retry-failed``."""
    MISSING_PAGES = auto()
    """Its result is truncated, or has failed pages and ``--retry-failed`` was given."""
    OUTDATED = auto()
    """An earlier local parser made some of its pages, and those that now need the provider are paid for."""

    # These are free.
    BETTER_LOCAL_RESULT = auto()
    """Its local result is outdated or unverified, and this run parses locally too."""
    UNPROTECTED_JOB = auto()
    """It is local-only, but its job lacks the tag and would go to the provider."""
    RETRY_NOT_FREE = auto()
    """This run parses locally, and its unsent job or a retry of its failed one would go to the provider."""
    HAS_JOB = auto()
    """Its job is running, has a result to write, or has failed for good."""
    HAS_RESULT = auto()
    """The written result is the best that this run can get without paying for every page again."""
    HAS_COPY = auto()
    """The output folder has a paid result for it under another name."""
    WOULD_LOSE_PAID_RESULT = auto()
    """Its paid result lacks a format or pages, and only the local parser or the simulator could replace it."""
    RENEWAL_NOT_FREE = auto()
    """Its result is outdated, but renewing it may be billed, so that waits for ``--retry-failed``."""
    RENEWAL_WOULD_LOSE_EDIT = auto()
    """Its result is outdated, but was corrected by hand, and nothing else calls for a new one."""
    OTHER_SERVER = auto()
    """Another server has, or may still get, a paid result."""


@dataclass(frozen=True)
class Decision:
    """An action, and the jobs that it applies to."""

    action: Action
    reason: Reason
    job: Job | None = None
    """The job to retry or collect. For `SUBMIT` and `COPY`, the job that is replaced."""
    result: Job | None = None
    """A completed job to write first. The input keeps that result unless `job` completes."""

    @property
    def is_new_parse(self) -> bool:
        """Whether the whole input is parsed, and so belongs in the quote."""
        return self.action is Action.SUBMIT or self.reason is Reason.FAILED

    @property
    def repeats_request(self) -> bool:
        """Whether it submits the same request as before, whose idempotency key would bring back the same job."""
        return self.action is Action.SUBMIT and self.reason not in {Reason.NO_JOB, Reason.NEEDS_SPLIT}


def decide(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Choose what to do with an input, given its entry in the output folder's record.

    A paid result in the output folder comes first: it is not bought again, and no free result takes its place.
    """
    unsent = facts.jobs[0] if facts.jobs and facts.jobs[0].state in UNSENT else None
    if unsent is not None and _is_needlessly_paid(unsent, entry, run) and not run.is_local_only:
        # A job that the run does not collect is withdrawn, so decide as if that had happened.
        facts = replace(facts, jobs=[replace(unsent, state=JobState.CANCELLED), *facts.jobs[1:]])
    decision = _decide_by_jobs(entry, run, facts)
    if decision.is_new_parse:
        is_free = run.origin <= Origin.SIMULATOR
    else:
        is_free = decision.action is Action.COLLECT and entry.origin <= Origin.SIMULATOR
    if facts.has_copy and (decision.is_new_parse or is_free or decision.action is Action.REFUSE):
        return Decision(Action.COPY, Reason.HAS_COPY, decision.job)
    if facts.has_paid_files and is_free and run.origin <= Origin.SIMULATOR:
        return Decision(Action.REFUSE, Reason.WOULD_LOSE_PAID_RESULT)
    return decision


def _decide_by_jobs(entry: Entry, run: Run, facts: Facts) -> Decision:  # noqa: C901 - one list of rules
    """The first rule that fits wins."""
    if entry.job_id is None:
        return Decision(Action.SUBMIT, Reason.NO_JOB)
    if _can_verify(entry.warnings, run):
        return Decision(Action.SUBMIT, Reason.BETTER_LOCAL_RESULT)
    if facts.jobs and _has_other_routing(facts.result or facts.jobs[0], run):
        return Decision(Action.SUBMIT, Reason.OTHER_ROUTING, facts.jobs[0])

    has_better_parser = entry.origin < run.origin
    if entry.state == JobState.COMPLETED and not has_better_parser:
        if entry.may_be_outdated and (renewal := _renew(entry, run, facts)) is not None:
            return renewal
        if entry.has_gaps and any(job.job_id == entry.job_id for job in facts.jobs):
            return _fill_gaps(entry, run, facts)
        if facts.is_written:
            # Also if the server has lost the job: a new one would pay for every page again.
            return Decision(Action.KEEP, Reason.HAS_RESULT)

    if not facts.jobs:
        return _replace_lost_job(entry, run, facts)

    latest = facts.jobs[0]
    if has_better_parser and not is_redo(latest, entry):
        return Decision(Action.SUBMIT, Reason.BETTER_PARSER, None if latest.has_ended else latest)
    if _is_unprotected(latest, run) and (latest.state in WAITING or _is_retryable(latest, run)):
        return Decision(Action.SUBMIT, Reason.UNPROTECTED_JOB, None if latest.has_ended else latest)
    if run.split and not latest.split and _is_stopped_by_budget(latest):
        return Decision(Action.SUBMIT, Reason.NEEDS_SPLIT, latest)
    if _is_retryable(latest, run) and _is_needlessly_paid(latest, entry, run):
        return Decision(Action.SUBMIT, Reason.RETRY_NOT_FREE)
    if _is_retryable(latest, run):
        return Decision(Action.RETRY, Reason.FAILED, latest)
    if latest.is_completed and latest.warnings and not entry.is_unfinished:
        return _fill_gaps(entry, run, facts)
    return Decision(Action.COLLECT, Reason.HAS_JOB, latest)


def decide_for_earlier_job(job: Job, entry: Entry, run: Run, facts: Facts) -> Decision:
    """Choose what to do when a submission's idempotency key brings back a job that the record does not have."""
    if job.is_routed and _has_other_routing(job, run):
        return Decision(Action.REFUSE, Reason.OTHER_ROUTING)  # With ``--document-id``, no key gives another job.
    if _is_retryable(job, run):
        return Decision(Action.RETRY, Reason.FAILED, job)
    if job.is_outdated:
        return Decision(Action.RETRY, Reason.OUTDATED, job)
    if job.is_completed and job.warnings:
        return _fill_gaps(entry, run, facts)
    return Decision(Action.COLLECT, Reason.HAS_JOB, job)


def is_up_to_date(entry: Entry, origin: Origin) -> bool:
    """Whether the entry's result, once it is written, needs no request: `decide` would keep it in any case."""
    is_whole = entry.state == JobState.COMPLETED and not entry.has_gaps
    return is_whole and not entry.may_be_outdated and entry.origin >= origin


def needs_another_key(job: Job, run: Run) -> bool:
    """Whether to pass over the job that a submission returned, because a new one is better.

    A retry would keep that job's routing, and its mode, which need not be the free one of this run.
    """
    if job.is_routed and _has_other_routing(job, run) and not run.has_document_id:
        return True
    return (run.can_resubmit_for_free and job.is_outdated) or _can_verify(job.warnings, run)


def is_redo(job: Job, entry: Entry) -> bool:
    """Whether ``jobs redo`` created this job, to replace the entry's fallback result."""
    return entry.origin == Origin.LOCAL_PARSER and job.job_id != entry.job_id and job.mode == Mode.REAL


def _replace_lost_job(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Decide for an input whose job this server does not have."""
    is_paid = entry.origin > Origin.SIMULATOR and not entry.has_failed
    has_better_parser = entry.origin < run.origin
    if is_paid and facts.is_on_other_server:
        return Decision(Action.REFUSE, Reason.OTHER_SERVER)
    return Decision(Action.SUBMIT, Reason.BETTER_PARSER if has_better_parser else Reason.LOST)


def _renew(entry: Entry, run: Run, facts: Facts) -> Decision | None:
    """Decide for a result that may have pages from an earlier local parser. None leaves it to the other rules."""
    renewal = _choose_renewal(entry, run, facts)
    if renewal is not None and facts.is_edited and facts.is_written and _is_only_renewal(renewal, entry, facts):
        return Decision(Action.KEEP, Reason.RENEWAL_WOULD_LOSE_EDIT)
    return renewal


def _is_only_renewal(renewal: Decision, entry: Entry, facts: Facts) -> bool:
    """Whether a newer local parser is the only reason to replace the written result."""
    if renewal.reason in {Reason.BETTER_LOCAL_RESULT, Reason.OUTDATED, Reason.RENEWAL_NOT_FREE}:
        return True
    # The document may have a retry already, which also adds any missing pages.
    written = next((job for job in facts.jobs if job.job_id == entry.job_id), None)
    if written is None or written.truncated or written.has_failed_pages:
        return False
    return written.is_outdated


def _choose_renewal(entry: Entry, run: Run, facts: Facts) -> Decision | None:
    result = facts.result
    is_local = run.origin == entry.origin == Origin.LOCAL_PARSER
    if is_local and (result is None or (result.is_outdated and result.is_all_local)):
        return Decision(Action.SUBMIT, Reason.BETTER_LOCAL_RESULT)
    if result is None:
        return None
    if result.job_id != entry.job_id:
        return _fill_gaps(entry, run, facts)  # A retry has renewed it already.
    if not result.is_outdated:
        # Only the record is outdated, and writing the result corrects it.
        is_whole = facts.is_written and not entry.has_gaps
        return Decision(Action.KEEP, Reason.HAS_RESULT, result=result) if is_whole else None
    if _wants_missing_pages(result, run):
        return None  # The retry for those pages renews the others too.
    latest = facts.jobs[0]
    if not latest.has_ended:
        return Decision(Action.COLLECT, Reason.HAS_JOB, latest, result)
    may_pay = run.retry_all and not _is_needlessly_paid(latest, entry, run)
    if (may_pay or facts.is_renewal_free) and not _is_unprotected(latest, run):
        return Decision(Action.RETRY, Reason.OUTDATED, latest, result)
    if facts.is_written:
        return Decision(Action.KEEP, Reason.RENEWAL_NOT_FREE)
    return None


def _fill_gaps(entry: Entry, run: Run, facts: Facts) -> Decision:
    """Take the document's best result, and find or create the retry that pays for only the pages that it lacks."""
    latest = facts.jobs[0]
    result = facts.result
    assert result is not None
    if not latest.has_ended:
        return Decision(Action.COLLECT, Reason.HAS_JOB, latest, result)
    if _wants_missing_pages(result, run):
        return Decision(Action.RETRY, Reason.MISSING_PAGES, latest, result)
    if result.job_id == entry.job_id and facts.is_written:
        return Decision(Action.KEEP, Reason.HAS_RESULT, result=result)
    return Decision(Action.COLLECT, Reason.HAS_JOB, result)


def _wants_missing_pages(job: Job, run: Run) -> bool:
    is_truncated = job.truncated and bool(job.remaining_pages)
    is_wanted = is_truncated or (run.retry_all and job.has_failed_pages)
    return is_wanted and run.origin != Origin.LOCAL_PARSER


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


def _is_unprotected(job: Job, run: Run) -> bool:
    return run.is_local_only and not job.is_local_only


def _is_stopped_by_budget(job: Job) -> bool:
    """Cancelled counts too, because a run cancels the deferred job that it replaces before it submits the new one."""
    return job.state in {JobState.DEFERRED, JobState.REJECTED, JobState.CANCELLED} and not job.parsed_pages


def _is_needlessly_paid(job: Job, entry: Entry, run: Run) -> bool:
    """Whether the job or its retry would go to the provider, although this run parses locally."""
    is_for_provider = entry.origin > Origin.LOCAL_PARSER or job.mode == Mode.REAL
    return is_for_provider and not job.is_local_only and run.origin == Origin.LOCAL_PARSER


def _is_retryable(job: Job, run: Run) -> bool:
    has_failed = job.has_ended and not job.is_completed
    return has_failed and (run.retry_all or job.reason not in PERMANENT_REASONS)
