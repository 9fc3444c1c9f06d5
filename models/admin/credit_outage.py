"""An outage of the provider account's credits, from its first refusal (402) until it accepts a job again.

Each refusal pauses sending. Only a create call shows whether credits were bought, so after each pause one waiting job
is sent as a probe.
"""

from datetime import datetime, timedelta
from typing import Final

from domain.job.states import AttemptState, JobState, Provenance
from domain.job.waiting import ACCOUNT
from domain.settings import Mode
from models.admin.runtime_settings import CREDIT_OUTAGE, Flags, clear_exhausted, read_flags
from models.db.database import reading, transaction
from models.jobs import queue
from models.service_tables import Setting
from models.tables import Attempt, History, Job

PROBE_PATIENCE: Final = timedelta(seconds=30)
"""After this long, the next job probes too. The first one's upload may hang, or its worker may have died."""


def begin_outage(now: datetime) -> bool:
    """Record the start of an outage. Return False if it had begun already."""
    insert = Setting.insert(name=CREDIT_OUTAGE, value={}, changed_at=now, changed_by="provider")
    with transaction():
        return bool(insert.on_conflict_ignore().as_rowcount().execute())


def end_outage(sent_at: datetime) -> bool:
    """End the outage and its pause, because a job was accepted. Return False unless it was sent during an outage."""
    with transaction():
        if not Setting.delete().where(Setting.name == CREDIT_OUTAGE, Setting.changed_at < sent_at).execute():
            return False
        clear_exhausted()
    return True


def must_await_probe(now: datetime) -> bool:
    """True if there is an outage, and a job that was admitted a moment ago is on its way to the provider."""
    if read_flags().credit_outage_since is None:
        return False
    probe = _latest_probe()
    return probe is not None and now - probe.created_at < PROBE_PATIENCE


def _latest_probe() -> Attempt | None:
    """The newest billable attempt that is being sent and has not failed."""
    is_being_sent = (
        Job.state.in_([JobState.RESERVED, JobState.SUBMITTING]),
        Attempt.state.in_([AttemptState.OPEN, AttemptState.SUBMITTING]),
    )
    query = Attempt.select().join(Job).where(*is_being_sent, Attempt.provenance == Provenance.REAL, Attempt.tries == 0)
    with reading():
        probe: Attempt | None = query.order_by(Attempt.created_at.desc()).first()
    return probe


def is_probe(attempt: Attempt) -> bool:
    """True if a job got this attempt, its latest, during the outage and while it was deferred."""
    since = read_flags().credit_outage_since
    if since is None or attempt.created_at <= since:
        return False
    # From these two states, a job becomes `reserved` with the attempt that it had.
    opens_attempt = History.after == JobState.RESERVED, History.before.not_in([JobState.RESERVED, JobState.SUBMITTING])
    query = History.select(History.before).where(History.job_id == attempt.job_id, *opens_attempt)
    with reading():
        return bool(query.order_by(History.history_id.desc()).limit(1).scalar() == JobState.DEFERRED)


def is_out_of_credits(mode: Mode, now: datetime) -> bool:
    """True if a lack of credits stops work. The dashboard, `doctor` and the metrics report this.

    If no job waits, nothing would show that credits were bought. The report then ends two pauses after a refusal.
    """
    if mode is Mode.LOCAL:
        return False
    flags = read_flags()
    pause = flags.exhausted
    if pause is not None and now < pause.until:
        return True
    if flags.credit_outage_since is None:
        return False
    if _has_recent_refusal(flags, now):
        return True
    return queue.has_waiting_for_budget([ACCOUNT]) or _latest_probe() is not None


def stale_refusal_age(now: datetime) -> timedelta | None:
    """The age of an outage's last known refusal, if nothing has probed it for a while, as when no server runs."""
    flags = read_flags()
    if flags.credit_outage_since is None or _has_recent_refusal(flags, now) or must_await_probe(now):
        return None
    return now - (flags.credits_refused_at or flags.credit_outage_since)


def _has_recent_refusal(flags: Flags, now: datetime) -> bool:
    """True for two pauses after a refusal. Within that time, a running server probes with a waiting job."""
    if flags.exhausted is None or flags.credits_refused_at is None:
        return False
    pause_length = flags.exhausted.until - flags.credits_refused_at
    return now < flags.exhausted.until + pause_length
