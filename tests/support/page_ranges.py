"""Drives jobs that run in page ranges, on a `Site`."""

import json
from datetime import timedelta

from actors.scheduler.loop import sweep
from domain.job.states import FINAL, JobState
from domain.job.submission import NO_USER
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, applicable_budgets
from models.jobs.queue import wake_deferred
from models.jobs.records import get_job
from models.money.budgets import set_budget
from tests.support.gateway_harness import uuid_of
from tests.support.money import limit_only_today, pdf


def daily_budget(site, credits):
    """Set the global daily budget; None is unlimited."""
    amount = None if credits is None else Millicredits(credits * 1000)
    key, zone = applicable_budgets("default", NO_USER, None)[0], site.world.services.settings.budget_timezone
    set_budget(key, amount, initiator="test", now=site.world.now(), zone=zone)
    wake_deferred(site.world.now())


def budget_only_today(site, credits):
    limit_only_today(GLOBAL_DAY, credits, site.world.now(), site.world.services.settings.budget_timezone)


def submit(site, content, name="book.pdf", tier="fast", options=None, **fields):
    """Upload a file, or a PDF with this number of pages, and return its job's id."""
    file = pdf(content) if isinstance(content, int) else content
    data = {"tier": tier, "options": json.dumps(options or {}), **fields}
    return site.http.post("/v1/documents", files={"file": (name, file)}, data=data).raise_for_status().json()["job_id"]


def run(site, job_id):
    """Run a job until it ends or waits for the next budget window, and return it as the API shows it."""
    world = site.world
    while True:
        job = world.run_until(get_job(uuid_of(job_id)), *FINAL, JobState.DEFERRED)
        if job.state in FINAL or job.due_at > world.now():
            return site.http.get(f"/v1/documents/{job_id}").json()
        sweep(world.services)


def next_day(site):
    site.world.ahead += timedelta(days=1)
    sweep(site.world.services)


def result(site, job_id, format_name="json"):
    return site.http.get(f"/v1/documents/{job_id}/result?format={format_name}").raise_for_status().json()


def page_numbers(site, job_id, format_name="json"):
    return [page["page_number"] for page in result(site, job_id, format_name)["pages"]]


def retry(site, job_id):
    return site.http.post(f"/v1/documents/{job_id}/retry").raise_for_status().json()["job_id"]


def partial_files(site):
    return [path for path in (site.folder / "store").rglob("*") if path.is_file() and "parts" in path.parts]


def select(site, content, pages, options=None, **fields):
    return submit(site, content, options={"page_ranges": {"target_pages": pages}, **(options or {})}, **fields)


def billed(site):
    return site.world.stats()["credits_billed"]
