"""Puts jobs and attempts into the state that a test starts from, through the real writer."""

from collections.abc import Callable
from uuid import uuid4

from domain.job import events, transitions
from domain.job.change import Change, Stale
from domain.job.states import ATTEMPT_FINAL, AttemptState
from models.jobs import attempts
from models.lifecycle import Environment, apply


class Arranged(events.Event):
    """An event that lets `build` edit the change. The transition tables still apply."""

    build: Callable[[Change], None]


@transitions._rule.register
def _arranged(event: Arranged, change: Change) -> None:
    event.build(change)


def happen(job_id, event, now):
    """Apply an event in an installation without an events exchange."""
    return apply(job_id, event, Environment(now, "test"))


def step(job_id, before, after, *, initiator="test", why="test", now, due_at, **columns):
    """Change only a job's state. False if it is not in the state `before`."""

    def build(change):
        if change.state != before:
            raise Stale
        change.move_job(after, initiator, why, due_at)
        change.job |= columns

    return bool(happen(job_id, Arranged(build=build), now))


def step_attempt(attempt, before, after, *, why="test", now, **columns):
    """Change only an attempt's state. False if it is not in the state `before`."""

    def build(change):
        change.attempt(attempt.attempt_id, before)
        change.move_attempt(attempt.attempt_id, after, why)
        change.set_attempt(attempt.attempt_id, **columns)

    return bool(happen(attempt.job_id, Arranged(build=build), now))


def set_attempt(attempt, **columns):
    """Set any columns of an attempt."""
    build = Arranged(build=lambda change: change.set_attempt(attempt.attempt_id, **columns))
    assert happen(attempt.job_id, build, attempt.created_at)


def open_attempt(job, *, provenance, estimate, now):
    """Open an attempt without a reservation. None if the job has an active one."""
    attempt_id = uuid4()

    def build(change):
        if change.active is not None:
            raise Stale
        change.add_attempt(attempt_id, AttemptState.OPEN, "opened", {"provenance": provenance, "estimate": estimate})

    outcome = happen(job.job_id, Arranged(build=build), now)
    return outcome.snapshot.get(attempt_id) if outcome else None


def never_made(attempt, before, *, why="test", now):
    """Close an attempt at no cost, and leave its job where it is."""
    return bool(
        happen(
            attempt.job_id,
            events.AttemptEnded(
                attempt_id=attempt.attempt_id, before=before, ended=AttemptState.NEVER_MADE, why=why, cost=None
            ),
            now,
        )
    )


def settle(attempt, billed, *, now, why="test", assumed=False):
    """Record an attempt's cost. One that is still active fails first."""
    state, cost = AttemptState(attempts.get_attempt(attempt.attempt_id).state), events.Cost(billed, why, assumed)
    if state in ATTEMPT_FINAL:
        return bool(happen(attempt.job_id, events.CostReported(attempt_id=attempt.attempt_id, cost=cost), now))
    return bool(
        happen(
            attempt.job_id,
            events.AttemptEnded(
                attempt_id=attempt.attempt_id, before=state, ended=AttemptState.FAILED, why=why, cost=cost
            ),
            now,
        )
    )


def correct(attempt, billed, *, now, why="test"):
    """Replace an assumed cost."""
    return bool(
        happen(attempt.job_id, events.CostCorrected(attempt_id=attempt.attempt_id, billed=billed, why=why), now)
    )


def fail(job, error, *, initiator="test", now):
    """Fail a job. False if it has ended."""
    return bool(happen(job.job_id, events.Failed(error=error, initiator=initiator), now))


def enqueue(job, *, pages, pages_guessed, estimate, work_key, due_at):
    """Put a job into the admission queue, due at `due_at`."""
    priced = events.Priced(
        pricing=events.Pricing(
            pages=pages, pages_guessed=pages_guessed, page_count=None, estimate=estimate, work_key=work_key
        )
    )
    return bool(happen(job.job_id, priced, due_at - transitions.RECHECK_AFTER))


def requeue(job, *, now, **columns):
    """Put a job at the front of the admission queue."""

    def build(change):
        change.job |= columns
        change.queue = "front"

    assert happen(job.job_id, Arranged(build=build), now)
