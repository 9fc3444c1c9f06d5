"""The dashboard in a real browser, by mouse and by keyboard.

Every test also fails on console errors, CSP violations and requests to other hosts (see
`tests.browser.conftest.Visit`).
"""

import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any, Final

import pytest
from playwright.sync_api import Page, expect

from domain.money.settlement import DriftKind
from gateway.dashboard.drift_view import DRIFT_LABELS
from gateway.dashboard.frame import NOTICES
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.jobs.listing import JobFilter, list_jobs
from models.money import drifts
from tests.browser.conftest import Visit
from tests.browser.day import NOON, drifted, overbilled, seed_activity, seed_failures, spend
from tests.browser.forms import open_forms
from tests.support.browser_cases import BOTH_WAYS, HOSTILE, NARROW, PHONE_AND_DESKTOP, SOON_MS, WIDE
from tests.support.dead_letters import DeadLetterQueues

DRAWN: Final = "document.querySelector('#chart canvas').toDataURL()"


def total(page: Page) -> str:
    return page.locator("#spent .headline .credits").inner_text()


@BOTH_WAYS
def test_log_in_and_out(visit: Visit) -> None:
    page = visit.log_in()
    expect(page.get_by_role("heading", name="Home", level=1)).to_be_visible()
    expect(page.get_by_text("Tuesday 24 November 2026", exact=True)).to_be_visible()
    assert visit.context.cookies()[0].get("httpOnly") is True
    assert page.evaluate("document.cookie") == ""
    visit.driver(page).press(page.get_by_role("button", name="Log out"))
    expect(page.get_by_role("heading", name="Log in", level=1)).to_be_visible()
    assert visit.context.cookies() == []
    page.goto(f"{visit.gateway.url}/dashboard")
    expect(page.get_by_label("Token")).to_be_focused()


def test_login_rejects_wrong_token_then_returns_to_requested_page(visit: Visit) -> None:
    visit.expected.append("status of 403")
    page = visit.page()
    page.goto(f"{visit.gateway.url}/dashboard/drifts/1")
    page.get_by_label("Token").fill("pg_wrong")
    page.get_by_role("button", name="Log in").click()
    expect(page.get_by_role("alert")).to_be_visible()
    page.get_by_label("Token").fill(create_token("operator", TokenScope.ADMIN, now=NOON))
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Discrepancy 1")).to_be_visible()
    assert page.url == f"{visit.gateway.url}/dashboard/drifts/1"


def test_settlements_appear_without_a_reload(visit: Visit) -> None:
    """Totals, table, problems and chart update; focus, expanded sections and the month's report are preserved."""
    page = visit.log_in()
    month = page.locator("#saved, #grouped").all_inner_texts()
    assert total(page) == "4,305 credits"
    page.locator("#hours-details summary").click()
    page.get_by_role("button", name="Log out").focus()
    page.evaluate("window.sameDocument = true")
    before = page.locator("#chart canvas").screenshot()
    spend(695, NOON, tenant="default")
    expect(page.locator("#spent .headline .credits")).to_have_text("5,000 credits", timeout=SOON_MS)
    drifted(NOON, DriftKind.OVER_PRICE, 4, 5)
    expect(page.locator("#drifts")).to_contain_text("3 unexpected", timeout=SOON_MS)
    assert page.locator("#saved, #grouped").all_inner_texts() == month
    expect(page.get_by_role("row", name="14:00")).to_contain_text("$")
    expect(page.locator("#hours-details")).to_have_attribute("open", "")
    expect(page.get_by_role("button", name="Log out")).to_be_focused()
    assert page.evaluate("window.sameDocument") is True
    assert page.locator("#chart canvas").count() == 1
    assert page.locator("#chart canvas").screenshot() != before


def test_lost_connection_is_shown_and_recovers(visit: Visit) -> None:
    visit.expected += ["Failed to load resource", "net::ERR", "Failed to fetch"]
    page = visit.log_in()
    page.route("**/dashboard/money", lambda route: route.abort())
    expect(page.locator("#connection")).to_contain_text("14:20:00", timeout=SOON_MS)
    page.unroute("**/dashboard/money")
    page.route("**/dashboard/money", lambda route: route.fulfill(status=503, body="<p>busy</p>"))
    with page.expect_response("**/dashboard/money", timeout=SOON_MS) as answered:
        pass
    assert answered.value.status == 503
    expect(page.locator("#connection")).to_be_visible()
    expect(page.get_by_text("busy")).to_have_count(0)
    expect(page.get_by_role("heading", name="Spent today")).to_be_visible()
    page.unroute("**/dashboard/money")
    expect(page.locator("#connection")).to_be_hidden(timeout=SOON_MS)


def test_a_session_that_has_ended_leads_to_log_in(visit: Visit) -> None:
    page = visit.log_in()
    revoke_token("admin-of-default", NOON)
    page.wait_for_url(f"{visit.gateway.url}/dashboard/login", timeout=SOON_MS)


@BOTH_WAYS
def test_a_drift_is_explained(visit: Visit) -> None:
    visit.expected.append("status of 422")
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Review charges"))
    expect(page.get_by_role("row", name=f"{DRIFT_LABELS[DriftKind.UNEXPLAINED_ZERO]} Cost assumed")).to_be_visible()
    user.press(page.get_by_role("link", name="Explain discrepancy 1"))
    user.write(page.get_by_role("textbox", name="Explanation"), f"As agreed {HOSTILE}")
    user.write(page.get_by_label("Actual cost in credits"), "some")
    user.press(page.get_by_role("button", name="Save"))
    expect(page.get_by_role("alert")).to_contain_text("The actual cost")
    expect(page.get_by_role("textbox", name="Explanation")).to_have_value(f"As agreed {HOSTILE}")
    user.write(page.get_by_label("Actual cost in credits"), "12.5")
    user.press(page.get_by_role("button", name="Save"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["explained"])
    expect(page.locator("#badge-drifts")).to_have_text(re.compile("1"))
    assert (drifts.get_drift(1).explanation, drifts.get_drift(1).attempt.billed) == (f"As agreed {HOSTILE}", 12_500)
    page.goto(f"{visit.gateway.url}/dashboard/drifts/1")
    expect(page.locator(".explanation")).to_contain_text(HOSTILE)
    expect(page.get_by_role("textbox", name="Explanation")).to_have_value(f"As agreed {HOSTILE}")
    page.goto(f"{visit.gateway.url}/dashboard/drifts/2")
    user.write(page.get_by_role("textbox", name="Explanation"), "Checked")
    user.press(page.get_by_role("button", name="Save"))
    expect(page.locator("#drifts .empty")).to_be_visible()
    expect(page.locator("#badge-drifts")).to_be_hidden()


@BOTH_WAYS
def test_bills_at_a_wrong_price_are_understood_and_explained_together(visit, capture):
    word_file = overbilled(NOON, pages=1, filename="offer.docx")
    overbilled(NOON, pages=7, filename="annual-report-2026.pdf", tenant="northlight")
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Review charges"))
    expect(page.locator("#drift-3")).to_contain_text("Agentic tier, 1 page at 10 credits")
    expect(page.locator("#drift-3 [data-label=Difference]")).to_contain_text("+10 credits")
    expect(page.locator(".wrong-price")).to_contain_text("agentic=20")
    capture(page, "drifts-open")

    user.press(page.get_by_role("link", name="Explain all 2 bills"))
    expect(page.locator("#expected")).to_contain_text("70 credits")
    expect(page.get_by_label("Actual cost in credits")).to_have_count(0)
    capture(page, "drift")
    user.write(page.get_by_role("textbox", name="Explanation"), "The price went up")
    user.press(page.get_by_role("button", name="Save"))
    expect(page.locator(".drifts tbody tr")).to_have_count(2)
    expect(page.locator(".wrong-price")).to_have_count(0)
    user.press(page.get_by_role("link", name="Explained", exact=True))
    expect(page.get_by_text("The price went up")).to_have_count(2)
    capture(page, "drifts-explained")

    page.goto(f"{visit.gateway.url}/dashboard/jobs/{word_file.job_id}")
    capture(page, "drift-job")
    user.press(page.get_by_role("link", name=DRIFT_LABELS[DriftKind.OVER_PRICE]))
    expect(page.get_by_role("heading", name="Discrepancy 3")).to_be_visible()


def test_read_only_token_sees_no_form(visit: Visit) -> None:
    page = visit.log_in(TokenScope.READ, "northlight")
    expect(page.get_by_text("harbour-claims")).to_have_count(0)
    page.get_by_role("link", name="Review charges").click()
    expect(page.get_by_text(DRIFT_LABELS[DriftKind.OVER_RESERVATION])).to_be_visible()
    assert page.get_by_role("link", name=re.compile("Explain ")).count() == 0
    expect(page.get_by_text("harbour-claims")).to_have_count(0)
    page.goto(f"{visit.gateway.url}/dashboard/drifts/2")
    expect(page.get_by_role("heading", name="Discrepancy 2")).to_be_visible()
    assert page.locator("textarea").count() == 0


def focused(page: Page) -> str:
    """What has the focus, in words, if it can be seen that it has."""
    return str(
        page.evaluate("""() => {
            const at = document.activeElement, style = getComputedStyle(at);
            if (at === document.body || style.outlineStyle === "none" || parseFloat(style.outlineWidth) < 2) return "?";
            return (at.getAttribute("aria-label") || at.id || at.textContent).trim().replace(/\\s+/g, " ");
        }""")
    )


@BOTH_WAYS
def test_each_link_leads_where_it_says(visit: Visit, dead_queues: DeadLetterQueues) -> None:
    visit.expected.append("status of 404")
    seed_failures(dead_queues)
    page, home = visit.log_in(), f"{visit.gateway.url}/dashboard"
    user = visit.driver(page)

    def follow(name: str | re.Pattern[str], path: str) -> None:
        user.press(page.get_by_role("link", name=name).first)
        page.wait_for_url(f"{home}{path}")

    follow("Service", "/service")
    follow("Rejected webhooks", "/webhooks")
    follow("Dead letters", "/dead-letters")
    follow("Spending", "/overview")
    follow("Budgets", "/budgets")
    follow("Discrepancies", "/drifts")
    for back in ("Back to discrepancies", "Cancel"):
        follow("Explain discrepancy 2", "/drifts/2")
        follow(back, "/drifts")
    follow("Parsegate", "")
    page.goto(f"{home}/nowhere")
    follow("Back to the dashboard", "")
    follow(re.compile("^Jobs"), "/jobs")
    [job] = list_jobs(JobFilter(), 1)
    follow(job.document.filename, f"/jobs/{job.job_id}")
    follow("Home", "")


def test_everything_can_be_done_by_keyboard_alone(visit: Visit) -> None:
    page = visit.page()
    page.goto(f"{visit.gateway.url}/dashboard")
    expect(page.get_by_label("Token")).to_be_focused()
    page.keyboard.type(create_token("operator", TokenScope.ADMIN, now=NOON))
    page.keyboard.press("Enter")
    page.wait_for_url(f"{visit.gateway.url}/dashboard")
    order = []
    for _ in range(11):
        page.keyboard.press("Tab")
        order.append(focused(page))
    assert order == [
        "Skip to content",
        "Parsegate",
        *("Home", "Jobs", "Spending", "Developers", "Service"),
        "Log out",
        "upload",
        "All budgets",
        "View usage",
    ]
    page.get_by_role("link", name="Skip to content").focus()
    page.keyboard.press("Enter")
    page.keyboard.press("Tab")
    assert focused(page) == "All budgets"
    page.get_by_text("Show as a table").focus()
    page.keyboard.press("Enter")
    expect(page.locator("#hours-details")).to_have_attribute("open", "")
    page.get_by_role("link", name="Review charges").focus()
    page.keyboard.press("Enter")
    page.get_by_role("link", name="Explain discrepancy 2").focus()
    page.keyboard.press("Enter")
    page.get_by_role("textbox", name="Explanation").focus()
    page.keyboard.type("By keyboard")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.get_by_role("status").first).to_have_text(NOTICES["explained"])
    assert drifts.get_drift(2).explanation == "By keyboard"


def pages_of(visit: Visit, dead_queues: DeadLetterQueues) -> Iterator[Page]:
    """Every kind of page there is, none of them empty."""
    visit.expected += ["status of 404", "status of 403", "status of 422"]
    log_in = visit.page()
    log_in.goto(f"{visit.gateway.url}/dashboard/login")
    log_in.get_by_label("Token").fill("wrong")
    log_in.get_by_role("button", name="Log in").click()
    money = visit.log_in()
    money.locator("#hours-details summary").click()
    yield from (log_in, money)
    [job] = list_jobs(JobFilter(), 1)
    seed_failures(dead_queues)
    seed_activity()
    work = ("/dashboard/jobs", f"/dashboard/jobs/{job.job_id}", "/dashboard/service", "/dashboard/dead-letters")
    lists = ("/dashboard/webhooks", "/dashboard/overview", "/dashboard/deliveries", "/dashboard/tokens")
    page = visit.page()
    spending = ("/dashboard?by=tag", "/dashboard/budgets", "/dashboard/drifts")
    for path in (*work, *lists, *spending, "/dashboard/drifts/1", "/dashboard/nowhere"):
        page.goto(f"{visit.gateway.url}{path}")
        yield page
    for _ in open_forms(page, visit.gateway.url):
        yield page


@pytest.mark.parametrize("visit", [pytest.param({"viewport": NARROW}, id="375")], indirect=True)
def test_no_horizontal_scrolling_on_a_phone(visit: Visit, dead_queues: DeadLetterQueues) -> None:
    create_token("a-token-whose-name-is-longer-than-anybody-would-wish-for-" + "x" * 100, TokenScope.READ, now=NOON)
    drifted(NOON, DriftKind.OVER_PRICE, 4, 5, "tenant-" + "x" * 120)
    for page in pages_of(visit, dead_queues):
        assert page.evaluate("document.documentElement.scrollWidth") <= NARROW["width"], page.url
        assert page.evaluate("document.documentElement.clientWidth") == NARROW["width"]
        wider = "[...document.querySelectorAll('.scroll')].filter(one => one.scrollWidth > one.clientWidth)"
        assert page.evaluate(f"{wider}.map(one => one.ariaLabel)") == [], page.url


RUN_AXE = """axe.run({resultTypes: ["violations"]}).then(
    found => ({passes: found.passes.length, violations: found.violations})
)"""
"""Runs every rule, but describes only violations. Describing each element that passes takes most of the time."""
SKIP_LONG_NAMES = """axe.configure({rules: [{id: "label-content-name-mismatch", selector: ":not(a:has(> .long))"}]})"""
"""A long name is laid out in two parts, so that its middle can be cut. axe takes the join for a space in the name."""


@pytest.mark.parametrize(
    "visit",
    [
        pytest.param({"viewport": size, "color_scheme": scheme}, id=f"{size['width']}-{scheme}")
        for size in (WIDE, NARROW)
        for scheme in ("light", "dark")
    ],
    indirect=True,
)
def test_axe_finds_no_fault(visit: Visit, dead_queues: DeadLetterQueues, node_modules: Path) -> None:
    """Contrast, names, order and structure of every page, in both colours and widths."""
    for page in pages_of(visit, dead_queues):
        page.evaluate((node_modules / "axe-core" / "axe.min.js").read_text())
        page.evaluate(SKIP_LONG_NAMES)
        found: dict[str, Any] = page.evaluate(RUN_AXE)
        assert found["passes"] > 10
        faults = [(one["id"], one["impact"], [node["html"] for node in one["nodes"]]) for one in found["violations"]]
        assert faults == [], page.url


def background_brightness(page: Page) -> int:
    """How bright the page's ground is, 0 to 765."""
    colour = page.evaluate("getComputedStyle(document.body).backgroundColor")
    return sum(int(part) for part in re.findall(r"\d+", colour)[:3])


def test_the_page_follows_the_systems_colours(visit: Visit) -> None:
    page = visit.log_in()
    page.wait_for_selector("#chart canvas")
    light = page.evaluate(DRAWN)
    assert background_brightness(page) > 600
    page.emulate_media(color_scheme="dark")
    assert background_brightness(page) < 150
    page.wait_for_function(f"before => {DRAWN} !== before", arg=light)


@pytest.mark.parametrize("visit", [pytest.param({"java_script_enabled": False}, id="no-script")], indirect=True)
def test_everything_but_live_updates_works_without_javascript(visit: Visit) -> None:
    page = visit.log_in()
    assert total(page) == "4,305 credits"
    page.locator("#hours-details summary").click()
    expect(page.get_by_role("row", name="11:00")).to_contain_text("$1.0125")
    page.get_by_role("link", name="Review charges").click()
    page.get_by_role("link", name="Explain discrepancy 1").click()
    page.get_by_role("textbox", name="Explanation").fill("Without a script")
    page.get_by_role("button", name="Save").click()
    expect(page.locator(".notice")).to_have_text(NOTICES["explained"])
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("Token")).to_be_visible()


def test_the_chart_shows_what_the_table_says(visit: Visit) -> None:
    """It is drawn from the table; moving over it reads an hour out."""
    seed_activity()
    page = visit.log_in()
    page.locator("#chart").scroll_into_view_if_needed()
    area = page.locator("#chart .u-over").bounding_box()
    assert area is not None
    hour = 11
    page.mouse.move(area["x"] + area["width"] * (hour + 0.6) / 24.2, area["y"] + area["height"] / 2)
    saved = page.locator("#hours tbody tr").nth(hour).locator(".usd").last.text_content()
    assert saved != "$0.00"
    expect(page.locator("#chart .readout")).to_have_text(f"11:00: $1.01250 spent, {saved} saved")


SAVED_PER_SPENT: Final = """() => {
    const canvas = document.querySelector("#chart canvas");
    const pixels = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data;
    const area = (key) => {
        const colour = getComputedStyle(document.querySelector(`.legend .${key}`)).backgroundColor;
        let count = 0;
        for (let at = 0; at < pixels.length; at += 4) count += colour === `rgb(${pixels.slice(at, at + 3).join(", ")})`;
        return count;
    };
    return area("saved") / area("spent");
}"""


@pytest.mark.parametrize("path", ["", "/overview"])
def test_the_chart_stacks_the_saving_on_the_spending(visit: Visit, path: str) -> None:
    seed_activity()
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard{path}")
    page.wait_for_selector("#chart canvas")
    period = {"since": "2026-11-18" if path else "2026-11-24"}
    report = visit.gateway.client(TokenScope.ADMIN).get("/v1/usage", params=period).json()
    assert report["saved_usd"] > 0
    assert page.evaluate(SAVED_PER_SPENT) == pytest.approx(report["saved_usd"] / report["usd"], rel=0.1)


def test_html_in_tenant_name_is_escaped(visit: Visit) -> None:
    page = visit.log_in()
    spend(5, NOON, tenant=HOSTILE)
    drifted(NOON - timedelta(minutes=1), DriftKind.OVER_PRICE, 4, 5, HOSTILE)
    for path, table in (("", "#by-tenant"), ("/budgets", ".tenants"), ("/drifts", ".drifts")):
        page.goto(f"{visit.gateway.url}/dashboard{path}")
        expect(page.locator(table)).to_contain_text(HOSTILE)
        assert page.locator("main img").count() == 0


def test_forms_work_if_a_proxy_sets_no_referrer(visit: Visit) -> None:
    def as_proxy(route):
        if route.request.method != "GET":
            route.continue_()
            return
        response = route.fetch()
        route.fulfill(response=response, headers=response.headers | {"referrer-policy": "no-referrer"})

    visit.context.route(re.compile(r"/dashboard(/login)?$"), as_proxy)
    page = visit.log_in()
    expect(page.get_by_role("heading", name="Home", level=1)).to_be_visible()
    page.reload()
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("Token")).to_be_visible()


@PHONE_AND_DESKTOP
def test_a_mistyped_actual_cost_is_pointed_out_and_opens_no_second_discrepancy(visit: Visit, capture) -> None:
    page = visit.log_in()
    before = drifts.count_open()

    def save(credits: str) -> None:
        page.get_by_role("textbox", name="Explanation").fill("By their mail")
        page.get_by_label("Actual cost in credits").fill(credits)
        page.get_by_role("button", name="Save").click()

    page.goto(f"{visit.gateway.url}/dashboard/drifts/1")
    save("9000")
    expect(page.locator("#check-cost")).to_contain_text("9,000 credits")
    assert drifts.count_open() == before - 1
    capture(page, "mistyped-cost")
    save("9")
    expect(page.get_by_role("status").first).to_have_text(NOTICES["explained"])
    assert (drifts.count_open(), drifts.get_drift(1).attempt.billed) == (before - 1, 9000)


def test_an_invalid_limit_on_jobs_is_named_in_words(visit: Visit) -> None:
    visit.expected.append("status of 422")
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/service")
    page.locator("#limit").select_option("in_flight")
    page.locator("#value").fill("10/s")
    page.get_by_role("button", name="Set limit").click()
    expect(page.get_by_role("alert")).to_contain_text("jobs at once")
    assert "in_flight" not in page.locator("main").inner_text()
