"""Runs on the source of release 0.1.0, whose module names it uses: leaves jobs with and without a page selection.

Arguments and output are those of `pages_written_by_f4f12f4.py`.
"""

import json
import sys
from pathlib import Path
from types import SimpleNamespace

from models.database import open_database
from models.jobs import get_job
from models.migrations import migrate
from tests.world import world_of

SELECTION = {"page_ranges": {"target_pages": "2-4"}}


def write_jobs(world):
    job_ids = {}

    def submit(name, **fields):
        job = world.order_file(world.folder / f"{name}.pdf", tier="fast", tenant=name, **fields)
        job_ids[name] = [str(job.job_id)]
        return job

    world.run_until(submit("whole"))
    world.run_until(submit("selection", options=SELECTION))
    job = submit("selection_parsing", options=SELECTION)
    while get_job(job.job_id).state != "parsing":
        world.handle(world.queue.popleft())
    return job_ids


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    with world_of(SimpleNamespace(base_url=simulator_url), Path(folder)) as world:
        print(json.dumps(write_jobs(world)))
