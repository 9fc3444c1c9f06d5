"""Lets a second child help with a long PDF, while a core is free.

The lead child has the task and returns the document. A helper gets the same task, but delivers each of its batches to
the lead, through the parent. `Steps.read` is the children's side of this.
"""

import os
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Any, Final

_POLL_S: Final = 1.0


class Cores:
    """Counts the children of a pool that are parsing. Only helpers are ever turned away."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._used = 0
        self._lock = threading.Lock()

    @property
    def are_overbooked(self) -> bool:
        return self._used > self._count

    def take(self) -> None:
        with self._lock:
            self._used += 1

    def take_if_free(self) -> bool:
        with self._lock:
            if self._used >= self._count:
                return False
            self._used += 1
            return True

    def release(self) -> None:
        with self._lock:
            self._used -= 1


class Abandoned(Exception):
    """The other child has failed or was stopped, so this one's work is of no use."""


class SharedDocument:
    """Hands out the batches of one document in order, and passes findings and results between its children.

    Args:
        descriptor: the document's file. It must stay open while the lead works.
        run_helper: gives the task to another child, and returns when that child has finished. It runs in a thread.

    Attributes:
        helper_error: what ended a helper in the middle of a batch.
    """

    def __init__(self, cores: Cores, descriptor: int, run_helper: Callable[[SharedDocument, int], None]) -> None:
        self.helper_error: Exception | None = None
        self._cores = cores
        self._descriptor = descriptor
        self._run_helper = run_helper
        self._changed = threading.Condition()
        self._next_batch = 0
        self._findings: dict[int, str] = {}
        self._results: dict[int, Any] = {}
        self._may_start_helper = True
        self._helper_has_batch = False
        self._is_closed = False

    def answer_lead(self, question: list[Any], on_wait: Callable[[], None]) -> Any:
        """Answer the lead child. While the answer depends on the helper, call `on_wait` about every second.

        Raises:
            Abandoned: see `helper_error`.
        """
        if self.helper_error is not None:
            raise Abandoned
        match question:
            case ["claim", count]:
                index = self._claim(count)
                if self._next_batch < count:
                    self._start_helper()
                return index
            case ["exchange", index, findings, learned]:
                return self._exchange(index, findings, learned, on_wait)
            case _:
                self._wait_for(lambda: not self._helper_has_batch, on_wait)
                return self._results.popitem() if self._results else None

    def answer_helper(self, question: list[Any]) -> Any:
        """Answer the helper. It gets no further batch once another document needs its core.

        Raises:
            Abandoned: the lead has ended.
        """
        match question:
            case ["claim", count]:
                with self._changed:
                    index = None if self._is_closed or self._cores.are_overbooked else self._claim(count)
                    self._helper_has_batch = index is not None
                return index
            case ["exchange", index, findings, learned]:
                return self._exchange(index, findings, learned, self.check_helper_is_needed)
            case _:
                _, index, result = question
                with self._changed:
                    self._results[index] = result
                    self._helper_has_batch = False
                    self._changed.notify_all()
                return None

    def check_helper_is_needed(self) -> None:
        """Raise `Abandoned` if the helper works on a batch that no lead will collect."""
        if self._is_closed and self._helper_has_batch:
            raise Abandoned

    def close(self) -> None:
        """End the sharing. A helper stops within a second."""
        self._is_closed = True

    def _claim(self, count: int) -> int | None:
        with self._changed:
            if self._next_batch >= count:
                return None
            self._next_batch += 1
            return self._next_batch - 1

    def _exchange(self, index: int, findings: str, learned: int, on_wait: Callable[[], None]) -> list[str]:
        """Keep a batch's findings, and return those of the earlier batches from `learned` on."""
        with self._changed:
            self._findings[index] = findings
            self._changed.notify_all()
        missing = range(learned, index)
        self._wait_for(lambda: all(earlier in self._findings for earlier in missing), on_wait)
        return [self._findings[earlier] for earlier in missing]

    def _wait_for(self, is_ready: Callable[[], bool], on_wait: Callable[[], None]) -> None:
        while True:
            with self._changed:
                has_changed = self._changed.wait_for(lambda: self.helper_error is not None or is_ready(), _POLL_S)
            if self.helper_error is not None:
                raise Abandoned
            if has_changed:
                return
            on_wait()

    def _start_helper(self) -> None:
        if not self._may_start_helper or not self._cores.take_if_free():
            return
        self._may_start_helper = False
        with suppress(OSError, RuntimeError), ExitStack() as held:  # without a descriptor or thread, the lead reads all
            held.callback(self._cores.release)
            # A helper that starts late outlives the lead's descriptor, whose number another file may have by then.
            descriptor = os.dup(self._descriptor)
            held.callback(os.close, descriptor)
            threading.Thread(target=self._help, args=(descriptor,), name="local parser's helper", daemon=True).start()
            held.pop_all()

    def _help(self, descriptor: int) -> None:
        try:
            self._run_helper(self, descriptor)
            self._may_start_helper = True
        except Exception as error:  # noqa: BLE001 - the lead's thread raises it, unless no batch was lost
            with self._changed:
                if self._helper_has_batch:
                    self.helper_error = error
                self._changed.notify_all()
        finally:
            os.close(descriptor)
            self._cores.release()
