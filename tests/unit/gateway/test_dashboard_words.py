"""Every code that the dashboard can show has its words."""

import pytest

from domain.errors import PERMANENT_FAILURES, TRANSIENT_FAILURES
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.page_classes import PageReason
from domain.job.page_sets import PageSet
from domain.job.routing import Unrouted
from domain.job.states import FROM_LOCAL_PARSER, AttemptState, JobState, Provenance
from domain.money.pricing import TIERS
from domain.money.settlement import DriftKind
from domain.ratelimit.breaker import BreakerState
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.settings import Mode
from domain.wire.events import EventType
from domain.wire.messages import ACTORS
from gateway.dashboard.drift_view import DRIFT_LABELS
from gateway.dashboard.service_limits import describe_limit
from gateway.dashboard.words.labels import LABELS, words
from gateway.dashboard.words.reasons import REASONS, describe_reason
from models.admin.tokens import TokenScope
from models.ratelimit.overrides import NAMES
from tests.support.docs.error_reference import WEBHOOKS
from tests.support.docs.reasons import reasons

CODES = {
    "state": JobState,
    "attempt": AttemptState,
    "provenance": set(Provenance) - FROM_LOCAL_PARSER,
    "page_reason": [*PageReason, *Unrouted, *LOCAL_KINDS],
    "tier": TIERS,
    "mode": Mode,
    "scope": TokenScope,
    "endpoint": EndpointGroup,
    "breaker": BreakerState,
    "limit": NAMES,
    "call": CallOutcome,
    "event": EventType,
    "actor": ACTORS,
}


@pytest.mark.parametrize("kind", CODES)
def test_every_code_has_words(kind):
    assert set(LABELS[kind]) == set(CODES[kind])


def test_every_kind_of_discrepancy_has_words():
    assert set(DRIFT_LABELS) == set(DriftKind)


@pytest.mark.slow
def test_every_reason_of_a_job_or_webhook_has_words():
    """The gateway's own reasons are left out: they end a request, not a job."""
    codes = {
        *reasons(("domain", "models", "actors", "parsegate_local")),
        *PERMANENT_FAILURES,
        *TRANSIENT_FAILURES,
        *WEBHOOKS,
    }
    assert codes - set(REASONS) == set(), "add them to gateway/dashboard/words/reasons.py"


def test_codes_with_a_status_or_from_another_version_are_readable():
    assert describe_reason("http_422") == "Rejected by LlamaParse (HTTP 422)"
    assert describe_reason("source_http_404") == "Source could not be downloaded (HTTP 404)"
    assert describe_reason("NEW_FAILURE") == "New failure"
    assert words("ultra_fast", "tier") == "Ultra fast"


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("50/10", "50 per 10 seconds"),
        ("80/1,2000/3600", "80 per second and 2,000 per hour"),
        ("9/90", "9 per 90 seconds"),
        ("9/120", "9 per 2 minutes"),
        ("20", "At most 20"),
        ("none", "No limit"),
    ],
)
def test_limits_are_described_in_words(value, expected):
    assert describe_limit(value) == expected


@pytest.mark.parametrize(("pages", "text"), [("4", "page 4"), ("3,7-9", "pages 3, 7-9")])
def test_one_missing_page_is_named_in_the_singular(pages, text):
    assert PageSet.parse(pages).describe_with_noun() == text
