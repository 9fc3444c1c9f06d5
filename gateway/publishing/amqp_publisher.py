"""Publishes to RabbitMQ, with confirms."""

import asyncio
import threading
from random import Random
from typing import Any, Final

import structlog

from domain.backoff import backoff_s
from domain.errors import StoreUnavailable
from domain.wire.messages import Message
from gateway.publishing.amqp_session import AmqpSession, PublishResult, amqp_parameters, resolve
from gateway.publishing.deadlines import Deadlines
from gateway.publishing.publisher import SEND_TIMEOUT_S

BEST_EFFORT_TIMEOUT_S: Final = 2.0
FIRST_WAIT_S: Final = 0.5
MAX_WAIT_S: Final = 5.0
MAX_OUTSTANDING: Final = 1000
"""Unconfirmed messages. Beyond this, senders wait."""
RETRY_DELAYS_S: Final = (0.05, 0.2)
"""A newly declared quorum queue rejects messages until it has a leader, so rejected messages are retried."""
RECONNECT_AFTER_S: Final = 10.0
"""How long a queue must keep rejecting messages before the publisher reconnects.

A channel that first uses a queue while its leader's node is down is rejected until that node returns, even after a new
election (RabbitMQ 3.10, `rabbit_fifo_client:enqueue`). A full queue also rejects messages, hence the delay.
"""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class AmqpPublisher:
    """Publishes to RabbitMQ over one self-healing connection, with pipelined confirms.

    Args:
        url: ``amqp://user:password@host:port/vhost``, or ``amqps``.
        random: the source of reconnect jitter.

    Raises:
        BadSetting: the URL is malformed.
    """

    def __init__(
        self,
        url: str,
        *,
        random: Random | None = None,
        confirm_timeout_s: float = SEND_TIMEOUT_S,
        max_outstanding: int = MAX_OUTSTANDING,
    ) -> None:
        self._parameters = amqp_parameters(url)
        self._random = random or Random()  # noqa: S311 (jitter only)
        self._confirm_timeout_s = confirm_timeout_s
        self._capacity = asyncio.Semaphore(max_outstanding)
        self._deadlines = Deadlines(PublishResult.TIMED_OUT)
        self._session: AmqpSession | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._connector: asyncio.Task[None] | None = None
        self._tried = threading.Event()
        self._error: StoreUnavailable | None = None
        self._is_stale = asyncio.Event()
        self._rejections: dict[str, tuple[float, float]] = {}
        """Per queue, the loop times of the first and last rejection in the current run."""

    def __repr__(self) -> str:
        return f"AmqpPublisher({self._address})"

    @property
    def ready(self) -> bool:
        """Whether the publisher is connected and not blocked by a broker alarm."""
        return self._session is not None and not self._session.closed.done() and not self._session.blocked

    @property
    def is_running(self) -> bool:
        """Whether the reconnect task is alive."""
        return self._connector is not None and not self._connector.done()

    def check(self) -> None:
        """Block another thread until the first connection attempt ends. Raise `StoreUnavailable` unless `ready`."""
        self._tried.wait()
        if not self.ready:
            raise self._error or StoreUnavailable("RabbitMQ is blocking publishers because of a memory or disk alarm")

    async def start(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._connector = asyncio.create_task(self._keep_connected())
        self._connector.add_done_callback(self._on_connector_done)

    async def stop(self) -> None:
        """Disconnect. Unconfirmed messages raise in their `send`."""
        if self._connector is not None:
            self._connector.cancel()
            await asyncio.wait({self._connector})
        session, self._session = self._session, None
        if session is not None:
            await session.close()

    async def try_publish(self, message: Message) -> bool:
        try:
            await self.send(message, min(BEST_EFFORT_TIMEOUT_S, self._confirm_timeout_s))
        except StoreUnavailable as error:
            job_id = message.kwargs.get("job_id")
            log.warning(
                "could not enqueue message, the scheduler will retry",
                actor=message.actor_name,
                job_id=job_id,
                error=str(error),
            )
            return False
        return True

    async def send(self, message: Message, timeout_s: float | None = None) -> None:
        timeout_s = timeout_s or self._confirm_timeout_s
        # Asking for the running loop takes a system call.
        loop = self._loop or asyncio.get_running_loop()
        ends_at = loop.time() + timeout_s
        outcome = PublishResult.LOST
        for pause_s in (*RETRY_DELAYS_S, None):
            outcome = await self._publish_once(loop, message, ends_at)
            if outcome is PublishResult.CONFIRMED:
                self._rejections.pop(message.queue_name, None)
                return
            if outcome in {PublishResult.LOST, PublishResult.TIMED_OUT} or pause_s is None:
                break
            await asyncio.sleep(pause_s)
        if outcome is PublishResult.REJECTED:
            self._record_rejection(message.queue_name)
        if outcome is PublishResult.TIMED_OUT:
            raise StoreUnavailable(f"RabbitMQ did not confirm a message within {timeout_s:g} s")
        raise StoreUnavailable(f"cannot publish to {message.queue_name}: {outcome.value}")

    def _record_rejection(self, queue: str) -> None:
        """Reconnect if the queue keeps rejecting messages. The current connection is used until then."""
        now = asyncio.get_running_loop().time()
        first, last = self._rejections.get(queue, (now, now))
        self._rejections[queue] = (first if now - last < RECONNECT_AFTER_S else now), now
        if now - self._rejections[queue][0] > RECONNECT_AFTER_S:
            log.warning("broker keeps rejecting messages, reconnecting", queue=queue)
            self._rejections.clear()
            self._is_stale.set()

    async def _publish_once(self, loop: asyncio.AbstractEventLoop, message: Message, ends_at: float) -> PublishResult:
        """Publish, and wait for the outcome until the loop time `ends_at`."""
        if not self._capacity.locked():
            await self._capacity.acquire()
        elif not await self._wait_for_capacity(ends_at):
            return PublishResult.TIMED_OUT
        future: asyncio.Future[PublishResult] = loop.create_future()

        def settle(outcome: PublishResult) -> None:
            # Only the broker's reply frees capacity: an unconfirmed message uses memory even after a timeout.
            self._capacity.release()
            resolve(future, outcome)

        try:
            session = self._usable_session()
            session.publish(message, settle)
        except Exception:
            self._capacity.release()
            raise
        seen = session.declared
        self._deadlines.add(future, ends_at)
        try:
            outcome = await future
        finally:
            self._deadlines.remove(future)
        if outcome is PublishResult.RETURNED:
            log.warning("queue missing, redeclaring the topology", queue=message.queue_name)
            try:
                async with asyncio.timeout_at(ends_at):
                    await session.declare(seen)
            except TimeoutError:
                return PublishResult.TIMED_OUT
        return outcome

    async def _wait_for_capacity(self, ends_at: float) -> bool:
        """Acquire capacity for one unconfirmed message. Return False on timeout."""
        self._usable_session()  # fail at once, rather than wait behind a blocked broker
        try:
            async with asyncio.timeout_at(ends_at):
                return await self._capacity.acquire()
        except TimeoutError:
            return False

    def _usable_session(self) -> AmqpSession:
        if self._session is None or self._session.closed.done():
            raise StoreUnavailable("RabbitMQ is not connected")
        if self._session.blocked:
            raise StoreUnavailable("RabbitMQ is blocking publishers because of a memory or disk alarm")
        return self._session

    async def _keep_connected(self) -> None:
        tries = 0
        while True:
            try:
                session = await AmqpSession.open(self._parameters)
            except StoreUnavailable as error:
                self._error = error
            else:
                tries, self._error = 0, None
                log.info("connected to RabbitMQ", where=self._address)
                await self._use(session)
                if not session.closed.done():
                    continue
                self._error = session.closed.result()
            if self._session is not None and self._session.closed.done():
                self._session = None
            self._tried.set()
            wait_s = backoff_s(tries, first_s=FIRST_WAIT_S, max_s=MAX_WAIT_S, random=self._random)
            reason = str(self._error)
            event = (
                "cannot connect to RabbitMQ, retrying"
                if self._session is None
                else "reconnect failed, keeping the old connection"
            )
            log.warning(event, where=self._address, reason=reason, wait_s=round(wait_s, 1))
            tries += 1
            await asyncio.sleep(wait_s)

    async def _use(self, session: AmqpSession) -> None:
        """Publish over this session until it closes or goes stale."""
        previous, self._session = self._session, session
        self._is_stale.clear()
        self._tried.set()
        if previous is not None:
            await self._drain(previous, session)
        stale = asyncio.create_task(self._is_stale.wait())
        ends: set[asyncio.Future[Any]] = {session.closed, stale}
        try:
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        finally:
            stale.cancel()

    async def _drain(self, previous: AmqpSession, session: AmqpSession) -> None:
        """Let the previous session's messages finish. Switch back to it if the new session closes meanwhile."""
        try:
            await asyncio.wait({session.closed}, timeout=SEND_TIMEOUT_S)
        finally:
            if session.closed.done() and not previous.closed.done():
                self._session = previous
            else:
                await previous.close()

    def _on_connector_done(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._error = StoreUnavailable(f"the RabbitMQ reconnect task stopped: {error!r}")
            log.error(str(self._error), exc_info=error)
        self._tried.set()

    @property
    def _address(self) -> str:
        return f"{self._parameters.host}:{self._parameters.port}/{self._parameters.virtual_host}"
