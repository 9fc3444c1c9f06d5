"""A correctly configured rate limit is fully used and never exceeded."""

from pathlib import Path

import pytest

from tests.support.provider.rate_limit_load import LOAD, measure_rate
from tests.support.system.installation import Start

pytestmark = pytest.mark.alone


@pytest.mark.timeout(600)
def test_configured_rate_limit_is_saturated_without_429s(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    done = measure_rate(start_program, fresh_amqp_url, postgres_url, tmp_path, told=f"{LOAD.count}/{LOAD.seconds}")
    assert done.refused == 0
    assert done.peak == LOAD.count
    assert done.used >= 0.97
