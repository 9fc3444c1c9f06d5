"""Job and attempt states, and the transitions allowed between them.

`submitting` is committed before the billable call, and `in_doubt` means that the call may have taken effect. A job
leaves either for `reserved` only on proof that the provider created nothing.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    # mypy lets a `StrEnum` be compared with any string, even a misspelt one. A plain enum it does not.
    from enum import Enum as StrEnum
else:
    from enum import StrEnum


class JobState(StrEnum):
    """The state of a job. `completed`, `failed`, `rejected` and `cancelled` are final."""

    RECEIVED = "received"
    RESERVED = "reserved"
    SUBMITTING = "submitting"
    IN_DOUBT = "in_doubt"
    PARSING = "parsing"
    INGESTING = "ingesting"
    COMPLETED = "completed"
    FAILED = "failed"
    DEFERRED = "deferred"
    REJECTED = "rejected"
    CANCELLED = "cancelled"


FINAL = frozenset({JobState.COMPLETED, JobState.FAILED, JobState.REJECTED, JobState.CANCELLED})
WAITING = frozenset({JobState.RECEIVED, JobState.DEFERRED})
"""States in which a job may be in the admission queue."""
RUNNING = frozenset(JobState) - FINAL - {JobState.DEFERRED}
UNSENT = WAITING | {JobState.RESERVED}
"""States in which the provider is not working on a job, so that cancelling it is free."""

_S = JobState
_ENDS = frozenset({_S.FAILED, _S.CANCELLED})

JOB_TRANSITIONS: dict[JobState, frozenset[JobState]] = {
    _S.RECEIVED: _ENDS | {_S.RESERVED, _S.INGESTING, _S.DEFERRED, _S.REJECTED},
    _S.DEFERRED: _ENDS | {_S.RESERVED, _S.INGESTING, _S.REJECTED},
    _S.RESERVED: _ENDS | {_S.SUBMITTING, _S.INGESTING, _S.DEFERRED, _S.REJECTED},
    _S.SUBMITTING: _ENDS | {_S.PARSING, _S.IN_DOUBT, _S.RESERVED},
    _S.IN_DOUBT: _ENDS | {_S.PARSING, _S.RESERVED, _S.DEFERRED},
    _S.PARSING: _ENDS | {_S.INGESTING, _S.RESERVED, _S.DEFERRED},
    _S.INGESTING: _ENDS | {_S.COMPLETED, _S.RESERVED, _S.DEFERRED},
    _S.COMPLETED: frozenset(),
    _S.FAILED: frozenset(),
    _S.REJECTED: frozenset(),
    _S.CANCELLED: frozenset(),
}

STATUS_003 = {
    _S.RECEIVED: "uploaded",
    _S.DEFERRED: "uploaded",
    _S.RESERVED: "parse_queued",
    _S.SUBMITTING: "parse_queued",
    _S.IN_DOUBT: "parse_queued",
    _S.PARSING: "parse_queued",
    _S.INGESTING: "parse_queued",
    _S.COMPLETED: "parsed",
    _S.FAILED: "failed_parse",
    _S.REJECTED: "failed_parse",
    _S.CANCELLED: "failed_parse",
}
"""The status names of the legacy "003" pipeline."""


class AttemptState(StrEnum):
    """The state of one attempt to parse a document. Reservations and charges belong to attempts, not to jobs.

    `open`: nothing was sent. `submitting`: the billable call may be in progress. `in_doubt`: its outcome is unknown.
    `sent`: the provider's job id is known. `completed`, `failed`, `cancelled` and `never_made` are final.
    """

    OPEN = "open"
    SUBMITTING = "submitting"
    IN_DOUBT = "in_doubt"
    SENT = "sent"
    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"
    NEVER_MADE = "never_made"


_A = AttemptState

ATTEMPT_TRANSITIONS: dict[AttemptState, frozenset[AttemptState]] = {
    _A.OPEN: frozenset({_A.SUBMITTING, _A.COMPLETED, _A.FAILED, _A.NEVER_MADE}),
    _A.SUBMITTING: frozenset({_A.SENT, _A.IN_DOUBT, _A.OPEN, _A.NEVER_MADE}),
    _A.IN_DOUBT: frozenset({_A.SENT, _A.CANCELLED, _A.NEVER_MADE}),
    _A.SENT: frozenset({_A.COMPLETED, _A.FAILED, _A.CANCELLED}),
    _A.COMPLETED: frozenset(),
    _A.FAILED: frozenset(),
    _A.CANCELLED: frozenset(),
    _A.NEVER_MADE: frozenset(),
}
ATTEMPT_FINAL = frozenset(state for state, following in ATTEMPT_TRANSITIONS.items() if not following)
"""A closed attempt never reopens; a retry is a new attempt."""


class Provenance(StrEnum):
    """Where a result or page came from.

    `mock` is local mode, a fallback, encoded text or a non-document. `local` was chosen by routing. `mixed` is several.
    """

    REAL = "real"
    CACHED = "cached"
    STAND_IN = "mock"
    """The local parser stood in for the provider."""
    ROUTED = "local"
    """Routing found the page easy, and parsed it locally."""
    MIXED = "mixed"


FROM_PROVIDER = frozenset({Provenance.REAL, Provenance.CACHED})
"""The provenances of a page that the provider parsed."""
FROM_LOCAL_PARSER = frozenset({Provenance.ROUTED, Provenance.STAND_IN})


def can_transition(before: JobState, after: JobState) -> bool:
    return after in JOB_TRANSITIONS[before]
