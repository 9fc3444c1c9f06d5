"""Values are accepted as people type them, and mean the same as their canonical form."""

import json
import shlex
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.errors import BadSetting, RequestRejected
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.money.amounts import Amount, Unit, parse_amount
from domain.money.budgets import parse_budget_key
from domain.settings import parse_rates, read_settings
from domain.spelling import canonical_name
from domain.time_ranges import parse_bound, parse_deadline
from gateway.v1.money.budget_change import parse_budget_change

NOW = datetime(2026, 11, 25, 18, tzinfo=UTC)
BERLIN = ZoneInfo("Europe/Berlin")
USD_PER_CREDIT = Decimal("0.00125")


@pytest.mark.parametrize("tier", ["Cost Effective", "cost-effective", " COST_EFFECTIVE\n", "cost\u2011effective"])
def test_spelling_does_not_change_a_submission(tier):
    canonical = Submission(document_id=UUID(int=1), tier="cost_effective", mode="mock")
    typed = Submission.model_validate_json(json.dumps({"document_id": str(UUID(int=1)), "tier": tier, "mode": "Mock "}))
    assert (typed, typed.fingerprint()) == (canonical, canonical.fingerprint())


@pytest.mark.parametrize(
    ("text", "state"),
    [("In Doubt", "in_doubt"), ("Canceled", "cancelled"), ("\uff26ailed", "failed"), ("Fail", "Fail")],
)
def test_only_a_whole_name_matches(text, state):
    assert canonical_name(text, JobState) == state


def test_local_is_another_name_for_mock():
    assert read_settings({"PARSEGATE_MODE": "local"}, None).mode == "mock"
    assert Submission.model_validate_json('{"document_id": "a", "mode": "Local"}').mode == "mock"
    assert canonical_name("local", ("mock", "local")) == "local"


@pytest.mark.parametrize("text", ["$5", "5 USD", " usd 5.00 ", "US$5", "5$", "5\u00a0Dollars", "$5 USD", "$ 5"])
def test_dollars_mean_the_same_in_settings_limits_and_requests(text):
    assert read_settings({"PARSEGATE_DAILY_BUDGET_USD": text}, None).daily_budget_usd == 5
    assert (
        parse_amount(text).millicredits(USD_PER_CREDIT)
        == parse_budget_change({"limit_usd": text}, USD_PER_CREDIT, NOW, BERLIN).amount
        == 4_000_000
    )


@pytest.mark.parametrize(
    ("text", "amount"),
    [
        ("$1,000.50", Amount(Decimal("1000.5"), Unit.USD)),
        ("2,000,000 Credits", Amount(Decimal(2_000_000), Unit.CREDITS)),
        ("$1,000", Amount(Decimal(1000), Unit.USD)),
        ("10,000 credits", Amount(Decimal(10_000), Unit.CREDITS)),
        ("$1.125", Amount(Decimal("1.125"), Unit.USD)),
        ("0.005", Amount(Decimal("0.005"), Unit.USD)),
        ("1 credit", Amount(Decimal(1), Unit.CREDITS)),
    ],
)
def test_unambiguous_commas_and_units_are_read(text, amount):
    assert parse_amount(text) == amount


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("1,000", "1000 or 1: the comma is ambiguous"),
        *[(text, "point for decimals") for text in ("12,50", "1.000,50", "1,00.5")],
        *[(text, "single quotes") for text in (",500", "0,000", ",000.50")],
        *[(text, "currency") for text in ("€5", "5 EUR", "£5", "C$5", "$5 CAD", "5euros", "CHF 5")],
        *[(text, "not credits") for text in ("5 credits", "$5 credits")],
        *[(text, "1,000,000") for text in ("$-5", "1e-999999999")],
    ],
)
def test_refused_amount_names_the_cause(text, cause):
    with pytest.raises(BadSetting, match=cause):
        read_settings({"PARSEGATE_DAILY_BUDGET_USD": text}, None)
    with pytest.raises(RequestRejected, match=cause):
        parse_budget_change({"limit_usd": text}, USD_PER_CREDIT, NOW, BERLIN)


def test_spelling_does_not_change_settings():
    pairs = {
        "PARSEGATE_MODE": (" Hybrid", "hybrid"),
        "PARSEGATE_ON_BUDGET_EXHAUSTED": ("REJECT", "reject"),
        "PARSEGATE_DAILY_BUDGET_USD": ("Unlimited ", "unlimited"),
        "PARSEGATE_REUSE_ACROSS_TENANTS": (" Yes ", "true"),
        "PARSEGATE_BUDGET_THRESHOLDS": ("50%, 80 %", "50,80"),
        "PARSEGATE_PRICES": ("Cost Effective = 4", "cost_effective=4"),
        "PARSEGATE_USD_PER_CREDIT": ("$0.002", "0.002"),
        "PARSEGATE_URL": (" http://127.0.0.1:8080/ ", "http://127.0.0.1:8080"),
        "PARSEGATE_PARSE_LIMIT": ("5 / 10", "5/10"),
    }
    typed, canonical = (read_settings({name: pair[side] for name, pair in pairs.items()}, None) for side in (0, 1))
    assert typed == canonical


@pytest.mark.parametrize(
    ("text", "key"),
    [("Global", "global/day"), (" Tenant:Acme/Monthly ", "tenant:Acme/month"), ("token:Day", "token:Day/day")],
)
def test_budget_key_keeps_the_case_of_its_subject(text, key):
    assert str(parse_budget_key(text)) == key


@pytest.mark.parametrize(("text", "hours"), [("7d", 168), (" 2 Weeks", 336), ("12H", 12), ("30m", 0.5)])
def test_duration_counts_back_for_a_report_and_forward_for_a_deadline(text, hours):
    assert (
        NOW - parse_bound(text, NOW, ZoneInfo("UTC"))
        == parse_deadline(text, NOW, BERLIN) - NOW
        == timedelta(hours=hours)
    )


@pytest.mark.parametrize("text", ["7", "1M", "0d", "-7d", "999999w", "1 month"])
def test_unclear_duration_is_rejected(text):
    with pytest.raises(ValueError):
        parse_bound(text, NOW, ZoneInfo("UTC"))
    with pytest.raises(ValueError):
        parse_deadline(text, NOW, BERLIN)


@pytest.mark.parametrize("text", ["1.000", "12.345", "$1.000", "$2.500", "10.000 credits", "10,000", "1,125"])
def test_an_ambiguous_amount_is_refused_with_two_spellings_that_work(text):
    with pytest.raises(ValueError, match="ambiguous") as refusal:
        parse_amount(text)
    thousands, decimal = str(refusal.value).removeprefix("must be written ").partition(":")[0].split(" or ")
    assert parse_amount(thousands).value == parse_amount(decimal).value * 1000
    assert shlex.quote(decimal) == decimal, "a shell must not change it"


def test_a_point_marks_decimals_in_settings_and_json_numbers():
    assert read_settings({"PARSEGATE_DAILY_BUDGET_USD": "2.500"}, None).daily_budget_usd == Decimal("2.5")
    assert parse_budget_change({"limit_usd": 1.125}, USD_PER_CREDIT, NOW, BERLIN).usd == Decimal("1.125")
    with pytest.raises(RequestRejected, match="ambiguous"):
        parse_budget_change({"limit_usd": "1.000"}, USD_PER_CREDIT, NOW, BERLIN)


def test_a_rate_may_name_its_unit():
    assert parse_rates("10/s, 20/min,5 per 10 s,900/Hour,7/2m") == parse_rates("10/1,20/60,5/10,900/3600,7/120")


@pytest.mark.parametrize("text", ["10/", "10/M", "10/0s", "0/s", "10/month", "1,000/h", "1/999999w", "10"])
def test_an_unclear_rate_is_refused(text):
    with pytest.raises(ValueError):
        parse_rates(text)


@pytest.mark.parametrize(
    ("text", "local"),
    [
        ("20:30", "2026-11-25 20:30"),
        ("18:00", "2026-11-26 18:00"),  # It is 19:00 in Berlin.
        ("9pm", "2026-11-25 21:00"),
        ("12 AM", "2026-11-26 00:00"),
        ("today", "2026-11-26 00:00"),
        ("midnight", "2026-11-26 00:00"),
        ("Tomorrow", "2026-11-27 00:00"),
        ("tomorrow at 8:00", "2026-11-26 08:00"),
        ("2026-12-01", "2026-12-02 00:00"),
        ("2026-12-01 18:00 CET", "2026-12-01 18:00"),
        ("2026-12-01 18:00 UTC", "2026-12-01 19:00"),
        ("2026-12-01 18:00 +02:00", "2026-12-01 17:00"),
        ("2026-12-01T18:00:00Z", "2026-12-01 19:00"),
        ("in 2 hours", "2026-11-25 21:00"),
    ],
)
def test_a_deadline_is_read_in_the_budget_time_zone(text, local):
    assert parse_deadline(text, NOW, BERLIN) == datetime.fromisoformat(local).replace(tzinfo=BERLIN)


@pytest.mark.parametrize("text", ["25:00", "13pm", "18:00 EST", "friday 18:00", "2026-12-01T18:00", "9999-12-31"])
def test_an_unclear_time_is_refused(text):
    with pytest.raises(ValueError):
        parse_deadline(text, NOW, BERLIN)


def test_a_period_is_bounded_by_days_and_times_in_words():
    assert parse_bound("yesterday", NOW, BERLIN) == datetime(2026, 11, 24, tzinfo=BERLIN)
    assert parse_bound("yesterday", NOW, BERLIN, is_end=True) == datetime(2026, 11, 25, tzinfo=BERLIN)
    assert parse_bound("18:00", NOW, BERLIN) == datetime(2026, 11, 25, 18, tzinfo=BERLIN)
