"""Finds the simulator's jobs in a database from before trial and live data were kept apart."""

from dataclasses import dataclass
from datetime import datetime
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from peewee import fn

from domain.config.trial_locations import SIMULATED_SINCE_FILE
from domain.job.states import FINAL, JobState
from domain.settings import SIMULATOR_KEY, Settings
from models.admin.runtime_settings import find_setting, instance_id
from models.db.database import reading, server_now, transaction
from models.jobs.cancel import cancel_job
from models.jobs.duplicates import end_sharing
from models.tables import Attempt, Job
from models.trial.marker import DataSet

_SIMULATOR_KEY_ID: Final = sha256(SIMULATOR_KEY.encode()).hexdigest()[:12]
_WITHOUT_RESULT: Final = [JobState.CANCELLED, JobState.FAILED, JobState.REJECTED]


@dataclass(frozen=True)
class Evidence:
    """What shows that a job was a trial's.

    Args:
        since: every server since then ran with `--simulator`.
        simulator_url: an address at which a separately started simulator answers now.
    """

    since: datetime | None
    simulator_url: str | None

    @classmethod
    def collect(cls, data_dir: Path, simulator_url: str | None = None) -> Evidence:
        """Read the evidence for the open database."""
        try:
            since = datetime.fromisoformat((data_dir / SIMULATED_SINCE_FILE).read_text().strip())
        except OSError, ValueError:
            return cls(None, simulator_url)
        evidence = cls(since, simulator_url)
        with reading():
            # Separate workers never updated the file.
            is_stale = evidence.paid_attempts().where(Attempt.submitted_at >= since).exists()
        return cls(None, simulator_url) if is_stale else evidence

    def is_simulated(self) -> Any:
        """The condition for an attempt that went to the simulator."""
        condition = fn.COALESCE(Attempt.key_id, "") == _SIMULATOR_KEY_ID
        if self.simulator_url is not None:
            condition |= fn.COALESCE(Attempt.base_url, "") == self.simulator_url
        return condition

    def paid_attempts(self) -> Any:
        """The query for the attempts that went to any other provider."""
        return Attempt.select(Attempt.job).where(Attempt.submitted_at.is_null(False), ~self.is_simulated())

    def is_trial_job(self) -> Any:
        """The condition for a job that only the simulator worked on, or that was submitted to a trial."""
        sent = Attempt.select(Attempt.job).where(self.is_simulated())
        condition = Job.job_id.in_(sent) | (Job.reused_from.is_null(False) & Job.reused_from.in_(sent))
        if self.since is not None:
            condition |= Job.created_at >= self.since
        return condition & Job.job_id.not_in(self.paid_attempts())


def classify(evidence: Evidence) -> DataSet | None:
    """Return whose data the open database holds, or None if no worker has ever used it. Mixed data counts as live."""
    with reading():
        if find_setting("workers_mode") is None and not Attempt.select().exists():
            return None
        if evidence.paid_attempts().exists():
            return DataSet.LIVE
        if evidence.simulator_url and Attempt.select().where(Attempt.base_url == evidence.simulator_url).exists():
            return DataSet.TRIAL
        if evidence.since is None and not Job.select().where(evidence.is_trial_job()).exists():
            return DataSet.LIVE
        others = Job.select().where(~evidence.is_trial_job(), Job.state.not_in(_WITHOUT_RESULT))
        return DataSet.LIVE if others.exists() else DataSet.TRIAL


def disarm_trial_jobs(evidence: Evidence, settings: Settings) -> None:
    """Mark the trial's jobs in live data as simulated, and make sure that they are neither paid for nor reused."""
    now = server_now()
    with transaction():
        unfinished = Job.select(Job.job_id, Job.created_at).where(
            evidence.is_trial_job(), Job.state.not_in(list(FINAL))
        )
        # An older job is a live one that the simulator took over. It must not be lost.
        job_ids = [job.job_id for job in unfinished if evidence.since is not None and job.created_at >= evidence.since]
        is_marked = evidence.is_trial_job() & (Job.state.in_(list(FINAL)) | Job.job_id.in_(job_ids))
        Job.update(simulated=True).where(is_marked).execute()
        end_sharing(is_marked, now)
        for job_id in job_ids:
            cancel_job(
                job_id, initiator="upgrade", now=now, instance=instance_id(now), exchange=settings.amqp_url is not None
            )
