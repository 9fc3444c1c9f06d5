"""The flags that workers check for every message."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.settings import Mode
from models.admin.audit_log import ChangeKind, record_change
from models.admin.runtime_settings import Exhausted, mark_exhausted, read_flags, set_mode
from models.recovery.checkpoint import finish_scan, mark_restored
from tests.support.database import KINDS, state_of

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)


@pytest.fixture(params=KINDS, autouse=True)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def test_flags_hold_the_mode_and_the_quota_state():
    assert (read_flags().mode(Mode.REAL).mode, read_flags().exhausted) == (Mode.REAL, None)
    set_mode(Mode.LOCAL, Mode.REAL, initiator="ann", now=NOW)
    mark_exhausted(NOW + timedelta(hours=1), "402", now=NOW)
    flags = read_flags()
    assert (flags.mode(Mode.REAL).mode, flags.exhausted) == (Mode.LOCAL, Exhausted(NOW + timedelta(hours=1), "402"))


@pytest.mark.parametrize("orphans", [0, 2])
def test_orphans_are_ruled_out_only_after_a_scan_that_found_none(orphans):
    assert (read_flags().is_frozen, read_flags().may_have_orphans) == (False, False)
    mark_restored(NOW)
    assert (read_flags().is_frozen, read_flags().may_have_orphans) == (True, True)
    for number in range(orphans):
        record_change(ChangeKind.ORPHAN_JOB, f"pjb-{number}", initiator="reconciler", now=NOW, after={})
    finish_scan(NOW, all_cancelled=True)
    assert (read_flags().is_frozen, read_flags().may_have_orphans) == (False, bool(orphans))
