"""When ``parse`` pays for an input, and when it does not."""

from dataclasses import replace

import pytest

from domain.job.documents import UNVERIFIED_WARNING
from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.states import JobState, Provenance
from domain.settings import Mode
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.decision import decide, decide_for_earlier_job, is_up_to_date, needs_another_key
from parsegate.cli.parse.decisions.facts import Facts, Run
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job

LIVE = Run(Origin.PROVIDER, local_version=LOCAL_VERSION, is_local_only=False, server_mode=Mode.REAL)
SIMULATED = replace(LIVE, origin=Origin.SIMULATOR, local_version=FIRST_LOCAL_VERSION)
LOCAL = replace(LIVE, origin=Origin.LOCAL_PARSER, verifies_pages=True)
RETRY_ALL = replace(LIVE, retry_all=True)
LOCAL_ONLY = replace(RETRY_ALL, origin=Origin.LOCAL_PARSER, is_local_only=True)
SPLIT = replace(LIVE, split=True)
ENCODED = replace(LIVE, encoding="cp850")

PAID = Job(job_id="first", document_id="document", state=JobState.COMPLETED, provenance=Provenance.REAL, parsed_pages=4)
RUNNING = Job(job_id="first", document_id="document", state=JobState.PARSING)
DEFERRED = replace(RUNNING, state=JobState.DEFERRED)
CANCELLED = replace(RUNNING, state=JobState.CANCELLED)
BROKEN = replace(RUNNING, state=JobState.FAILED, reason="PDF_IS_BROKEN")
UNSUPPORTED = replace(BROKEN, reason="UNSUPPORTED_FILE_TYPE")
CRASHED = replace(BROKEN, reason="WORKER_CRASH")
TRUNCATED = replace(PAID, truncated=True, remaining_pages="5-8", warnings=("Truncated.",))
WITH_FAILED_PAGE = replace(PAID, failed_pages=[2], warnings=("Page 2 failed.",))
FALLBACK = replace(PAID, provenance=Provenance.STAND_IN)
UNVERIFIED = replace(FALLBACK, warnings=(UNVERIFIED_WARNING,))
KEYLESS_WITH_FAILED_PAGE = replace(WITH_FAILED_PAGE, provenance=Provenance.STAND_IN)
LOCAL_WITH_FAILED_PAGE = replace(KEYLESS_WITH_FAILED_PAGE, mode=Mode.LOCAL)
OLD_FALLBACK = replace(FALLBACK, is_outdated=True)
OLD_ROUTED = replace(PAID, provenance=Provenance.MIXED, local_pages=2, is_outdated=True)
OLD_TRUNCATED = replace(TRUNCATED, local_pages=2, is_outdated=True)
ROUTED = replace(PAID, provenance=Provenance.MIXED, local_pages=2, routing="auto")
PROTECTED = replace(CANCELLED, tags=["local-only"])
RUNNING_RETRY = replace(RUNNING, job_id="second")
FINISHED_RETRY = replace(PAID, job_id="second")
OLD_RETRY = replace(OLD_ROUTED, job_id="second")
REDO = replace(FINISHED_RETRY, mode=Mode.REAL)
NEW = Entry("a", "/in/a.pdf", "a.pdf")


def recorded(job, **changes):
    """The entry of a run that last saw the job like this."""
    entry = replace(
        NEW,
        job_id=job.job_id,
        state=job.state,
        warnings=list(job.warnings),
        local_version=FIRST_LOCAL_VERSION if job.is_outdated else LOCAL_VERSION,
        origin=Origin.LOCAL_PARSER if job.provenance == Provenance.STAND_IN else Origin.PROVIDER,
    )
    return replace(entry, **changes)


def written(*jobs, **more):
    return Facts(jobs, is_written=True, **more)


def unwritten(*jobs, **more):
    return Facts(jobs, **more)


def submit(reason, replaces=None):
    return Decision(Action.SUBMIT, reason, replaces)


def retry(reason, job, result=None):
    return Decision(Action.RETRY, reason, job, result)


def collect(job, result=None):
    return Decision(Action.COLLECT, Reason.HAS_JOB, job, result)


def keep(result=None):
    return Decision(Action.KEEP, Reason.HAS_RESULT, result=result)


REFUSE = Decision(Action.REFUSE, Reason.OTHER_SERVER)
COPY = Decision(Action.COPY, Reason.HAS_COPY)
ELSEWHERE = unwritten(is_on_other_server=True)
HAS_COPY = unwritten(has_copy=True)
HAS_PAID_FILES = unwritten(has_paid_files=True)
WOULD_LOSE = Decision(Action.REFUSE, Reason.WOULD_LOSE_PAID_RESULT)

CASES = {
    "new input": (NEW, LIVE, unwritten(), submit(Reason.NO_JOB)),
    "some pages of a whole paid result": (
        NEW,
        LIVE,
        unwritten(would_lose_pages=True),
        Decision(Action.REFUSE, Reason.WOULD_LOSE_PAID_PAGES),
    ),
    "written result": (recorded(PAID), LIVE, written(PAID), keep()),
    "deleted output": (recorded(PAID), LIVE, unwritten(PAID), collect(PAID)),
    "running job": (recorded(RUNNING), LIVE, unwritten(RUNNING), collect(RUNNING)),
    # The server no longer has the job.
    "lost, but written": (recorded(PAID), RETRY_ALL, written(), keep()),
    "lost and truncated, but written": (recorded(TRUNCATED), RETRY_ALL, written(), keep()),
    "lost and outdated, but written": (recorded(OLD_ROUTED), RETRY_ALL, written(), keep()),
    "lost and not written": (recorded(PAID), LIVE, unwritten(), submit(Reason.LOST)),
    "lost, but written for another input": (recorded(PAID), LIVE, HAS_COPY, COPY),
    "on another server, and written for another input": (
        recorded(PAID),
        LIVE,
        replace(HAS_COPY, is_on_other_server=True),
        COPY,
    ),
    "new, but written for another input": (NEW, LIVE, HAS_COPY, COPY),
    "fallback, and paid for another input": (recorded(FALLBACK), LIVE, written(FALLBACK, has_copy=True), COPY),
    "paid result that lacks a format, now local": (recorded(PAID), LOCAL, HAS_PAID_FILES, WOULD_LOSE),
    "paid result of other options, now simulated": (NEW, SIMULATED, HAS_PAID_FILES, WOULD_LOSE),
    "paid result that lacks a format, still live": (recorded(PAID), LIVE, HAS_PAID_FILES, submit(Reason.LOST)),
    "paid result, and paid for another input": (recorded(PAID), LIVE, written(PAID, has_copy=True), keep()),
    "paid job to fetch, and paid for another input": (
        recorded(PAID),
        LIVE,
        unwritten(PAID, has_copy=True),
        collect(PAID),
    ),
    "simulated job to fetch, and paid for another input": (
        recorded(RUNNING, origin=Origin.SIMULATOR),
        SIMULATED,
        unwritten(PAID, has_copy=True),
        replace(COPY, job=PAID),
    ),
    "paid format to fetch, now local": (recorded(PAID), LOCAL, unwritten(PAID, has_paid_files=True), collect(PAID)),
    "result on another server": (recorded(PAID), LIVE, ELSEWHERE, REFUSE),
    "running on another server": (recorded(RUNNING), LIVE, ELSEWHERE, REFUSE),
    "failed on another server": (recorded(BROKEN), LIVE, ELSEWHERE, submit(Reason.LOST)),
    "free result on another server": (recorded(FALLBACK), LOCAL, ELSEWHERE, submit(Reason.LOST)),
    # Another parser is available.
    "fallback, now live": (recorded(FALLBACK), LIVE, written(FALLBACK), submit(Reason.BETTER_PARSER)),
    "lost fallback, now live": (recorded(FALLBACK), LIVE, written(), submit(Reason.BETTER_PARSER)),
    "waiting simulated job, now live": (
        recorded(DEFERRED, origin=Origin.SIMULATOR),
        LIVE,
        unwritten(DEFERRED),
        submit(Reason.BETTER_PARSER, replaces=DEFERRED),
    ),
    "fallback that was redone": (recorded(FALLBACK), LIVE, written(REDO, FALLBACK), collect(REDO)),
    "fallback that was retried locally": (
        recorded(FALLBACK),
        LIVE,
        written(replace(FALLBACK, job_id="second", mode=Mode.LOCAL), FALLBACK),
        submit(Reason.BETTER_PARSER),
    ),
    "paid result, now local": (recorded(PAID), LOCAL, written(PAID), keep()),
    "unverified": (recorded(UNVERIFIED), LOCAL, written(UNVERIFIED), submit(Reason.BETTER_LOCAL_RESULT)),
    "unverified, with a document id": (
        recorded(UNVERIFIED),
        replace(LOCAL, has_document_id=True),
        written(UNVERIFIED),
        keep(UNVERIFIED),
    ),
    # The routing has changed.
    "local pages, now unrouted": (recorded(TRUNCATED), LIVE, written(ROUTED), submit(Reason.OTHER_ROUTING, ROUTED)),
    "deferred, now routed": (
        recorded(DEFERRED),
        replace(LIVE, is_routed=True),
        unwritten(DEFERRED),
        submit(Reason.OTHER_ROUTING, DEFERRED),
    ),
    "routed result, now local": (recorded(ROUTED), LOCAL, written(ROUTED), keep()),
    "running, now routed": (recorded(RUNNING), replace(LIVE, is_routed=True), unwritten(RUNNING), collect(RUNNING)),
    # There is no result.
    "cancelled": (recorded(CANCELLED), LIVE, unwritten(CANCELLED), retry(Reason.FAILED, CANCELLED)),
    "cancelled, now with a mode on a local server": (
        recorded(CANCELLED),
        replace(LIVE, server_mode=Mode.LOCAL),
        unwritten(CANCELLED),
        Decision(Action.SUBMIT, Reason.OTHER_PARSER),
    ),
    "cancelled, and retried since": (
        recorded(CANCELLED),
        LIVE,
        unwritten(FINISHED_RETRY, CANCELLED),
        collect(FINISHED_RETRY),
    ),
    "broken": (recorded(BROKEN), LIVE, unwritten(BROKEN), collect(BROKEN)),
    "failed with an unlisted code": (recorded(CRASHED), LIVE, unwritten(CRASHED), collect(CRASHED)),
    "broken, on request": (recorded(BROKEN), RETRY_ALL, unwritten(BROKEN), retry(Reason.FAILED, BROKEN)),
    "refused encoded text, now with the mode real": (
        recorded(BROKEN),
        replace(RETRY_ALL, has_mode_real=True),
        replace(unwritten(BROKEN), has_encoded_text=True),
        submit(Reason.OTHER_PARSER),
    ),
    "refused for its type, now encoded text": (
        recorded(UNSUPPORTED),
        LIVE,
        replace(unwritten(UNSUPPORTED), has_encoded_text=True),
        submit(Reason.OTHER_PARSER),
    ),
    "refused for its type, now encoded text with the mode real": (
        recorded(UNSUPPORTED),
        replace(LIVE, has_mode_real=True),
        replace(unwritten(UNSUPPORTED), has_encoded_text=True),
        collect(UNSUPPORTED),
    ),
    "deferred": (recorded(DEFERRED), LIVE, unwritten(DEFERRED), collect(DEFERRED)),
    "deferred, now split": (recorded(DEFERRED), SPLIT, unwritten(DEFERRED), submit(Reason.NEEDS_SPLIT, DEFERRED)),
    "paid result to fetch, now split": (recorded(PAID), SPLIT, unwritten(PAID), collect(PAID)),
    "running, now split": (recorded(RUNNING), SPLIT, unwritten(RUNNING), collect(RUNNING)),
    "deferred, now an encoding": (
        recorded(DEFERRED),
        ENCODED,
        unwritten(DEFERRED),
        submit(Reason.OTHER_ENCODING, DEFERRED),
    ),
    "running, now an encoding": (recorded(RUNNING), ENCODED, unwritten(RUNNING), collect(RUNNING)),
    "broken, now an encoding": (recorded(BROKEN), ENCODED, unwritten(BROKEN), collect(BROKEN)),
    "paid and lost, now an encoding": (recorded(PAID), ENCODED, written(), keep()),
    # The result lacks pages.
    "truncated": (recorded(TRUNCATED), LIVE, written(TRUNCATED), retry(Reason.MISSING_PAGES, TRUNCATED, TRUNCATED)),
    "cancelled, and truncated in a retry since": (
        recorded(replace(CANCELLED, job_id="earlier")),
        LIVE,
        unwritten(TRUNCATED),
        retry(Reason.MISSING_PAGES, TRUNCATED, TRUNCATED),
    ),
    "truncated since the last run": (recorded(RUNNING), LIVE, unwritten(TRUNCATED), collect(TRUNCATED)),
    "truncated, now local": (recorded(TRUNCATED), LOCAL, written(TRUNCATED), keep(TRUNCATED)),
    "truncated, rest running": (
        recorded(TRUNCATED),
        LIVE,
        written(RUNNING_RETRY, TRUNCATED),
        collect(RUNNING_RETRY, TRUNCATED),
    ),
    "truncated, rest paid": (recorded(TRUNCATED), LIVE, written(FINISHED_RETRY, TRUNCATED), collect(FINISHED_RETRY)),
    "failed page": (recorded(WITH_FAILED_PAGE), LIVE, written(WITH_FAILED_PAGE), keep(WITH_FAILED_PAGE)),
    "failed page, on request": (
        recorded(WITH_FAILED_PAGE),
        RETRY_ALL,
        written(WITH_FAILED_PAGE),
        retry(Reason.MISSING_PAGES, WITH_FAILED_PAGE, WITH_FAILED_PAGE),
    ),
    "local run, cancelled paid job": (recorded(CANCELLED), LOCAL, unwritten(CANCELLED), submit(Reason.RETRY_NOT_FREE)),
    "local run, unsent paid job": (recorded(DEFERRED), LOCAL, unwritten(DEFERRED), submit(Reason.RETRY_NOT_FREE)),
    "local run, sent paid job": (recorded(RUNNING), LOCAL, unwritten(RUNNING), collect(RUNNING)),
    "local run, unsent retry for missing pages": (
        recorded(TRUNCATED),
        LOCAL,
        written(replace(DEFERRED, job_id="second"), TRUNCATED),
        keep(TRUNCATED),
    ),
    "local run, failed page of a local job": (
        recorded(LOCAL_WITH_FAILED_PAGE),
        replace(LOCAL, retry_all=True),
        written(LOCAL_WITH_FAILED_PAGE),
        retry(Reason.FAILED_LOCAL_PAGES, LOCAL_WITH_FAILED_PAGE, LOCAL_WITH_FAILED_PAGE),
    ),
    "local run, failed page of a keyless job": (
        recorded(KEYLESS_WITH_FAILED_PAGE),
        replace(LOCAL, retry_all=True),
        written(KEYLESS_WITH_FAILED_PAGE),
        Decision(Action.RETRY, Reason.FAILED_LOCAL_PAGES, KEYLESS_WITH_FAILED_PAGE, KEYLESS_WITH_FAILED_PAGE),
    ),
    "local run, failed keyless job": (
        recorded(BROKEN, origin=Origin.LOCAL_PARSER),
        replace(LOCAL, retry_all=True),
        unwritten(BROKEN),
        retry(Reason.FAILED, BROKEN),
    ),
    "local run, failed keyless job on a server that now has a key": (
        recorded(BROKEN, origin=Origin.LOCAL_PARSER),
        replace(LOCAL, retry_all=True, server_mode=Mode.REAL),
        unwritten(BROKEN),
        Decision(Action.RETRY, Reason.FAILED, BROKEN),
    ),
    "local run, renewal that may be billed": (
        recorded(OLD_ROUTED),
        replace(LOCAL, retry_all=True),
        written(OLD_ROUTED),
        Decision(Action.KEEP, Reason.RENEWAL_COULD_UPLOAD),
    ),
    # The input must not be uploaded.
    "local-only fallback": (recorded(FALLBACK), LOCAL_ONLY, written(FALLBACK), keep()),
    "local-only, truncated": (recorded(TRUNCATED), LOCAL_ONLY, written(TRUNCATED), keep(TRUNCATED)),
    "local-only, job has the tag": (
        recorded(PROTECTED),
        LOCAL_ONLY,
        unwritten(PROTECTED),
        retry(Reason.FAILED, PROTECTED),
    ),
    "local-only, job lacks the tag": (
        recorded(CANCELLED),
        LOCAL_ONLY,
        unwritten(CANCELLED),
        submit(Reason.RETRY_NOT_FREE),
    ),
    "local-only, waiting job lacks the tag": (
        recorded(DEFERRED),
        LOCAL_ONLY,
        unwritten(DEFERRED),
        submit(Reason.UNPROTECTED_JOB, replaces=DEFERRED),
    ),
    "local-only, already at the provider": (recorded(RUNNING), LOCAL_ONLY, unwritten(RUNNING), collect(RUNNING)),
    "local-only, outdated job lacks the tag": (
        recorded(OLD_ROUTED),
        LOCAL_ONLY,
        written(OLD_ROUTED),
        Decision(Action.KEEP, Reason.RENEWAL_COULD_UPLOAD),
    ),
    # An earlier local parser made some pages.
    "outdated fallback": (recorded(OLD_FALLBACK), LOCAL, written(OLD_FALLBACK), submit(Reason.BETTER_LOCAL_RESULT)),
    "outdated, free to renew": (
        recorded(OLD_ROUTED),
        LIVE,
        written(OLD_ROUTED, is_renewal_free=True),
        retry(Reason.OUTDATED, OLD_ROUTED, OLD_ROUTED),
    ),
    "outdated, not free to renew": (
        recorded(OLD_ROUTED),
        LIVE,
        written(OLD_ROUTED),
        Decision(Action.KEEP, Reason.RENEWAL_NOT_FREE),
    ),
    "outdated, but edited": (
        recorded(OLD_ROUTED),
        RETRY_ALL,
        replace(written(OLD_ROUTED), is_edited=True),
        Decision(Action.KEEP, Reason.RENEWAL_WOULD_LOSE_EDIT),
    ),
    "outdated, on request": (
        recorded(OLD_ROUTED),
        RETRY_ALL,
        written(OLD_ROUTED),
        retry(Reason.OUTDATED, OLD_ROUTED, OLD_ROUTED),
    ),
    "outdated, renewal running": (
        recorded(OLD_ROUTED),
        RETRY_ALL,
        written(RUNNING_RETRY, OLD_ROUTED),
        collect(RUNNING_RETRY, OLD_ROUTED),
    ),
    "outdated and not written": (recorded(OLD_ROUTED), LIVE, unwritten(OLD_ROUTED), collect(OLD_ROUTED)),
    "outdated, renewed since": (
        recorded(OLD_ROUTED),
        LIVE,
        written(FINISHED_RETRY, OLD_ROUTED),
        collect(FINISHED_RETRY),
    ),
    "outdated, and so is its renewal": (
        recorded(OLD_ROUTED),
        LIVE,
        written(OLD_RETRY, OLD_ROUTED, is_renewal_free=True),
        retry(Reason.OUTDATED, OLD_RETRY, OLD_RETRY),
    ),
    "outdated, and its renewal is not free to renew": (
        recorded(OLD_ROUTED),
        LIVE,
        written(OLD_RETRY, OLD_ROUTED),
        collect(OLD_RETRY),
    ),
    "outdated and truncated": (
        recorded(OLD_TRUNCATED),
        LIVE,
        written(OLD_TRUNCATED),
        retry(Reason.MISSING_PAGES, OLD_TRUNCATED, OLD_TRUNCATED),
    ),
    "outdated, truncated and edited, rest paid": (
        recorded(OLD_TRUNCATED),
        LIVE,
        written(FINISHED_RETRY, OLD_TRUNCATED, is_edited=True),
        collect(FINISHED_RETRY),
    ),
    "local-only, free renewal lacks the tag": (
        recorded(OLD_ROUTED),
        LOCAL_ONLY,
        written(OLD_ROUTED, is_renewal_free=True),
        Decision(Action.KEEP, Reason.RENEWAL_COULD_UPLOAD),
    ),
    "earlier fallback that the server has lost": (
        recorded(OLD_FALLBACK),
        LOCAL,
        written(),
        submit(Reason.BETTER_LOCAL_RESULT),
    ),
    "earlier fallback that is current": (
        recorded(OLD_FALLBACK),
        LOCAL,
        written(FALLBACK, is_edited=True),
        keep(FALLBACK),
    ),
    "record without a version, not written": (
        recorded(PAID, local_version=FIRST_LOCAL_VERSION),
        LIVE,
        unwritten(PAID),
        collect(PAID),
    ),
    "record without a version": (recorded(PAID, local_version=FIRST_LOCAL_VERSION), LIVE, written(PAID), keep(PAID)),
}


@pytest.mark.parametrize(("entry", "run", "facts", "expected"), CASES.values(), ids=CASES)
def test_the_decision_for_a_recorded_input(entry, run, facts, expected):
    assert decide(entry, run, facts) == expected


def test_the_table_has_every_reason():
    assert {expected.reason for *_, expected in CASES.values()} == set(Reason)


def test_only_inputs_that_would_be_kept_skip_the_decision():
    skipped = [name for name, (entry, run, *_) in CASES.items() if is_up_to_date(entry, run.origin, run.local_version)]
    assert "written result" in skipped
    for name in skipped:
        entry, run, facts, _ = CASES[name]
        assert decide(entry, run, replace(facts, is_written=True)) == keep(), name


@pytest.mark.parametrize(
    ("job", "expected"),
    [
        (PAID, collect(PAID)),
        (RUNNING, collect(RUNNING)),
        (BROKEN, collect(BROKEN)),
        (CANCELLED, retry(Reason.FAILED, CANCELLED)),
        (OLD_ROUTED, retry(Reason.OUTDATED, OLD_ROUTED)),
        (TRUNCATED, retry(Reason.MISSING_PAGES, TRUNCATED, TRUNCATED)),
    ],
)
def test_the_decision_for_a_job_that_its_key_brought_back(job, expected):
    assert decide_for_earlier_job(job, NEW, LIVE, unwritten(job)) == expected


@pytest.mark.parametrize(
    ("renewal", "expected"),
    [
        (FINISHED_RETRY, collect(FINISHED_RETRY)),
        (RUNNING_RETRY, collect(RUNNING_RETRY)),
        (OLD_RETRY, retry(Reason.OUTDATED, OLD_RETRY)),
    ],
)
def test_an_outdated_job_that_its_key_brought_back_is_judged_by_its_renewal(renewal, expected):
    assert decide_for_earlier_job(OLD_ROUTED, NEW, LIVE, unwritten(renewal, OLD_ROUTED)) == expected


@pytest.mark.parametrize(("has_document_id", "action"), [(False, Action.SUBMIT), (True, Action.REFUSE)])
def test_a_local_run_does_not_retry_a_paid_job_that_its_key_brought_back(has_document_id, action):
    run = replace(LOCAL, server_mode=Mode.REAL, has_document_id=has_document_id)
    redo = replace(CANCELLED, mode=Mode.REAL)
    assert decide_for_earlier_job(redo, NEW, run, unwritten(redo)) == Decision(action, Reason.RETRY_NOT_FREE)


def test_a_routed_job_that_its_key_brought_back_serves_only_a_routed_run():
    routed = replace(LIVE, is_routed=True)
    assert not needs_another_key(ROUTED, routed)
    assert decide_for_earlier_job(ROUTED, NEW, routed, unwritten(ROUTED)) == collect(ROUTED)
    assert needs_another_key(ROUTED, LIVE)
    assert decide_for_earlier_job(ROUTED, NEW, LIVE, unwritten(ROUTED)).action is Action.REFUSE


@pytest.mark.parametrize("job", [OLD_FALLBACK, UNVERIFIED])
def test_a_weak_local_result_is_passed_over_only_if_a_new_one_is_free(job):
    assert needs_another_key(job, LOCAL)
    assert not needs_another_key(job, LIVE)
    assert not needs_another_key(replace(job, warnings=(), is_outdated=False), LOCAL)
