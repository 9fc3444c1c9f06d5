"""The dashboard's upload, its purchases of local results, and its switch of mode."""

import re
from pathlib import Path

import pytest

from domain.ratelimit.policy import EndpointGroup
from gateway.dashboard import purchase_lists
from models.admin.tokens import TokenScope
from tests.integration.local_mode import ways_in
from tests.integration.local_mode.installation import CREDITS, KEYLESS, LIVE, write
from tests.support.gateway_harness import stop_endpoint
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.non_documents import unknown_types
from tests.support.samples.office import archive, docx

BUY = "Parse with LlamaParse</button>"
LONG_SHEET = "name,amount\n" + "".join(f"Customer number {row},{row}\n" for row in range(5000))


def page_of(site, job_id):
    return site.visit(f"jobs/{job_id}").text


def test_an_upload_says_which_files_stayed_local_and_why(site):
    ordinary = write("ordinary.pdf")
    for name, fields in (("tagged.pdf", {"tags": "local-only"}), ("kept.pdf", {"mode": "mock"})):
        write(name)
        site.post(name, **fields)
    Path("prod.env").write_text("PASSWORD=secret\n")
    Path("long.csv").write_text(LONG_SHEET)

    page = site.upload("ordinary.pdf", "tagged.pdf", "kept.pdf", "prod.env", "long.csv").text

    reasons = re.findall(r"Stays local</span> ([^<]+)", page)
    words = ("local-only", "was chosen", "not a document", "would cut")
    assert [word in reason for word, reason in zip(words, reasons, strict=True)] == [True] * 4
    site.assert_bought(ordinary)


def test_the_page_of_a_single_file_says_that_it_stayed_local(site):
    write("a.pdf")
    site.post("a.pdf", mode="mock")
    location = site.upload("a.pdf").headers["Location"]
    assert "not sent to LlamaParse" in site.visit(location.removeprefix("/dashboard/")).text
    site.assert_nothing_was_sent()


def test_another_tenants_tag_does_not_bind_an_upload(site):
    content = write("a.pdf")
    site.post("a.pdf", tenant="other", tags="local-only")
    site.upload("a.pdf")
    site.assert_bought(content)


def test_a_colleagues_tag_binds_an_upload(site):
    write("tagged.pdf")
    ordinary = write("ordinary.pdf")
    site.post("tagged.pdf", user_id="bob", tags="local-only").raise_for_status()

    page = site.upload("tagged.pdf", "ordinary.pdf", user="ada").text

    [reason] = re.findall(r"Stays local</span> ([^<]+)", page)
    assert "local-only" in reason
    site.assert_bought(ordinary)


def test_a_form_that_promised_local_mode_is_refused_after_a_switch(site):
    write("a.pdf")
    site.set_mode("mock")
    fields = dict(re.findall(r'type="hidden" name="(only_if_local)" value="(\w+)"', site.visit("upload").text))
    site.set_mode("real")

    refused = site.upload("a.pdf", **fields)

    assert (refused.status_code, "only_if_local" in refused.text, site.jobs()) == (422, False, [])


@pytest.mark.parametrize("way", ways_in.PURCHASES)
@pytest.mark.parametrize("has_key", [True, False], ids=["by choice", "without a key"])
def test_a_local_result_can_be_bought_also_after_a_cancelled_purchase(site, way, has_key):
    content = write("a.pdf")
    site.set_mode("mock") if has_key else site.restart(KEYLESS)
    site.upload("a.pdf")
    site.finish_jobs()
    site.restart(LIVE)
    site.set_mode("real")

    for is_cancelled in (True, False):
        job_id = site.jobs()[0]["job_id"]
        assert BUY in page_of(site, job_id)
        assert f"{CREDITS} credits" in site.visit(f"jobs/{job_id}/retry?upload_local=true").text
        ways_in.PURCHASES[way](site, job_id)
        if is_cancelled:
            site.cancel(site.jobs()[0]["job_id"])

    site.assert_bought(content)
    assert BUY not in page_of(site, site.jobs()[0]["job_id"])


def test_retry_selected_never_uploads_a_local_job_and_select_all_finds_it_to_buy(site):
    content = write("a.pdf")
    job_id = site.submit("a.pdf", "--mode", "local")
    site.finish_jobs()
    site.send_bulk("retry", job_id)
    site.assert_nothing_was_sent()

    review = site.send_form("jobs/bulk", do="buy", all="on").text
    assert (f"{CREDITS} credits" in review, re.findall(r'name="job-([^"]+)"', review)) == (True, [job_id])
    site.send_bulk("buy", job_id)
    site.assert_bought(content)


@pytest.mark.parametrize("name", ["tagged.pdf", "prod.env", "long.csv", "vault.kdbx", "project.zip", "zip.pdf"])
def test_no_purchase_is_offered_for_a_file_that_stays_local(site, name):
    for unknown, content in unknown_types().items():
        Path(unknown).write_bytes(content)
    write("tagged.pdf")
    Path("prod.env").write_text("PASSWORD=secret\n")
    Path("long.csv").write_text(LONG_SHEET)
    Path("zip.pdf").write_bytes(archive({".env": b"PASSWORD=secret"}))
    job_id = site.post(name, mode="mock").json()["job_id"]
    site.post("tagged.pdf", tags="local-only")
    site.finish_jobs()

    assert BUY not in page_of(site, job_id)
    assert "Nothing to buy" in site.send_form("jobs/bulk", do="buy", **{f"job-{job_id}": "on"}).text


@pytest.mark.parametrize("name", ["letter.zip", "letter.pdf"])
def test_a_misnamed_word_file_can_be_bought(site, name):
    Path(name).write_bytes(docx("<w:p><w:r><w:t>Dear tenants</w:t></w:r></w:p>"))
    job_id = site.post(name, mode="mock").json()["job_id"]
    site.finish_jobs()
    assert BUY in page_of(site, job_id)


def test_the_switch_says_first_what_it_takes_and_cancels(site):
    for name in ("a.pdf", "b.pdf", "asked.pdf", "chosen.pdf"):
        write(name)
    site.submit("asked.pdf", "--mode", "real")
    site.post("chosen.pdf", mode="mock")
    site.post("a.pdf")
    site.post("b.pdf")

    review = site.send_form("service", scope=TokenScope.ADMIN, mode="mock").text
    assert "2 waiting jobs will get a local result" in review
    assert "1 waiting job that asked for LlamaParse will be cancelled" in review
    assert site.http.get("/v1/mode").json()["mode"] == "real"
    site.send_form("service", scope=TokenScope.ADMIN, mode="mock", confirmed="yes")
    site.assert_nothing_was_sent()


def test_a_document_that_was_tagged_after_a_switch_is_not_listed_as_unbought(site):
    tagged = write("tagged.pdf")
    write("public.pdf")
    tagged_job, public_job = (site.post(name).json() for name in ("tagged.pdf", "public.pdf"))
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()
    body = {"sha256": [tagged], "document_ids": [tagged_job["document_id"]]}
    site.http.post("/v1/local-only", json=body).raise_for_status()

    switched_back = site.http.put("/v1/mode", json={"mode": "real"}).json()

    status = site.visit("service").text
    assert switched_back["unbought_jobs"] == 1
    assert (tagged_job["job_id"] in status, public_job["job_id"] in status) == (False, True)


def test_the_retries_of_two_duplicates_that_were_shown_as_free_stay_free(site):
    content = write("a.pdf")
    job_ids = [site.post("a.pdf").json()["job_id"] for _ in range(2)]
    for job_id in job_ids:
        site.cancel(job_id)
    site.post("a.pdf")
    site.assert_bought(content)
    review = site.send_form("jobs/bulk", do="retry", all="on").text
    selected = dict(re.findall(r'name="(job-[^"]+)" value="(\w+)"', review))

    result = site.send_form("jobs/bulk", do="retry", confirmed="yes", **selected).text

    site.finish_jobs()
    assert ("<h1>2 jobs retried" in result, site.bill) == (True, CREDITS)


def test_the_switch_back_does_not_promise_that_a_file_which_stays_local_can_be_bought(site):
    Path("a.json").write_text('"a"')
    site.post("a.json")
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()

    output = site.command("mode", "set", "real").output

    assert "which of them can be bought" in output
    assert "None of them can be bought" in site.visit("service").text


def test_documents_that_stay_local_do_not_hide_an_older_one_that_can_be_bought(site, monkeypatch):
    monkeypatch.setattr(purchase_lists, "MAX_JOBS", 2)
    write("public.pdf")
    job_id = site.post("public.pdf").json()["job_id"]
    for name in ("a.json", "b.json", "c.json"):
        Path(name).write_text(f'"{name}"')
        site.post(name)
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()
    site.set_mode("real")

    assert re.findall(r'name="job-([^"]+)"', site.visit("service").text) == [job_id]
    assert "1 job left without" in site.visit("").text


def test_a_long_list_that_is_reused_follows_a_purchase_and_stays_within_its_tenant(site, monkeypatch):
    monkeypatch.setattr(purchase_lists, "LONG_LIST", 2)
    names = ("a.pdf", "b.pdf", "c.pdf")
    for name in names:
        write(name)
    own = [site.post(name).json()["job_id"] for name in names]
    foreign = [site.post(name, tenant="other").json()["job_id"] for name in names]
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()
    site.set_mode("real")

    def offered(tenant):
        return set(re.findall(r'name="job-([^"]+)"', site.visit("service", tenant).text))

    assert (offered("default"), offered("other")) == (set(own), set(foreign))
    site.send_bulk("buy", own[0])
    assert offered("default") == set(own[1:])


def test_the_switch_needs_no_review_if_nothing_waits(site):
    assert site.send_form("service", scope=TokenScope.ADMIN, mode="mock").status_code == 303
    assert site.http.get("/v1/mode").json()["mode"] == "mock"


@pytest.mark.parametrize("mode", ["real", "mock"])
@pytest.mark.parametrize("name", ["damaged.pdf", "protected.pdf", "song.mp3"])
def test_no_retry_is_offered_for_a_file_that_would_fail_again(site, name, mode):
    Path("damaged.pdf").write_bytes(b"%PDF-1.7 cut")
    Path("song.mp3").write_bytes(b"ID3\x03" + bytes(99))
    make_pdf(Path("protected.pdf"), ["Text"], password="secret")
    site.set_mode(mode)
    site.upload(name)
    site.finish_jobs()
    site.set_mode("real")
    [job] = site.jobs()

    assert (job["state"], "/retry" in page_of(site, job["job_id"])) == ("failed", False)
    assert "fail again" in site.visit(f"jobs/{job['job_id']}/retry").text
    assert "fail again" in site.send_form("jobs/bulk", do="retry", all="on").text


def test_the_review_of_a_purchase_says_that_an_outage_gives_another_fallback(site):
    write("a.pdf")
    job_id = ways_in.local_result(site, "a.pdf")
    site.set_mode("hybrid")
    stop_endpoint(EndpointGroup.UPLOAD)

    assert "fallback result" in site.visit(f"jobs/{job_id}/retry?upload_local=true").text
    assert "fallback result" in site.command("jobs", "retry", job_id, "--upload-local", "--dry-run").output
    site.set_mode("hybrid")
    assert "fallback result" not in site.visit(f"jobs/{job_id}/retry?upload_local=true").text
