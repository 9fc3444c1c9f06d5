"""What the workers recorded of an outage or a rejected key, and the fallback results that it left."""

from collections.abc import Iterator

from domain.reach import EVERYTHING
from domain.settings import Mode
from models.db.database import server_now
from models.jobs.fallbacks import RECENT_DAYS, REDO_COMMAND, count_fallbacks
from models.ratelimit.breakers import list_breakers
from parsegate.cli.formatting import format_age, pluralize
from parsegate.doctor.findings import Finding


def check_outage(mode: Mode) -> Iterator[Finding]:
    """Only warn, because a breaker stays open until the next call. The check of the provider makes one."""
    if mode is Mode.LOCAL:
        return
    now = server_now()
    breaker = next((status.breaker for status in list_breakers(now) if status.breaker.is_open), None)
    if breaker is not None and breaker.opened_at is not None:
        fix = "wait; a running server resumes by itself once a test call succeeds"
        if breaker.is_key_rejected:
            fix = "set LLAMA_CLOUD_API_KEY to a valid key, and restart the server"
        message = f"stopped {format_age(now - breaker.opened_at)} ago. {breaker.cause}"
        yield Finding("provider calls", True, message, fix, is_warning=True)
    if count := count_fallbacks(EVERYTHING, now):
        message = f"{pluralize(count, 'document')} of the last {RECENT_DAYS} days got a fallback result"
        fix = f"to replace them, run '{REDO_COMMAND}', which shows the price first"
        yield Finding("fallbacks", True, message, fix, is_warning=True)
