"""Rejected and ignored webhooks: counts by reason, and the most recent ones as evidence."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from peewee import fn

from models.db.database import reading, transaction
from models.service_tables import RejectedWebhook, RejectionCount

MAX_KEPT: Final = 1000


@dataclass(frozen=True)
class Rejection:
    """One rejected webhook.

    Attributes:
        route: the route's template.
        reason: a stable code, which the caller never sees.
        job_id: from the route or the signed body.
        headers: as received, without secrets.
        payload: the relevant fields of a signed event.
        body_sha256: hex, or None if the body was not read in full.
    """

    at: datetime
    route: str
    reason: str
    job_id: str | None = None
    headers: Sequence[tuple[str, str]] = ()
    payload: Mapping[str, Any] = field(default_factory=dict)
    body_sha256: str | None = None
    body_bytes: int | None = None


def record_rejections(rejections: Sequence[Rejection], count_only: Mapping[str, int] | None = None) -> None:
    """Count the rejections and keep the latest `MAX_KEPT`. `count_only` adds counts by reason without evidence.

    The most frequent reasons are evicted first, so a flood cannot push out a rare one.
    """
    totals = Counter(rejection.reason for rejection in rejections) + Counter(count_only or {})
    with transaction():
        for reason in sorted(totals):
            RejectionCount.insert(reason=reason, count=totals[reason]).on_conflict(
                conflict_target=[RejectionCount.reason],
                update={RejectionCount.count: RejectionCount.count + totals[reason]},
            ).execute()
        rows = [
            {
                "at": rejected.at,
                "route": rejected.route,
                "reason": rejected.reason,
                "job_id": rejected.job_id,
                "headers": [list(pair) for pair in rejected.headers],
                "payload": dict(rejected.payload),
                "body_sha256": rejected.body_sha256,
                "body_bytes": rejected.body_bytes,
            }
            for rejected in rejections[-MAX_KEPT:]
        ]
        if rows:
            RejectedWebhook.insert_many(rows).execute()
            newest_first = RejectedWebhook.rejection_id.desc()
            rank = fn.ROW_NUMBER().over(partition_by=[RejectedWebhook.reason], order_by=[newest_first])
            kept = RejectedWebhook.select(RejectedWebhook.rejection_id).order_by(rank, newest_first).limit(MAX_KEPT)
            RejectedWebhook.delete().where(RejectedWebhook.rejection_id.not_in(kept)).execute()


def count_rejections() -> Mapping[str, int]:
    """Return the totals by reason."""
    with reading():
        return {row.reason: row.count for row in RejectionCount.select().order_by(RejectionCount.reason)}


def count_recent_rejections(reason: str, since: datetime) -> int:
    """Count the kept rejections with one reason from `since` on."""
    recent = RejectedWebhook.select().where(RejectedWebhook.reason == reason, RejectedWebhook.at >= since)
    with reading():
        return int(recent.count())


def latest_rejections(limit: int) -> Sequence[RejectedWebhook]:
    """Return the latest rejections, newest first."""
    with reading():
        return list(RejectedWebhook.select().order_by(RejectedWebhook.rejection_id.desc()).limit(limit))


def rejections_for_job(job_id: UUID) -> Sequence[RejectedWebhook]:
    """Return the stored rejections that name a job, oldest first."""
    with reading():
        named = RejectedWebhook.select().where(RejectedWebhook.job_id == str(job_id))
        return list(named.order_by(RejectedWebhook.rejection_id))
