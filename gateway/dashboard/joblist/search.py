"""The job list's search form, which also selects the jobs for an action on all matches."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.money.budgets import parse_budget_key
from domain.spelling import canonical_name
from domain.time_ranges import BOUND_HINT, parse_bound
from gateway.dashboard.form_errors import REVERSED_PERIOD, FieldChecks, InvalidFields
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.tenant_filter import parse_reach
from models.jobs.listing import JobFilter
from models.jobs.unresolved import UNSUCCESSFUL

PARAMETERS: Final = ("q", "budget", "state", "sent", "tenant", "since", "until")
FAILED_OR_REJECTED: Final = "unsuccessful"
"""In place of a state: the jobs of the Failed tab."""
UNRESOLVED: Final = "unresolved"
"""In place of a state: the failed and rejected jobs that were not retried."""


def job_filter(search: Mapping[str, str], viewer: Viewer, formatter: Formatter) -> JobFilter:
    """Return the jobs that match a search and that the session can see. Raises `InvalidFields`."""
    checks = FieldChecks()
    with checks.field("state"):
        states = _states(search["state"])
    with checks.field("sent"):
        is_sent = _is_sent(search["sent"])
    with checks.field("since"):
        since = _bound(search, "since", formatter)
    with checks.field("until"):
        until = _bound(search, "until", formatter)
    with checks.field("budget"):
        budget = parse_budget_key(search["budget"]) if search["budget"] else None
    with checks.field("tenant"):
        reach = parse_reach(search["tenant"], viewer)
    checks.finish()
    if since is not None and until is not None and until <= since:
        raise InvalidFields({"until": REVERSED_PERIOD})
    return JobFilter(
        reach=reach,
        states=states,
        latest=search["state"] == UNRESOLVED,
        is_sent=is_sent,
        senders=viewer.reach,
        text=search["q"] or None,
        waits_for=budget,
        since=since,
        until=None if until is None else until - timedelta(microseconds=1),
    )


def _states(text: str) -> Sequence[JobState] | None:
    if text in (FAILED_OR_REJECTED, UNRESOLVED):
        return UNSUCCESSFUL
    state = canonical_name(text, JobState)
    names = [known.value for known in JobState]
    if state and state not in names:
        raise RequestRejected(f"Unknown state {state[:40]!r}. Use one of {', '.join(names)}.")
    return [JobState(state)] if state else None


def _is_sent(text: str) -> bool | None:
    choices = {"": None, "yes": True, "no": False}
    if text not in choices:
        raise RequestRejected("Choose yes or no.")
    return choices[text]


def _bound(search: Mapping[str, str], name: str, formatter: Formatter) -> datetime | None:
    try:
        return (
            parse_bound(search[name], formatter.now, formatter.zone, is_end=name == "until") if search[name] else None
        )
    except ValueError:
        raise RequestRejected(BOUND_HINT) from None
