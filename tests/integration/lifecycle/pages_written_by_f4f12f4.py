"""Runs on the source of commit f4f12f4: leaves jobs that have paid for some of their documents' pages.

Arguments: the database URL, the data folder and the simulator's URL. The folder must contain `NAME.pdf` for each name
below, which is also the job's tenant. Prints each document's job ids, oldest first.
"""

import json
import sys
from collections import defaultdict
from pathlib import Path
from types import SimpleNamespace

from domain.money.budgets import parse_budget_key
from domain.wire.messages import Message
from models.db.database import open_database
from models.jobs.records import get_job
from models.migrations import migrate
from tests.support.money import limit
from tests.support.world import world_of

SELECTION = {"page_ranges": {"target_pages": "2-4"}}
MAX_STEPS = 50


class Writer:
    """Moves one job at a time. The scheduler never runs, so the other jobs stay where they are."""

    def __init__(self, world):
        self.world = world
        self.job_ids = defaultdict(list)

    def submit(self, name, **fields):
        job = self.world.submit_file(self.world.folder / f"{name}.pdf", tier="fast", tenant=name, **fields)
        self.job_ids[name].append(str(job.job_id))
        return job

    def run(self, job, **columns):
        """Handle a job's messages until its row has these values."""
        for _ in range(MAX_STEPS):
            job = get_job(job.job_id)
            if all(getattr(job, name) == value for name, value in columns.items()):
                self.world.queue.clear()
                return job
            if not self.world.queue:
                self.world.settle_simulator()
                actor = "ingest_result" if job.state == "parsing" else "check_budget"
                self.world.queue.append(Message.for_actor(actor, self.world.now(), job_id=job.job_id))
            message = self.world.queue.popleft()
            if str(message.kwargs.get("job_id")) == str(job.job_id):
                self.world.handle(message)
        raise AssertionError(f"{job.tenant} is {job.state} ({job.message}) instead of {columns}")

    def first_range(self, name, **fields):
        """Leave a split job that has paid for two pages and waits for budget."""
        limit(parse_budget_key(f"tenant:{name}/day"), 2)
        return self.run(self.submit(name, split=True, **fields), state="deferred", paid_pages=2)


def write_selections(writer):
    writer.run(writer.submit("whole"), state="completed")
    writer.run(writer.submit("selection", options=SELECTION), state="completed")
    writer.run(writer.submit("selection_parsing", options=SELECTION), state="parsing")


def write_duplicates(writer):
    writer.run(writer.submit("copying"), state="completed")
    writer.run(writer.submit("copying"), state="reserved")
    leader = writer.run(writer.submit("waiting", options=SELECTION), state="parsing")
    writer.run(writer.submit("waiting", options=SELECTION), twin_of=leader.job_id)


def write_split_jobs(writer):
    writer.first_range("split")
    writer.first_range("split_selection", options=SELECTION)
    writer.first_range("split_routed", routing="auto")
    writer.world.cancel(writer.first_range("split_cancelled"))
    job = writer.first_range("split_parsing")
    limit(parse_budget_key("tenant:split_parsing/day"), 4)
    writer.run(job, state="parsing")


def write_routed_jobs(writer):
    writer.run(writer.submit("routed", routing="auto"), state="completed")
    writer.run(writer.submit("routed_reserved", routing="auto"), state="reserved")
    writer.run(writer.submit("routed_parsing", routing="auto"), state="parsing")
    writer.run(writer.submit("routed_all_easy", routing="auto"), state="reserved", remaining_pages="")


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    with world_of(SimpleNamespace(base_url=simulator_url), Path(folder)) as world:
        writer = Writer(world)
        for write in (write_selections, write_duplicates, write_split_jobs, write_routed_jobs):
            write(writer)
        print(json.dumps(writer.job_ids))
