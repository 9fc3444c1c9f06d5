"""Keeps the jobs that earlier runs left in a data folder with the provider that they were submitted for."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Final

from domain.errors import BadSetting, Misconfigured, NotFound, OrderConflict
from domain.job.states import FINAL, JobState
from domain.settings import Settings
from models.admin.runtime_settings import instance_id
from models.db.database import server_now
from models.jobs.cancel import cancel_job
from models.jobs.listing import JobFilter, list_jobs
from parsegate.cli.commands.state import existing_database
from parsegate.cli.parse.report import count
from parsegate.runtime.data_folder import simulated_since

MAX_JOBS: Final = 1_000_000


def check_earlier_jobs(settings: Settings, *, simulator: bool, note: Callable[[str], None]) -> None:
    """Call it before the workers start, since they take every unfinished job, whatever its output folder.

    Without `simulator`, the jobs of a trial are cancelled, so that they are not paid for.

    Raises:
        BadSetting: the simulator would take over jobs for the real provider.
    """
    folder, since = settings.data_dir, simulated_since(settings.data_dir)
    real = []
    with contextlib.suppress(Misconfigured), existing_database(settings):  # it may be deleted, or not yet migrated
        now = server_now()
        for job in list_jobs(JobFilter(states=sorted(set(JobState) - FINAL)), MAX_JOBS):
            if since is None or job.created_at < since:
                real.append(job.job_id)
            elif not simulator:
                with contextlib.suppress(NotFound, OrderConflict):
                    cancel_job(job.job_id, who="parse", now=now, instance=instance_id(now), exchange=False)
    if real and simulator:
        raise BadSetting(
            f"{folder} has unfinished jobs for the real provider, which the simulator would take over. "
            "Leave out --simulator to finish them, or set another PARSEGATE_DATA_DIR and output folder."
        )
    if real:
        note(
            f"Continuing {count(len(real), 'unfinished job')} of earlier runs in {folder}, which the quote leaves out."
        )
