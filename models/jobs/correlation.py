"""Looks up the correlation id and tenant of a message's job."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final
from uuid import UUID

from domain.errors import StoreUnavailable
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.tables import Delivery, Job

_LABEL_COLUMNS: Final = (Job.correlation_id, Job.tenant)
_QUERY_BY_ID: Final[Mapping[str, Prepared[Job]]] = {
    "job_id": Prepared(lambda job_id: Job.select(*_LABEL_COLUMNS).where(Job.job_id == job_id), Job.job_id),
    "delivery_id": Prepared(
        lambda delivery_id: Job.select(*_LABEL_COLUMNS).join(Delivery).where(Delivery.delivery_id == delivery_id),
        Delivery.delivery_id,
    ),
}


def labels_of_job(job: Job) -> Mapping[str, str]:
    """Return a job's `correlation_id` and `tenant`."""
    return {"correlation_id": str(job.correlation_id), "tenant": job.tenant}


def labels_of(kwargs: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the `correlation_id` and `tenant` of the job or delivery that a message's kwargs name.

    Labels are informational, so the result is empty if there is no such job or the database is unavailable.
    """
    for name in _QUERY_BY_ID:
        if name in kwargs:
            with suppress(LookupError, StoreUnavailable):
                return _look_up(name, str(kwargs[name]))
    return {}


@lru_cache(maxsize=4096)
def _look_up(name: str, value: str) -> Mapping[str, str]:
    """Labels never change, so they are cached. A missing job raises `LookupError`, which is not cached."""
    with reading():
        job = _QUERY_BY_ID[name].first(UUID(value))
    if job is None:
        raise LookupError(value)
    return labels_of_job(job)
