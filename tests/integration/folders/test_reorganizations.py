"""Random reorganizations keep the invariants in `reorganizations.py`."""

import pytest

from tests.integration.folders.reorganizations import run_reorganizations
from tests.tiers import seeds

RUNS = 5


@pytest.mark.parametrize("seed", seeds(default=2, full=30))
def test_a_reorganization_uploads_no_local_file_and_leaves_a_true_index(site, seed):
    run_reorganizations(site, seed, RUNS)
