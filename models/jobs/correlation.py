"""Looks up the correlation id and tenant of a message's job."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final
from uuid import UUID

from domain.errors import StoreUnavailable
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.tables import Delivery, Job

CACHE_SIZE: Final = 4096
_cache: Final[dict[str, Mapping[str, str]]] = {}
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
    name = next((name for name in _QUERY_BY_ID if name in kwargs), None)
    if name is None:
        return {}
    key = str(kwargs[name])
    if (labels := _cache.get(key)) is not None:
        return labels
    with suppress(StoreUnavailable), reading():
        if (job := _QUERY_BY_ID[name].first(UUID(key))) is not None:
            return _remember(key, job)
    return {}


def remember_labels(job: Job) -> Mapping[str, str]:
    """Return a loaded job's labels, and cache them so that `labels_of` needs no query. Labels never change."""
    return _remember(str(job.job_id), job)


def _remember(key: str, job: Job) -> Mapping[str, str]:
    if len(_cache) >= CACHE_SIZE:
        _cache.clear()
    labels = _cache[key] = labels_of_job(job)
    return labels
