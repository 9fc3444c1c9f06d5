"""The allowed job state transitions."""

from itertools import product

import pytest

from domain.job.states import ATTEMPT_FINAL, FINAL, JOB_TRANSITIONS, STATUS_003, AttemptState, JobState, can_transition

EXPECTED_TRANSITIONS = """
received reserved ingesting deferred rejected
deferred reserved ingesting rejected
reserved submitting ingesting deferred rejected
submitting parsing in_doubt reserved
in_doubt parsing reserved deferred
parsing ingesting reserved deferred
ingesting completed reserved deferred
"""


def test_only_the_listed_transitions_are_allowed() -> None:
    """In addition, any non-final state may fail or be cancelled."""
    expected = {
        (before, after) for before, *rest in map(str.split, EXPECTED_TRANSITIONS.strip().splitlines()) for after in rest
    }
    expected |= {(before, end) for before, _ in expected for end in ("failed", "cancelled")}
    allowed = {
        (before.value, after.value) for before, after in product(JobState, repeat=2) if can_transition(before, after)
    }
    assert allowed == expected


@pytest.mark.parametrize("state", sorted(FINAL))
def test_final_states_have_no_transitions(state: JobState) -> None:
    assert not JOB_TRANSITIONS[state]


def test_every_state_maps_to_a_003_status() -> None:
    assert set(STATUS_003) == set(JobState)
    assert set(STATUS_003.values()) == {"uploaded", "parse_queued", "parsed", "failed_parse"}
    assert {state for state, word in STATUS_003.items() if word in {"parsed", "failed_parse"}} == FINAL
    assert set(AttemptState) - ATTEMPT_FINAL == {"open", "submitting", "in_doubt", "sent"}
