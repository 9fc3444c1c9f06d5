"""A switch to local mode and one review, with a separate gateway and workers on RabbitMQ and PostgreSQL."""

import re
from types import SimpleNamespace

import pytest

from tests.integration.local_mode.installation import REFUSED_LOCALLY
from tests.support.dashboard_visitor import Visitor
from tests.support.samples.encoded_text import page_with_pictures
from tests.support.samples.fifty_documents import stats_of, wait_for_jobs
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(400)
PAGE_CREDITS = 3
PAID_PAGES = {
    "estimated.html": 8,
    "split.pdf": 30,
    "split-real.pdf": 30,
    "plain.pdf": 2,
    "duplicate.pdf": 0,
    "routed.pdf": 1,
    "letter.doc": 1,
    "real.pdf": 2,
    "hybrid.pdf": 2,
    "redone.pdf": 2,
}
"""What the provider must bill for each document that is bought. One of the duplicates copies the other's pages."""
PARTS = {"estimated": 5, "split": 20, "split-real": 20}
"""How many pages each of these tenants can pay for before the switch."""
KEPT = ("chosen.pdf", "tagged.pdf", "prod.env")


def post(site, name, content, **fields):
    (site.folder / name).write_bytes(content)
    return site.http.post("/v1/documents", files={"file": (name, content)}, data=fields).raise_for_status().json()


def post_pdf(site, name, layout="pp", **fields):
    return post(site, name, mixed_pdf(layout, name), **fields)


def jobs(site):
    return site.http.get("/v1/documents", params={"limit": 100}).json()["items"]


def latest_jobs(site):
    """The latest job of the first document with each name."""
    oldest_first = jobs(site)[::-1]
    first = {job["filename"]: job["document_id"] for job in reversed(oldest_first)}
    return {job["filename"]: job for job in oldest_first if job["document_id"] == first[job["filename"]]}


def spent_credits(site):
    return site.http.get("/v1/budget").json()["budgets"][0]["spent_credits"]


def billed_credits(site):
    return stats_of(site.settings["LLAMA_CLOUD_BASE_URL"])["credits_billed"]


def wait_until_all_have_ended(site):
    wait_for_jobs(site.http, [job["job_id"] for job in jobs(site)], lambda: spent_credits(site) == billed_credits(site))


def set_budget(site, name, credits):
    site.http.put("/v1/budget", json={"budget": name, "limit_credits": credits}).raise_for_status()


def leave_every_kind_of_job_waiting(site):
    for tenant, pages in PARTS.items():
        set_budget(site, f"tenant:{tenant}/day", pages * PAGE_CREDITS)
    post(site, "estimated.html", page_with_pictures(8), tenant="estimated")
    post_pdf(site, "split.pdf", "p" * 30, split="true", tenant="split")
    post_pdf(site, "split-real.pdf", "p" * 30, split="true", tenant="split-real", mode="real")
    parts = sum(PARTS.values()) * PAGE_CREDITS
    until(lambda: spent_credits(site) == parts and {job["state"] for job in jobs(site)} == {"deferred"}, 90)
    set_budget(site, "global/day", parts)

    local = post_pdf(site, "redone.pdf", mode="mock")
    wait_for_jobs(site.http, [local["job_id"]], lambda: True)
    redo = {"provenance": "mock", "upload_local": True, "job_ids": [local["job_id"]]}
    site.http.post("/v1/redo", json=redo).raise_for_status()
    for name in ("plain.pdf", "chosen.pdf", "tagged.pdf"):
        post_pdf(site, name)
    post(site, "duplicate.pdf", mixed_pdf("pp", "plain.pdf"))
    post_pdf(site, "routed.pdf", "pF", routing="auto")
    post(site, "letter.doc", REFUSED_LOCALLY)  # It fails locally, like a scan. The simulator reads no scans.
    post(site, "prod.env", b"PASSWORD=secret\n")
    for mode in ("real", "hybrid"):
        post_pdf(site, f"{mode}.pdf", mode=mode)
    until(lambda: {job["state"] for job in latest_jobs(site).values()} == {"deferred"}, 90)


def press_button(visitor, page, **fields):
    """Send the form that lists jobs."""
    selected = dict(re.findall(r'name="(job-[^"]+)" value="(\w+)"', page.text))
    fields = {"form_key": visitor.form_key(), "do": "buy", **selected, **fields}
    return visitor.post("/dashboard/jobs/bulk", fields).raise_for_status(), len(selected)


def test_one_review_ends_every_waiting_job_with_a_whole_result_and_pays_each_page_once(site):
    site.start("gateway", "worker", "worker", "clock")
    token = site.http.headers["Authorization"].removeprefix("Bearer ")
    leave_every_kind_of_job_waiting(site)

    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    wait_until_all_have_ended(site)
    assert {job["state"] for job in latest_jobs(site).values()} == {"completed", "failed", "cancelled"}
    assert billed_credits(site) == sum(PARTS.values()) * PAGE_CREDITS
    site.command("parse", "chosen.pdf", "--mode", "local", PARSEGATE_URL=site.http.base_url, PARSEGATE_TOKEN=token)
    post_pdf(site, "tagged.pdf", tags="local-only")
    for name in ("global/day", *(f"tenant:{tenant}/day" for tenant in PARTS)):
        set_budget(site, name, 1000)
    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()

    visitor = Visitor(SimpleNamespace(url=site.settings["PARSEGATE_PUBLIC_URL"]))
    with visitor.http:
        visitor.log_in(token)
        review, listed = press_button(visitor, visitor.http.get("/dashboard/service"))
        _, confirmed = press_button(visitor, review, confirmed="yes")
    assert (listed, confirmed) == (len(PAID_PAGES), len(PAID_PAGES))
    wait_until_all_have_ended(site)

    latest = latest_jobs(site)
    for name in PAID_PAGES:
        job = latest[name]
        assert (job["state"], job["truncated"], job["fallback_pages"]) == ("completed", False, None), (
            name,
            job["message"],
        )
        assert job["parsed_pages"] == max(PAID_PAGES[name], 1 if name == "letter.doc" else 2), name
    assert billed_credits(site) == sum(PAID_PAGES.values()) * PAGE_CREDITS
    sent = {file["filename"] for file in site.http.get("/v1/sent").json()["items"]}
    assert (sent.isdisjoint(KEPT), "letter.doc" in sent) == (True, True)
