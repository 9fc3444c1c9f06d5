"""An unconfigured provider rate limit is learned from 429 responses."""

from pathlib import Path

import pytest

from tests.support.provider.rate_limit_load import measure_rate
from tests.support.system.installation import Start

pytestmark = pytest.mark.quiet(2)


@pytest.mark.timeout(600)
def test_unconfigured_rate_limit_is_learned(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    done = measure_rate(start_program, fresh_amqp_url, postgres_url, tmp_path, told="5000/10")
    assert done.refused < 10
    assert done.used >= 0.85
