"""402: the provider's account has no credits left. It counts as a budget that is exhausted, until a set time."""

from __future__ import annotations

from actors.admission.admission_pass import REJECTED_BY_POLICY, Shortage
from actors.admission.admit import defer, may_be_mocked
from actors.context import Services, log
from actors.steps.finish import reject_job
from actors.steps.parse_locally import parse_here
from domain.clock import format_utc
from domain.errors import CreditsExhausted, OrderRefused
from domain.job.states import AttemptState
from domain.settings import OnExhausted
from domain.wire.events import EventType
from models.admin.runtime_settings import Exhausted, exhaust_account
from models.db.database import transaction
from models.jobs import attempts, records
from models.jobs.queue import enqueue_again
from models.tables import Attempt, Job


def out_of_credits(services: Services, job: Job, attempt: Attempt, error: CreditsExhausted) -> None:
    """Give back what a reserved job holds, and do with it what `PARSEGATE_ON_BUDGET_EXHAUSTED` says."""
    account = services.exhausted() or _begin(services, error)
    policy, now = services.settings.on_budget_exhausted, services.clock()
    if may_be_mocked(services, job):
        parse_here(services, job, attempt, why=str(error))
        return
    with records.owning(job.job_id) as owned:
        if not attempts.never_made(attempt, AttemptState.OPEN, why=str(error), now=now):
            return
        if policy is OnExhausted.REJECT:
            words = f"{Shortage.of_account(account).words} {REJECTED_BY_POLICY}"
            reject_job(services, owned, OrderRefused(words, reason="credits_exhausted"))
        else:
            defer(services, owned, Shortage.of_account(account))
            enqueue_again(owned)


def _begin(services: Services, error: CreditsExhausted) -> Exhausted:
    now = services.clock()
    account = Exhausted(services.after(services.settings.credits_wait_seconds), str(error))
    with transaction():
        if exhaust_account(account.until, account.said, now=now):
            data = {"budget": "account", "until": format_utc(account.until), "why": account.said}
            services.events.tell(EventType.EXHAUSTED, "account", data, now)
            log.error("provider account has no credits left", until=str(account.until), error=account.said)
    services.account.forget()
    return account
