"""Moved to `models.jobs.idempotency`."""

from models.jobs.idempotency import delete_expired_keys as delete_expired_calls

__all__ = ["delete_expired_calls"]
