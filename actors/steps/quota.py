"""Handles HTTP 402: a provider account without credits counts as an exhausted budget for a set time."""

from __future__ import annotations

from actors.admission.admission_pass import REJECTED_BY_POLICY, Shortage
from actors.admission.admit import defer, may_fall_back
from actors.context import Context, log
from actors.steps.finish import reject_job
from actors.steps.parse_locally import parse_locally
from domain.clock import format_utc
from domain.errors import CreditsExhausted, OrderRefused
from domain.job.states import AttemptState
from domain.settings import OnExhausted
from domain.wire.events import EventType
from models.admin.runtime_settings import Exhausted, mark_exhausted
from models.db.database import transaction
from models.jobs import attempts, records
from models.jobs.queue import requeue
from models.tables import Attempt, Job


def handle_exhausted_credits(context: Context, job: Job, attempt: Attempt, error: CreditsExhausted) -> None:
    """Release a reserved job's reservation and apply `PARSEGATE_ON_BUDGET_EXHAUSTED`."""
    account = context.exhausted() or _record_exhaustion(context, error)
    policy, now = context.settings.on_budget_exhausted, context.clock()
    if may_fall_back(context, job):
        parse_locally(context, job, attempt, why=str(error))
        return
    with records.lock_job(job.job_id) as locked:
        if not attempts.never_made(attempt, AttemptState.OPEN, why=str(error), now=now):
            return
        if policy is OnExhausted.REJECT:
            message = f"{Shortage.from_account(account).message} {REJECTED_BY_POLICY}"
            reject_job(context, locked, OrderRefused(message, reason="credits_exhausted"))
        else:
            defer(context, locked, Shortage.from_account(account))
            requeue(locked)


def _record_exhaustion(context: Context, error: CreditsExhausted) -> Exhausted:
    now = context.clock()
    account = Exhausted(context.after(context.settings.credits_wait_seconds), str(error))
    with transaction():
        if mark_exhausted(account.until, account.message, now=now):
            data = {"budget": "account", "until": format_utc(account.until), "why": account.message}
            context.events.publish(EventType.EXHAUSTED, "account", data, now)
            log.error("provider account has no credits left", until=str(account.until), error=account.message)
    context.account.invalidate()
    return account
