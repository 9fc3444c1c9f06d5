"""Runs on the source of release 0.1.0, whose module names it uses: leaves one job in each state, as a crash would.

Arguments: the database URL, the data folder and the simulator's URL. Prints each job's id and state as JSON.
"""

import json
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from domain.errors import AnswerLost
from llamaparse.client import LlamaParseClient
from models.database import open_database
from models.jobs import get_job
from models.migrations import migrate
from tests.world import world_of


class Crash(BaseException):
    pass


@contextmanager
def failing_create(error):
    """The provider creates and bills the job, but its response never arrives."""
    create_job = LlamaParseClient.create_job

    def create_then_fail(*args, **kwargs):
        create_job(*args, **kwargs)
        raise error

    with mock.patch.object(LlamaParseClient, "create_job", create_then_fail), suppress(Crash):
        yield


def write_jobs(world):
    jobs = {}

    def submit(name, pages=1):
        world.queue.clear()
        path = world.folder / f"{name}.txt"
        path.write_text("\f".join([f"The {name} letter."] * pages))
        jobs[name] = world.order_file(path, tier="cost_effective")
        return jobs[name]

    world.run_until(submit("completed"))
    submit("received")
    submit("reserved")
    world.handle_until("upload_file")
    submit("uploaded")
    world.handle_until("start_parse")
    for name, error in (("submitting", Crash()), ("in_doubt", AnswerLost("The connection was reset."))):
        submit(name)
        with failing_create(error):
            while get_job(jobs[name].job_id).state != name:
                world.handle(world.queue.popleft())
    submit("parsing")
    while get_job(jobs["parsing"].job_id).state != "parsing":
        world.handle(world.queue.popleft())
    submit("deferred", pages=30)
    world.drain()
    return {name: [str(job.job_id), get_job(job.job_id).state] for name, job in jobs.items()}


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    with world_of(SimpleNamespace(base_url=simulator_url), Path(folder), PARSEGATE_DAILY_BUDGET_USD="0.125") as world:
        print(json.dumps(write_jobs(world)))
