"""Submits jobs and takes them through admission, without sending them."""

from uuid import uuid4

from actors.steps.budget_check import check_budget
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.money.budgets import set_budget
from models.tables import Attempt, Job, LedgerEntry
from tests.support.samples.local_parsing import pdf_of


def set_limit(world, budget, pages):
    """Limit a budget to so many pages of the jobs below."""
    zone = world.services.settings.budget_timezone
    set_budget(parse_budget_key(budget), Millicredits(pages * 1000), initiator="test", now=world.now(), zone=zone)


def new_job(world, tenant="acme", *, pages=1, text=None, **fields):
    """A job whose pages cost a credit each, and whose next step is admission. Jobs with one `text` are duplicates."""
    path = world.folder / f"{uuid4()}.pdf"
    path.write_bytes(pdf_of(*[(text or path.name,)] * pages))
    job = world.submit_file(path, tenant=tenant, tier="fast", routing="provider", **fields)
    world.handle_until("check_budget")
    return job


def admit(world, job):
    """Run a job's admission step, and return its new row."""
    check_budget(world.services, get_snapshot(job.job_id))
    return records.get_job(job.job_id)


def submit(world, tenant="acme", **fields):
    """Create a job, and run its admission step."""
    job = admit(world, new_job(world, tenant, **fields))
    world.queue.clear()
    return job


def admitted_among(jobs):
    """Those of the jobs that have reserved, in that order."""
    query = LedgerEntry.select(Attempt.job).join(Attempt).join(Job).order_by(LedgerEntry.entry_id)
    query = query.where(LedgerEntry.kind == "reserve", LedgerEntry.budget == str(GLOBAL_DAY))
    by_id = {job.job_id: job for job in jobs}
    return [by_id[job_id] for (job_id,) in query.tuples() if job_id in by_id]
