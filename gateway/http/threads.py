"""Runs blocking database and store calls off the event loop."""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from queue import SimpleQueue
from typing import Any, Final

from domain.errors import StoreUnavailable
from models.db.database import close_connection, database, is_postgres
from models.storage.remote.network_wait import on_network_wait

MAX_WAITING: Final = 512
"""Threads that may wait for an object store. Further requests for it get a 503."""
MAX_RETURN_WAIT_S: Final = 5.0
"""After this, a thread continues without a permit: it may hold a lock that the others are waiting for."""

_Task = tuple[Future[Any], Callable[[], Any]]


async def run_in[**P, T](pool: ThreadPoolExecutor, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Call `function` in one of the pool's threads, with the caller's context variables, and return its result."""
    call = partial(function, *args, **kwargs)
    return await asyncio.get_running_loop().run_in_executor(pool, copy_context().run, call)


class ElasticPool(ThreadPoolExecutor):
    """Runs `size` tasks at a time, not counting those that are waiting for an object store.

    A slow store therefore delays only the requests that need it, whatever their route. Surplus threads end when they
    are idle, and each closes its database connection.
    """

    def __init__(self, size: int) -> None:
        super().__init__(size)
        self._size, self._running, self._waiting, self._is_closed = size, 0, 0, False
        self._lock = threading.Lock()
        self._tasks = deque[_Task]()
        self._returning = deque[threading.Event]()
        self._idle: list[SimpleQueue[_Task | None]] = []
        self._started: set[threading.Thread] = set()

    def submit[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future = Future[T]()
        with self._lock:
            if self._is_closed:
                raise RuntimeError("The pool has been shut down.")
            self._tasks.append((future, partial(function, *args, **kwargs)))
            self._dispatch()
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._lock:
            self._is_closed = True
            for future, _ in self._tasks if cancel_futures else ():
                future.cancel()
            while self._idle:
                self._idle.pop().put(None)
        while wait and (threads := self._started.copy()):
            threads.pop().join()

    def _dispatch(self) -> None:
        """Hand out the free permits. The caller holds the lock."""
        while self._running < self._size and (self._returning or self._tasks):
            if self._returning:
                self._returning.popleft().set()
            else:
                (self._idle.pop() if self._idle else self._start_thread()).put(self._tasks.popleft())
            self._running += 1

    def _start_thread(self) -> SimpleQueue[_Task | None]:
        inbox = SimpleQueue[_Task | None]()
        thread = threading.Thread(target=self._work, args=(inbox,), name="gateway-pool", daemon=True)
        thread.start()
        self._started.add(thread)
        return inbox

    def _work(self, inbox: SimpleQueue[_Task | None]) -> None:
        on_network_wait(self._without_permit)
        while _run(inbox.get()):
            with self._lock:
                self._running -= 1
                self._idle.append(inbox)
                self._dispatch()
                if len(self._idle) > (0 if self._is_closed else self._size):
                    self._idle.pop().put(None)
        try:
            close_connection()
        finally:
            self._started.discard(threading.current_thread())

    @contextmanager
    def _without_permit(self) -> Iterator[None]:
        with self._lock:
            if self._waiting >= MAX_WAITING:
                raise StoreUnavailable("Too many requests are waiting for the file store.")
            self._waiting += 1
            self._running -= 1
            is_surplus = self._waiting > self._size
            self._dispatch()
        try:
            # PostgreSQL allows far fewer connections than there may be waiting threads.
            if is_surplus and is_postgres() and not database.transaction_depth():
                close_connection()
            yield
        finally:
            self._take_permit_back()

    def _take_permit_back(self) -> None:
        granted = threading.Event()
        with self._lock:
            self._returning.append(granted)
            self._dispatch()
        granted.wait(MAX_RETURN_WAIT_S)
        with self._lock:
            self._waiting -= 1
            if not granted.is_set():
                self._returning.remove(granted)
                self._running += 1


def _run(task: _Task | None) -> bool:
    """Run a task. Return False for None, which ends a thread."""
    if task is None:
        return False
    future, function = task
    if future.set_running_or_notify_cancel():
        try:
            future.set_result(function())
        except BaseException as error:  # noqa: BLE001 - raised in the caller's task
            future.set_exception(error)
    return True
