"""What the dashboard, the API and the commands say during and after an outage, with real processes."""

import re
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import expect

from tests.support.browser_cases import WIDE
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.fifty_documents import stats_of
from tests.support.system.processes import Program
from tests.support.waiting import until


@dataclass
class Site:
    folder: Path
    settings: dict
    http: httpx.Client
    token: str

    def faults(self, rates):
        httpx.put(f"{self.settings['LLAMA_CLOUD_BASE_URL']}/_sim/faults", json=rates).raise_for_status()

    def submit(self, name, **fields):
        content = make_pdf(self.folder / name, [f"The text of {name}."]).read_bytes()
        self.http.post("/v1/documents", files={"file": (name, content)}, data=fields).raise_for_status()

    def command(self, *arguments):
        with Program(*arguments, folder=self.folder, environment=self.settings) as program:
            program.wait()
            return program.output

    def causes(self):
        return [job["cause"] for job in self.http.get("/v1/limits").json()["waiting"]]

    def count_bought(self):
        return stats_of(self.settings["LLAMA_CLOUD_BASE_URL"])["jobs_created"]

    def count_completed(self):
        return len(self.http.get("/v1/documents", params={"state": "completed"}).json()["items"])


@pytest.fixture
def site(tmp_path):
    with Program("simulator", "--port", "0", "--latency", "0.1", folder=tmp_path) as simulator:
        settings = {
            "LLAMA_CLOUD_BASE_URL": simulator.ready_url(),
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "PARSEGATE_DAILY_BUDGET_USD": "10",
            "PARSEGATE_DATA_DIR": str(tmp_path / "data"),
        }
        with Program("up", "--port", "0", folder=tmp_path, environment=settings) as server:
            address = server.ready_url()
            token = (tmp_path / "data" / "admin-token").read_text().strip()
            with httpx.Client(base_url=address, headers={"Authorization": f"Bearer {token}"}, timeout=60) as http:
                yield Site(tmp_path, settings, http, token)


@pytest.fixture(params=[WIDE], ids=["wide"])
def page(browser, site, request):
    with browser.new_context(viewport=request.param, base_url=str(site.http.base_url)) as context:
        page = context.new_page()
        page.goto("/dashboard")
        page.get_by_label("Token").fill(site.token)
        page.get_by_role("button", name="Log in").click()
        page.wait_for_url("/dashboard")
        yield page


@pytest.mark.parametrize(
    ("fault", "cause", "waits_for", "problem"),
    [
        ("html-error", "outage", "LlamaParse to recover", "LlamaParse is unavailable"),
        ("unauthorized", "key_rejected", "A valid API key", "LlamaParse rejected the API key"),
    ],
)
def test_status_names_what_stops_the_jobs(site, page, capture, fault, cause, waits_for, problem):
    site.faults({fault: 1})
    for number in range(5):
        site.submit(f"{number}.pdf")
    until(lambda: site.causes() == [cause] * 5)

    page.goto("/dashboard/service")

    expect(page.locator(".waiting")).to_contain_text(waits_for)
    capture(page, "status")
    doctor = site.command("doctor")
    assert problem in " ".join(doctor.split())
    shown = page.inner_text("main") + doctor + site.http.get("/v1/documents").text
    assert [text for text in ("The limit on", "<html", "jobs are ahead") if text in shown] == []


def test_fallback_results_are_counted_until_they_are_redone(site, page, capture):
    site.faults({"html-error": 1})
    site.http.put("/v1/mode", json={"mode": "hybrid"}).raise_for_status()
    for number in range(3):
        site.submit(f"{number}.pdf")
    site.submit("own.pdf", keep_local="true")
    until(lambda: site.count_completed() == 4, 60)
    site.faults({"html-error": 0})
    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()
    assert "3 documents" in site.command("doctor")

    page.goto("/dashboard")
    expect(page.get_by_text("3 jobs got a fallback result")).to_be_visible()
    page.get_by_role("link", name="Redo them").click()
    capture(page, "fallbacks")
    page.locator("#fallbacks").get_by_role("link").first.click()
    page.get_by_role("button", name="Parse with LlamaParse").click()
    page.get_by_role("button", name="Parse and pay").click()
    expect(page.locator(".notice[role=status]")).to_be_visible()

    page.goto("/dashboard/service")
    advice = page.locator("#fallbacks code").inner_text().split()[1:]
    assert "Submitted 2 jobs" in site.command(*advice, "--yes")
    until(lambda: site.count_completed() == 7)
    expect(page.locator("#fallbacks")).to_have_count(0)


def save_mode(page, name):
    page.goto("/dashboard/service")
    page.get_by_role("radio", name=name).check()
    page.get_by_role("button", name="Save mode").click()


def test_one_review_buys_what_a_switch_in_an_outage_left_without_a_paid_result(site, page, capture):
    site.faults({"html-error": 1})
    for name in ("a.pdf", "b.pdf", "private.pdf"):
        site.submit(name)
    for name in ("real-1.pdf", "real-2.pdf"):
        site.submit(name, mode="real")
    until(lambda: site.causes() == ["outage"] * 5)

    save_mode(page, "Local parser only")
    expect(page.locator("#taken")).to_contain_text("3 waiting jobs will get a local result")
    capture(page, "switch")
    page.get_by_role("button", name="Switch to the local parser").click()
    until(lambda: site.count_completed() == 3, 60)
    expect(page.locator("#waiting")).to_contain_text("No jobs are waiting")
    site.command("parse", "private.pdf", "--mode", "local")
    site.faults({"html-error": 0})
    save_mode(page, re.compile("wait if it is unavailable"))

    page.goto("/dashboard/jobs?state=cancelled")
    expect(page.locator("main")).to_contain_text("real-1.pdf")
    expect(page.locator("main")).not_to_contain_text("mode set real")
    page.goto("/dashboard")
    page.get_by_role("link", name="Buy them").click()
    expect(page.locator("#taken .file")).to_have_count(5)
    capture(page, "taken")
    page.get_by_role("button", name="Parse 4 documents with LlamaParse").click()
    expect(page.locator("#uploads")).to_contain_text("Up to 4 documents will be uploaded")
    expect(page.locator("main")).not_to_contain_text("private.pdf")
    capture(page, "buy")
    page.get_by_role("button", name="Parse 4 jobs with LlamaParse").click()
    until(lambda: site.count_completed() == 8, 60)
    page.goto("/dashboard/service")
    expect(page.locator("#taken .file")).to_have_text(["private.pdf"])
    assert site.count_bought() == 4


def test_status_states_and_counts_the_admins_jobs_that_local_mode_lets_through(site, page, capture):
    site.submit("before.pdf", mode="real")
    until(lambda: site.count_completed() == 1, 60)
    save_mode(page, "Local parser only")
    site.submit("local.pdf")
    site.submit("exempt.pdf", mode="real")
    until(lambda: site.count_completed() == 3, 60)

    expect(page.locator("#exempt")).to_contain_text(re.compile("^1 job "))
    for name in ("Mode", "Change the mode"):
        expect(page.get_by_role("region", name=name, exact=True)).to_contain_text("admin token")
    capture(page, "exempt")
    assert site.count_bought() == 2


def test_a_purchase_in_an_outage_warns_of_another_fallback(site, page, capture):
    site.faults({"html-error": 1})
    site.http.put("/v1/mode", json={"mode": "hybrid"}).raise_for_status()
    for number in range(3):
        site.submit(f"{number}.pdf")
    until(lambda: site.count_completed() == 3, 60)

    page.goto("/dashboard/jobs")
    page.get_by_role("link", name="0.pdf").click()
    page.get_by_role("button", name="Parse with LlamaParse").click()

    expect(page.locator(".warning.fallback")).to_contain_text("LlamaParse is unavailable")
    capture(page, "another-fallback")
