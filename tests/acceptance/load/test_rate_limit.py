"""The provider's limit, set right: it is used, and never hit."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.provider.rate_limit_load import LOAD, pace_of
from tests.support.system.installation import Start

pytestmark = pytest.mark.alone


@pytest.mark.timeout(600)
def test_a_limit_that_is_set_right_is_used_and_never_hit(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    done = pace_of(start_program, fresh_amqp_url, postgres_url, tmp_path, told=f"{LOAD.count}/{LOAD.seconds}")
    assert done.refused == 0
    assert done.peak == LOAD.count
    assert done.used >= 0.97
