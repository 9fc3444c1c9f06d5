"""The usage report: exactly what was settled, each millicredit in one day, on both databases."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest

from domain.job.states import AttemptState, Provenance
from domain.money.amounts import ZERO, Millicredits
from domain.money.budgets import Period, window_at
from domain.money.prices import RateHistory
from domain.reach import Reach
from models.jobs import records
from models.money.spending import Spending, spending_since
from models.money.stored_entries import store_changed_entries
from models.money.usage import MAX_ROWS, NO_TAG, NO_TOKEN, Calendar, GroupBy, Usage, UsageFilter, usage_report
from models.tables import Attempt, Job
from tests.support.database import KINDS, make_submission, state_of

BERLIN = ZoneInfo("Europe/Berlin")
NOON = datetime(2026, 11, 24, 11, 0, tzinfo=UTC)
USERS = UUID(int=1), UUID(int=2)
PRICE = Decimal("0.00125")
CALENDAR = Calendar(BERLIN, RateHistory([], [PRICE]))


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


def a_job(token: str | None = None, **fields: object) -> Job:
    job = records.accept_submission(make_submission(**fields), initiator="test", now=NOON, due_at=NOON, token=token).job
    Job.update(parsed_pages=2).where(Job.job_id == job.job_id).execute()
    return job


def settled(job: Job, billed: int | None, at: datetime = NOON, provenance: Provenance = Provenance.REAL) -> None:
    """One more attempt of a job, settled at `billed` millicredits, or not settled."""
    number = Attempt.select().where(Attempt.job == job.job_id).count() + 1
    Attempt.create(
        attempt_id=uuid4(),
        job=job.job_id,
        number=number,
        state=AttemptState.COMPLETED,
        provenance=provenance,
        estimate=9_000_000,
        billed=billed,
        created_at=at,
        settled_at=None if billed is None else at,
    )


def rows_of(report: Usage) -> dict[str, tuple[int, int, int]]:
    return {row.key: (row.documents, row.pages, row.billed) for row in report.rows}


@pytest.fixture
def spending(state: str) -> None:
    """Three documents: one of them paid for twice, one with two tags, one mocked; and one not settled."""
    twice = a_job("uploads", tenant="acme", tags=["invoices", "q4"], user_id=USERS[0], tier="agentic")
    settled(twice, 10_000)
    settled(twice, 5_500, NOON + timedelta(days=1))
    settled(a_job(tenant="acme", tags=["q4"], user_id=USERS[1], tier="fast"), 1_000)
    settled(a_job(tenant="other", tier="fast"), 0, provenance=Provenance.STAND_IN)
    settled(a_job(tenant="other"), None)


@pytest.mark.usefixtures("spending")
@pytest.mark.parametrize(
    ("by", "rows"),
    [
        (GroupBy.DAY, {"2026-11-24": (3, 6, 11_000), "2026-11-25": (1, 2, 5_500)}),
        (GroupBy.TENANT, {"acme": (2, 4, 16_500), "other": (1, 2, 0)}),
        (
            GroupBy.USER,
            {str(USERS[0]): (1, 2, 15_500), str(USERS[1]): (1, 2, 1_000), str(UUID(int=0)): (1, 2, 0)},
        ),
        (GroupBy.TOKEN, {"uploads": (1, 2, 15_500), NO_TOKEN: (2, 4, 1_000)}),
        (GroupBy.TAG, {"q4": (2, 4, 16_500), "invoices": (1, 2, 15_500), NO_TAG: (1, 2, 0)}),
        (GroupBy.TIER, {"agentic": (1, 2, 15_500), "fast": (2, 4, 1_000)}),
        (GroupBy.PROVENANCE, {"real": (2, 4, 16_500), "mock": (1, 2, 0)}),
    ],
)
def test_every_settled_millicredit_is_counted_once(by: GroupBy, rows: dict[str, tuple[int, int, int]]) -> None:
    report = usage_report(by, UsageFilter(), CALENDAR)
    assert rows_of(report) == rows
    assert list(rows_of(report)) == list(rows), "days in order, the others by cost"
    total = report.total
    assert (total.documents, total.pages, total.billed, total.usd) == (3, 6, 16_500, Decimal("0.020625"))
    assert report.omitted == 0


@pytest.mark.usefixtures("spending")
@pytest.mark.parametrize("is_stored", [False, True])
def test_several_groupings_give_a_row_for_each_combination(is_stored: bool) -> None:
    if is_stored:
        store_changed_entries()

    def rows(*by: GroupBy) -> list[tuple[str, int, int]]:
        report = usage_report(by, UsageFilter(), CALENDAR)
        assert (report.total.documents, report.total.billed) == (3, 16_500)
        return [(row.key, row.documents, row.billed) for row in report.rows]

    assert rows(GroupBy.TENANT, GroupBy.MONTH) == [("acme / 2026-11", 2, 16_500), ("other / 2026-11", 1, 0)]
    assert rows(GroupBy.DAY, GroupBy.PROVENANCE) == [
        ("2026-11-24 / real", 2, 11_000),
        ("2026-11-24 / mock", 1, 0),
        ("2026-11-25 / real", 1, 5_500),
    ]
    assert rows(GroupBy.TIER, GroupBy.TAG, GroupBy.USER) == [
        (f"agentic / q4 / {USERS[0]}", 1, 15_500),
        (f"agentic / invoices / {USERS[0]}", 1, 15_500),
        (f"fast / q4 / {USERS[1]}", 1, 1_000),
        (f"fast / {NO_TAG} / {UUID(int=0)}", 1, 0),
    ]


@pytest.mark.usefixtures("spending")
def test_what_the_provider_had_in_its_cache_is_told_apart() -> None:
    """A cache hit is a real attempt. An earlier attempt that failed and was billed does not count as cached."""
    job = a_job()
    settled(job, 2_000)
    settled(job, 0)
    Job.update(provenance=Provenance.CACHED).where(Job.job_id == job.job_id).execute()
    rows = rows_of(usage_report(GroupBy.PROVENANCE, UsageFilter(), CALENDAR))
    assert rows == {"real": (3, 6, 18_500), "mock": (1, 2, 0), "cached": (1, 2, 0)}


@pytest.mark.usefixtures("spending")
def test_what_is_not_settled_yet_is_told_beside_what_was_billed() -> None:
    assert spending_since(NOON) == Spending(Millicredits(16_500), Millicredits(9_000_000))
    assert spending_since(NOON + timedelta(days=1)) == Spending(Millicredits(5_500), ZERO)
    assert spending_since(NOON + timedelta(days=2)) == Spending(ZERO, ZERO)


@pytest.mark.usefixtures("spending")
def test_a_tenant_sees_its_own_alone() -> None:
    report = usage_report(GroupBy.USER, UsageFilter(reach=Reach("other")), CALENDAR)
    assert (report.total.documents, report.total.billed) == (1, 0)
    assert rows_of(usage_report(GroupBy.TENANT, UsageFilter(reach=Reach("acme")), CALENDAR)) == {"acme": (2, 4, 16_500)}


@pytest.mark.usefixtures("spending")
def test_a_span_begins_with_its_first_moment_and_ends_before_its_last() -> None:
    assert (
        usage_report(GroupBy.TIER, UsageFilter(since=NOON, until=NOON + timedelta(days=1)), CALENDAR).total.billed
        == 11_000
    )
    assert (
        usage_report(GroupBy.TIER, UsageFilter(since=NOON + timedelta(microseconds=1)), CALENDAR).total.billed == 5_500
    )
    assert usage_report(GroupBy.DAY, UsageFilter(until=NOON), CALENDAR).rows == []


@pytest.mark.usefixtures("state")
def test_nothing_settled_is_an_empty_report() -> None:
    for by in GroupBy:
        report = usage_report(by, UsageFilter(), CALENDAR)
        assert (list(report.rows), report.total.billed, report.total.documents) == ([], 0, 0)


@pytest.mark.usefixtures("state")
def test_a_day_is_the_budgets_day() -> None:
    """Includes the 25-hour day at the end of daylight saving time."""
    start = datetime(2026, 10, 24, 21, 30, tzinfo=UTC)
    expected: dict[str, int] = {}
    job = a_job()
    for hour in range(30):
        at = start + timedelta(hours=hour)
        settled(job, 1, at)
        name = window_at(Period.DAY, at, BERLIN).name
        expected[name] = expected.get(name, 0) + 1
    assert {row.key: row.billed for row in usage_report(GroupBy.DAY, UsageFilter(), CALENDAR).rows} == expected
    assert expected["2026-10-25"] == 25


@pytest.mark.usefixtures("state")
def test_a_later_price_of_a_credit_does_not_rewrite_what_was_spent() -> None:
    change = datetime(2026, 11, 25, tzinfo=BERLIN)
    calendar = Calendar(BERLIN, RateHistory([change], [PRICE, PRICE * 2]))
    job = a_job(tags=["a"])
    settled(job, 1_000, datetime(2026, 11, 24, 22, 59, 59, tzinfo=UTC))
    settled(job, 1_000, datetime(2026, 11, 24, 23, 0, 0, tzinfo=UTC))
    for by in GroupBy:
        report = usage_report(by, UsageFilter(), calendar)
        assert (report.total.usd, report.total.documents) == (PRICE * 3, 1)
        assert sum(row.usd for row in report.rows) == PRICE * 3


@pytest.mark.usefixtures("state")
def test_a_very_long_report_is_cut_and_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    assert MAX_ROWS == 10_000
    monkeypatch.setattr("models.money.usage.MAX_ROWS", 2)
    settled(a_job(tags=["a", "b", "c"]), 1_000)
    report = usage_report(GroupBy.TAG, UsageFilter(), CALENDAR)
    assert ([row.key for row in report.rows], report.omitted) == (["a", "b"], 1)


def test_months_follow_the_budget_time_zone_and_count_a_document_once(state: str) -> None:
    twice = a_job()
    settled(twice, 1_000)
    settled(twice, 2_000, datetime(2026, 11, 30, 22, 59, tzinfo=UTC))
    settled(a_job(), 4_000, datetime(2026, 11, 30, 23, 0, tzinfo=UTC))
    settled(a_job(), 8_000, datetime(2027, 2, 2, tzinfo=UTC))
    doubles = Calendar(BERLIN, RateHistory([datetime(2026, 11, 30, tzinfo=BERLIN)], [PRICE, PRICE * 2]))

    report = usage_report(GroupBy.MONTH, UsageFilter(), doubles)

    assert list(rows_of(report).items()) == [
        ("2026-11", (1, 2, 3_000)),
        ("2026-12", (1, 2, 4_000)),
        ("2027-02", (1, 2, 8_000)),
    ]
    assert report.rows[0].usd == 5 * PRICE


def test_a_hit_in_the_providers_cache_and_a_whole_copy_of_release_0_1_save_nothing(state: str) -> None:
    original, copy, provider_hit = a_job(tier="fast"), a_job(tier="agentic"), a_job(tier="cost_effective")
    settled(original, 7_000)
    settled(copy, 0, provenance=Provenance.CACHED)
    settled(provider_hit, 0)
    Attempt.update(state=AttemptState.NEVER_MADE).where(Attempt.job == provider_hit.job_id).execute()
    settled(provider_hit, 0)
    Attempt.update(page_price=3_000).execute()
    Job.update(cost=7_000, provenance=Provenance.REAL).where(Job.job_id == original.job_id).execute()
    Job.update(provenance=Provenance.CACHED, reused_from=original.job_id).where(Job.job_id == copy.job_id).execute()
    Job.update(provenance=Provenance.CACHED).where(Job.job_id == provider_hit.job_id).execute()

    report = usage_report(GroupBy.TIER, UsageFilter(), CALENDAR)

    assert {row.key: row.saved for row in report.rows} == {"fast": 0, "agentic": 0, "cost_effective": 0}
    assert (report.total.billed, report.total.saved_usd) == (7_000, 0)
