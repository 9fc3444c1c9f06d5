"""Resumes the jobs that an in-process simulator took with it when its process ended."""

from actors.context import Context
from actors.recovery.retry import retry_job
from domain.job.states import AttemptState
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from models.jobs import attempts
from models.jobs.snapshot import get_snapshot


def resend_simulated(context: Context) -> None:
    """Send again what an earlier simulator had, instead of waiting hours for it. The provider must be a new simulator.

    Attempts for a real provider were made with another API key, and are left alone.
    """
    for attempt in attempts.at_provider():
        if context.provider is not None and attempt.key_id == context.provider.key_id:
            snapshot = get_snapshot(attempt.job_id)
            why = "the simulator was restarted"
            retry_job(context, snapshot, attempt, AttemptState.CANCELLED, Bill(ZERO), why=why)
