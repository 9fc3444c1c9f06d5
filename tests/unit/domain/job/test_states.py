"""The life of a job: what a state may become, and what it may never."""

from __future__ import annotations

from itertools import product

import pytest

from domain.job.states import ATTEMPT_FINAL, FINAL, JOB_TRANSITIONS, STATUS_003, AttemptState, JobState, can_transition

DRAWN = """
received reserved deferred rejected
deferred reserved rejected
reserved submitting ingesting deferred rejected
submitting parsing in_doubt reserved
in_doubt parsing reserved deferred
parsing ingesting reserved deferred
ingesting completed reserved deferred
"""


def test_only_the_drawn_steps_are_taken() -> None:
    """And whatever is not final may fail or be cancelled."""
    drawn = {(before, after) for before, *rest in map(str.split, DRAWN.strip().splitlines()) for after in rest}
    drawn |= {(before, end) for before, _ in drawn for end in ("failed", "cancelled")}
    taken = {
        (before.value, after.value) for before, after in product(JobState, repeat=2) if can_transition(before, after)
    }
    assert taken == drawn


@pytest.mark.parametrize("state", sorted(FINAL))
def test_nothing_leaves_an_end(state: JobState) -> None:
    assert not JOB_TRANSITIONS[state]


def test_every_state_has_its_older_name() -> None:
    assert set(STATUS_003) == set(JobState)
    assert set(STATUS_003.values()) == {"uploaded", "parse_queued", "parsed", "failed_parse"}
    assert {state for state, word in STATUS_003.items() if word in {"parsed", "failed_parse"}} == FINAL
    assert set(AttemptState) - ATTEMPT_FINAL == {"open", "submitting", "in_doubt", "sent"}
