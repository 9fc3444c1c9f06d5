"""The home page and the navigation: what each token sees, and where each link leads."""

import re
from datetime import timedelta
from html import unescape

import pytest

from domain.job.submission import NO_USER
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period
from domain.money.settlement import DriftKind
from domain.ratelimit.policy import EndpointGroup
from domain.settings import Mode
from gateway.dashboard import frame, job_view
from gateway.dashboard.home import page as home_page
from gateway.dashboard.words import labels
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.admin.runtime_settings import mark_exhausted, set_mode
from models.admin.tokens import TokenScope
from models.db.database import transaction
from models.money.budgets import set_budget
from models.outbox.endpoints import record_failure
from models.tables import Job
from tests.browser.day import BERLIN, NOON, complete_job, drifted, failed_job, spend
from tests.support import arrange
from tests.support.dashboard import credits_by, home, items, section, shown
from tests.support.gateway_harness import stop_endpoint
from tests.support.money import create_job, defer
from tests.support.savings import free_pages


def text_of(html):
    return " ".join(unescape(re.sub(r"<[^>]*>", "", html)).split())


def set_limit(key, credits_amount):
    set_budget(key, credits_amount * 1000, initiator="test", now=NOON - timedelta(days=40), zone=BERLIN)


def test_spending_is_shown_against_the_budget_and_savings_by_kind(site):
    set_limit(GLOBAL_DAY, 8000)
    spend(800, NOON)
    spend(1600, NOON - timedelta(days=2))
    free_pages(NOON - timedelta(days=3), copied=200, local=600)
    free_pages(NOON - timedelta(days=30), copied=5000)
    page = home(site.log_in())
    assert "$1.00 of $10.00" in text_of(section(page, "spent"))
    saved = text_of(section(page, "saved"))
    for figure in ("November $1.00 25% less", "reused$0.25 200 credits", "locally$0.75 600 credits"):
        assert figure in saved.replace("View usage", "")
    assert "Simulated" not in page


def test_spending_is_explained_when_it_includes_a_job_that_started_yesterday(site):
    set_limit(GLOBAL_DAY, 12)
    set_limit(BudgetKey(BudgetScope.TENANT, Period.DAY, "acme"), 12)
    spend(9, NOON, tenant="acme")
    spend(3, NOON, tenant="other")
    sessions = [site.log_in(), *(site.log_in(TokenScope.READ, tenant=tenant) for tenant in ("acme", "other"))]
    late = spend(6, NOON - timedelta(days=1), settle=False, tenant="acme")
    assert ['id="other-day"' in home(session) for session in sessions] == [False, False, False]
    arrange.settle(late, 6000, now=NOON, why="billed by the provider")
    assert ['id="other-day"' in home(session) for session in sessions] == [True, True, False]


def test_a_budget_that_was_set_during_the_day_needs_no_explanation(site):
    set_limit(GLOBAL_DAY, 12)
    spend(3, NOON, tenant="acme")
    set_budget(BudgetKey(BudgetScope.TENANT, Period.DAY, "acme"), 9000, initiator="test", now=NOON, zone=BERLIN)
    assert 'id="other-day"' not in home(site.log_in(TokenScope.READ, tenant="acme"))


def test_trial_amounts_are_marked_as_simulated(site, monkeypatch):
    monkeypatch.setattr(frame, "is_trial", lambda: True)
    admin = site.log_in()
    assert all("Simulated" in section(home(admin), name) for name in ("spent", "saved"))
    assert admin.get("overview").text.count(">Simulated<") == 2


@pytest.mark.parametrize(
    ("has_banner", "columns", "tags"),
    [
        (False, {"provenance": "mixed", "local_pages": 1}, []),
        (True, {"simulated": True}, []),
        (False, {"simulated": True}, ["Simulated"]),
        (True, {"provenance": "mock"}, ["Fallback"]),
        (False, {"provenance": "mixed", "fallback_pages": "1"}, ["Partly fallback"]),
        (False, {"failed_pages": [1]}, ["Incomplete"]),
    ],
)
def test_the_job_list_tags_only_what_is_wrong_and_not_in_the_banner(site, monkeypatch, has_banner, columns, tags):
    for module in (frame, job_view):
        monkeypatch.setattr(module, "is_trial", lambda: has_banner)
    complete_job(create_job(NOON), NOON, bought=2)
    Job.update(columns).execute()
    admin = site.log_in()
    page = admin.get("jobs").text
    assert ('id="trial"' in page) == has_banner
    assert re.findall(r'class="tag [^>]*>([^<]+)', page) == [*tags, "Completed"]
    assert ("Simulated" in section(home(admin), "recent")) == ("Simulated" in tags)


def test_the_job_list_names_the_source_of_a_result(site):
    free_pages(NOON, copied=2)
    free_pages(NOON, local=2)
    assert {"Reused", "Routed"} <= set(re.findall(r'"source">([^<]+)', site.log_in().get("jobs").text))


def test_spending_is_grouped_within_what_a_token_may_see(site):
    set_limit(GLOBAL_DAY, 8000)
    spend(1, NOON, tenant="acme", user_id="ada", token="web", tags=["claims"])
    spend(2, NOON, tenant="acme", user_id=NO_USER)
    spend(4, NOON, tenant="other", user_id="eve", token="secret-app", tags=["secret-tag"])
    reader = site.log_in(TokenScope.READ, tenant="acme")
    assert credits_by(home(reader), "user") == {"ada": 1, "No user given": 2}
    assert credits_by(home(reader, by="token"), "token") == {"web": 1, "Submitted without a token": 2}
    assert credits_by(home(reader, by="tag"), "tag") == {"claims": 1, "Not tagged": 2}
    assert credits_by(home(reader, by="tenant"), "tenant") == {"acme": 3}
    assert credits_by(home(site.log_in(TokenScope.READ, tenant="acme", user_id="ada"), by="user"), "user") == {"ada": 1}
    assert reader.http.get("/dashboard", params={"by": "colour"}).status_code == 422


def test_polling_builds_no_report(site, monkeypatch):
    admin = site.log_in()
    monkeypatch.setattr(home_page, "spending_breakdown", None)
    monkeypatch.setattr(home_page, "usage_report", None)
    assert admin.get("money").status_code == 200


@pytest.fixture
def problems(site):
    """One problem of every kind, in the tenant acme or in the service."""
    set_mode(Mode.REAL, Mode.LOCAL, initiator="test", now=NOON)
    set_limit(GLOBAL_DAY, 8000)
    set_limit(BudgetKey(BudgetScope.TENANT, Period.DAY, "acme"), 10)
    drifted(NOON, DriftKind.OVER_PRICE, 9, 10, "acme", user_id="bob")
    failed_job(tenant="acme", user_id="ada")
    defer(create_job(NOON, tenant="acme", user_id="bob"), NOON + timedelta(hours=1))
    create_job(NOON - timedelta(hours=1), tenant="acme")
    with transaction():
        record_failure("acme", "https://acme.example/hook", "HTTP 502", NOON)
    record_rejections([Rejection(NOON, "/webhooks/llamaparse/{job_id}", "signature_wrong")])
    mark_exhausted(NOON + timedelta(hours=1), "HTTP 402", now=NOON)
    stop_endpoint(EndpointGroup.UPLOAD)


def test_each_token_sees_its_own_problems_with_links_that_it_may_open(site, problems):
    service = {"credits", "provider"}
    tenant = {"budget-1", "deferred", "failed", "drifts", "receivers"}
    for session, expected in (
        (site.log_in(), service | tenant | {"overdue", "webhooks"}),
        (site.log_in(TokenScope.READ, tenant="acme"), service | tenant),
        (site.log_in(TokenScope.SUBMIT, tenant="acme", user_id="ada"), service | {"failed"}),
        (site.log_in(TokenScope.READ, tenant="other"), service),
    ):
        found = items(session)
        assert set(found) == expected
        assert {session.http.get(link).status_code for _, link in found.values()} == {200}


def test_failures_need_attention_until_they_are_retried(site):
    retried, unresolved = failed_job(), failed_job(NOON - timedelta(days=6))
    failed_job(NOON - timedelta(days=7))
    Job.update(created_at=NOON - timedelta(minutes=1)).where(Job.job_id == retried.job_id).execute()
    admin = site.log_in()
    assert items(admin)["failed"][0] == "2 jobs failed"
    admin.send(f"jobs/{retried.job_id}/retry")
    title, link = items(admin)["failed"]
    assert (title, shown(admin.http.get(link).text)) == ("1 job failed", [str(unresolved.job_id)])


def test_counting_stops_at_a_limit(site, monkeypatch):
    monkeypatch.setattr(labels, "MAX_COUNT", 2)
    for _ in range(4):
        failed_job()
    assert items(site.log_in())["failed"][0] == "More than 2 jobs failed"


def test_a_missing_budget_needs_attention_only_if_the_provider_is_used(site):
    admin = site.log_in()
    assert items(admin) == {}
    set_mode(Mode.REAL, Mode.LOCAL, initiator="test", now=NOON)
    assert items(admin)["no-budget"][1] == "/dashboard/budgets/new?scope=global"


def test_first_steps_fit_the_token_and_end_with_its_first_job(site):
    admin, sender = site.log_in(), site.log_in(TokenScope.SUBMIT, tenant="acme")
    links = {"/dashboard/budgets/new?scope=global", "/dashboard/upload"}
    for session, expected in ((admin, links), (sender, {"/dashboard/upload"}), (site.log_in(TokenScope.READ), set())):
        assert links & set(re.findall(r'href="([^"]+)"', section(home(session), "start"))) == expected
    assert f"{site.gateway.url}/v1/documents" in home(sender)
    create_job(NOON, tenant="other")
    assert ('id="start"' in home(admin), 'id="start"' in home(sender)) == (False, True)


@pytest.mark.parametrize(
    ("scope", "more"),
    [
        (TokenScope.READ, []),
        (TokenScope.SUBMIT, ["upload"]),
        (TokenScope.ADMIN, ["upload", "tokens", "dead-letters", "webhooks"]),
    ],
)
def test_navigation_leads_to_every_page_that_a_scope_may_open(site, scope, more):
    session = site.log_in(scope)
    seen, waiting = set(), {"/dashboard"}
    while waiting:
        path = waiting.pop()
        seen.add(path)
        page = session.http.get(path).raise_for_status().text
        menus = "".join(re.findall(r'<header.*?</header>|<nav class="section-tabs".*?</nav>', page, re.DOTALL))
        waiting |= set(re.findall(r'href="(/dashboard[^"]*)"', menus)) - seen
    pages = ["jobs", "overview", "budgets", "drifts", "deliveries", "service", *more]
    assert seen == {"/dashboard", *(f"/dashboard/{name}" for name in pages)}
    assert session.get("upload").status_code == (403 if scope is TokenScope.READ else 200)


def test_waiting_jobs_of_other_users_are_not_named(site):
    for user in ("ada", "bob"):
        defer(create_job(NOON, tenant="acme", user_id=user, filename=f"{user}.pdf"), NOON)
    page = site.log_in(TokenScope.READ, tenant="acme", user_id="ada").get("service").text
    assert ("ada.pdf" in page, "bob.pdf" in page) == (True, False)


def test_codes_appear_only_in_a_jobs_details(site):
    job = failed_job()
    Job.update(state="rejected", reason="over_a_whole_window").where(Job.job_id == job.job_id).execute()
    admin = site.log_in()
    summary, details = admin.get(f"jobs/{job.job_id}").text.split('id="facts-title"')
    for page in (home(admin), admin.get("jobs").text, summary):
        assert "Costs more than the whole budget" in page
        assert re.findall(r"\b[a-z]+_[a-z_]+\b", text_of(page)) == []
    assert "<code>over_a_whole_window</code>" in details
    status = re.sub(r"<details.*?</details>|<form.*?</form>", "", admin.get("service").text, flags=re.DOTALL)
    assert re.findall(r"mock|in_flight|\d+/\d+", text_of(status)) == []


@pytest.mark.parametrize(
    ("columns", "label"),
    [({"local_pages": 1}, "Partly routed"), ({"fallback_pages": "1", "in_local_mode": True}, "Partly local mode")],
)
def test_the_job_list_says_why_a_result_is_partly_local(site, columns, label):
    complete_job(create_job(NOON), NOON, bought=2)
    Job.update(provenance="mixed", **columns).execute()
    assert re.findall(r'"source">([^<]+)', site.log_in().get("jobs").text) == [label]


@pytest.mark.parametrize(("pages", "estimate"), [(None, None), (40, 120_000)])
def test_a_job_page_has_pages_and_an_estimate_only_if_they_are_stored(site, pages, estimate):
    job = create_job(NOON)
    Job.update(state="rejected", due_at=None, finished_at=NOON, pages=pages, estimate=estimate).execute()
    terms = re.findall("<dt>([^<]+)", site.log_in().get(f"jobs/{job.job_id}").text)
    assert "Cost" in terms
    assert ("Pages" in terms) == ("Estimate" in terms) == (pages is not None)
