"""Simulated workers and schedulers: production code and middleware, in processes that can be killed."""

import math
import random as random_module
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any, Final, cast

import httpx
from dramatiq import Broker, MessageProxy, Middleware
from dramatiq.brokers.stub import StubBroker
from dramatiq.middleware import SkipMessage
from peewee import OperationalError

from actors.backlog import Backlog
from actors.broker import DeliveredMessage, DirectMessage, to_dramatiq_message
from actors.context import Context
from actors.middleware.direct_steps import DirectSteps
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.permits import limited_call
from actors.recovery.in_doubt import recover_after_restart
from actors.recovery.poison import record_crash
from actors.registry import declare_actors
from actors.scheduler.loop import IDLE_S, LOOKAHEAD, run_scheduler
from domain.errors import StoreUnavailable
from domain.job.polling import MANY_JOBS, max_poll_delay_s
from domain.ratelimit.parser_bulkhead import ParserBulkhead
from domain.ratelimit.policy import configured_limits
from domain.settings import Settings
from domain.wire.messages import Message, validate_message
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.admin.runtime_settings import Cached, read_flags
from models.db.database import database, reading
from models.jobs.schedule import next_due, next_waiting_due
from models.outbox.service_events import ServiceEvents
from models.ratelimit.breakers import list_breakers
from models.ratelimit.limiter import RateLimiter
from parsegate_local.pool import ParserPool
from tests.simulation.adapters import Faults, Network, Parsers, QueuedMessage, SimStore
from tests.simulation.fibers import Fiber, Fibers, Process
from tests.simulation.provider import BASE_URL, Provider

KEY: Final = "llx-simulated"
INSTANCE: Final = "simulated"
THREADS: Final = 2
"""Threads per worker."""
FREQUENT_POLLS_S: Final = 120.0
"""Later, jobs are polled as if there were many. Otherwise the polls of one stuck job would use up a history's steps."""
MAX_SLEEP_S: Final = 3600.0
CALM_MAX_SLEEP_S: Final = 12 * 3600.0
"""No message is lost in a calm history, and hourly sweeps would take most of its time."""
OVERDUE_SLEEP_S: Final = 5.0
ASLEEP: Final = "the clock sleeps"


class _AlwaysFree(ParserBulkhead):
    """Waiting for a permit takes real time, which a history must not depend on."""

    def _has_room(self, tenant: str) -> bool:
        return True


def _refuse_connection(request: httpx.Request) -> httpx.Response:
    raise httpx.ConnectError(f"nothing but the provider is in this world, not {request.url}")


@dataclass
class SharedEnvironment:
    """State shared by all processes of a run. A process reads `settings` when it starts."""

    settings: Settings
    fibers: Fibers
    faults: Faults
    network: Network
    provider: Provider
    folder: Path
    seed: int
    events: list[tuple[str, str]] = field(default_factory=list)

    def emit(self, routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        """The events exchange."""
        self.fibers.pause(f"telling of {routing_key}")
        self.network.must_be_there()
        if self.faults.happens(self.faults.profile.send_fails):
            raise StoreUnavailable("the broker did not confirm it")
        self.events.append((routing_key, body))

    def unattended_messages(self, queue: str) -> int:
        """The number of messages that are ready in a queue."""
        self.network.must_be_there()
        ready = (letter for letter in self.network.letters if letter.comes_at <= self.fibers.now)
        return sum(letter.message.queue_name == queue for letter in ready)

    def services(self) -> Context:
        """Build the context for a new process."""
        fibers, settings = self.fibers, self.settings
        embedded = self.faults.profile.embedded
        service_events = ServiceEvents(INSTANCE, exchange=not embedded)
        client = LlamaParseClient(BASE_URL, KEY, transport=self.provider)
        flags = Cached(read_flags, fibers.monotonic)
        services = Context(
            settings=settings,
            clock=fibers.clock,
            store=SimStore(str(self.folder / "store"), fibers, self.faults),
            mode=lambda: flags().mode(settings.effective_mode).mode,
            provider=LlamaParseProvider(client, gate=partial(limited_call, key_id=client.key_id)),
            send=self.network.send,
            emit=None if embedded else self.emit,
            http=httpx.Client(transport=httpx.MockTransport(_refuse_connection)),
            instance=INSTANCE,
            limiter=RateLimiter(configured_limits(settings), fibers.clock, on_change=service_events.breaker_changed),
            random=random_module.Random(self.seed),
            parsers=cast(ParserPool, Parsers()),
            parser_bulkhead=_AlwaysFree(),
            counter_bulkhead=_AlwaysFree(),
            flags=flags,
            backlog=Backlog(self.unattended_messages),
        )
        breakers = Cached(lambda: list_breakers(fibers.clock()), fibers.monotonic)
        object.__setattr__(services, "endpoints", breakers)

        def read_max_poll_delay_s() -> float:
            if fibers.monotonic() < FREQUENT_POLLS_S:
                return services.read_max_poll_delay_s()
            return max_poll_delay_s(MANY_JOBS, math.inf)

        object.__setattr__(services, "max_poll_delay_s", Cached(read_max_poll_delay_s, fibers.monotonic))
        return services


class Stop:
    """Stands in for the scheduler's `threading.Event`. It is never set, and waits in simulated time."""

    def __init__(self, around: SharedEnvironment) -> None:
        self._fibers = around.fibers
        self._max_sleep_s = CALM_MAX_SLEEP_S if around.faults.profile.is_calm else MAX_SLEEP_S
        self.until = around.fibers.now

    def is_set(self) -> bool:
        """Never."""
        return False

    def wait(self, seconds: float) -> bool:
        """Wait, and longer while nothing is due."""
        nap_s = self._nap_s()
        # Overdue work is enqueued again, but slowly, so that a broker outage causes no busy loop.
        self.until = self._fibers.now + timedelta(seconds=OVERDUE_SLEEP_S if nap_s < -IDLE_S else seconds)
        self._fibers.pause(ASLEEP, max((self.until - self._fibers.now).total_seconds(), nap_s))
        return False

    def _nap_s(self) -> float:
        try:
            due_at = next_sweep_at()
        except StoreUnavailable, OperationalError:
            return 0.0
        left_s = self._max_sleep_s if due_at is None else (due_at - self._fibers.now).total_seconds()
        return min(left_s, self._max_sleep_s)


def next_sweep_at() -> datetime | None:
    """When the scheduler next has work, or None if nothing is scheduled."""
    moments = (next_due(), next_waiting_due())
    return min((moment - LOOKAHEAD for moment in moments if moment is not None), default=None)


@dataclass
class Running:
    """A process: its threads, and what it is doing with which message."""

    process: Process
    services: Context
    threads: list[Fiber]
    clock: Fiber | None
    handled: dict[str, QueuedMessage] = field(default_factory=dict)


class _Observer(Middleware):
    """Reports the actors' errors, and lets a process be killed or frozen between two steps of one message."""

    def __init__(self, fibers: Fibers, on_failure: Callable[[Message, BaseException], None]) -> None:
        self._fibers = fibers
        self._on_failure = on_failure

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        if isinstance(message, DirectMessage):
            self._fibers.pause(f"going straight on to {message.actor_name}")

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        if exception is not None:
            self._on_failure(Message(message.actor_name, message.kwargs, message.message_id, 0), exception)


class Host:
    """Runs one process, which can be killed and restarted.

    `has_clock` runs a scheduler in it. `on_failure` is called with the message and the error when an actor raises.
    """

    def __init__(
        self,
        name: str,
        around: SharedEnvironment,
        *,
        has_worker: bool,
        has_clock: bool,
        on_failure: Callable[[Message, BaseException], None],
    ) -> None:
        self.name, self.has_clock, self._around = name, has_clock, around
        fibers = around.fibers
        self._threads = [fibers.spawn(f"{name}.{number}") for number in range(THREADS)] if has_worker else []
        self._clock = fibers.spawn(f"{name}.clock") if has_clock else None
        middleware = [
            DirectSteps(lambda: self._now_running().services, fibers.monotonic),
            FailureHandler(self._probe, self._count, monotonic=fibers.monotonic, pause=self._pause),
            RateLimit(lambda: self._now_running().services, sleep=fibers.sleep),
            _Observer(fibers, on_failure),
        ]
        self._broker = StubBroker(middleware=middleware)
        declare_actors(self._broker, lambda: self._now_running().services)
        self._stop = Stop(around)
        self.running: Running | None = None
        self.starts_at = fibers.now

    def _probe(self) -> None:
        with reading():
            database.execute_sql("SELECT 1")

    def _count(self, said: Mapping[str, Any], error: BaseException) -> None:
        record_crash(self._now_running().services, said, error)

    def _pause(self, seconds: float) -> bool:
        self._around.fibers.sleep(seconds)
        return False

    def _now_running(self) -> Running:
        assert self.running is not None
        return self.running

    def start(self) -> None:
        """A new process."""
        process, services = Process(self.name), self._around.services()
        self.running = Running(process, services, self._threads, self._clock)
        first = self._threads[0] if self._threads else self._clock
        if self._around.faults.profile.embedded and first is not None:
            first.begin(process, "recovering", lambda: self._recover(services, process))
        elif self._clock is not None:
            self._start_scheduler(services, process)

    def _recover(self, services: Context, process: Process) -> None:
        while True:
            try:
                recover_after_restart(services)
                break
            except StoreUnavailable:
                self._around.fibers.sleep(1.0)
        if self._clock is not None:
            self._start_scheduler(services, process)

    def _start_scheduler(self, services: Context, process: Process) -> None:
        assert self._clock is not None
        self._stop = Stop(self._around)
        self._clock.begin(process, "the clock starts", lambda: run_scheduler(services, cast(Event, self._stop)))

    def wake_scheduler(self, at: datetime) -> None:
        """Wake the scheduler earlier if work became due while it slept."""
        if self._clock is not None and self._clock.at == ASLEEP:
            self._clock.wakes_at = min(self._clock.wakes_at, max(at, self._stop.until))

    def free_thread(self) -> Fiber | None:
        """A thread of the worker that has nothing to do."""
        if self.running is None:
            return None
        recovering = any(fiber.at == "recovering" for fiber in self._threads)
        return None if recovering else next((fiber for fiber in self._threads if not fiber.is_busy), None)

    def deliver(self, letter: QueuedMessage, fiber: Fiber) -> None:
        """Hand a message to a thread."""
        running = self._now_running()
        running.handled[fiber.name] = letter
        fiber.begin(running.process, f"taking {letter.message.actor_name}", lambda: self._handle(letter, fiber))

    def kill(self) -> None:
        """SIGKILL; what was being handled goes back to its queue."""
        running = self._now_running()
        handled = list(running.handled.values())
        self._around.fibers.kill(running.process)
        self.running = None
        network = self._around.network
        if self._around.faults.profile.embedded:
            # The in-process broker dies with its process. Only messages whose sender awaits a reply are sent again.
            network.letters[:] = [letter for letter in (*network.letters, *handled) if letter.sender_waits]
        else:
            network.letters.extend(handled)

    def _handle(self, letter: QueuedMessage, fiber: Fiber) -> None:
        """Process and acknowledge a message as Dramatiq's worker and consumer do."""
        sent = letter.message
        message = to_dramatiq_message(validate_message(sent.encode(), sent.queue_name), sent.queue_name)
        delivered = DeliveredMessage(message, self, 0, {"x-delivery-count": int(letter.was_delivered)})
        letter.was_delivered = True
        delivered.received_at = self._around.fibers.monotonic()
        try:
            self._broker.emit_before("process_message", delivered)
            self._broker.get_actor(message.actor_name)(**message.kwargs)
            self._broker.emit_after("process_message", delivered)
        except SkipMessage:
            self._broker.emit_after("skip_message", delivered)
        except Exception as raised:  # noqa: BLE001 - as Dramatiq's worker, which hands it to the middleware
            self._broker.emit_after("process_message", delivered, exception=raised)
        self._around.fibers.pause("acknowledging")
        self._now_running().handled.pop(fiber.name, None)
        if delivered.requeue or self._around.network.is_away():
            # A requeued or unacknowledged message is redelivered.
            letter.comes_at = self._around.fibers.now
            self._around.network.letters.append(letter)
