"""The dashboard's advice can be followed, and its prices and counts are right. The simulator is the provider."""

from base64 import b64encode, encodebytes
from pathlib import Path
from random import Random

import pytest
from playwright.sync_api import expect

from domain.job.states import JobState
from domain.ratelimit.policy import EndpointGroup
from models.admin.tokens import TokenScope
from tests.integration.local_mode.installation import CREDITS, running_installation, write
from tests.support.browser_cases import NARROW, WIDE
from tests.support.gateway_harness import stop_endpoint
from tests.support.samples.non_documents import unknown_types
from tests.support.worker import working

BUY = "Parse with LlamaParse"
KEY_BYTES = Random(1).randbytes(400)
SSH_KEY = f"ssh-rsa AAAAB3NzaC1yc2E{b64encode(KEY_BYTES).decode()} ada@laptop\n"
CERTIFICATE = f"-----BEGIN CERTIFICATE-----\n{encodebytes(KEY_BYTES).decode()}-----END CERTIFICATE-----\n"


@pytest.fixture
def site(tmp_path, tmp_path_factory, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with running_installation(tmp_path_factory.mktemp("server")) as running:
        running.reset()
        yield running


@pytest.fixture(params=[WIDE], ids=["wide"])
def page(browser, site, request):
    with browser.new_context(viewport=request.param, base_url=site.gateway.url) as context:
        page = context.new_page()
        page.goto("/dashboard")
        page.get_by_label("Token").fill(site.gateway.token(TokenScope.ADMIN))
        page.get_by_role("button", name="Log in").click()
        page.wait_for_url("/dashboard")
        yield page


def upload(site, page, name, pay_for="Every page"):
    """Upload one file, and show its job once that has ended."""
    page.goto("/dashboard/upload")
    page.set_input_files("#file", name)
    page.get_by_label("Pay for").select_option(label=pay_for)
    page.get_by_role("button", name="Upload and parse").click()
    page.wait_for_url("**/jobs/*done=*")
    address = page.url
    page.goto("/dashboard/upload")  # The job's page would reload itself.
    site.finish_jobs()
    page.goto(address)


@pytest.mark.parametrize("page", [WIDE, NARROW], ids=["wide", "narrow"], indirect=True)
def test_home_and_status_count_only_what_can_be_bought(site, page, capture):
    public = write("public.pdf")
    write("chosen.pdf")
    write("tagged.pdf")
    Path("prod.env").write_text("PASSWORD=secret\n")
    site.post("public.pdf", tenant="acme")
    for name in ("chosen.pdf", "tagged.pdf", "prod.env"):
        site.post(name)
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()
    site.set_mode("real")
    site.post("chosen.pdf", keep_local="true")
    site.post("tagged.pdf", tags="local-only")

    page.goto("/dashboard")
    expect(page.locator("#taken")).to_contain_text("1 job left")
    page.get_by_role("link", name="Buy them").click()
    rows = page.locator("#taken li")
    expect(rows.filter(has_not_text="Stays local")).to_contain_text(["public.pdf tenant acme"])
    expect(rows.filter(has_text="Stays local")).to_contain_text(["no document", "local-only", "also chosen"])
    capture(page, "taken")
    page.get_by_role("button", name="Parse 1 document with").click()
    expect(page.locator(".candidates")).to_contain_text("tenant acme")
    expect(page.locator(".outcomes")).to_have_count(0)
    capture(page, "taken-review")
    page.get_by_role("button", name="Parse 1 job").click()
    page.get_by_role("link", name="Back to the status").click()
    site.assert_bought(public)

    expect(rows).to_have_count(3)
    expect(page.locator("#taken button")).to_have_count(0)
    page.goto("/dashboard")
    expect(page.get_by_role("link", name="Buy them")).to_have_count(0)


def test_only_the_fallback_results_that_can_be_redone_are_counted(site, page, capture):
    write("public.pdf")
    Path("prod.env").write_text("PASSWORD=secret\n")
    site.set_mode("hybrid")
    stop_endpoint(EndpointGroup.UPLOAD)
    for name in ("public.pdf", "prod.env"):
        site.post(name)
    site.finish_jobs()

    page.goto("/dashboard")
    expect(page.locator("#fallbacks")).to_contain_text("1 job got")
    page.get_by_role("link", name="Redo them").click()
    expect(page.locator("#fallbacks li")).to_have_count(2)
    expect(page.locator("#fallbacks li", has_text="Stays local")).to_contain_text("prod.env")
    capture(page, "fallbacks")


def test_the_advice_on_a_routed_job_of_a_chosen_file_leads_to_its_purchase(site, page, capture):
    content = write("a.pdf")
    site.post("a.pdf", keep_local="true")
    upload(site, page, "a.pdf", "Hard pages only")
    expect(page.locator("main")).not_to_contain_text(BUY)
    expect(page.locator("#routed")).to_contain_text("You can then buy it on its page")
    capture(page, "routed-and-chosen")

    upload(site, page, "a.pdf")
    site.assert_nothing_was_sent()
    page.get_by_role("button", name=BUY).click()
    page.get_by_role("button", name="Parse and pay").click()
    page.wait_for_url("**/jobs/*done=*")
    site.assert_bought(content)


def test_a_routed_job_advises_no_purchase_once_its_file_is_tagged(site, page):
    write("a.pdf")
    upload(site, page, "a.pdf", "Hard pages only")
    expect(page.locator("#routed")).to_be_visible()
    site.post("a.pdf", tags="local-only")
    page.reload()
    expect(page.locator("#routed")).to_have_count(0)


def test_the_retry_of_a_job_whose_duplicate_has_completed_is_shown_as_free(site, page, capture):
    content = write("a.pdf")
    job_id = site.post("a.pdf").json()["job_id"]
    site.cancel(job_id)
    site.post("a.pdf")
    site.assert_bought(content)

    page.goto("/dashboard/jobs?state=cancelled")
    page.get_by_label("Select all").check()
    page.get_by_role("button", name="Retry selected").click()
    expect(page.locator(".candidates tbody td")).to_contain_text(["Already paid for", "Free"])
    capture(page, "reused-review")
    page.goto(f"/dashboard/jobs/{job_id}/retry")
    expect(page.locator("#uploads")).to_contain_text("Nothing will be uploaded. 1 document will reuse")
    expect(page.locator("#uploads")).not_to_contain_text("locally")
    capture(page, "reused-retry")
    assert "will reuse" in site.command("jobs", "retry", job_id, "--dry-run").output
    page.get_by_role("button", name="Retry for free").click()
    page.wait_for_url("**done=retried")

    assert (site.bill, site.jobs()[0]["state"]) == (CREDITS, JobState.COMPLETED)


@pytest.mark.parametrize("is_bulk", [False, True], ids=["one job", "selected jobs"])
def test_a_retry_that_was_shown_as_free_is_refused_once_it_would_pay(site, page, is_bulk):
    content = write("a.pdf")
    job_id = site.post("a.pdf").json()["job_id"]
    site.cancel(job_id)
    duplicate = site.post("a.pdf").json()["job_id"]
    site.assert_bought(content)
    if is_bulk:
        page.goto("/dashboard/jobs?state=cancelled")
        page.get_by_label("Select all").check()
        page.get_by_role("button", name="Retry selected").click()
    else:
        page.goto(f"/dashboard/jobs/{job_id}/retry")
    expect(page.locator("#uploads")).to_contain_text("Nothing will be uploaded")

    site.http.delete(f"/v1/documents/{duplicate}").raise_for_status()
    page.locator(".review button").click()

    expect(page.locator("main")).to_contain_text("no longer free")
    site.finish_jobs()
    assert site.bill == CREDITS


@pytest.mark.parametrize("name", ["project.zip", "dump.sql.gz"])
def test_the_refusal_of_an_archive_says_to_unpack_it(site, page, capture, name):
    Path(name).write_bytes(unknown_types()[name])
    page.goto("/dashboard/upload")
    page.set_input_files("#file", name)
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.get_by_role("alert")).to_contain_text("Unpack it")
    capture(page, "archive")

    for fields in ({"documents_only": "true"}, {"mode": "mock"}, {}):
        job_id = site.post(name, **fields).json()["job_id"]
        site.finish_jobs()
        page.goto(f"/dashboard/jobs/{job_id}")
        expect(page.locator(".when")).to_contain_text("Unpack it")


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("id_rsa.pub", SSH_KEY.encode()),
        ("id_rsa.pub", SSH_KEY.replace("\n", "\r\n").encode("utf-16")),
        ("id_ed25519.pub", b"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKq0 ada@laptop\n"),
        ("known_hosts", f"# Servers\n\napp.example {SSH_KEY}".encode("utf-8-sig")),
        ("site.crt", CERTIFICATE.encode()),
    ],
    ids=["long", "from PowerShell", "short", "hosts", "certificate"],
)
def test_a_public_key_is_called_one(site, page, capture, name, content):
    Path(name).write_bytes(content)
    upload(site, page, name)
    expect(page.get_by_role("status").first).to_contain_text("public key")
    expect(page.locator(".job > .warning")).to_contain_text(["public key"])
    shown = page.locator("main").inner_text()
    assert ("e-mail" in shown, "convert" in shown) == (False, False)
    capture(page, "public-key")
    site.assert_nothing_was_sent()


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("prod.env", "PASSWORD=secret\n", "plain text"),
        ("settings.json", '{"password": "secret"}', "JSON"),
        ("long.csv", "".join(f"Customer number {row},{row}\n" for row in range(5000)), "would cut"),
    ],
    ids=["settings", "JSON", "long sheet"],
)
def test_a_file_that_is_withheld_has_one_reason_and_one_piece_of_advice(site, page, capture, name, text, reason):
    Path(name).write_text(text)
    upload(site, page, name)
    warning = page.locator(".job > .warning").inner_text()
    assert [each for each in ("private key", "plain text", "JSON", "would cut") if each in warning] == [reason]
    assert page.locator("main").inner_text().count("--mode real") == 1
    capture(page, "withheld", whole=False)


@pytest.mark.parametrize(("limit", "value"), [("in_flight", 1), ("hourly", "1/3600")], ids=["at once", "hourly"])
def test_a_limit_on_all_calls_shows_the_jobs_that_wait_for_it(site, page, capture, limit, value):
    site.http.put("/v1/limits", json={limit: value}).raise_for_status()
    site.world.faults(job_stuck=1)
    with working(site.world) as worker:
        for name in ("a.pdf", "b.pdf", "c.pdf"):
            write(name)
            site.post(name)
            worker.drain()
        waiting = [job["cause"] for job in site.http.get("/v1/limits").json()["waiting"]].count(limit)

        page.goto("/dashboard/service")

    assert waiting >= 2
    expect(page.locator(f"#limit-{limit} [data-label=Waiting]")).to_have_text(str(waiting))
    capture(page, "limit")
