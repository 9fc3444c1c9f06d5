"""The provider's limit, of which nobody told: it is learned from its refusals."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.provider.rate_limit_load import pace_of
from tests.support.system.installation import Start

pytestmark = pytest.mark.quiet(2)


@pytest.mark.timeout(600)
def test_a_limit_that_nobody_told_is_learned(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    done = pace_of(start_program, fresh_amqp_url, postgres_url, tmp_path, told="5000/10")
    assert done.refused < 10
    assert done.used >= 0.85
