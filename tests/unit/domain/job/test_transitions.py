"""The lifecycle's rules as a table: every event in every situation that a job can be in."""

from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from uuid import UUID

import pytest

from domain.errors import RequestRejected
from domain.job import events as e
from domain.job.change import Change
from domain.job.offers import Offer
from domain.job.polling import was_sent, was_stored
from domain.job.states import (
    ATTEMPT_FINAL,
    ATTEMPT_TRANSITIONS,
    FINAL,
    JOB_TRANSITIONS,
    AttemptState,
    JobState,
    Provenance,
)
from domain.job.transitions import decide
from domain.money.settlement import DriftKind
from domain.wire.events import EventType

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
LATER = NOW + timedelta(minutes=5)
A, NEW, OTHER = UUID(int=1), UUID(int=2), UUID(int=3)
ERROR = RequestRejected("No.", reason="no")
PRICING = e.Pricing(pages=3, pages_guessed=False, page_count=None, estimate=3000, work_key="key")
RESERVATION = e.Reservation(3, 3000, 1000)
COST = e.Cost(2000, "billed")
CREATED = e.Created(attempt_id=A, provider_job_id="pjb-1", project_id="project", is_finished=False, poll_at=LATER)
S = AttemptState


def snapshot(state, attempt_state=None, *, queue_rank=None, raw_sha256=None, **columns):
    job = SimpleNamespace(
        state=JobState(state),
        queue_rank=queue_rank,
        tier="fast",
        pages=3,
        replaced_by=None,
        page_count=None,
        options={},
        tags=[],
        leader_job_id=None,
        done_pages="",
        retired_key=None,
        offer=None,
        archive_bytes=None,
        version=1,
        cost=0,
        parsed_path=None,
        pages_guessed=False,
        paid_pages=0,
        erased_at=None,
        document=SimpleNamespace(raw_sha256=raw_sha256, file_version=None),
    )
    attempt = {
        "attempt_id": A,
        "number": 1,
        "state": attempt_state and AttemptState(attempt_state),
        "provenance": Provenance.REAL,
        "estimate": 3000,
        "tries": 0,
        "submitted_at": None if attempt_state == "open" else NOW,
        "provider_job_id": "pjb-1" if attempt_state in {"sent", "completed", "failed"} else None,
        **dict.fromkeys(
            ("billed", "settled_at", "hinted_job_id", "base_url", "file_id", "project_id", "provider_date")
        ),
        **dict.fromkeys(("assumed", "borrowed"), False),
        "target_pages": "1-3",
    }
    attempts = [] if attempt_state is None else [SimpleNamespace(**attempt | columns)]
    return SimpleNamespace(job=job, attempts=attempts, recent=attempts)


SITUATIONS = {
    "new": snapshot("received"),
    "queued": snapshot("received", queue_rank=1, raw_sha256="sha"),
    "deferred": snapshot("deferred", queue_rank=1, raw_sha256="sha"),
    "reserved": snapshot("reserved", "open"),
    "submitting": snapshot("submitting", "submitting"),
    "in_doubt": snapshot("in_doubt", "in_doubt"),
    "parsing": snapshot("parsing", "sent"),
    "copying": snapshot("ingesting", "open", provenance=Provenance.CACHED, estimate=0),
    "between": snapshot("parsing", "failed"),
    "between_ranges": snapshot("ingesting", "completed", billed=3000, settled_at=NOW),
    "unsettled": snapshot("completed", "completed"),
    "assumed": snapshot("completed", "completed", billed=3000, settled_at=NOW, assumed=True),
    "settled": snapshot("completed", "completed", billed=3000, settled_at=NOW),
    "cancelled_unsent": snapshot("cancelled", "never_made", billed=0, settled_at=NOW, submitted_at=None),
    "cancelled_submitting": snapshot("cancelled", "submitting"),
    "cancelled_in_doubt": snapshot("cancelled", "in_doubt"),
    "cancelled_sent": snapshot("cancelled", "sent"),
}
BETWEEN = ("between", "between_ranges")
WITH_ATTEMPT = [name for name, situation in SITUATIONS.items() if situation.attempts]
UNFINISHED = [name for name, situation in SITUATIONS.items() if situation.job.state not in FINAL]


def stopped(state):
    return {
        **dict.fromkeys(("new", "queued", "deferred", "submitting", "in_doubt", "parsing", "between"), state),
        "between_ranges": state,
        "reserved": f"{state} :never_made $release",
        "copying": f"{state} :never_made",
    }


# For each event, the situations that it applies to, and what happens in them: the states that the job goes through,
# those of its attempts (:), and the ledger postings ($). In all other situations the event must be stale.
TABLE = [
    (e.FileStored(sha256="sha", size=1), {"new": ""}),
    (e.SourceFailed(error=ERROR), {"new": "failed"}),
    (e.PagesKept(job_columns={}), {"new": ""}),
    (e.RoutingSkipped(reason="not_pdf", note="note"), {"new": ""}),
    (e.PagesLost(), {"new": ""}),
    (e.OfferCorrected(offer=Offer(), parsed_path=None, archive_bytes=None), dict.fromkeys(SITUATIONS, "")),
    (e.OfferCorrected(offer=Offer(), parsed_path="replaced", archive_bytes=None), {}),
    (e.FilesRestored(job_columns={}), dict.fromkeys(SITUATIONS, "")),
    (e.WorkKeyUpgraded(work_key="key", offer=Offer(), version=1), dict.fromkeys(SITUATIONS, "")),
    (e.WorkKeyUpgraded(work_key="key", offer=Offer(), version=0), {}),
    (e.SharingEnded(), dict.fromkeys(SITUATIONS, "")),
    (e.Priced(pricing=PRICING), {"new": ""}),
    (e.PricingFailed(error=ERROR), {"new": "failed"}),
    (e.PricingFailed(error=ERROR, pricing=PRICING), {"new": "rejected"}),
    (
        e.Admitted(provenance=Provenance.REAL, reservation=RESERVATION, pricing=PRICING),
        {"new": "reserved :open $reserve"},
    ),
    (
        e.Admitted(provenance=Provenance.REAL, reservation=RESERVATION),
        dict.fromkeys(("queued", "deferred"), "reserved :open $reserve"),
    ),
    (
        e.Admitted(provenance=Provenance.STAND_IN, reservation=e.Reservation(3)),
        dict.fromkeys(("queued", "deferred"), "reserved :open"),
    ),
    (
        e.Deferred(message="Wait.", until=LATER, waits_for="global/day"),
        {"new": "deferred", "queued": "deferred", "deferred": "", **dict.fromkeys(BETWEEN, "deferred")},
    ),
    (
        e.Deferred(message="Wait.", until=LATER, waits_for="global/day", attempt_id=A),
        {"reserved": "deferred :never_made $release"},
    ),
    (e.Rejected(error=ERROR), {"new": "rejected", "queued": "rejected"}),
    (e.Rejected(error=ERROR, attempt_id=A), {"reserved": "rejected :never_made $release"}),
    (e.DuplicateFound(leader_id=OTHER, message="Wait.", due_at=LATER), {"new": "", "queued": "", "deferred": ""}),
    (
        e.DuplicateFound(leader_id=OTHER, message="Wait.", due_at=LATER, attempt_id=A),
        {"reserved": "deferred :never_made $release"},
    ),
    (e.MarkedLocalOnly(), dict.fromkeys(SITUATIONS, "")),
    (e.UploadStarted(attempt_id=A, base_url="url", due_at=LATER), {"reserved": ""}),
    (
        e.Uploaded(attempt_id=A, base_url="url", file_id="file", project_id="project", provider_date=NOW),
        {"reserved": "", "copying": "", "cancelled_unsent": ""},
    ),
    (e.Unsendable(attempt_id=A, error=ERROR), {"reserved": "failed :never_made $release"}),
    (e.ReservationMissing(attempt_id=A), {"reserved": "deferred :never_made $release"}),
    (
        e.Submitting(attempt_id=A, base_url="url", file_id="file", key_id="key", due_at=LATER),
        {"reserved": "submitting :submitting"},
    ),
    (
        e.Submitting(attempt_id=A, base_url="url", file_id="file", key_id="key", due_at=LATER, renewal=RESERVATION),
        {"reserved": "submitting :submitting $renew"},
    ),
    (
        CREATED,
        {
            **dict.fromkeys(("submitting", "in_doubt"), "parsing :sent"),
            **dict.fromkeys(("cancelled_submitting", "cancelled_in_doubt"), ":sent"),
        },
    ),
    (e.OriginCorrected(attempt_id=A, borrowed=True), {"parsing": "", "cancelled_sent": ""}),
    (e.OriginCorrected(attempt_id=A, borrowed=False), {}),
    (e.ZeroCostsChecked(started_at=NOW), dict.fromkeys(SITUATIONS, "")),
    (
        e.CreateFailed(attempt_id=A, error=ERROR),
        {"submitting": "reserved :open", "cancelled_submitting": ":never_made $release"},
    ),
    (
        e.CreateRefused(attempt_id=A, error=ERROR),
        {"submitting": "failed :never_made $release", "cancelled_submitting": ":never_made $release"},
    ),
    (
        e.ResponseLost(attempt_id=A, why="lost"),
        {"submitting": "in_doubt :in_doubt", "cancelled_submitting": ":in_doubt"},
    ),
    (
        e.IngestStarted(attempt_id=A, provenance=Provenance.STAND_IN, initiator="who", why="why", due_at=LATER),
        {"reserved": "ingesting $release"},
    ),
    (
        e.PlanChanged(why="why", attempt_id=A),
        {"copying": "deferred :never_made", "reserved": "deferred :never_made $release"},
    ),
    (e.PlanChanged(why="why"), {"new": "", "queued": "", "deferred": "", **dict.fromkeys(BETWEEN, "deferred")}),
    (e.Counted(pricing=PRICING), {"new": ""}),
    (e.NextRangeReserved(why="why", reservation=RESERVATION), {"between_ranges": "reserved :open $reserve"}),
    (
        e.Finished(why="why", job_columns={}, result_columns={}),
        {"new": "ingesting completed", "between_ranges": "completed"},
    ),
    (
        e.ResultStored(attempt_id=A, why="why", cost=COST, job_columns={}, result_columns={}),
        {
            "parsing": "ingesting completed :completed $settle",
            "copying": "completed :completed",
            "cancelled_sent": ":completed $settle",
        },
    ),
    (
        e.ResultStored(attempt_id=A, why="why", cost=COST, job_columns={}, result_columns={}, is_final=False),
        {"parsing": "ingesting :completed $settle", "copying": ":completed", "cancelled_sent": ":completed $settle"},
    ),
    (
        e.AttemptEnded(attempt_id=A, before=S.SENT, ended=S.FAILED, why="why", cost=COST, error=ERROR),
        {"parsing": "failed :failed $settle", "cancelled_sent": ":failed $settle"},
    ),
    (
        e.AttemptEnded(attempt_id=A, before=S.SENT, ended=S.CANCELLED, why="why", cost=None, error=ERROR),
        {"parsing": "failed :cancelled", "cancelled_sent": ":cancelled"},
    ),
    (
        e.AttemptEnded(attempt_id=A, before=S.IN_DOUBT, ended=S.NEVER_MADE, why="why", cost=None),
        dict.fromkeys(("in_doubt", "cancelled_in_doubt"), ":never_made $release"),
    ),
    (e.Retried(why="why", reservation=RESERVATION), dict.fromkeys(BETWEEN, "reserved :open $reserve")),
    (e.Retried(why="why", reservation=None), dict.fromkeys(BETWEEN, "deferred")),
    (e.Paused(why="why", estimate=1000), {"between_ranges": "deferred"}),
    (e.GaveUp(attempt_id=A, error=ERROR, initiator="who", check_at=LATER), {"parsing": "failed", "cancelled_sent": ""}),
    (e.CostReported(attempt_id=A, cost=COST), {"between": "$settle", "unsettled": "$settle"}),
    (e.CostReported(attempt_id=A, cost=e.CostPending(LATER)), {"between": "", "unsettled": ""}),
    (e.CostCorrected(attempt_id=A, billed=1000, why="why"), {"assumed": "$adjust"}),
    (
        e.Hinted(provider_job_id="pjb-2"),
        dict.fromkeys(("submitting", "in_doubt", "cancelled_submitting", "cancelled_in_doubt"), ""),
    ),
    (e.Hinted(provider_job_id="pjb\n2"), {}),
    (e.Adopted(created=CREATED, base_url="url", key_id="key"), {"reserved": "submitting parsing :submitting :sent"}),
    (
        e.Adopted(
            created=e.Created(
                attempt_id=NEW, provider_job_id="pjb-2", project_id=None, is_finished=True, poll_at=LATER
            ),
            base_url="url",
            key_id="key",
            work_key="work",
            reservation=RESERVATION,
        ),
        {
            **dict.fromkeys(
                ("new", "queued", "deferred"), "reserved submitting parsing :open :submitting :sent $reserve"
            ),
            "reserved": "submitting parsing :never_made :open :submitting :sent $release $reserve",
        },
    ),
    (
        e.SurplusFound(attempt_id=A, provider_job_id="pjb-2", base_url="url", project_id=None),
        dict.fromkeys(WITH_ATTEMPT, ":cancelled $reserve"),
    ),
    (e.Cancelled(initiator="ann"), stopped("cancelled")),
    (
        e.Cancelled(initiator="ann", only_if_unsent=True),
        {name: stopped("cancelled")[name] for name in ("new", "queued", "deferred", "reserved")},
    ),
    (e.Joined(correlation_id=OTHER), {name: SITUATIONS[name].job.state for name in UNFINISHED}),
    (e.Failed(error=ERROR, initiator="who"), stopped("failed")),
    (e.Crashed(kind="KeyError"), {name: SITUATIONS[name].job.state for name in UNFINISHED}),
]
each_event = pytest.mark.parametrize(("event", "expected"), TABLE, ids=[type(event).__name__ for event, _ in TABLE])


def summary(change):
    job = [entry.after for entry in change.history if entry.attempt_id is None]
    attempts = [f":{entry.after}" for entry in change.history if entry.attempt_id is not None]
    return " ".join([*job, *attempts, *(f"${posting.kind}" for posting in change.postings)])


def changes(event):
    decided = {name: decide(situation, event, NOW) for name, situation in SITUATIONS.items()}
    return {name: change for name, change in decided.items() if change is not None}


def test_the_table_covers_every_event():
    defined = {event for event in e.Event.__subclasses__() if event.__module__ == e.__name__}
    assert {type(event) for event, _ in TABLE} == defined


@each_event
def test_an_event_changes_what_the_table_says_and_is_stale_elsewhere(event, expected):
    assert {name: summary(change) for name, change in changes(event).items()} == expected


@each_event
def test_every_change_keeps_the_job_scheduled_and_publishes_its_end(event, expected):
    for change in changes(event).values():
        if "state" in change.job:
            assert (change.job["due_at"] is None) == (change.state in FINAL)
        if change.job.get("state") in FINAL:
            assert change.publishes is (EventType.PARSED if change.state == "completed" else EventType.FAILED)


@each_event
def test_an_attempt_that_outlives_its_job_or_ends_is_settled_or_due(event, expected):
    for change in changes(event).values():
        for attempt_id, columns in change.attempts.items():
            if columns.get("state") in ATTEMPT_FINAL:
                assert columns.get("settled_at") or columns.get("due_at"), attempt_id
        if change.job.get("state") in FINAL and change.active is not None:
            columns = change.attempts[change.active.attempt_id]
            assert columns.get("settled_at") or columns.get("due_at")


@pytest.mark.parametrize("event", [event for event, _ in TABLE if getattr(event, "attempt_id", None)], ids=type)
def test_an_event_about_an_earlier_attempt_leaves_the_job_and_its_next_attempt_alone(event):
    earlier = SITUATIONS["cancelled_unsent"].attempts[0]
    for state, attempt_state in [("reserved", "open"), ("submitting", "submitting"), ("parsing", "sent")]:
        situation = snapshot(state, attempt_state, attempt_id=OTHER)
        situation.attempts.insert(0, earlier)
        change = decide(situation, event, NOW)
        assert change is None or (not change.job and OTHER not in change.attempts)


@pytest.mark.parametrize("before", list(JobState))
def test_a_job_transition_outside_the_table_is_refused(before):
    for after in set(JobState) - JOB_TRANSITIONS[before]:
        with pytest.raises(ValueError, match=f"{before}.*{after}"):
            Change(snapshot(before), NOW).move_job(after, "who", "why", None if after in FINAL else NOW)


@pytest.mark.parametrize("before", list(AttemptState))
def test_an_attempt_transition_outside_the_table_is_refused(before):
    for after in set(AttemptState) - ATTEMPT_TRANSITIONS[before]:
        with pytest.raises(ValueError, match=f"{before}.*{after}"):
            Change(snapshot("parsing", before), NOW).move_attempt(A, after, "why")


@pytest.mark.parametrize(
    ("created", "hint", "is_soon"),
    [
        (CREATED, None, False),
        (CREATED, "pjb-other", False),
        (CREATED, "pjb-1", True),
        (
            e.Created(attempt_id=A, provider_job_id="pjb-1", project_id=None, is_finished=True, poll_at=LATER),
            None,
            True,
        ),
        (
            e.Created(
                attempt_id=A, provider_job_id="pjb-1", project_id=None, is_finished=False, poll_at=LATER, borrowed=True
            ),
            None,
            True,
        ),
    ],
)
def test_a_provider_job_is_polled_at_once_if_no_webhook_will_come(created, hint, is_soon):
    change = decide(snapshot("in_doubt", "in_doubt", hinted_job_id=hint), created, NOW)
    assert (change.job["due_at"] < LATER) is is_soon


def with_job(name, **columns):
    situation = deepcopy(SITUATIONS[name])
    vars(situation.job).update(columns)
    return situation


@pytest.mark.parametrize("tag", ["local-only", "Local_Only"])
@pytest.mark.parametrize("event", [event for event, _ in TABLE if isinstance(event, e.UploadStarted | e.Submitting)])
def test_a_local_only_job_is_neither_uploaded_nor_sent(event, tag):
    assert decide(with_job("reserved", tags=["other"]), event, NOW) is not None
    assert decide(with_job("reserved", tags=["other", tag]), event, NOW) is None


@pytest.mark.parametrize(
    ("name", "leader", "is_woken"),
    [("deferred", None, True), ("reserved", None, True), ("new", OTHER, True), ("settled", None, False)],
)
def test_the_local_only_tag_joins_the_others_and_wakes_a_job_that_waits_for_the_provider(name, leader, is_woken):
    change = decide(with_job(name, tags=["other"], leader_job_id=leader), e.MarkedLocalOnly(), NOW)
    assert change.job["tags"] == ["other", "local-only"]
    assert (change.job.get("due_at") == NOW) is is_woken


def test_a_surplus_job_is_recorded_once():
    assert (
        decide(
            SITUATIONS["parsing"],
            e.SurplusFound(attempt_id=A, provider_job_id="pjb-1", base_url="url", project_id=None),
            NOW,
        )
        is None
    )


def test_a_correction_above_the_reservation_is_reported_and_adds_the_difference():
    change = decide(SITUATIONS["assumed"], e.CostCorrected(attempt_id=A, billed=5000, why="why"), NOW)
    assert [drift.kind for drift in change.drifts] == [DriftKind.OVER_RESERVATION]
    assert (change.job["cost"], change.postings[0].amount) == (2000, 2000)


def test_the_ledger_never_quotes_an_error():
    for event, _ in TABLE:
        assert not any(str(ERROR) in posting.why for change in changes(event).values() for posting in change.postings)


@pytest.mark.parametrize(
    ("columns", "age", "continues"),
    [
        ({"billed": 0}, timedelta(hours=1), True),
        ({"billed": 0}, timedelta(days=3), False),
        ({"billed": 3000}, timedelta(hours=1), False),
        ({"billed": 0, "borrowed": True}, timedelta(hours=1), False),
    ],
)
def test_a_zero_cost_is_checked_again_only_while_it_may_be_corrected(columns, age, continues):
    situation = snapshot("completed", "completed", settled_at=NOW - age, **columns)
    change = decide(situation, e.ZeroCostsChecked(started_at=NOW - age), NOW)
    assert (change.next_check.due_at is not None) is continues


def test_a_zero_cost_is_checked_again_although_another_attempt_was_billed():
    situation = snapshot("completed", "completed", settled_at=NOW, billed=0)
    situation.attempts.append(SITUATIONS["settled"].attempts[0])
    assert decide(situation, e.ZeroCostsChecked(started_at=NOW), NOW).next_check.due_at is not None


@pytest.mark.parametrize(("before", "after", "was_paid"), [(0, 1, True), (0, 0, False), (3000, 2000, False)])
def test_a_result_stops_counting_as_cached_once_its_zero_is_corrected(before, after, was_paid):
    situation = snapshot("completed", "completed", settled_at=NOW, billed=before, assumed=True, parsed_pages=3)
    situation.job.provenance = Provenance.CACHED
    change = decide(situation, e.CostCorrected(attempt_id=A, billed=after, why="why"), NOW)
    assert (change.job.get("provenance") == Provenance.REAL) is was_paid


def test_an_adopted_attempt_records_where_and_when_it_was_sent():
    """Its bill is asked for there, and an erasure deletes it there."""
    change = decide(SITUATIONS["reserved"], e.Adopted(created=CREATED, base_url="url", key_id="key"), NOW)
    assert [change.attempts[A][name] for name in ("base_url", "key_id", "submitted_at")] == ["url", "key", NOW]


def test_a_change_of_plan_does_not_close_an_attempt_whose_pages_are_being_stored():
    storing = snapshot("ingesting", "open", provenance=Provenance.STAND_IN)
    assert decide(storing, e.PlanChanged(attempt_id=A, why="why"), NOW) is None


@pytest.mark.parametrize(
    ("provider_job_id", "parsed_pages", "expected"),
    [("pjb-1", 3, (True, True)), ("pjb-1", None, (True, False)), ("pjb-2", 3, (False, False))],
)
def test_a_provider_job_counts_as_stored_only_once_its_pages_are(provider_job_id, parsed_pages, expected):
    situation = snapshot("parsing", "sent", parsed_pages=parsed_pages)
    assert (was_sent(situation, provider_job_id), was_stored(situation, provider_job_id)) == expected


@pytest.mark.parametrize(("base_url", "file_id"), [("url", "file"), ("other", None)])
def test_a_surplus_job_names_the_uploaded_file_only_at_the_address_that_has_it(base_url, file_id):
    situation = snapshot("parsing", "sent", base_url="url", file_id="file")
    event = e.SurplusFound(attempt_id=A, provider_job_id="pjb-2", base_url=base_url, project_id=None)
    assert decide(situation, event, NOW).attempts[event.new_attempt_id]["file_id"] == file_id


def test_a_webhook_names_the_provider_job_of_an_attempt_whose_answer_was_lost():
    change = decide(SITUATIONS["in_doubt"], e.Hinted(provider_job_id="pjb-2"), NOW)
    assert change.attempts[A]["hinted_job_id"] == "pjb-2"


def test_an_attempt_without_a_provider_job_matches_no_event_that_names_none():
    assert not was_sent(SITUATIONS["in_doubt"], None)


def test_a_job_that_is_admitted_at_once_stores_its_keys_and_retires_earlier_parses():
    pricing = replace(PRICING, retired_key="retired")
    event = e.Admitted(provenance=Provenance.REAL, reservation=RESERVATION, pricing=pricing)
    columns = decide(SITUATIONS["new"], event, NOW).job
    assert (columns["work_key"], columns["retired_key"], columns["newest_parse_at"]) == ("key", "retired", NOW)


def test_a_further_attempt_takes_the_next_number():
    event = e.Admitted(provenance=Provenance.REAL, reservation=RESERVATION)
    change = decide(snapshot("deferred", "never_made", queue_rank=1), event, NOW)
    assert change.attempts[event.new_attempt_id]["number"] == 2
