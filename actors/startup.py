"""Worker start-up: builds the actors' context from the settings."""

import multiprocessing
import os
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from functools import partial
from random import Random
from typing import Any, Final

import httpx
from dramatiq import Broker, Middleware
from dramatiq.worker import WorkerThread

from actors.backlog import Backlog
from actors.broker import WORKER_CONNECTION, EmbeddedBroker, RabbitBroker
from actors.context import Context, log
from actors.data_set import ProviderOfOpenData
from actors.joining import joining_shared_data
from actors.long_poll_threads import LongPollThreads
from actors.missing_key import check_has_workers_key
from actors.permits import limited_call
from actors.recovery.dead_letters import report_dead_letter
from actors.roles import Role
from domain.config.servers import display_address
from domain.errors import ParsegateError, RequestRejected, RestartNeeded, StoreUnavailable
from domain.job.long_polling import MAX_LONG_POLLS
from domain.ratelimit.policy import configured_limits
from domain.settings import Mode, Settings, check_safeguards, check_server_settings, read_settings
from domain.telemetry.logs import configure_logs
from domain.telemetry.traces import configure_traces
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.admin.runtime_settings import Cached, check_writable, configure_mode, instance_id, read_flags
from models.db.database import DatabaseClock, server_now
from models.db.startup import configure_budget, store_url, wait_for
from models.jobs.old_work_keys import upgrade_work_keys
from models.outbox.service_events import ServiceEvents
from models.ratelimit.limiter import RateLimiter
from models.storage.store import UNGUARDED, WORKER_PATIENCE_S, Store, StoreGuard
from parsegate.egress.address_guard import check_url
from parsegate.egress.transport import guarded_client
from parsegate_local.pool import ParserPool

FIRST_WORKER_PROCESS: Final = "Process-1"
"""The name that `multiprocessing` gives to the first process of Dramatiq's CLI, with every start method."""


def build_context(settings: Settings, broker: RabbitBroker | EmbeddedBroker, guard: StoreGuard = UNGUARDED) -> Context:
    """Build the actors' context. The database must be open and its schema checked.

    Raises:
        BadSetting: a required setting is missing or malformed.
        StoreUnavailable: the database is unavailable.
    """
    clock = DatabaseClock()
    started_at = clock()
    guard.when_accepted(lambda: configure_budget(settings, clock(), started_at))
    instance = instance_id(clock())
    emit = broker.emit_event if isinstance(broker, RabbitBroker) else None
    provider = None
    events = ServiceEvents(instance, exchange=emit is not None)
    limiter = RateLimiter(
        configured_limits(settings), server_now, slow_s=settings.slow_call_seconds, on_change=events.breaker_changed
    )
    if settings.api_key is not None:
        client = LlamaParseClient(
            settings.base_url,
            settings.api_key.get_secret_value(),
            proxies=settings.proxies,
            expected=ProviderOfOpenData(settings.base_url),
        )
        gate = partial(limited_call, key_id=client.key_id)
        provider = LlamaParseProvider(client, private_hosts=settings.private_hosts, gate=gate)
        limiter.close_breakers(unless_key=provider.key_id)
    flags = Cached(read_flags)
    store = Store(store_url(settings), spool=settings.data_dir, patience_s=WORKER_PATIENCE_S, guard=guard)
    context = Context(
        settings=settings,
        clock=clock,
        store=store,
        mode=lambda: flags().mode(settings.effective_mode).mode,
        flags=flags,
        provider=provider,
        send=broker.send,
        emit=emit,
        http=guarded_client(
            settings.private_hosts, timeout=httpx.Timeout(30.0, connect=10.0), proxies=settings.proxies
        ),
        instance=instance,
        limiter=limiter,
        random=Random(),  # noqa: S311 - only for jitter
        long_polls=LongPollThreads(MAX_LONG_POLLS),
        backlog=Backlog(broker.unattended_messages),
    )
    upgrade_old_work_keys(context)
    _warn_if_alerts_are_blocked(settings)
    return context


def upgrade_old_work_keys(context: Context) -> None:
    """Give the jobs of earlier releases today's work keys, which depend on the name of the upload."""
    upgrade_work_keys(context.settings, context.store, context.clock(), context.upload_name_of)


def _warn_if_alerts_are_blocked(settings: Settings) -> None:
    """Log a warning if the address guard rejects the URL for budget alerts.

    Otherwise nobody would notice until a budget has run out without an alert.
    """
    if settings.budget_alert_url is None:
        return
    try:
        check_url(settings.budget_alert_url.get_secret_value(), settings.private_hosts)
    except RequestRejected:
        log.warning(
            "budget alerts cannot be sent to PARSEGATE_BUDGET_ALERT_URL",
            fix="If its host is private, add it to PARSEGATE_PRIVATE_HOSTS. 'parsegate doctor' gives the reason.",
        )


def check_parsers(parsers: ParserPool, guard: StoreGuard) -> None:
    """Start a local parser, and log a warning if its sandbox is incomplete. A server calls this once.

    Raises:
        BadSetting, StoreUnavailable, RestartNeeded: no parser can start, so every job would wait.
    """
    if guard.is_hanging:
        return  # A parser would hang too, because its sandbox resolves the store's path.
    if missing := parsers.missing_confinement():
        log.warning(
            "the local parser's sandbox is incomplete",
            missing=", and ".join(missing),
            fix="For files from strangers, use Linux 5.13 or newer with Landlock enabled.",
        )


def warn_about_parsers(parsers: ParserPool, guard: StoreGuard) -> None:
    """Like `check_parsers`, but only log it if no parser can start.

    A separate gateway or worker must start anyway: webhooks, paid results and callbacks need no parser.
    """
    try:
        check_parsers(parsers, guard)
    except (StoreUnavailable, RestartNeeded) as error:
        log.error(
            "this process cannot count pages or parse locally",
            cause=str(error),
            fix="Run 'parsegate doctor' here. Jobs that need a local parser wait until one can start.",
        )


def store_configured_mode(context: Context) -> None:
    """Store the worker's configured mode in the database, where every process reads it."""
    started_at = context.clock()
    configured = context.settings.effective_mode
    is_explicit = context.settings.mode is not None

    def store_mode() -> None:
        configure_mode(configured, now=context.clock(), is_explicit=is_explicit, started_at=started_at)
        context.flags.invalidate()

    check_has_workers_key(context.settings)  # Again, because other workers may have started together with this one.
    context.store.guard.when_accepted(store_mode)


def close_context(context: Context) -> None:
    """Close the context's HTTP clients, threads and parser processes."""
    context.long_polls.close()
    context.download_threads.close()
    context.http.close()
    context.parsers.close()
    if context.provider is not None:
        context.provider.close()
    context.long_polls.join()


def check_storage(context: Context) -> None:
    """Raise `StoreUnavailable` unless both the database and the file store accept writes."""
    check_writable(context.clock())
    context.store.write_bytes("probe", datetime.now(UTC).isoformat().encode())
    context.store.delete("probe")


@contextmanager
def _exit_on_error(cleanup: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Report an error in the block, and exit.

    Dramatiq would log an exception from a middleware hook and keep running.
    """
    try:
        yield
    except Exception as error:  # noqa: BLE001 - see above
        message = str(error)
        if not isinstance(error, ParsegateError):
            if os.environ.get("PARSEGATE_DEBUG"):
                traceback.print_exc()
            message = f"Unexpected {type(error).__name__}: {error} (set PARSEGATE_DEBUG=1 for a traceback)"
        cleanup()
        print(f"parsegate worker: {message}", file=sys.stderr, flush=True)
        sys.exit(1)


class Startup(Middleware):
    """Builds the context when a worker process boots, so that ``dramatiq actors`` needs no wrapper."""

    def __init__(self) -> None:
        self._context: Context | None = None
        self._mode: Mode | None = None
        """The mode at boot. Set only in a process of Dramatiq's CLI."""
        self._until_shutdown = ExitStack()
        self._shutdown_traces: Callable[[], None] = lambda: None

    def context(self) -> Context:
        """Return the context, or raise `StoreUnavailable` if the process has not booted yet."""
        if self._context is None:
            raise StoreUnavailable("The worker has not finished starting.")
        return self._context

    def start(
        self,
        broker: RabbitBroker,
        settings: Settings,
        connection_name: str = WORKER_CONNECTION,
        *,
        guard: StoreGuard = UNGUARDED,
    ) -> Context:
        """Connect to RabbitMQ and build the context. The database must be open.

        Raises:
            BadSetting, StoreUnavailable: the message says how to fix it.
        """
        url = settings.amqp_url_with_vhost()
        broker.connect_to(url, connection_name)
        wait_for(f"RabbitMQ at {display_address(url)}", broker.declare_topology, settings.start_wait_seconds)
        self._context = build_context(settings, broker, guard)
        broker.on_dead_letter = partial(report_dead_letter, self._context)
        return self._context

    def after_process_boot(self, broker: Broker) -> None:
        """Start a process of Dramatiq's CLI, or exit with a one-line error."""
        assert isinstance(broker, RabbitBroker)
        configure_logs()
        with _exit_on_error():
            self._shutdown_traces = configure_traces("worker")
            check_safeguards()
            settings = read_settings()
            check_server_settings(settings)
            guard = self._until_shutdown.enter_context(joining_shared_data(settings, Role.WORKER))
            context = self.start(broker, settings, guard=guard)
            if multiprocessing.current_process().name == FIRST_WORKER_PROCESS:
                warn_about_parsers(context.parsers, guard)
            store_configured_mode(context)
            self._mode = context.mode()

    def after_worker_boot(self, broker: Broker, worker: Any) -> None:
        """In a process of Dramatiq's CLI, report ready once every queue is consumed, or exit with a one-line error."""
        if self._mode is None:
            return
        assert isinstance(broker, RabbitBroker)
        with _exit_on_error(cleanup=worker.stop):
            broker.consumer_status.wait_until_consuming(worker, self.context().settings.start_wait_seconds)
        log.info("worker ready", mode=self._mode.value)

    def before_worker_boot(self, broker: Broker, worker: Any) -> None:
        """Size the bulkheads from the worker's thread count."""
        if self._context is not None:
            self._context.bulkheads.resize(worker.worker_threads)
            self._context.parser_bulkhead.resize(worker.worker_threads)
            self._context.counter_bulkhead.resize(worker.worker_threads)

    def after_worker_shutdown(self, broker: Broker, worker: Any) -> None:
        """Close the context, unless an abandoned worker thread still uses it.

        With its client closed, that thread would record a failure and dead-letter a message that is being requeued.
        """
        is_in_use = any(isinstance(thread, WorkerThread) for thread in threading.enumerate())
        if self._context is not None and not is_in_use:
            close_context(self._context)
        self._until_shutdown.close()
        self._shutdown_traces()
