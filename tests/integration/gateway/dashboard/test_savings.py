"""The saving in the charts and the job list is the one that the API reports, for documents that were really parsed."""

import re
from contextlib import ExitStack
from datetime import timedelta
from uuid import uuid4

import pytest

from gateway.dashboard.home import hourly_savings
from models.admin.tokens import TokenScope, create_token
from models.db.database import database
from tests.support.dashboard_visitor import Visitor
from tests.support.database import KINDS
from tests.support.page_ranges import run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param) as built:
        built.provider.reset()
        # All that a test does then happens on one day.
        built.world.ahead += timedelta(hours=25 - built.world.now().hour)
        yield built


@pytest.fixture
def log_in(site):
    """Opens a session with a new token, which the site's API client uses too from then on."""

    def log_in(scope=TokenScope.SUBMIT, **options):
        token = create_token(str(uuid4()), scope, now=site.world.now(), **options)
        site.http.headers["Authorization"] = f"Bearer {token}"
        visitor = Visitor(site.gateway)
        stack.enter_context(visitor.http)
        visitor.log_in(token)
        return lambda path="": visitor.http.get(f"/dashboard{path}").raise_for_status().text

    with ExitStack() as stack:
        yield log_in


def parse(site, layout, name="report", routing="auto"):
    return run(site, submit(site, mixed_pdf(layout, name), tier="agentic", routing=routing))


def charted(page):
    return pytest.approx(sum(map(float, re.findall(r'data-saved="([^"]+)"', page))))


def listed(page):
    rows = re.findall(r'<tr id="job-([^"]+)".*?<td class="number saved"[^>]*>\$?([\d.]*)', page, re.DOTALL)
    return {job_id: float(saved or 0) for job_id, saved in rows}


def assert_agrees_with_the_api(site, get, saved_credits):
    report = site.http.get("/v1/usage").json()
    assert report["saved_credits"] == saved_credits
    for path in ("", "/money", "/overview"):
        assert charted(get(path)) == report["saved_usd"], path
    jobs = site.http.get("/v1/documents").json()["items"]
    assert listed(get("/jobs")) == {job["job_id"]: pytest.approx(job["saved_credits"] * 0.00125) for job in jobs}


def test_each_tenant_sees_the_saving_that_the_api_reports_to_it(site, log_in):
    acme = log_in(tenant="acme")
    parse(site, "pTp")
    parse(site, "pTp")  # The provider's cache would have served it.
    assert_agrees_with_the_api(site, acme, 20)
    other = log_in(tenant="other")
    parse(site, "pT", "letter")
    assert_agrees_with_the_api(site, other, 10)
    assert_agrees_with_the_api(site, log_in(TokenScope.ADMIN), 30)
    assert charted(acme("/money")) == 0.025


def test_a_saving_is_withdrawn_when_its_pages_are_bought_after_all(site, log_in):
    get = log_in()
    parse(site, "pTp")
    assert_agrees_with_the_api(site, get, 20)
    parse(site, "pTp", routing="provider")
    assert_agrees_with_the_api(site, get, 0)


def test_the_amounts_in_a_column_have_the_same_decimals(site, log_in):
    get = log_in(TokenScope.ADMIN)
    parse(site, "pT")  # $0.0125 paid and saved
    parse(site, "ppppTTTT", "long")  # $0.05

    for column in ("usd", "saved"):
        assert re.findall(rf'<td class="number {column}"[^>]*>([^<]*)', get("/jobs")) == ["$0.0500", "$0.0125"]
    assert re.findall(r'<span class="usd number">([^<]*)', get()) == ["$0.0500", "$0.0125"]
    days = re.findall(r'<tr data-usd=.*?<span class="usd">([^<]*)', get("/overview"))
    assert set(days) == {"$0.0000", "$0.0625"}


def test_a_private_token_is_shown_no_saving(site, log_in):
    get = log_in(user_id="ada", is_private=True)
    job = parse(site, "pTp")
    assert charted(log_in(TokenScope.ADMIN)()) == charted(log_in(user_id="ada")()) == 0.025
    for path in ("/money", "", "/overview", "/jobs", f"/jobs/{job['job_id']}"):
        # A time of day can contain the amount's digits, as 06:20:10.025 does.
        page = re.sub(r"<time>[^<]*</time>", "", get(path))
        assert re.findall(r"0\.025|20 credits|data-saved|key saved|number saved|>Saved<|Pages reused", page) == [], path


def test_polling_shows_a_new_saving_within_a_minute(site, log_in):
    get = log_in()
    get()
    parse(site, "pTp")
    site.world.ahead += timedelta(minutes=1)
    assert charted(get("/money")) == 0.025


def test_polling_repeats_no_report_within_a_minute(site, log_in, monkeypatch):
    get = log_in()
    parse(site, "pTp")
    site.world.ahead += timedelta(seconds=60 - site.world.now().second)
    get()
    monkeypatch.setattr(hourly_savings, "spending_breakdown", None)
    assert charted(get("/money")) == 0.025


def test_the_job_list_reads_all_savings_in_one_query(site, log_in, monkeypatch):
    get = log_in()
    for name in ("report", "letter", "manual"):
        parse(site, "pT", name)
    statements = []
    execute_sql = database.obj.execute_sql

    def record(sql, *args, **kwargs):
        statements.append(sql)
        return execute_sql(sql, *args, **kwargs)

    monkeypatch.setattr(database.obj, "execute_sql", record)
    assert list(listed(get("/jobs")).values()) == [0.0125] * 3
    assert sum("direct_bill" in sql for sql in statements) == 1
