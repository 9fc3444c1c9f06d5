"""Budget projection: which documents fit now, when the rest could start, and which never fit."""

import re
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.money import budget_fit
from domain.money.amounts import Millicredits
from domain.money.budget_fit import BudgetCapacity, Fit, fit_all
from domain.money.budgets import GLOBAL_DAY, Period, parse_budget_key, window_at
from domain.reach import EVERYTHING

ZONE = ZoneInfo("Europe/Berlin")
NOW = datetime(2026, 11, 24, 12, 0, tzinfo=UTC)
TOMORROW = datetime(2026, 11, 24, 23, 0, tzinfo=UTC)
NEXT_MONTH = datetime(2026, 11, 30, 23, 0, tzinfo=UTC)
TENANT_MONTH = parse_budget_key("tenant:acme/month")
UPLOADS = parse_budget_key("token:uploads/day")


def day(amount: int, taken: int = 0, extra: int = 0, until: datetime | None = None) -> BudgetCapacity:
    return BudgetCapacity(
        GLOBAL_DAY, Millicredits(amount), Millicredits(taken), Millicredits(extra), until, readers=EVERYTHING
    )


def month(amount: int, taken: int = 0) -> BudgetCapacity:
    return BudgetCapacity(TENANT_MONTH, Millicredits(amount), Millicredits(taken), readers=EVERYTHING)


def fits(amounts: list[int], *rooms: BudgetCapacity) -> list[Fit]:
    return fit_all(
        [Millicredits(amount) for amount in amounts], rooms, now=NOW, zone=ZONE, usd_per_credit=Decimal("0.00125")
    )


def test_document_within_budget_starts_now() -> None:
    assert fits([4000], day(10_000, 6000)) == [Fit(True, NOW)]
    assert fits([10**12]) == [Fit(True, NOW)], "without a limit everything fits"


def dollars(fit: Fit) -> list[str]:
    return re.findall(r"\$[\d.]*\d", fit.reason)


def test_document_over_remaining_budget_starts_tomorrow() -> None:
    [fit] = fits([4001], day(10_000, 6000))
    assert (fit.fits, fit.starts_at) == (False, TOMORROW)
    assert dollars(fit) == ["$0.00500125", "$0.005"]
    assert "daily" in fit.reason


def test_earlier_documents_use_up_budget_first() -> None:
    found = fits([4000, 4000, 4000, 4000, 2000], day(10_000, 3000))
    days = [None if fit.starts_at is None else (fit.starts_at - TOMORROW).days for fit in found]
    assert [fit.fits for fit in found] == [True, False, False, False, True]
    assert days == [-1, 0, 0, 1, -1], "what is small enough still fits today"


def test_document_over_the_whole_limit_never_starts() -> None:
    [fit] = fits([10_001], day(10_000))
    assert (fit.fits, fit.starts_at) == (False, None)
    assert dollars(fit) == ["$0.01250125", "$0.0125"]
    assert dollars(fits([80_000], day(40_000))[0]) == ["$0.10", "$0.05"]
    assert fits([1], day(0))[0].starts_at is None, "a limit of zero means nothing"
    assert fits([0], day(0))[0].fits


def test_projection_stops_at_the_horizon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget_fit, "HORIZON", timedelta(days=1))
    *near, far = fits([10_000] * 3, day(10_000))
    assert [fit.starts_at for fit in near] == [NOW, TOMORROW]
    assert (far.fits, far.starts_at, bool(far.reason)) == (False, None, True)


@pytest.mark.slow
def test_thousands_of_documents_are_projected_with_bounded_work() -> None:
    """Each search resumes where the previous one ended. Documents beyond the work limit get no start time."""
    found = fits([10_000] * 3000, day(10_000))
    assert found[-1].starts_at == window_at(Period.DAY, NOW + timedelta(days=2999), ZONE).starts_at
    falling = fits([10_000 - number for number in range(3000)], day(10_000))
    assert falling[100].starts_at == window_at(Period.DAY, NOW + timedelta(days=100), ZONE).starts_at
    assert (falling[-1].fits, falling[-1].starts_at, bool(falling[-1].reason)) == (False, None, True)


def test_every_budget_must_have_room() -> None:
    [fit] = fits([4000], day(10_000, 9000), month(20_000, 18_000))
    assert (fit.fits, fit.starts_at) == (False, NEXT_MONTH)
    assert "daily" in fit.reason


def test_a_temporary_increase_counts_while_it_lasts() -> None:
    until = NOW + timedelta(hours=1)
    assert fits([15_000], day(10_000, 0, 5000, until))[0].fits
    later = TOMORROW + timedelta(hours=1)
    assert fits([15_000], day(10_000, 1, 5000, later))[0].starts_at == TOMORROW
    assert fits([15_000], day(10_000, 1, 5000, until))[0].starts_at is None
    assert fits([15_000], day(10_000, 0, 5000, NOW))[0].starts_at is None, "it has ended"


def test_budget_lowered_below_spending_blocks_new_documents() -> None:
    [fit] = fits([1000], day(2000, 9000))
    assert (fit.fits, fit.starts_at) == (False, TOMORROW)
    assert dollars(fit) == ["$0.00125", "$0.00"]


def test_token_budget_reason_hides_its_amounts() -> None:
    later, never = fits(
        [4000, 10_001], BudgetCapacity(UPLOADS, Millicredits(10_000), Millicredits(9000), readers=EVERYTHING)
    )
    assert (dollars(later), dollars(never)) == (["$0.005"], ["$0.01250125"]), "only the document's own cost"
    for fit in (later, never):
        assert "uploads" in fit.reason
        assert fit.reason.count("credit") <= 1


@given(
    st.lists(st.integers(0, 12_000), max_size=30),
    st.integers(0, 10_000),
    st.integers(0, 20_000),
    st.integers(10_000, 60_000),
)
def test_no_window_is_ever_promised_beyond_its_limit(
    amounts: list[int], limit: int, taken: int, month_limit: int
) -> None:
    rooms = [day(limit, taken), month(month_limit)]
    found = fits(amounts, *rooms)
    used: dict[tuple[str, str], int] = {}
    for amount, fit in zip(amounts, found, strict=True):
        assert (fit.starts_at is None) == (amount > limit), "never, only if it is beyond a whole window"
        assert fit.fits == (fit.starts_at == NOW) == (not fit.reason)
        if fit.starts_at is not None:
            for room, period in zip(rooms, (Period.DAY, Period.MONTH), strict=True):
                name = window_at(period, fit.starts_at, ZONE).name
                first = taken if fit.starts_at == NOW and period is Period.DAY else 0
                used[period, name] = used.get((period, name), first) + amount
                assert used[period, name] <= room.amount


@given(st.lists(st.integers(0, 10_000), max_size=40), st.integers(0, 5000))
def test_projection_matches_naive_first_fit(amounts: list[int], taken: int) -> None:
    """The result equals searching from today for every document."""
    used: dict[int, int] = {0: taken}
    for amount, fit in zip(amounts, fits(amounts, day(10_000, taken)), strict=True):
        first = next(number for number in range(len(amounts) + 1) if used.get(number, 0) + amount <= 10_000)
        used[first] = used.get(first, 0) + amount
        expected = window_at(Period.DAY, NOW + timedelta(days=first), ZONE).starts_at
        assert fit.starts_at == (NOW if first == 0 else expected)
