"""Attributes an unexpected exception to one job of a message that handles many. `recovery.poison` counts it."""

from collections.abc import Iterator
from contextlib import contextmanager
from uuid import UUID

from dramatiq.middleware import SkipMessage

from domain.errors import ParsegateError


class JobCrash(Exception):
    """An unexpected exception, attributed to one job of a message that handles many."""

    def __init__(self, job_id: UUID, cause: Exception) -> None:
        super().__init__(f"job {job_id}: {type(cause).__name__}: {cause}")
        self.job_id = job_id
        self.cause = cause


@contextmanager
def attribute_errors_to(job_id: UUID) -> Iterator[None]:
    """Re-raise unexpected exceptions as `JobCrash`, so that they count against this job."""
    try:
        yield
    except ParsegateError, SkipMessage:
        raise
    except Exception as error:
        raise JobCrash(job_id, error) from error
