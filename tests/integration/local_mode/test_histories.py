"""Random histories keep the invariants in `history.py`, and they find planted mistakes."""

import pytest

from domain.job.local_choice import JobMode
from models.jobs import records, redo
from tests.integration.local_mode.history import Broken, run_history
from tests.tiers import seeds

STEPS = 15


@pytest.mark.parametrize("seed", seeds(default=4, full=10))
def test_nothing_chosen_local_is_uploaded_without_a_request_that_says_so(installation, seed):
    run_history(installation, seed, STEPS)


def let_a_retry_follow_the_current_mode(patch):
    patch.setattr(redo, "mode_for_retry", lambda *_: JobMode(None))


def record_no_choice_on_a_job(patch):
    patch.setattr(records, "choose_job_mode", lambda requested, *_: JobMode(requested))


@pytest.mark.tier("full")
@pytest.mark.timeout(600)
@pytest.mark.parametrize("plant", [let_a_retry_follow_the_current_mode, record_no_choice_on_a_job])
def test_the_histories_find_a_mistake(installation, monkeypatch, plant):
    def run_histories():
        for seed in range(60):
            run_history(installation, seed, 2 * STEPS)

    plant(monkeypatch)
    with pytest.raises(Broken):
        run_histories()
