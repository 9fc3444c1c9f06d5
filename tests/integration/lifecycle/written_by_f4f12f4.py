"""Runs on the source of commit f4f12f4: leaves dollar budgets, a finished job and a half-finished split job.

Arguments: the database URL, the data folder and the simulator's URL. Prints the jobs as that commit shows them.
"""

import json
import sys
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

from domain.job.states import JobState
from models.admin.tokens import Scope
from models.db.database import open_database
from models.migrations import migrate
from tests.support.gateway_harness import running_gateway
from tests.support.money import pdf
from tests.support.world import world_of

BUDGET_CHANGES = [
    {"budget": "tenant:default/month", "limit_usd": 3},
    {"budget": "tenant:default/month", "extra_usd": 1.5, "until": "90d"},
    {"budget": "tenant:paused/day", "limit_usd": 0},
    {"budget": "tenant:paused/day", "extra_usd": 0.75, "until": "90d"},
    {"budget": "global/month", "limit_credits": 5000},
    {"budget": "global/month", "extra_credits": 100, "until": "90d"},
]


def write_jobs(world, http):
    world.ahead = -timedelta(minutes=10)  # Its clock runs fast, and must not pass the time of the upgrade.
    for change in BUDGET_CHANGES:
        http.put("/v1/budget", json=change).raise_for_status()
    finished = world.run_until(world.submit_sample(tier="agentic"))
    path = world.folder / "long.pdf"
    path.write_bytes(pdf(30))
    split = world.submit_file(path, tier="cost_effective", split=True)
    world.run_until(split, JobState.PARSING)
    world.run_until(split, JobState.DEFERRED)
    return {
        "finished": http.get(f"/v1/documents/{finished.job_id}").json(),
        "split": http.get(f"/v1/documents/{split.job_id}").json(),
    }


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    with (
        world_of(SimpleNamespace(base_url=simulator_url), Path(folder), PARSEGATE_DAILY_BUDGET_USD="0.075") as world,
        running_gateway(Path(folder) / "store", settings=world.services.settings) as gateway,
    ):
        print(json.dumps(write_jobs(world, gateway.client(Scope.ADMIN))))
