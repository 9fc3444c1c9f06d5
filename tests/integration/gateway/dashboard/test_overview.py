"""The overview: its figures are those of ``/v1/usage``, and each token sees only its own."""

import csv
import re
from datetime import UTC, datetime, timedelta
from html import unescape

import pytest

from domain.job.states import JobState
from domain.job.submission import NO_USER
from domain.money.budgets import GLOBAL_DAY
from gateway.dashboard.spending import GROUPINGS
from gateway.dashboard.words.labels import LABELS
from models.admin.tokens import TokenScope
from models.money.budgets import set_budget
from models.money.usage import NO_TAG, NO_TOKEN, GroupBy
from models.storage.erasures import open_erasure
from models.tables import Job
from tests.browser.day import BERLIN, NOON, failed_job, seed_activity, seed_day, spend
from tests.support.dashboard import credits_by, detail_of, shown


@pytest.fixture(autouse=True)
def daily_budget(site):
    set_budget(GLOBAL_DAY, None, initiator="test", now=datetime(2026, 1, 1, tzinfo=UTC), zone=BERLIN)


def tile(page, name):
    return float(re.search(rf'<li id="{name}">.*?([\d,.]+) credits?<', page)[1].replace(",", ""))


def test_figures_agree_with_the_usage_api(site):
    seed_day()
    seed_activity()
    period = {"since": "2026-11-21", "until": "2026-11-24"}
    admin = site.log_in()
    api = site.gateway.client(TokenScope.ADMIN)
    names = {
        str(NO_USER): "No user given",
        NO_TOKEN: "Submitted without a token",
        NO_TAG: "Not tagged",
        **LABELS["tier"],
    }
    for by in ("day", "tier", "tenant", "user", "token", "tag"):
        page = admin.get("overview", **period, by=by if by in GROUPINGS else "").text
        report = api.get("/v1/usage", params={"by": by, **period}).json()
        assert credits_by(page, by) == {names.get(row["key"], row["key"]): row["credits"] for row in report["rows"]}
    assert tile(page, "spent") == report["credits"] > 0
    exported = csv.DictReader(site.log_in().get("overview", csv="day", **period).text.splitlines())
    assert tile(page, "saved") == sum(float(row["saved_credits"]) for row in exported) > 0


def test_days_and_state_links_follow_the_budget_time_zone(site):
    midnight = datetime(2026, 10, 25, 23, tzinfo=UTC)  # the end of a day of 25 hours
    spend(1, midnight - timedelta(hours=25))
    spend(2, midnight - timedelta(microseconds=1))
    spend(4, midnight)
    inside = failed_job(midnight - timedelta(microseconds=1))
    failed_job(midnight)
    admin = site.log_in()
    page = admin.get("overview", since="2026-10-24", until="2026-10-25").text
    assert credits_by(page, "day") == {"2026-10-24": 0, "2026-10-25": 3}
    link, count = re.search(r'href="([^"]*state=failed[^"]*)"><strong>(\d+)', page).groups()
    assert (count, shown(admin.http.get(unescape(link)).text)) == ("1", [str(inside.job_id)])


def test_bound_tokens_see_only_their_own_figures(site):
    spend(1, NOON, tenant="acme", user_id="ada")
    spend(2, NOON, tenant="acme", user_id="bob")
    spend(4, NOON, tenant="other", user_id="ada")
    for session, spent, jobs in (
        (site.log_in(TokenScope.READ, tenant="acme"), 3, 2),
        (site.log_in(TokenScope.READ, tenant="acme", user_id="ada"), 1, 1),
        (site.log_in(), 4, 1),
    ):
        page = session.get("overview", tenant="other").text
        [row] = csv.DictReader(session.get("overview", tenant="other", csv="tier").text.splitlines())
        assert (tile(page, "spent"), row["credits"]) == (spent, str(spent))
        assert f'<strong>{jobs}</strong> <span class="tag received">' in page


def test_export_has_a_byte_order_mark_and_no_formulas(site):
    spend(2, NOON, tenant='=HYPERLINK("x","y")')
    spend(1, NOON, tenant="Müller, Söhne")
    answer = site.log_in().get("overview", csv="tenant")
    assert answer.content.startswith(b"\xef\xbb\xbf")
    names = [row[0] for row in csv.reader(answer.content.decode("utf-8-sig").splitlines())]
    assert names == ["tenant", '\'=HYPERLINK("x","y")', "Müller, Söhne"]


def test_export_names_unattributed_spending_in_words(site):
    spend(1, NOON, user_id=NO_USER)
    [row] = csv.reader(site.log_in().get("overview", csv="user").text.splitlines()[1:])
    assert row[0] == "No user given"


def test_invalid_period_is_explained(site):
    admin = site.log_in()
    for since, until in (("2026-11-25", "2026-11-24"), ("soon", ""), ("", "0001-01-01"), ("2020-01-01", "")):
        answer = admin.get("overview", since=since, until=until)
        assert (answer.status_code, f'value="{since}"' in answer.text) == (422, True)
        assert detail_of(answer)
        assert admin.get("overview", since=since, until=until, csv="day").status_code == 422
    assert admin.get("overview", by="colour").status_code == 422
    assert admin.get("overview", csv="colour").status_code == 422
    assert admin.get("overview", tenant="a\0b").status_code == 400
    assert admin.get("jobs", since="soon").status_code == 400


def exported_rows(answer):
    return list(csv.DictReader(answer.content.decode("utf-8-sig").splitlines()))


def test_export_for_one_tenant_names_it(site):
    spend(1, NOON, tenant="acme")
    spend(2, NOON, tenant='a/"b')
    admin = site.log_in()
    period = {"since": "2026-11-24", "until": "2026-11-24"}
    for session, asked, tenant, name in (
        (admin, "acme", "acme", "usage-acme"),
        (admin, 'a/"b', 'a/"b', "usage-a__b"),
        (site.log_in(TokenScope.READ, tenant="acme"), 'a/"b', "acme", "usage-acme"),
        (admin, "", None, "usage"),
    ):
        answer = session.get("overview", csv="day", tenant=asked, **period)
        assert [(row["day"], row.get("tenant")) for row in exported_rows(answer)] == [("2026-11-24", tenant)]
        assert f'"{name}-by-day-2026-11-24-to-2026-11-24.csv"' in answer.headers["Content-Disposition"]
    assert admin.get("overview", csv="tenant", tenant="acme").text.count('"tenant"') == 1


def test_ids_stay_text_in_excel_and_unchanged_for_programs(site):
    converted = ["00123", "12345678901234567890", "1e5", "3-4", "1.10", "MARCH1", "TRUE"]
    plain = ["ada", "customer-1", "e5", "may", "3f2c"]
    for user_id in converted + plain:
        spend(1, NOON, user_id=user_id, tenant="007")
    rows = exported_rows(site.log_in().get("overview", csv="user", tenant="007"))
    assert {row["user"] for row in rows} == {*plain, *(f'="{user_id}"' for user_id in converted)}
    assert {(row["tenant"], row["credits"]) for row in rows} == {('="007"', "1")}
    api = site.gateway.client(TokenScope.ADMIN).get("/v1/usage?by=user&tenant=007&format=csv")
    assert {row["user"] for row in exported_rows(api)} == {*plain, *converted}


def test_deleting_a_document_changes_no_total(site):
    spend(2, NOON, tenant="acme", user_id="ada")
    failed_job(NOON)
    api = site.gateway.client(TokenScope.ADMIN)

    def totals():
        page = site.log_in().get("overview").text
        submitted = re.search(r'Jobs submitted</span><span class="big">(\d+)', page)[1]
        return submitted, [api.get("/v1/usage", params={"by": by}).json() for by in GroupBy]

    before = totals()
    Job.update(state=JobState.CANCELLED, finished_at=NOON, due_at=None).where(Job.finished_at.is_null()).execute()
    for job in list(Job.select()):
        open_erasure(job.document_id, initiator="t", why="asked", now=NOON, instance="t", exchange=False)
    assert totals() == before
    assert before[0] == "2"
