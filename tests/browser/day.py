"""Seed data for the dashboard: one day at a small company."""

import math
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.errors import DocumentRefused
from domain.ids import internal_id
from domain.job.local_switch import TAKEN_BY_LOCAL_MODE
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period, applicable_budgets
from domain.money.pricing import TIERS
from domain.money.settlement import DriftKind
from domain.settings import read_settings
from domain.wire.messages import Message
from models.admin import rejected_webhooks
from models.admin.rejected_webhooks import Rejection
from models.admin.tokens import TokenScope, create_token
from models.db.database import transaction
from models.jobs import records
from models.money import drifts, ledger
from models.money.budgets import grant_extra, set_budget
from models.money.direct_bills import record_job
from models.outbox.deliveries import EventSubject, add_deliveries, mark_delivered, mark_failed
from models.tables import Attempt, Document, History, Job
from tests.support import arrange
from tests.support.database import make_submission
from tests.support.dead_letters import DeadLetterQueues
from tests.support.money import add_attempt, create_job

BERLIN: Final = ZoneInfo("Europe/Berlin")
NOON: Final = datetime(2026, 11, 24, 13, 20, tzinfo=UTC)
USER: Final = UUID("5d1f2a34-8c1b-4f6e-a1b2-3c4d5e6f7081")
HOURS: Final = (0, 0, 0, 0, 0, 120, 340, 610, 480, 720, 350, 810, 560, 240)
"""Credits settled in each hour of the day so far."""
LONG_NAME: Final = "Harbour_Claims_2026-Q3_consolidated_loss_adjuster_report_with_appendices_FINAL_signed_v12.docx"
FILENAMES: Final = (
    "invoice-{}.pdf",
    "Policy schedule {}.pdf",
    "scan_{}.tiff",
    "claim-form-{}.pdf",
    LONG_NAME,
    "{}.pdf",
)
USERS: Final = ("maria", "jonas", "maria", "priya", None)
TOKENS: Final = ("claims-import", "web-app", None)
TAGS: Final = (["claims"], ["invoices"], ["claims", "backfill"], [])


def spend(
    credits_amount: float, at: datetime, *, settle: bool = True, zone: ZoneInfo = BERLIN, **job_fields: Any
) -> Attempt:
    """Reserve credits for a new job in all its budgets, and settle them if `settle` is set."""
    job = create_job(at, **job_fields)
    amount = Millicredits(round(credits_amount * 1000))
    attempt = add_attempt(job, amount, at)
    keys = applicable_budgets(job.tenant, Document.get_by_id(job.document_id).given_user_id, job.token)
    with transaction():
        assert ledger.reserve(attempt.attempt_id, amount, keys, now=at, zone=zone, why="estimated cost") is None
    if settle:
        arrange.settle(attempt, amount, now=at, why="billed by the provider")
    return attempt


def drifted(
    at: datetime, kind: DriftKind, priced: float, billed: float | None, tenant: str = "default", **job_fields: Any
) -> Attempt:
    """Record an unexplained billing discrepancy. A missing or implausible bill settles at the reserved amount."""
    attempt = spend(priced, at, settle=False, tenant=tenant, **job_fields)
    reported = None if billed is None else Millicredits(round(billed * 1000))
    is_assumed = kind in {DriftKind.UNEXPLAINED_ZERO, DriftKind.NEVER_REPORTED}
    amount = Millicredits(attempt.estimate) if reported is None or is_assumed else reported
    arrange.settle(attempt, amount, now=at, why="billed by the provider", assumed=is_assumed)
    drifts.record_drift(attempt, kind, reported, now=at)
    return attempt


def overbilled(at: datetime, *, pages: int, page_credits: int = 20, **job_fields: Any) -> Attempt:
    """Record a bill for agentic pages that were expected to cost 10 credits each, with more than that reserved."""
    attempt = drifted(at, DriftKind.OVER_PRICE, 50 * pages, page_credits * pages, tier="agentic", **job_fields)
    parsed = {"parsed_pages": pages, "page_price": 10_000, "target_pages": f"1-{pages}"}
    Attempt.update(parsed).where(Attempt.attempt_id == attempt.attempt_id).execute()
    Job.update(parsed_pages=pages).where(Job.job_id == attempt.job_id).execute()
    return attempt


def seed_failures(dead_queues: DeadLetterQueues, now: datetime = NOON) -> None:
    """Create postponed jobs, rejected webhooks and dead letters."""
    for minutes, filename in ((1, "claim-0412.pdf"), (2, "claim-0413.pdf")):
        job = create_job(now - timedelta(hours=2 * minutes, minutes=30), tenant="northlight", filename=filename)
        records.postpone(job, now + timedelta(minutes=minutes), message="The provider returned HTTP 503. Retrying.")
    forged = [("User-Agent", "curl/7.88.1"), ("Content-Type", "application/json")]
    for minutes, reason in ((3, "signature_wrong"), (9, "signature_missing")):
        at = now - timedelta(minutes=minutes)
        rejected_webhooks.record_rejections([Rejection(at, "/webhooks/llamaparse/{job_id}", reason, str(USER), forged)])
    submission = make_submission().model_dump(mode="json", exclude_unset=True)
    dead_queues.add_dead_letter(
        "submit",
        Message("submit_document", submission, "m", 1).encode(),
        "order_conflict: document_id was used for a different request",
    )
    dead_queues.add_dead_letter("notify", b"{", "The message body is not valid JSON")


def failed_job(now: datetime = NOON, *, pages: int | None = 4, **job_fields: Any) -> Job:
    """A job that the provider could not parse. `pages` is None if they were never counted."""
    job = create_job(now, **job_fields)
    Job.update(pages=pages).where(Job.job_id == job.job_id).execute()
    arrange.fail(job, DocumentRefused("The PDF is protected by a password.", reason="PDF_IS_PROTECTED"), now=now)
    return job


def taken_job(now: datetime = NOON, **job_fields: Any) -> Job:
    """A job that waited for the provider, and that a switch to local mode took."""
    job = create_job(now, **job_fields)
    complete_job(job, now, local=1)
    History.create(job_id=job.job_id, after="completed", initiator="-", why="", code=TAKEN_BY_LOCAL_MODE, at=now)
    Job.update(provenance="mock", in_local_mode=True, pages=1).where(Job.job_id == job.job_id).execute()
    return job


def delivery(job: Job, url: str, now: datetime = NOON, *, error: str | None = None) -> UUID:
    """An event that was delivered, or given up with `error`."""
    [delivery_id] = add_deliveries(EventSubject(job.tenant, job.job_id), "document.parsed", {url: "{}"}, now)
    if error is None:
        mark_delivered(delivery_id, now)
    else:
        mark_failed(delivery_id, error, now=now, due_at=None)
    return delivery_id


def failing_delivery(job: Job, url: str, now: datetime = NOON) -> UUID:
    """An event whose try has just failed, and whose next try is an hour away."""
    [delivery_id] = add_deliveries(EventSubject(job.tenant, job.job_id), "document.parsed", {url: "{}"}, now)
    mark_failed(delivery_id, "The endpoint returned HTTP 503.", now=now, due_at=now + timedelta(hours=1))
    return delivery_id


def complete_job(job: Job, now: datetime, *, bought: int = 0, copied: int = 0, local: int = 0) -> None:
    """Complete a job with these numbers of pages, for a file of its own. The real rules work out its saving."""
    counts = {"real": bought, "cached": copied, "local": local}
    sources = [source for source, pages in counts.items() if pages]
    Job.update(
        state="completed",
        provenance="mixed" if len(sources) > 1 else sources[0],
        parsed_sha256="0" * 64,
        due_at=None,
        finished_at=now,
        parsed_pages=bought + copied + local,
        paid_pages=bought + copied,
        copied_pages=copied,
        local_pages=local,
    ).where(Job.job_id == job.job_id).execute()
    Document.update(raw_sha256=job.job_id.hex * 2, raw_bytes=1).where(Document.document_id == job.document_id).execute()
    completed = records.get_job(job.job_id)
    with transaction():
        record_job(completed, cost_change=completed.cost, prices=read_settings({}).prices_at(now), now=now)


def seed_activity(now: datetime = NOON) -> None:
    """Complete the day's settled jobs, and add cached results, failed jobs, deliveries and tokens."""
    for number, attempt in enumerate(list(Attempt.select().where(Attempt.billed.is_null(False)))):
        tier = ("cost_effective", "agentic", "cost_effective", "fast")[number % 4]
        columns = {"cost": attempt.billed, "tier": tier, "token": TOKENS[number % 3], "tags": TAGS[number % 4]}
        Job.update(columns).where(Job.job_id == attempt.job_id).execute()
        described = {"filename": FILENAMES[number % len(FILENAMES)].format(2040 + number)}
        if user := USERS[number % 5]:
            described |= {"external_user_id": user, "user_id": internal_id(attempt.job.tenant, user)}
        Document.update(described).where(Document.document_id == attempt.job.document_id).execute()
        pages = math.ceil(attempt.billed / 1000 / TIERS[tier])
        complete_job(attempt.job, attempt.created_at, bought=pages, local=pages // 2 if number % 2 else 0)
        if number % 5 == 2 and number > 4:
            copy = create_job(attempt.created_at, tenant=attempt.job.tenant, tier=tier, filename="invoice-copy.pdf")
            complete_job(copy, attempt.created_at, copied=pages)
    for minutes, name in ((40, "payroll.pdf"), (170, "contract-signed.pdf")):
        failed_job(now - timedelta(minutes=minutes), tenant="harbour-claims", filename=name)
    first, second = Job.select().where(Job.state == "completed").limit(2)
    delivery(first, "https://app.northlight.example/hooks/parsed", now - timedelta(minutes=7))
    delivery(second, "https://claims.harbour.example/events", now - timedelta(days=3), error="HTTP 502 Bad Gateway")
    create_token("claims-import", TokenScope.SUBMIT, now=now, tenant="harbour-claims", expires_at=now + timedelta(90))
    create_token("ada", TokenScope.READ, now=now, tenant="northlight", user_id="auth0|ada")


def budgets(now: datetime) -> None:
    """Set the global daily and monthly budgets and the tenants' budgets, one of them unlimited."""

    def limit(key: BudgetKey, credits_amount: int | None) -> None:
        amount = None if credits_amount is None else Millicredits(credits_amount * 1000)
        set_budget(key, amount, initiator="operator", now=now, zone=BERLIN)

    limit(GLOBAL_DAY, 8000)
    limit(BudgetKey(BudgetScope.GLOBAL, Period.MONTH), 150_000)
    limit(BudgetKey(BudgetScope.TENANT, Period.DAY, "northlight"), 2900)
    limit(BudgetKey(BudgetScope.TENANT, Period.DAY, "harbour-claims"), 1450)
    limit(BudgetKey(BudgetScope.TENANT, Period.DAY, "default"), None)
    grant_extra(
        BudgetKey(BudgetScope.TENANT, Period.DAY, "northlight"),
        Millicredits(200_000),
        now + timedelta(hours=5),
        initiator="operator",
        now=now,
        zone=BERLIN,
    )


def _shares_of(credits: int) -> dict[str, int]:
    """Divide credits among the tenants. The shares are whole credits, as the prices of pages are."""
    harbour, default = credits * 30 // 100, credits * 15 // 100
    return {"northlight": credits - harbour - default, "harbour-claims": harbour, "default": default}


def seed_day(now: datetime = NOON, past: Sequence[int] = (5200, 4700, 5900, 5100, 4900)) -> None:
    """Create budgets, spending for earlier days and for today, open reservations and two billing discrepancies."""
    budgets(now)
    for number, amount in enumerate(past, start=1):
        spend(amount, now - timedelta(days=number))
    midnight = now.astimezone(BERLIN).replace(hour=0, minute=0, second=0, microsecond=0).astimezone(UTC)
    for hour, amount in enumerate(HOURS):
        for tenant, credits in _shares_of(amount).items():
            if credits:
                spend(credits, midnight + timedelta(hours=hour, minutes=20), tenant=tenant)
    spend(190, now, settle=False, tenant="northlight", filename="annual-report.pdf")
    drifted(now - timedelta(hours=2), DriftKind.UNEXPLAINED_ZERO, 30, 0, "harbour-claims")
    drifted(now - timedelta(minutes=25), DriftKind.OVER_RESERVATION, 40, 45, "northlight")
