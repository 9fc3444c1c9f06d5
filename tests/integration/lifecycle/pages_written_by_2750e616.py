"""Runs on commit 2750e616 and later ones. Like `pages_written_by_f4f12f4.py`, and with copies of deleted documents."""

import json
import sys
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

from pages_written_by_f4f12f4 import SELECTION, Writer, write_selections, write_split_jobs

from models.db.database import open_database
from models.migrations import migrate
from tests.support.provider.scenarios import delete
from tests.support.world import world_of


def write_duplicates(writer):
    writer.world.ahead = -timedelta(days=1)  # Deleting moves the clock, which must not pass the time of the upgrade.
    for name, options in (("copy_of_deleted", {}), ("selection_of_deleted", SELECTION)):
        original = writer.run(writer.submit(name), state="completed")
        writer.run(writer.submit(name, options=options), state="completed")
        delete(writer.world, original)
        del writer.job_ids[name][0]
    writer.world.ahead = timedelta()
    leader = writer.run(writer.submit("waiting", options=SELECTION), state="parsing")
    writer.run(writer.submit("waiting", options=SELECTION), leader_job_id=leader.job_id)


def write_routed_jobs(writer):
    writer.run(writer.submit("routed", routing="auto"), state="completed")
    writer.run(writer.submit("routed_reserved", routing="auto"), state="reserved")
    writer.run(writer.submit("routed_parsing", routing="auto"), state="parsing")


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    with world_of(SimpleNamespace(base_url=simulator_url), Path(folder)) as world:
        writer = Writer(world)
        # Deleting runs the scheduler, so it comes before the jobs that are left unfinished.
        for write in (write_duplicates, write_selections, write_split_jobs, write_routed_jobs):
            write(writer)
        print(json.dumps(writer.job_ids))
