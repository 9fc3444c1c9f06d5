"""Publishes one event per batch when its last job has ended."""

from typing import Final

from actors.context import LEASE, Context, log
from models.db.database import transaction
from models.jobs import batches

MAX_BATCHES: Final = 50


def finish_batches(context: Context) -> None:
    now = context.clock()
    has_exchange = context.emit is not None
    with transaction():
        for batch in batches.claim_finished_batches(MAX_BATCHES):
            delivery_ids = batches.finish_batch(
                batch, now, instance=context.instance, exchange=has_exchange, due_at=now + LEASE
            )
            for delivery_id in delivery_ids:
                context.enqueue("notify", delivery_id=delivery_id)
            log.info("batch completed", batch_id=str(batch.batch_id), documents=batch.total)
