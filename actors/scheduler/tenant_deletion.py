"""Carries out the deletion of tenants, step by step (`models.tenants.deletions.Step`)."""

from collections.abc import Iterator
from datetime import timedelta
from threading import Event
from typing import Final

from actors.context import Context, log
from domain.errors import StoreUnavailable
from domain.wire.dead_letters import DeadLetter, tenant_of_submission
from domain.wire.events import EventType
from domain.wire.messages import QUEUES
from models.admin.dead_letters import open_dead_letters
from models.db.database import transaction
from models.jobs.correlation import labels_of
from models.service_tables import TenantDeletion
from models.storage.purge import next_rewrite, purge
from models.tenants import audit, contents, deletions, documents, records
from models.tenants.deletions import Step

INTERVAL_S: Final = 0.5
RETRY_DELAY: Final = timedelta(seconds=5)
PATIENCE: Final = timedelta(seconds=10)
"""If the provider holds a deletion up for longer, the database is rewritten without waiting for it."""


def run_tenant_deletions(context: Context, stop: Event) -> None:
    """Continue deletions until `stop` is set. They wait for the file store, so they have a thread of their own."""
    while not stop.is_set():
        try:
            continue_deletions(context, stop)
        except StoreUnavailable as error:
            log.warning("could not continue deleting tenants", error=str(error))
            stop.wait(RETRY_DELAY.total_seconds())
        stop.wait(INTERVAL_S)


def continue_deletions(context: Context, stop: Event) -> None:
    """Take each due deletion as far as it can go now."""
    for tenant in deletions.find_due(context.clock()):
        deletion = deletions.claim(tenant, context.clock())
        if deletion is None:
            continue
        try:
            _run(context, deletion, stop)
        except Exception as error:  # noqa: BLE001 - one deletion must not stop the scheduler at each start
            is_outage = isinstance(error, StoreUnavailable)
            log.error("could not continue deleting a tenant", tenant=tenant, error=str(error), exc_info=not is_outage)
            why = str(error) if is_outage else "The deletion failed unexpectedly, and will be retried. See the log."
            deletions.update_deletion(tenant, waits_for=why, due_at=context.clock() + RETRY_DELAY)


def _run(context: Context, deletion: TenantDeletion, stop: Event) -> None:
    tenant = deletion.tenant
    for _ in _steps(context, deletion):
        if stop.is_set():
            break
        deletions.update_deletion(tenant, due_at=context.clock() + deletions.LEASE, waits_for=None)
    deletions.update_deletion(tenant, due_at=context.clock())


def _steps(context: Context, deletion: TenantDeletion) -> Iterator[None]:
    """Run the steps from the recorded one on, until one must wait. Yields after each batch."""
    tenant = deletion.tenant
    if deletion.step == Step.DOCUMENTS:
        yield from _delete_documents(context, deletion)
        _enter(deletion, Step.RECORDS)
    if deletion.step == Step.RECORDS:
        yield from _blank_records(context, tenant)
        _enter(deletion, Step.PROVIDER)
    if deletion.step == Step.PROVIDER:
        if not _has_left_provider(context, deletion):
            return
        _enter(deletion, Step.LEFTOVERS)
    if deletion.step == Step.LEFTOVERS:
        yield from _blank_records(context, tenant)
        _enter(deletion, Step.DATABASE)
    if _rewrite_database(context, deletion):
        _finish(context, deletion)


def _enter(deletion: TenantDeletion, step: Step) -> None:
    """Record the next step, and the rewrite that removes the traces of those before."""
    with transaction():
        deletion.step = step
        deletion.awaited_rewrite = next_rewrite()
        deletions.update_deletion(deletion.tenant, step=step, awaited_rewrite=deletion.awaited_rewrite, waits_for=None)


def _delete_documents(context: Context, deletion: TenantDeletion) -> Iterator[None]:
    tenant = deletion.tenant
    initiator = deletion.asked_by
    deletions.revoke_tokens(tenant, initiator=initiator, now=context.clock())
    audit.blank_receivers(tenant)
    yield from documents.cancel_jobs(tenant, initiator=initiator, now=context.clock(), instance=context.instance)
    yield from documents.delete_uploads(tenant, context.store)
    yield from documents.delete_documents(
        tenant, context.store, initiator=initiator, clock=context.clock, instance=context.instance
    )


def _blank_records(context: Context, tenant: str) -> Iterator[None]:
    yield from records.delete_budgets(tenant)
    yield from audit.blank_audit_log(tenant)
    yield from records.blank_jobs(tenant)
    yield from records.delete_versioned_files(tenant)
    yield from records.delete_other_events(tenant)
    records.blank_token_users(tenant)
    yield from _drop_dead_letters(context, tenant)


def _drop_dead_letters(context: Context, tenant: str) -> Iterator[None]:
    if context.settings.amqp_url is None:
        return
    with open_dead_letters(context.settings.amqp_url_with_vhost()) as letters:
        for queue in QUEUES:
            for number, unacked in enumerate(letters.take(queue)):
                if _tenant_of(unacked.letter) == tenant:
                    letters.remove(unacked)
                if number % contents.BATCH == 0:
                    yield


def _tenant_of(letter: DeadLetter) -> str | None:
    message = letter.message()
    if message is None or message.actor_name == "submit_document":
        return tenant_of_submission(letter)
    return labels_of(message.kwargs).get("tenant")


def _has_left_provider(context: Context, deletion: TenantDeletion) -> bool:
    """Release more erasures, and return whether all are done with the provider. Otherwise record what they wait for."""
    now = context.clock()
    documents.release_erasures(deletion.tenant, now, context.limiter.erasure_calls_per_s())
    running = documents.find_running(deletion.tenant)
    if not running:
        return True
    reasons = [erasure.last_error for erasure in running if not documents.is_held(erasure, now)]
    waits_for = reasons[0] if reasons and all(reasons) else None
    if waits_for is not None and now > deletion.asked_at + PATIENCE:
        _rewrite_database(context, deletion)
    if waits_for != deletion.waits_for:
        deletions.update_deletion(deletion.tenant, waits_for=waits_for)
    return False


def _rewrite_database(context: Context, deletion: TenantDeletion) -> bool:
    """Remove the traces of the steps so far from SQLite's files. Return False if that must wait."""
    if deletion.awaited_rewrite is None:
        return True
    delay = purge(deletion.awaited_rewrite, context.clock(), is_routine=False)
    if delay is not None:
        if deletion.step == Step.DATABASE:
            deletions.update_deletion(deletion.tenant, waits_for=delay.why)
        return False
    with transaction():
        documents.finish_rewritten(deletion.tenant, deletion.awaited_rewrite, context.clock())
        deletions.update_deletion(deletion.tenant, awaited_rewrite=None)
    return True


def _finish(context: Context, deletion: TenantDeletion) -> None:
    tenant = deletion.tenant
    with transaction():
        # A request may have been under way when the deletion began, or an upload may have been answered late.
        if contents.has_stored_data(tenant) or contents.pending_erasures(tenant).exists():
            _enter(deletion, Step.DOCUMENTS)
            return
        now = context.clock()
        # Two schedulers may run the last step at once, and only one of them finishes it.
        if deletions.update_deletion(tenant, step=Step.FINISHED, finished_at=now, due_at=None, waits_for=None):
            context.events.publish(EventType.TENANT_DELETED, tenant, {"tenant": tenant}, now)
    log.info("tenant deleted", tenant=tenant)
