"""A retry's review, with the simulator as the provider."""

import pytest
from playwright.sync_api import expect

from domain.job.non_documents import PRIVATE_KEY_WARNING
from domain.job.states import JobState
from gateway.v1.money import page_counts
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.integration.conftest import simulator
from tests.support.browser_cases import NARROW, WIDE
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.provider.scenarios import advance
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.non_documents import unknown_types
from tests.support.samples.office import docx
from tests.support.samples.private_keys import long_pem
from tests.support.serving_site import site_of

__all__ = ["simulator"]


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as running:
        yield running


@pytest.fixture(params=[WIDE, NARROW], ids=["wide", "narrow"])
def page(browser, site, request):
    with browser.new_context(viewport=request.param, base_url=site.gateway.url) as context:
        page = context.new_page()
        page.goto("/dashboard")
        page.get_by_label("Token").fill(site.gateway.token(TokenScope.ADMIN))
        page.get_by_role("button", name="Log in").click()
        page.wait_for_url("/dashboard")
        yield page


def submit(site, name, **fields):
    content = make_pdf(site.folder / name, [f"Page {page} of {name}." for page in range(3)]).read_bytes()
    data = {"tier": "cost_effective", **fields}
    response = site.http.post("/v1/documents", files={"file": (name, content)}, data=data)
    return get_job(uuid_of(response.raise_for_status().json()["job_id"]))


def test_a_retry_shows_its_price_first_and_is_made_once(site, page, capture):
    job = site.world.cancel(submit(site, "a.pdf"))
    page.goto(f"/dashboard/jobs/{job.job_id}")
    expect(page.locator(".when")).to_contain_text("Cancelled Stopped by")

    page.get_by_role("button", name="Retry").click()
    expect(page.locator("#cost")).to_contain_text("9 credits. A document's cost doubles")
    page.get_by_role("link", name="Agentic", exact=True).click()
    expect(page.locator("#cost")).to_contain_text("30 credits")
    capture(page, "retry")
    assert Job.select().count() == 1
    page.get_by_role("button", name="Retry and pay").click()
    expect(page.locator(".notice[role=status]")).to_contain_text("resubmitted")
    assert site.world.run_until(Job.get(Job.redoes == job.job_id)).cost == 30_000

    page.goto(f"/dashboard/jobs/{job.job_id}/retry")
    expect(page.locator(".warning[role=status]")).to_contain_text("already retried")
    assert Job.select().count() == 2


def test_a_retry_that_costs_more_than_its_guess_asks_again(site, page, capture, monkeypatch):
    monkeypatch.setattr(page_counts, "COUNT_TIMEOUT_S", 0)
    file = ("long.pdf", pdf(20))
    job_id = site.http.post("/v1/documents", files={"file": file}, data={"tier": "fast"}).json()["job_id"]
    site.world.cancel(get_job(uuid_of(job_id)))
    page.goto(f"/dashboard/jobs/{job_id}/retry")
    expect(page.locator("#cost")).to_contain_text("its price is a guess")
    capture(page, "retry-guess")
    page.get_by_role("button", name="Retry and pay").click()
    page.wait_for_url("**/jobs/*done=*")
    page.goto("/dashboard")  # The job's page would reload itself.
    stopped = site.world.run_until(Job.get(Job.redoes.is_null(False)))

    page.goto(f"/dashboard/jobs/{stopped.job_id}")
    expect(page.locator(".when")).to_contain_text("Costs more than was quoted")
    capture(page, "retry-above-guess")
    page.get_by_role("button", name="Retry").click()

    expect(page.locator("#cost")).to_contain_text(" 20 credits")
    assert site.world.stats()["uploads"] == 0


def test_the_review_of_many_jobs_prices_only_those_that_are_uploaded(site, page, capture):
    site.world.cancel(submit(site, "paid.pdf"))
    site.world.cancel(submit(site, "secret.pdf", keep_local="true"))
    page.goto("/dashboard/jobs")
    page.get_by_label("Select all").check()
    page.get_by_role("button", name="Retry selected").click()

    expect(page.locator("#cost")).to_contain_text(" 9 credits.")
    expect(page.get_by_role("row").filter(has_text="paid.pdf")).to_contain_text("Will be uploaded")
    expect(page.get_by_role("row").filter(has_text="secret.pdf")).to_contain_text("Stays local")
    capture(page, "retry-many")


def test_a_retry_straight_after_a_cancellation_says_when_to_try_again(site, page, capture):
    site.world.faults(job_stuck=1)
    job = site.world.run_until(submit(site, "a.pdf"), JobState.PARSING)
    page.goto(f"/dashboard/jobs/{job.job_id}")
    page.get_by_role("button", name="Cancel job").click()
    page.get_by_role("button", name="Retry").click()
    expect(page.get_by_role("alert")).to_contain_text("billed twice")
    capture(page, "retry-too-soon")

    advance(site.world, 6, seconds=5)
    page.get_by_role("link", name="Check again").click()

    expect(page.locator("#cost")).to_contain_text("9 credits")


def test_an_upload_names_the_files_that_stay_local_and_one_can_be_bought(site, page, capture):
    submit(site, "tagged.pdf", tags="local-only")
    submit(site, "kept.pdf", keep_local="true")
    make_pdf(site.folder / "report.pdf", ["A report."])
    (site.folder / "prod.env").write_text("PASSWORD=secret\n")
    page.goto("/dashboard/upload")
    page.set_input_files("#file", [site.folder / name for name in ("report.pdf", "tagged.pdf", "kept.pdf", "prod.env")])
    page.get_by_role("button", name="Upload and parse").click()

    expect(page.get_by_text("Stays local")).to_have_count(3)
    capture(page, "stayed-local")
    for job in list(Job.select()):
        site.world.run_until(job)
    assert site.world.stats()["uploads"] == 1

    page.get_by_role("link", name="kept.pdf").click()
    page.get_by_role("button", name="Parse with LlamaParse").click()
    expect(page.locator("#cost")).to_contain_text("9 credits")
    page.goto("/dashboard/jobs")
    page.get_by_label("Select all").check()
    capture(page, "selection")


def test_a_protected_pdf_has_advice_and_no_retry(site, page):
    content = make_pdf(site.folder / "a.pdf", ["Text"], password="secret").read_bytes()
    job_id = site.http.post("/v1/documents", files={"file": ("a.pdf", content)}).json()["job_id"]
    site.world.run_until(get_job(uuid_of(job_id)))

    page.goto(f"/dashboard/jobs/{job_id}")

    expect(page.locator(".when")).to_contain_text("Remove the password")
    expect(page.get_by_role("button", name="Retry")).to_have_count(0)
    page.goto("/dashboard")
    expect(page.locator("#failed")).to_contain_text("still without a result")


def buy_all(page):
    page.goto("/dashboard/jobs")
    page.get_by_label("Select all").check()
    page.get_by_role("button", name="Parse with LlamaParse").click()


def test_the_review_prices_identical_files_once(site, page, capture):
    content = make_pdf(site.folder / "a.pdf", ["One.", "Two.", "Three."]).read_bytes()
    data = {"tier": "cost_effective", "keep_local": "true"}
    for name in ("a.pdf", "copy.pdf"):
        site.http.post("/v1/documents", files={"file": (name, content)}, data=data).raise_for_status()
    submit(site, "other.pdf", keep_local="true")
    for job in list(Job.select()):
        site.world.run_until(job)

    buy_all(page)
    expect(page.locator("#cost")).to_contain_text(" 18 credits.")
    expect(page.get_by_role("row").filter(has_text="Duplicate")).to_contain_text("Free")
    expect(page.locator("#uploads")).to_contain_text("Up to 3 documents")
    capture(page, "buy-duplicates")
    page.get_by_role("button", name="Parse 3 jobs").click()
    expect(page.get_by_role("heading", name="3 jobs submitted")).to_be_visible()

    bought = list(Job.select().where(Job.redoes.is_null(False)))
    assert sum(site.world.run_until(job).cost for job in bought) == 18_000


def test_a_purchase_is_no_retry_and_the_old_job_shows_what_the_result_cost(site, page, capture):
    job = site.world.run_until(submit(site, "a.pdf", keep_local="true"))
    page.goto(f"/dashboard/jobs/{job.job_id}")
    page.get_by_role("button", name="Parse with LlamaParse").click()
    page.get_by_role("button", name="Parse and pay").click()
    page.wait_for_url("**/jobs/*done=*")
    page.goto("/dashboard")  # The job's page would reload itself.
    site.world.run_until(Job.get(Job.redoes == job.job_id))

    page.goto(f"/dashboard/jobs/{job.job_id}")

    expect(page.locator(".summary div", has_text="Cost of this job")).to_contain_text("0 credits")
    expect(page.locator("#later-cost")).to_contain_text("9 credits")
    capture(page, "bought-old-job")


def test_a_routed_result_says_how_to_buy_its_free_pages(site, page, capture):
    path = site.folder / "mixed.pdf"
    path.write_bytes(mixed_pdf("Tpp"))
    data = {"tier": "cost_effective", "routing": "auto"}
    response = site.http.post("/v1/documents", files={"file": (path.name, path.read_bytes())}, data=data)
    job = site.world.run_until(get_job(uuid_of(response.json()["job_id"])))
    assert (job.local_pages, job.cost) == (2, 3000)
    refusal = site.http.post(f"/v1/documents/{job.job_id}/retry", json={"upload_local": True})
    assert "routing 'provider'" in refusal.json()["detail"]

    buy_all(page)
    expect(page.locator(".empty")).to_contain_text("Every page")
    page.goto("/dashboard/jobs")
    page.get_by_label("Select mixed.pdf").check()
    page.get_by_role("button", name="Parse with LlamaParse").click()
    expect(page.locator(".outcomes")).to_contain_text("Every page")
    capture(page, "buy-routed")
    page.get_by_role("link", name="mixed.pdf").click()
    expect(page.locator("#routed")).to_contain_text("2 pages")
    capture(page, "routed-job")

    page.goto("/dashboard/upload")
    page.set_input_files("#file", path)
    page.get_by_label("Tier").select_option("cost_effective")
    page.get_by_label("Pay for").select_option(label="Every page")
    page.get_by_role("button", name="Upload and parse").click()
    page.wait_for_url("**/jobs/*done=*")
    page.goto("/dashboard")
    bought = site.world.run_until(Job.get(Job.job_id != job.job_id))
    assert (bought.local_pages, bought.paid_pages, bought.cost) == (0, 3, 6000)


@pytest.mark.parametrize(("fault", "text"), [(1, "may have it"), (0, "was already uploaded")], ids=["5xx", "arrived"])
def test_a_cancelled_job_says_that_its_file_was_uploaded_only_if_it_arrived(site, page, fault, text):
    site.world.faults(upload_500=fault)
    job = submit(site, "a.pdf")
    site.world.handle_until("upload_file")
    site.world.run_actor("upload_file", {"job_id": job.job_id})
    site.http.post(f"/v1/documents/{job.job_id}/cancel-unsent").raise_for_status()

    page.goto(f"/dashboard/jobs/{job.job_id}")

    expect(page.locator(".when")).to_contain_text(text)


def test_an_upload_names_a_private_key_and_refuses_an_archive(site, page, capture):
    (site.folder / "id_rsa").write_text(long_pem())
    (site.folder / "project.zip").write_bytes(unknown_types()["project.zip"])
    page.goto("/dashboard/upload")
    page.set_input_files("#file", [site.folder / "id_rsa", site.folder / "project.zip"])
    page.get_by_role("button", name="Upload and parse").click()

    expect(page.get_by_role("heading", level=1)).to_have_text("1 of 2 files submitted")
    expect(page.locator("#stayed-local")).to_contain_text("1 file.")
    expect(page.get_by_role("row").filter(has_text="id_rsa")).to_contain_text("is a private key")
    expect(page.get_by_role("row").filter(has_text="project.zip")).to_contain_text("Skipped")
    capture(page, "key-and-archive")
    [job] = Job.select()
    site.world.run_until(job)
    page.get_by_role("link", name="id_rsa").click()
    expect(page.locator("main > .job > .warning")).to_have_text([PRIVATE_KEY_WARNING])
    capture(page, "key-job")


def test_an_upload_takes_a_word_file_that_is_named_like_an_archive(site, page):
    (site.folder / "letter.zip").write_bytes(docx("<w:p><w:r><w:t>Dear tenants</w:t></w:r></w:p>"))
    page.goto("/dashboard/upload")
    page.set_input_files("#file", site.folder / "letter.zip")
    page.get_by_role("button", name="Upload and parse").click()

    page.wait_for_url("**/jobs/*done=ordered")
    assert Job.select().count() == 1


def test_the_job_of_an_archive_offers_nothing_that_would_fail(site, page, capture):
    files = {"file": ("project.zip", unknown_types()["project.zip"])}
    job_id = site.http.post("/v1/documents", files=files, data={"documents_only": "true"}).json()["job_id"]
    site.wait(job_id)

    page.goto(f"/dashboard/jobs/{job_id}")

    expect(page.locator(".when")).to_contain_text("It is not a document")
    expect(page.get_by_role("button", name="Retry")).to_have_count(0)
    expect(page.locator("main")).not_to_contain_text("--mode real")
    capture(page, "archive-job")
