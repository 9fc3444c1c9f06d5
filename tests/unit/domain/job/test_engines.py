"""Which parser gets a job."""

import pytest

from domain.job.engines import Engine, choose_engine
from domain.settings import Mode


@pytest.mark.parametrize(("is_down", "local_modes"), [(False, {Mode.LOCAL}), (True, {Mode.LOCAL, Mode.HYBRID})])
def test_only_hybrid_mode_changes_its_parser_in_an_outage(is_down, local_modes):
    assert {mode for mode in Mode if choose_engine(mode, is_down=is_down) is Engine.LOCAL} == local_modes
