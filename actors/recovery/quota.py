"""Handles HTTP 402: a provider account without credits counts as an exhausted budget until it accepts a job."""

from datetime import datetime

from actors.admission.admit import admit_if_waiting, may_fall_back
from actors.admission.budget_alerts import publish_alert
from actors.admission.reservations import defer
from actors.admission.shortage import Shortage
from actors.context import Context, log
from actors.results.parse_locally import parse_locally
from actors.transitions import apply
from domain.clock import format_utc
from domain.errors import CreditsExhausted, RequestRejected
from domain.job import events
from domain.money.alert_texts import no_credits_text
from domain.settings import OnExhausted
from domain.wire.events import EventType
from models.admin.credit_outage import begin_outage, end_outage, is_probe
from models.admin.runtime_settings import Exhausted, mark_exhausted
from models.db.database import transaction
from models.jobs import queue
from models.jobs.snapshot import Snapshot
from models.tables import Attempt


def handle_exhausted_credits(context: Context, snapshot: Snapshot, attempt: Attempt, account: Exhausted) -> None:
    """Release a reserved job's reservation and apply `PARSEGATE_ON_BUDGET_EXHAUSTED`."""
    shortage = Shortage.from_account(account)
    if may_fall_back(context, snapshot.job):
        parse_locally(context, snapshot, attempt, why=account.message)
    elif context.settings.on_budget_exhausted is OnExhausted.REJECT:
        refusal = RequestRejected(shortage.rejection_message(snapshot.job), reason="credits_exhausted")
        apply(context, snapshot, events.Rejected(error=refusal, attempt_id=attempt.attempt_id))
    else:
        defer(context, snapshot, shortage, attempt.attempt_id, was_probe=is_probe(attempt))


def record_exhaustion(context: Context, error: CreditsExhausted) -> Exhausted:
    """Pause sending after a refusal, and return the pause. Only an outage's first refusal is reported."""
    if (known := context.exhausted()) is not None:
        return known
    now = context.clock()
    account = Exhausted(context.after(context.settings.credits_wait_seconds), str(error))
    with transaction():
        if begin_outage(now):
            data = {"budget": "account", "until": format_utc(account.until), "why": account.message}
            publish_alert(
                context, EventType.EXHAUSTED, data, no_credits_text(context.settings.on_budget_exhausted), now
            )
            log.error("provider account has no credits left", until=str(account.until), error=account.message)
        mark_exhausted(account.until, account.message, now=now)
    context.flags.invalidate()
    return account


def record_acceptance(context: Context, sent_at: datetime) -> None:
    """End an outage, if there is one, because the provider has accepted a job. The waiting jobs then start."""
    if context.flags().credit_outage_since is None:
        return
    has_ended = end_outage(sent_at)
    if has_ended:
        log.info("provider account has credits again")
        context.flags.invalidate()
        queue.wake_deferred(context.clock())
        admit_if_waiting(context)
