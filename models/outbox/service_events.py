"""Events that belong to no job, such as billing discrepancies, provider outages and deletions."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, Final

import structlog

from domain.clock import format_utc
from domain.money.amounts import Millicredits, to_credits
from domain.money.settlement import DriftKind
from domain.ratelimit.policy import EndpointGroup
from domain.wire.events import EventType, cloud_event, encode_event
from models.db.database import after_commit
from models.money import drifts
from models.outbox import deliveries
from models.outbox.receivers import OPERATOR_TENANT, shown_url
from models.ratelimit.breakers import BreakerChange
from models.service_tables import Endpoint
from models.tables import Attempt
from models.trial.open_data import is_trial

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)

GROUP_LABELS: Final = {
    EndpointGroup.UPLOAD: "uploads",
    EndpointGroup.CREATE: "parse requests",
    EndpointGroup.READ: "status requests",
}


@dataclass(frozen=True)
class ServiceEvents:
    """Writes service events to the outbox and the log. Call each method in the transaction that makes the change.

    `instance` is the installation's id. Events go to the events exchange, if `exchange` is set.
    """

    instance: str
    exchange: bool

    def publish(
        self,
        event_type: EventType,
        subject: str,
        data: Mapping[str, Any],
        now: datetime,
        *,
        url: str | None = None,
        text: str | None = None,
    ) -> None:
        """Add an event to the outbox, for the scheduler to send. `url` is an operator's address that gets it too.

        `text` is a sentence for people, at the top level of the event, where chat webhooks look for it.
        """
        targets = deliveries.targets_of(url, exchange=self.exchange)
        if not targets:
            return
        data = {**data, "simulated": is_trial()}
        event = cloud_event(event_type, subject, data, instance=self.instance, now=now)
        if text is not None:
            event["text"] = f"{text} This is a trial with the simulator." if is_trial() else text
        body = encode_event(event)
        owner = deliveries.EventSubject(None if url is None else OPERATOR_TENANT)
        deliveries.add_deliveries(owner, event_type, dict.fromkeys(targets, body), now)

    def report_drift(
        self,
        attempt: Attempt,
        kind: DriftKind,
        billed: Millicredits | None,
        *,
        now: datetime,
        explanation: str | None = None,
    ) -> bool:
        """Record, log and publish a billing discrepancy. Return False if it is already recorded.

        `billed` is None if the provider has not reported the cost.
        """
        if not drifts.record_drift(attempt, kind, billed, now=now, explanation=explanation):
            return False
        fields = {
            "drift": kind.value,
            "job_id": str(attempt.job_id),
            "attempt_id": str(attempt.attempt_id),
            "correlation_id": str(attempt.job.correlation_id),
            "priced_credits": float(to_credits(attempt.estimate)),
            "billed_credits": None if billed is None else float(to_credits(billed)),
            "explanation": explanation,
        }
        self.publish(EventType.DRIFT, str(attempt.job_id), fields, now)
        after_commit(partial(log.error, "billing discrepancy", **fields))
        return True

    def endpoint_disabled(self, endpoint: Endpoint, now: datetime) -> None:
        """Report that a callback endpoint was disabled after failing for too long."""
        fields = {
            "endpoint_id": str(endpoint.endpoint_id),
            "tenant": endpoint.tenant,
            "url": shown_url(endpoint.tenant, endpoint.url),
            "failing_since": format_utc(endpoint.failing_since),
            "failures": endpoint.failures,
            "last_error": endpoint.last_error,
        }
        self.publish(EventType.ENDPOINT_DISABLED, str(endpoint.endpoint_id), fields, now)
        after_commit(partial(log.error, "callback endpoint disabled", **fields))

    def breaker_changed(self, change: BreakerChange) -> None:
        """Report that calls to a provider endpoint were paused or resumed."""
        before, after = change.before, change.after
        if before.is_open == after.is_open and before.refused_key == after.refused_key:
            return
        fields = {"endpoint": change.group.value, "why": after.why or before.why}
        if after.is_open:
            data = {
                **fields,
                "cause": "unavailable" if after.refused_key is None else "credential_refused",
                "next_try_at": format_utc(after.probe_at) if after.probe_at is not None else None,
            }
            self.publish(EventType.DEGRADED, change.group.value, data, change.at)
            message = f"{GROUP_LABELS[change.group]} paused"
            after_commit(partial(log.error, message, **fields))
        else:
            lasted_s = (change.at - before.opened_at).total_seconds() if before.opened_at is not None else 0.0
            self.publish(EventType.RECOVERED, change.group.value, {**fields, "seconds": round(lasted_s, 3)}, change.at)
            after_commit(
                partial(log.info, f"{GROUP_LABELS[change.group]} resumed", **fields, seconds=round(lasted_s, 1))
            )
