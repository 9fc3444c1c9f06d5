"""Threads that the tenants of a process share for work that mostly waits, such as downloads."""

import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any, Final

MAX_THREADS: Final = 32
THREAD_NAME: Final = "download"

_Task = tuple[str, Callable[[], Any], Future[Any]]


class SharedThreads:
    """A thread pool without a queue: a caller that gets no thread does the work itself, so no tenant waits for another.

    Threads start on demand. Unlike those of a `ThreadPoolExecutor` they are daemons, so that a stalled download cannot
    delay the exit of the process.
    """

    def __init__(self, limit: int = MAX_THREADS) -> None:
        self._limit = limit
        self._lock = threading.Lock()
        self._active = Counter[str]()
        self._thread_count = 0
        self._tasks = SimpleQueue[_Task | None]()

    def try_submit[T](self, tenant: str, work: Callable[[], T]) -> Future[T] | None:
        """Start `work` in a thread now. Return None if the process or the tenant has no thread to spare."""
        with self._lock:
            if not self._has_room(tenant):
                return None
            if self._active.total() == self._thread_count:
                try:
                    threading.Thread(target=self._run_tasks, name=THREAD_NAME, daemon=True).start()
                except RuntimeError:  # The operating system allows no more threads.
                    return None
                self._thread_count += 1
            self._active[tenant] += 1
            future = Future[T]()
            self._tasks.put((tenant, work, future))
        return future

    def close(self) -> None:
        """End each thread once its work is done. Later work is refused."""
        with self._lock:
            self._limit = 0
            for _ in range(self._thread_count):
                self._tasks.put(None)
            self._thread_count = 0

    def _has_room(self, tenant: str) -> bool:
        # The threads are divided among the busy tenants and one more, which may start at any moment.
        tenant_count = len(self._active.keys() | {tenant})
        share = max(1, self._limit // (tenant_count + 1))
        return self._active.total() < self._limit and self._active[tenant] < share

    def _run_tasks(self) -> None:
        while (task := self._tasks.get()) is not None:
            self._run(*task)
            del task  # An idle thread must not keep a result in memory.

    def _run(self, tenant: str, work: Callable[[], Any], future: Future[Any]) -> None:
        # The thread is released first, so that the caller can use it again as soon as it has the outcome.
        try:
            result = work()
        except BaseException as error:  # noqa: BLE001 - the future raises it in the caller's thread
            self._release(tenant)
            future.set_exception(error)
        else:
            self._release(tenant)
            future.set_result(result)

    def _release(self, tenant: str) -> None:
        with self._lock:
            self._active -= Counter([tenant])
