"""Moved to `models.ratelimit.permits`."""

from models.ratelimit.permits import end_all_calls

__all__ = ["end_all_calls"]
