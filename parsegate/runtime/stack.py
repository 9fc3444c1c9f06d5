"""Starts and stops the components of a process in the right order."""

import contextlib
import socket
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final

import dramatiq

import actors
from actors.broker import EmbeddedBroker
from actors.context import log
from actors.data_set import identify_provider
from actors.joining import joining
from actors.middleware.chain import build_middleware
from actors.recovery.in_doubt import recover_after_restart
from actors.recovery.lost_simulator import resend_simulated
from actors.registry import declare_actors
from actors.roles import Role
from actors.scheduler.retention import apply_retention
from actors.startup import build_context, check_parsers, close_context, store_configured_mode
from actors.store_watch import mark_before_paying
from domain.config.servers import display_address
from domain.config.sources import SECRET_KEY_FILE, URL_FILE
from domain.settings import Mode, Settings
from gateway.publishing.embedded_publisher import EmbeddedPublisher
from gateway.server.threaded import bind
from models.admin.runtime_settings import workers_mode
from models.db.database import DatabaseClock, close_connection, is_postgres, open_database
from models.db.locations import database_url
from models.db.startup import check_startup_settings, open_shared_database, wait_for
from models.importing.startup import check_database, check_import_finished
from models.importing.target import is_in_use
from models.jobs.attempts import last_sent_before
from models.jobs.schedule import has_scheduled_work
from models.migrations import migrate
from models.storage.data_directory import create_data_dir
from models.storage.store import StoreGuard
from models.tenants import deletions
from models.trial.marker import DataSet
from models.trial.selection import Provider, open_data_for
from models.trial.watcher import exit_process, watching
from parsegate.runtime.admin_token import ensure_admin_token
from parsegate.runtime.data_folder import (
    OFFLINE_MARK,
    check_not_moved,
    lock_data_dir,
    with_secret_key,
    write_private,
)
from parsegate.runtime.gateway import running_gateway
from parsegate.runtime.scheduler import run_one_round, running_scheduler
from parsegate.runtime.second_ledger import SecondLedger, check_key_use, record_key_use
from parsegate.runtime.serving import serving, thread_pool
from parsegate.runtime.supervisor import Component, RunningServer

WORKER_THREADS: Final = 8
STOP_MS: Final = 10_000

ProviderOverride = Callable[[Settings, socket.socket], contextlib.AbstractContextManager[Settings]]
"""Starts a stand-in for the provider, given the settings and the gateway's socket, and yields settings that use it."""


@contextlib.contextmanager
def running_up(
    settings: Settings,
    host: str,
    port: int,
    provider: ProviderOverride | None = None,
    *,
    is_idle: bool = False,
    is_offline: bool = False,
    command_mode: Mode | None = None,
    before_work: Callable[[], None] = lambda: None,
) -> Iterator[RunningServer]:
    """Run the gateway, workers and scheduler in this process: embedded, unless RabbitMQ is configured.

    It uses the trial's data if its provider is the simulator, and otherwise the live data.

    Args:
        is_idle: an embedded stack answers requests but runs no job until its `start_work` is called.
            Other commands cannot join it until then. This is how a command runs its own server.
        is_offline: an embedded stack leaves the installation's mode as it is, and only local runs can join it.
        command_mode: the ``--mode`` of the command that runs an idle stack.
        before_work: called once the data is open, before any job runs.

    Raises:
        Misconfigured, StoreUnavailable: the message says how to fix it.
    """
    create_data_dir(settings)
    with contextlib.ExitStack() as stack:
        # Lock before binding, so that a second start reports the running process instead of a busy port.
        lock = stack.enter_context(lock_data_dir(settings.data_dir)) if settings.amqp_url is None else None
        listener = bind(host, port)
        stack.callback(listener.close)
        if provider is not None:
            settings = stack.enter_context(provider(settings, listener))
        had_key = bool(settings.secret_key) or (settings.data_dir / SECRET_KEY_FILE).exists()
        settings = with_secret_key(settings)
        check_startup_settings(settings)
        identity = identify_provider(settings) if provider is None else Provider(DataSet.TRIAL)
        is_local = (command_mode or settings.mode) is Mode.LOCAL
        settings = _without_second_ledger(settings, identity, is_local=is_local, is_command=is_idle)
        _migrate(settings)
        if lock is None:
            open_shared_database(settings)
        check_import_finished()
        databases = open_data_for(settings, identity)
        check_database(settings)
        # This comes before joining, because this process's own store watcher would count as another process.
        keeps_mode = is_offline or (is_idle and _would_take_others_live(settings))
        guard = stack.enter_context(joining(settings, Role.COMMAND if is_idle else Role.UP))
        before_work()
        if not had_key:
            _warn_if_key_was_lost()
        if lock is not None:
            running = stack.enter_context(
                _embedded(
                    settings,
                    listener,
                    guard,
                    is_simulated=provider is not None,
                    is_idle=is_idle,
                    keeps_mode=keeps_mode,
                )
            )
        else:
            stack.enter_context(watching(databases, exit_process))
            worker, scheduler = stack.enter_context(running_worker(settings, guard, is_simulated=provider is not None))
            idle_queues = partial(actors.broker.consumer_status.idle_queues, worker)
            gateway = stack.enter_context(running_gateway(settings, listener, idle_queues, guard=guard))
            running = RunningServer(gateway.url, (*scheduler, *gateway.components))
        ensure_admin_token(settings, DatabaseClock()(), is_command=is_idle)
        write_private(settings.data_dir / URL_FILE, running.url)

        def share() -> None:
            if lock is not None:
                print(running.url + (OFFLINE_MARK if is_offline else ""), file=lock, flush=True)

        def needs_workers() -> bool:
            _use_key(settings, identity, is_local=is_local)
            return running.needs_workers()

        def start_work() -> None:
            _use_key(settings, identity, is_local=is_local)
            running.start_work()
            share()

        if not is_idle:
            share()
        yield replace(running, start_work=start_work, needs_workers=needs_workers) if is_idle else running


def _use_key(settings: Settings, provider: Provider, *, is_local: bool) -> None:
    """Record that a command's own server may pay with the API key, before it does any work."""
    uses_key = settings.api_key is not None and not is_local
    if uses_key and provider.data_set is not DataSet.TRIAL:
        record_key_use(settings)
        mark_before_paying(settings)


def _without_second_ledger(settings: Settings, provider: Provider, *, is_local: bool, is_command: bool) -> Settings:
    """Raise `SecondLedger`, or in local mode go on without the key, so that no later switch can use it.

    A command records the key only when it starts to work, because a dry run uses none.
    """
    if provider.data_set is DataSet.TRIAL:
        return settings
    try:
        if is_command:
            check_key_use(settings)
        else:
            record_key_use(settings)
    except SecondLedger as refusal:
        if not is_local:
            raise
        if not is_command:
            print(f"warning: This server runs without the API key. {refusal}", file=sys.stderr, flush=True)
        return settings.model_copy(update={"api_key": None})
    return settings


def _warn_if_key_was_lost() -> None:
    if last_sent_before(DatabaseClock()()) is not None:
        log.warning(
            "created a new secret key for a database that used another one",
            fix="Restore the old key. Otherwise webhooks for running jobs are rejected and callback signatures change.",
        )
    close_connection()


def _migrate(settings: Settings) -> None:
    url = database_url(settings)
    check_not_moved(url)
    open_database(url)
    wait_for(f"the database at {display_address(url)}", migrate, settings.start_wait_seconds)
    close_connection()


@contextlib.contextmanager
def _embedded(
    settings: Settings,
    listener: socket.socket,
    guard: StoreGuard,
    *,
    is_simulated: bool,
    is_idle: bool,
    keeps_mode: bool,
) -> Iterator[RunningServer]:
    """Run on the in-process broker."""
    with contextlib.ExitStack() as stack:
        broker = EmbeddedBroker(middleware=[])
        background_jobs: set[str] = set()
        context = replace(build_context(settings, broker, guard), background_jobs=background_jobs)
        stack.callback(close_context, context)
        if not keeps_mode:
            store_configured_mode(context)
        for middleware in build_middleware(lambda: context):
            broker.add_middleware(middleware)
        declare_actors(broker, lambda: context)
        worker = dramatiq.Worker(broker, worker_threads=WORKER_THREADS, worker_timeout=100)
        work = stack.enter_context(contextlib.ExitStack())

        def start_work() -> tuple[Component, ...]:
            check_parsers(context.parsers, guard)
            recover_after_restart(context)
            if is_simulated:
                resend_simulated(context)
            worker.start()
            work.callback(worker.stop, STOP_MS)
            scheduler = work.enter_context(running_scheduler(context))
            broker.consumer_status.wait_until_consuming(worker, settings.start_wait_seconds)
            return scheduler

        def needs_workers() -> bool:
            # A tenant's deletion can take long, so it needs its own thread.
            if has_scheduled_work() or deletions.find_due(context.clock()):
                return True
            run_one_round(context)
            return has_scheduled_work() or broker.has_messages()

        scheduler = () if is_idle else start_work()
        pool = stack.enter_context(thread_pool())
        publisher = EmbeddedPublisher(broker.send, pool, context.clock)
        idle_queues = partial(broker.consumer_status.idle_queues, worker)
        gateway = stack.enter_context(
            serving(settings, publisher, pool, listener, idle_queues, guard=guard, is_lazy=is_idle)
        )
        yield RunningServer(
            gateway.url,
            (*scheduler, *gateway.components),
            start_work,
            work.close,
            needs_workers,
            apply_retention=partial(apply_retention, context),
            spared_documents=context.spared_documents,
            background_jobs=background_jobs,
        )


def _would_take_others_live(settings: Settings) -> bool:
    """Whether this process's API key alone would end the local mode of others that are running on its database."""
    is_live_by_default = settings.mode is None and settings.effective_mode is not Mode.LOCAL
    if not is_live_by_default or not is_postgres():
        return False
    return workers_mode() is Mode.LOCAL and is_in_use()


@contextlib.contextmanager
def running_worker(
    settings: Settings, guard: StoreGuard, *, is_simulated: bool
) -> Iterator[tuple[dramatiq.Worker, tuple[Component, ...]]]:
    """Run worker threads and a scheduler in this process, over RabbitMQ. The database must be open."""
    context = actors.boot.start(actors.broker, settings, guard=guard)
    check_parsers(context.parsers, guard)
    store_configured_mode(context)
    if is_simulated:
        resend_simulated(context)
    worker = dramatiq.Worker(actors.broker, worker_threads=WORKER_THREADS)
    worker.start()
    try:
        actors.broker.consumer_status.wait_until_consuming(worker, settings.start_wait_seconds)
        with running_scheduler(context) as parts:
            yield worker, parts
    finally:
        worker.stop(STOP_MS)
        actors.broker.close()
