"""A routed document in a real browser, from the upload form to its marked pages and the saving."""

import pytest
from playwright.sync_api import expect

from models.admin.tokens import TokenScope
from parsegate.demo.documents import SAMPLES, sample_path
from tests.integration.conftest import simulator
from tests.support.page_ranges import daily_budget, next_day, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of

__all__ = ["simulator"]

[REPORT] = [sample_path(sample) for sample in SAMPLES if sample.routing == "auto"]

ROUTED = "Routed (local parser)"


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as built:
        yield built


@pytest.fixture
def gateway(site):
    return site.gateway


def test_the_dashboard_shows_routed_pages_progress_and_savings(site, visit, request):
    def screenshot(name):
        if folder := request.config.getoption("--screenshots"):
            page.screenshot(path=folder / f"routing-{name}.png")

    page, dashboard = visit.log_in(TokenScope.SUBMIT), f"{site.gateway.url}/dashboard"
    page.get_by_role("link", name="Upload", exact=True).click()
    page.get_by_label("Files").set_input_files(REPORT)
    page.get_by_label("Pay for").select_option("auto")
    screenshot("upload")
    page.get_by_role("button", name="Upload and parse").click()
    page.wait_for_url("**/jobs/*done=ordered")
    address = page.url.partition("?")[0]
    page.goto(dashboard)  # The job's page would reload itself.
    run(site, address.rpartition("/")[2])
    page.goto(address)
    expect(page.locator(".origin")).to_have_text([ROUTED, ROUTED, ROUTED, "LlamaParse", ROUTED, ROUTED])
    expect(page.locator("#page-4 .reason")).to_have_text("Has a picture")
    expect(page.locator("#saved")).to_contain_text("15 credits")
    screenshot("job")
    for path in ("", "/overview"):
        page.goto(f"{dashboard}{path}")
        expect(page.locator(".savings div", has_text="parsed locally")).to_contain_text("15 credits")
    screenshot("overview")

    daily_budget(site, 2)
    next_day(site)
    job_id = submit(site, mixed_pdf("TpTTT"), routing="auto", split="true")
    run(site, job_id)
    page = visit.log_in(TokenScope.READ)
    page.goto(f"{dashboard}/jobs/{job_id}")
    expect(page.locator("#progress")).to_contain_text("4-5")
    expect(page.locator(".summary")).to_contain_text("3 of 5")
    expect(page.locator(".origin")).to_have_text(["LlamaParse", ROUTED, "LlamaParse"])
    screenshot("split")
