"""Programs that are started again when they end, as a service manager would."""

import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

from tests.support.system.processes import Program

KEPT: Final = frozenset({"gateway", "worker", "clock", "up"})
"""The commands that run until they are told to end."""
POLL_S: Final = 0.05


@dataclass
class _Kept:
    arguments: tuple[str, ...]
    environment: dict[str, str]
    program: Program


class Supervisor:
    """Starts ``parsegate ARGUMENTS``, and starts what should run for ever again when it has ended.

    `crashes` has the last words of each that ended by itself: to start it again would hide that.

    Args:
        folder: where the programs run, and their output goes.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.crashes: list[str] = []
        self._kept: list[_Kept] = []
        self._others: list[Program] = []
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="supervisor")

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._over.set()
        self._thread.join()
        for program in [*(kept.program for kept in self._kept), *self._others]:
            program.kill()

    def start(self, *arguments: str, environment: dict[str, str] | None = None) -> Program:
        """Start a program."""
        program = Program(*arguments, folder=self._folder, environment=environment)
        with self._lock:
            if arguments[0] in KEPT:
                self._kept.append(_Kept(arguments, environment or {}, program))
            else:
                self._others.append(program)
        return program

    def running(self, command: str) -> list[Program]:
        """The current processes of this command. A killed one is soon replaced."""
        with self._lock:
            return [kept.program for kept in self._kept if kept.arguments[0] == command]

    def release(self, program: Program) -> None:
        """Do not start this program again when it ends."""
        with self._lock:
            self._kept = [kept for kept in self._kept if kept.program is not program]
            self._others.append(program)

    def _watch(self) -> None:
        while not self._over.wait(POLL_S):
            with self._lock:
                for kept in self._kept:
                    if kept.program.process.poll() is not None:
                        if kept.program.has_crashed:
                            self.crashes.append(f"{kept.program.name}: {kept.program.output[-2000:]}")
                        kept.program.kill()  # what it has left behind
                        kept.program = Program(*kept.arguments, folder=self._folder, environment=kept.environment)
