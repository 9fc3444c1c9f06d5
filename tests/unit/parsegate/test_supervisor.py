"""A process exits when one of its components stops, and a failed startup prints a one-line error."""

import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from domain.errors import Misconfigured, ParsegateError, StoreRefused, StoreUnavailable
from models.db.database import open_database
from models.db.startup import wait_for
from parsegate.runtime.supervisor import Component, running_thread, wait_for_signal

ROOT = Path(__file__).parents[3]


@pytest.fixture
def own_signals() -> Iterator[None]:
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.mark.usefixtures("own_signals")
def test_a_part_that_has_ended_ends_the_wait() -> None:
    with pytest.raises(ParsegateError, match="gateway"):
        wait_for_signal([Component("the clock", lambda: True), Component("the gateway", lambda: False)])


@pytest.mark.usefixtures("own_signals")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_wait_while_all_goes_on(number: signal.Signals) -> None:
    def asked() -> bool:
        signal.raise_signal(number)
        return True

    wait_for_signal([Component("the clock", asked)])


THREE_SIGNALS = """
import signal
from parsegate.runtime.supervisor import Component, wait_for_signal

seconds = iter((5, 5.9, 6.1))
wait_for_signal([Component("the clock", lambda: signal.raise_signal(NUMBER) or True)], lambda: next(seconds))
signal.raise_signal(NUMBER)
print("is one wish", flush=True)
signal.raise_signal(NUMBER)
print("goes on")
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_two_quick_signals_count_as_one_and_a_later_one_kills_the_process(number: signal.Signals) -> None:
    command = [sys.executable, "-c", THREE_SIGNALS.replace("NUMBER", str(int(number)))]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (-number, "is one wish\n", "")


@pytest.fixture
def state(tmp_path: Path) -> None:
    open_database(f"sqlite:///{tmp_path / 'state.db'}")


@pytest.mark.usefixtures("state")
def test_a_thread_is_running_until_it_ends_and_is_stopped_in_the_end() -> None:
    go, ended = threading.Event(), threading.Event()

    def run(stop: threading.Event) -> None:
        go.wait()
        ended.set()
        stop.wait()

    with running_thread("the clock", run) as part:
        assert part.is_running()
        go.set()
        assert ended.wait(10)
    assert not part.is_running()


@pytest.mark.usefixtures("state")
def test_a_thread_that_ended_early_is_not_running() -> None:
    itself: list[threading.Thread] = []
    began = threading.Event()

    def run(stop: threading.Event) -> None:
        itself.append(threading.current_thread())
        began.set()

    with running_thread("the clock", run) as part:
        assert began.wait(10)
        itself[0].join()
        assert not part.is_running()


def test_refused_connection_is_not_retried(capsys: pytest.CaptureFixture[str]) -> None:
    def attempt() -> None:
        raise StoreRefused("wrong password")

    with pytest.raises(Misconfigured, match=r"database at host.*wrong password"):
        wait_for("the database at host", attempt, 600)
    assert capsys.readouterr().err == ""


def test_unavailable_server_is_retried_and_its_address_printed(capsys: pytest.CaptureFixture[str]) -> None:
    answers = [StoreUnavailable("refused"), None]

    def attempt() -> str:
        error = answers.pop(0)
        if error is not None:
            raise error
        return "up"

    assert wait_for("RabbitMQ at host:1/v", attempt, 600) == "up"
    [line] = capsys.readouterr().err.splitlines()
    assert all(part in line for part in ("RabbitMQ at host:1/v", "refused"))


BROKEN = """
from actors import startup
from actors.broker import RabbitBroker

def broken():
    raise LookupError("nobody thought of this")

startup.read_settings = broken
broker = RabbitBroker(middleware=[startup.Startup()])
broker.emit_after("process_boot")
print("went on")
"""


def test_a_worker_whose_start_fails_in_any_way_ends_with_one_line(tmp_path: Path) -> None:
    """By default Dramatiq logs the error and continues without a worker context."""
    command = [sys.executable, "-c", f"import sys; sys.path.insert(0, {str(ROOT)!r}){BROKEN}"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout) == (1, "")
    [line] = done.stderr.splitlines()
    assert all(part in line for part in ("parsegate worker:", "LookupError: nobody thought of this", "PARSEGATE_DEBUG"))
