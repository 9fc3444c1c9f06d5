"""A total deducts what Parsegate paid beyond the direct bills, and is never negative."""

import csv
import io
from contextlib import ExitStack

import pytest

from models.admin.tokens import TokenScope
from models.money.stored_entries import store_changed_entries
from models.money.usage import GroupBy
from tests.support.database import KINDS
from tests.support.ocr import ocr_site
from tests.support.private_users import user_of
from tests.support.provider.simulator_control import Provider
from tests.support.samples.mixed_pdfs import mixed_pdf

ROUTED = {"tier": "agentic", "routing": "auto"}
HANDBOOK = mixed_pdf("pTpTpT")
"""It costs 60 credits, or 30 with routing."""


@pytest.fixture(params=KINDS)
def office(request, simulator, tmp_path):
    Provider(simulator.base_url, simulator.base_url).reset()
    with ocr_site(simulator, tmp_path, kind=request.param) as opened:
        yield opened


@pytest.fixture
def user(office):
    with ExitStack() as users:
        yield lambda name, **terms: users.enter_context(user_of(office, name, **terms))


@pytest.fixture
def admin(user):
    return user(None, is_private=False, scope=TokenScope.ADMIN)


def parts(viewer, **query):
    """The total, routing's part and privacy's. The rows must add up to the total, unless they are tenants."""
    for by in set(GroupBy) - {GroupBy.TENANT}:
        report = viewer.get("/v1/usage", by=by, **query)
        text = viewer.api.get("/v1/usage", params={"by": by, "format": "csv", **query}).text
        for rows in (report["rows"], csv.DictReader(io.StringIO(text))):
            amounts = [(float(row.get("saved_credits", 0)), float(row.get("saved_usd", 0))) for row in rows]
            assert all(min(pair) >= 0 for pair in amounts)
            assert sum(credits for credits, _ in amounts) == report["saved_credits"], by
            assert sum(usd for _, usd in amounts) == pytest.approx(report["saved_usd"]), by
        store_changed_entries()
    return report["saved_credits"], report.get("routing_saved_credits"), report.get("privacy_cost_credits")


@pytest.mark.parametrize("is_concurrent", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_five_private_users_with_one_handbook_save_nothing_until_routing_makes_up_for_them(user, admin, is_concurrent):
    users = [user(f"user{number}") for number in range(5)]
    job_ids = [each.submit(HANDBOOK, **ROUTED).json()["job_id"] for each in users] if is_concurrent else []
    for each, job_id in zip(users, job_ids, strict=False):
        each.finish(job_id)
    for each in users:
        each.parse(HANDBOOK, **ROUTED)
    users[0].parse(mixed_pdf("pTpTpT", "other"), **ROUTED)
    assert admin.get("/v1/usage")["credits"] == 180  # Going direct: 120.
    assert parts(admin) == (0, 30, 30)

    users[1].parse(mixed_pdf("p" * 10), **ROUTED)  # Going direct: 220 in all.
    assert parts(admin) == (40, 130, 90)
    assert parts(users[4]) == (0, None, None)
    for path in ("/dashboard", "/dashboard/overview"):
        assert "90 credits" in admin.call("GET", path).text.partition('id="privacy-cost"')[2].partition("</dd>")[0]
        assert "privacy-cost" not in users[4].call("GET", path).text


def test_the_cost_of_privacy_counts_for_the_tenant_that_paid_again(user, admin):
    acme, globex = user(None, is_private=False), user(None, is_private=False, tenant="globex")
    acme.parse(mixed_pdf("TT"), tier="agentic")
    acme.parse(mixed_pdf("p" * 4), **ROUTED)
    globex.parse(mixed_pdf("p" * 3), **ROUTED)
    user("alice", tenant="globex").parse(mixed_pdf("TT"), tier="agentic")
    assert (parts(acme), parts(globex), parts(admin)) == ((40, 40, None), (10, 30, 20), (50, 70, 20))


@pytest.mark.parametrize(("private_users", "total"), [(2, 20), (4, 0)])
def test_a_tenants_row_equals_its_own_report_whatever_another_tenant_paid_again(user, admin, private_users, total):
    acme = user(None, is_private=False)
    acme.parse(mixed_pdf("p" * 4), **ROUTED)
    for number in range(private_users):
        user(f"user{number}", tenant="globex").parse(mixed_pdf("TT"), tier="agentic")

    assert (parts(acme)[0], parts(admin)[0]) == (40, total)
    text = admin.api.get("/v1/usage", params={"by": "tenant", "format": "csv"}).text
    for rows in (admin.get("/v1/usage", by="tenant")["rows"], csv.DictReader(io.StringIO(text))):
        assert sorted(float(row["saved_credits"]) for row in rows) == [0, 40]
    for path in ("/dashboard", "/dashboard/overview"):
        assert "$0.05<" in admin.call("GET", path).text.partition('id="by-tenant"')[2].partition("</table>")[0]


def test_paying_again_for_what_a_private_user_bought_is_a_cost_of_privacy_too(user, admin):
    shared = user(None, is_private=False)
    shared.parse(mixed_pdf("p" * 4), **ROUTED)
    user("alice").parse(HANDBOOK, **ROUTED)
    shared.parse(HANDBOOK, tier="agentic")
    assert admin.get("/v1/usage")["credits"] == 90  # Going direct: 100.
    assert parts(admin) == (10, 40, 30)


def test_a_request_that_missed_the_providers_cache_because_of_routing_lowers_routings_part(user, admin):
    acme, globex = user(None, is_private=False), user(None, is_private=False, tenant="globex")
    acme.parse(mixed_pdf("p" * 4), **ROUTED)
    acme.parse(HANDBOOK, **ROUTED)
    globex.parse(HANDBOOK, tier="agentic")
    assert admin.get("/v1/usage")["credits"] == 90  # Going direct: 100.
    assert parts(admin) == (10, 10, None)
