"""``/v1/drifts``: the expected price of a discrepancy, and configured prices that explain several."""

from datetime import timedelta

import pytest

from domain.money.settlement import DriftKind
from models.admin.tokens import TokenScope
from models.tables import Attempt, Drift, Job
from tests.browser.day import NOON, budgets, drifted, overbilled
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway, settings_of

MINUTE = timedelta(minutes=1)


@pytest.fixture(params=KINDS)
def gateway(request, tmp_path):
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store", clock=lambda: NOON) as running:
        budgets(NOON)
        yield running


def listed(gateway, scope=TokenScope.ADMIN, tenant="default", **params):
    return gateway.client(scope, tenant).get("/v1/drifts", params=params).raise_for_status().json()


def groups(gateway, *viewer):
    return [price["drift_ids"] for price in listed(gateway, *viewer)["wrong_prices"]]


def test_expected_price_is_that_of_the_parsed_pages_and_not_the_reservation(gateway):
    attempt = overbilled(NOON, pages=1)
    overbilled(NOON, pages=2, page_credits=4)
    [drift] = listed(gateway, job_id=str(attempt.job_id))["items"]
    assert (drift["tier"], drift["pages"], drift["page_credits"]) == ("agentic", 1, 10)
    assert (drift["priced_credits"], drift["expected_credits"], drift["difference_credits"]) == (50, 10, 10)
    assert "PARSEGATE_PRICES" in drift["advice"]
    assert listed(gateway)["items"][0]["difference_credits"] == -12
    assert groups(gateway) == []


@pytest.mark.parametrize("kind", DriftKind)
def test_without_a_page_count_the_reservation_is_the_maximum(gateway, kind):
    drifted(NOON, kind, 40, 45)
    [drift] = listed(gateway)["items"]
    assert (drift["expected_credits"], drift["expected_is_maximum"], drift["difference_credits"]) == (40, True, 5)
    assert drift["advice"]


def test_result_that_came_as_one_text_says_nothing_about_the_page_price(gateway):
    for _ in range(2):
        overbilled(NOON, pages=1)
    Job.update(parsed_pages=None).execute()
    assert [drift["pages"] for drift in listed(gateway)["items"]] == [None, None]
    assert groups(gateway) == []


def test_one_explanation_covers_only_the_bills_at_the_same_price(gateway):
    for pages, tenant in ((1, "acme"), (3, "acme"), (4, "globex"), (5, "globex")):
        overbilled(NOON, pages=pages, tenant=tenant)
    overbilled(NOON, pages=2, page_credits=30)
    with_surcharge = overbilled(NOON, pages=2)
    options = {"processing_options": {"confidence_score_effort": "high"}}
    Job.update(options=options).where(Job.job_id == with_surcharge.job_id).execute()
    assert groups(gateway) == [[4, 3, 2, 1]]
    assert groups(gateway, TokenScope.READ, "acme") == []

    admin = gateway.client(TokenScope.ADMIN)
    alone = admin.post("/v1/drifts/4/explain", json={"explanation": "Refunded"}).json()
    together = admin.post("/v1/drifts/2/explain", json={"explanation": "New price", "same_price": True}).json()

    assert (alone["also_explained"], together["also_explained"]) == ([], [3, 1])
    explanations = [drift["explanation"] for drift in listed(gateway, all=True)["items"]]
    assert explanations == [None, None, "Refunded", "New price", "New price", "New price"]


def test_later_bill_at_the_expected_price_shows_that_the_price_is_right(gateway):
    for pages in (1, 2):
        overbilled(NOON, pages=pages)
    correct = overbilled(NOON + MINUTE, pages=3, page_credits=10)
    Drift.delete().where(Drift.attempt == correct.attempt_id).execute()
    assert Attempt.get_by_id(correct.attempt_id).billed == 30_000
    assert groups(gateway) == []

    for pages in (4, 5):
        overbilled(NOON + 2 * MINUTE, pages=pages)
    assert [len(drift_ids) for drift_ids in groups(gateway)] == [2]


def test_advice_no_longer_asks_for_a_price_that_has_been_set(gateway, tmp_path):
    for pages in (1, 2):
        overbilled(NOON, pages=pages)
    assert "agentic=20" in listed(gateway)["wrong_prices"][0]["advice"]
    with running_gateway(tmp_path / "store", settings=settings_of(PARSEGATE_PRICES="agentic=20")) as restarted:
        [price] = restarted.client(TokenScope.READ).get("/v1/drifts").json()["wrong_prices"]
    assert "PARSEGATE_PRICES" not in price["advice"]
