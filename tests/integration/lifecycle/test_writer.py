"""`models.lifecycle.apply` on both databases: old snapshots, refusals, races and the snapshot that it returns."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.job import events
from domain.job.states import JobState, Provenance
from domain.money.budgets import GLOBAL_DAY
from domain.settings import Settings
from models import lifecycle
from models.db.database import transaction
from models.jobs import records
from models.jobs.snapshot import get_snapshot, locked
from models.lifecycle import NoBudget
from models.money.budgets import set_budget
from models.tables import Attempt, BudgetWindow, LedgerEntry
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE, create_job
from tests.support.races import overtaken

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
PRICING = events.Pricing(
    pages=3, pages_guessed=True, page_count={"pages": 2, "guessed": True}, estimate=3000, work_key=None
)


@pytest.fixture(params=KINDS, autouse=True)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        set_budget(GLOBAL_DAY, 10_000, initiator="test", now=NOW, zone=ZONE)
        yield


def apply(target, event, **options):
    return lifecycle.apply(target, event, lifecycle.Environment(NOW, "test", settings=Settings()), **options)


def new_job():
    return get_snapshot(create_job(NOW).job_id)


def admission(amount=3000):
    return events.Admitted(provenance=Provenance.REAL, reservation=events.Reservation(3, amount, 1000), pricing=PRICING)


def submitting(snapshot):
    return events.Submitting(
        attempt_id=snapshot.attempt.attempt_id, base_url="url", file_id="file", key_id="key", due_at=NOW
    )


def rows(snapshot):
    return [row.__data__ for row in (snapshot.job, snapshot.job.document, *snapshot.attempts)]


def states(snapshot):
    return [entry.after for entry in records.history(snapshot.job.job_id)]


def test_returned_snapshot_matches_the_database():
    snapshot = apply(new_job(), admission()).snapshot
    attempt_id = snapshot.attempt.attempt_id
    for event in (
        events.Uploaded(attempt_id=attempt_id, base_url="url", file_id="file", project_id="project", provider_date=NOW),
        submitting(snapshot),
        events.Created(
            attempt_id=attempt_id,
            provider_job_id="pjb-1",
            project_id="project",
            is_finished=False,
            poll_at=NOW + timedelta(minutes=1),
        ),
        events.SurplusFound(attempt_id=attempt_id, provider_job_id="pjb-2", base_url="url", project_id=None),
        events.Cancelled(initiator="ann"),
    ):
        outcome = apply(snapshot, event)
        snapshot = outcome.snapshot
        assert outcome
        assert rows(snapshot) == rows(get_snapshot(snapshot.job.job_id))
    assert states(snapshot) == [
        *("received", "reserved", "open", "submitting", "submitting", "sent", "parsing", "cancelled", "cancelled")
    ]


def test_stale_snapshot_does_not_overwrite_later_changes():
    """The job is in the same state again, with another attempt."""
    old = apply(new_job(), admission()).snapshot
    requeued = apply(old, events.ReservationMissing(attempt_id=old.attempt.attempt_id))
    assert apply(
        requeued.snapshot, events.Admitted(provenance=Provenance.REAL, reservation=events.Reservation(3, 3000))
    )
    outcome = apply(old, submitting(old))
    assert not outcome
    assert outcome.snapshot.job.state == JobState.RESERVED
    assert [attempt.state for attempt in outcome.snapshot.attempts] == ["never_made", "open"]


def test_event_valid_for_the_current_state_is_applied_despite_a_stale_snapshot():
    old = new_job()
    admitted = apply(old, admission()).snapshot
    assert apply(old, submitting(admitted)).snapshot.job.state == JobState.SUBMITTING


def test_refused_reservation_changes_nothing_and_keeps_the_transaction_usable():
    large, small = new_job(), new_job()
    with transaction():
        assert apply(large, admission(11_000)).refusal.free == 10_000
        assert apply(small, admission())
    assert rows(get_snapshot(large.job.job_id)) == rows(large)
    assert states(large) == ["received"]
    assert (Attempt.select().count(), LedgerEntry.select().count()) == (1, 1)


def test_with_abort_a_refusal_fails_the_whole_transaction():
    large, small = new_job(), new_job()
    with pytest.raises(NoBudget), transaction():
        assert apply(small, admission())
        apply(large, admission(11_000), abort=True)
    assert not Attempt.select().exists()


@pytest.mark.both_databases
def test_a_cancellation_that_races_with_the_billable_call_keeps_the_reservation():
    snapshot = apply(new_job(), admission()).snapshot
    outcome = overtaken(
        lambda: apply(snapshot, events.Cancelled(initiator="ann")),
        lambda: apply(snapshot, submitting(snapshot)),
    )
    assert (outcome.snapshot.job.state, outcome.snapshot.attempt.state) == ("cancelled", "submitting")
    assert BudgetWindow.get().reserved == 3000


@pytest.mark.both_databases
def test_lock_waiter_sees_the_changes_of_the_previous_holder():
    snapshot = apply(new_job(), admission()).snapshot

    def read():
        with locked(snapshot) as current:
            return current.attempt.file_id

    uploaded = events.Uploaded(
        attempt_id=snapshot.attempt.attempt_id, base_url="url", file_id="file", project_id=None, provider_date=NOW
    )
    assert overtaken(read, lambda: apply(snapshot, uploaded)) == "file"


def test_only_one_of_two_jobs_adopts_the_same_attempt():
    first, second = new_job(), new_job()
    created = events.Created(
        attempt_id=first.job.job_id, provider_job_id="pjb-1", project_id=None, is_finished=True, poll_at=NOW
    )
    adopted = events.Adopted(
        created=created, base_url="url", key_id="key", work_key=None, reservation=events.Reservation(3, 3000)
    )
    assert apply(first, adopted)
    assert not apply(second, adopted)
    assert states(second) == ["received"]
