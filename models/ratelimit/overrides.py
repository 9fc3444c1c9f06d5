"""The overrides with which operators change the configured rate limits at run time."""

from collections.abc import Callable, Mapping
from dataclasses import fields, replace
from datetime import datetime
from typing import Any, Final

from domain.errors import RequestRejected
from domain.ratelimit.learning import Learned
from domain.ratelimit.policy import EndpointGroup, Limits
from domain.settings import Rate, parse_rates
from domain.spelling import canonical_name
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.service_tables import RateLimitState

NAMES: Final[Mapping[str, str]] = {
    "parse": EndpointGroup.CREATE,
    "upload": EndpointGroup.UPLOAD,
    "read": EndpointGroup.READ,
    "hourly": "hourly",
    "in_flight": "in_flight",
}
"""Maps a limit's public name to its row in the `pace` table."""
DEFAULT: Final = "default"
NONE: Final = "none"
MAX_IN_FLIGHT: Final = 1_000_000

_ROWS: Final[Prepared[RateLimitState]] = Prepared(RateLimitState.select)


def read_rows() -> dict[str, RateLimitState]:
    """The limiter's state by row name, without locking it."""
    return {row.name: row for row in _ROWS.rows()}


def parse_override(name: str, value: object) -> str | None:
    """Validate an override and return it in stored form, or None to restore the configured limit.

    Args:
        value: ``50/10``, ``50/10,200/60``, an integer for `in_flight`, ``default``, or ``none`` for `hourly` and
            `in_flight`.

    Raises:
        RequestRejected: the name or the value is invalid.
    """
    if name not in NAMES:
        raise RequestRejected(f"Unknown limit {name[:40]!r}. Use one of: {', '.join(NAMES)}.", reason="unknown_limit")
    value = canonical_name(value, (DEFAULT, NONE))
    if value == DEFAULT:
        return None
    if name in {"hourly", "in_flight"} and value in (NONE, None):
        return NONE
    # JSON does not distinguish 2.0 from 2.
    number = int(value) if isinstance(value, float) and value.is_integer() else value
    text = str(number) if isinstance(number, int) and not isinstance(number, bool) else number
    try:
        return str(_parse_in_flight(text)) if name == "in_flight" else format_rates(parse_rates(text))
    except ValueError as error:
        limit = "limit on jobs at once" if name == "in_flight" else f"{name} limit"
        message = f"Invalid {limit}: {str(error).rstrip('.')}. To restore the configured limit, use '{DEFAULT}'."
        raise RequestRejected(message, reason="malformed_limit") from None


def _parse_in_flight(text: object) -> int:
    if not isinstance(text, str) or not text.isascii() or not text.isdigit() or not 1 <= int(text) <= MAX_IN_FLIGHT:
        raise ValueError(f"must be a whole number from 1 to {MAX_IN_FLIGHT}, or '{NONE}'")
    return int(text)


def format_rates(rates: tuple[Rate, ...]) -> str:
    """Format rates as ``50/10,200/60``, or ``none`` if there are none."""
    return ",".join(str(rate) for rate in rates) or NONE


def effective_limits(limits: Limits, rows: Mapping[str, RateLimitState]) -> Limits:
    """Return the configured limits with the overrides applied."""
    groups = {group: effective_rates(rows[group].override, windows) for group, windows in limits.groups.items()}
    in_flight = rows["in_flight"].override
    return replace(
        limits,
        groups=groups,
        hourly=effective_rates(rows["hourly"].override, limits.hourly),
        explicit=limits.explicit | {group for group in limits.groups if rows[group].override is not None},
        in_flight=limits.in_flight if in_flight is None else None if in_flight == NONE else int(in_flight),
    )


def effective_rates(override: str | None, configured: tuple[Rate, ...]) -> tuple[Rate, ...]:
    if override is None:
        return configured
    return () if override == NONE else parse_rates(override)


def prepare_overrides(
    values: Mapping[str, object], initiator: str
) -> Callable[[Mapping[str, RateLimitState], datetime], None]:
    """Validate overrides and return the function that stores them, for `RateLimiter.reconfigure`.

    An override also discards what was learned about its group.

    Raises:
        RequestRejected: a name or a value is invalid. Nothing is changed.
    """
    checked = [(name, parse_override(name, value)) for name, value in values.items()]

    def apply(rows: Mapping[str, RateLimitState], now: datetime) -> None:
        for name, override in checked:
            row = rows.get(NAMES[name])
            before = None if row is None else row.override
            record_change(ChangeKind.RATE_LIMIT, name, initiator=initiator, now=now, before=before, after=override)
            cleared: dict[str, Any] = {field.name: None for field in fields(Learned)}
            cleared |= {"retests": 0, "paused_until": None}
            RateLimitState.update(override=override, changed_at=now, changed_by=initiator, **cleared).where(
                RateLimitState.name == NAMES[name]
            ).execute()

    return apply
