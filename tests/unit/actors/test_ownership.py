"""Telling an earlier job from a new one by its time, when the provider sends no metadata."""

from datetime import UTC, datetime, timedelta

import pytest

from actors.recovery.ownership import predates_call
from llamaparse.adapter import to_provider_job
from llamaparse.schemas import Job

BEGAN = datetime(2026, 3, 1, 12, 0, 0, 500_000, tzinfo=UTC)


def at(seconds):
    return None if seconds is None else BEGAN + timedelta(seconds=seconds)


@pytest.mark.parametrize(
    ("status", "created_s", "date_s", "is_earlier"),
    [
        ("PENDING", 0.1, -0.5, False),
        ("PENDING", -0.4, -0.5, False),  # the provider's clock is half a second behind
        ("RUNNING", -4.1, -0.5, True),
        ("COMPLETED", -0.1, -0.5, True),
        ("COMPLETED", 0.1, -0.5, False),  # completed during the call
        ("COMPLETED", 50.1, 59.5, True),
        ("PENDING", -0.5, -0.5, False),  # a time in whole seconds
        ("PENDING", -59.9, -60.5, False),  # the provider's clock is a minute behind
        ("RUNNING", -70.1, -60.5, True),
        ("PENDING", 60.1, 59.5, False),  # and a minute ahead
        ("RUNNING", 50.1, 59.5, True),
        ("PENDING", -5.1, None, False),
        ("RUNNING", -600.1, None, True),
        ("PENDING", None, -0.5, False),
        ("COMPLETED", None, -0.5, True),
    ],
)
def test_a_job_is_earlier_if_it_was_created_before_the_call(status, created_s, date_s, is_earlier):
    created_at = None if created_s is None else at(created_s).isoformat()
    job = Job.model_validate({"id": "pjb-1", "project_id": "p", "status": status, "created_at": created_at})
    assert predates_call(to_provider_job(job, server_date=at(date_s)), began=BEGAN, ended=at(0.3)) is is_earlier
