"""The processes of `parsegate worker`: how many there are, and what signals to the first one do."""

import signal
import sys
from pathlib import Path

import pytest

from tests.support.database import state_of
from tests.support.waiting import until

pytestmark = [pytest.mark.tier("full"), pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks")]


def children_of(pid):
    return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()


def has_ended(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except FileNotFoundError:
        return True


def test_a_worker_has_no_helper_processes_also_after_a_reload_and_ends_with_its_supervisor(
    start_program, fresh_amqp_url, tmp_path
):
    with state_of("postgresql", tmp_path) as database_url:
        settings = {
            "PARSEGATE_AMQP_URL": fresh_amqp_url,
            "PARSEGATE_DATABASE_URL": database_url,
            "PARSEGATE_SECRET_KEY": "0f" * 32,
            "PARSEGATE_MODE": "mock",
        }
        worker = start_program("worker", environment=settings)
        worker.wait_for("worker ready")
        [first] = children_of(worker.process.pid)

        worker.wait_for("is booting up")  # From here on, the supervisor handles signals.
        worker.process.send_signal(signal.SIGHUP)
        worker.wait_for(r"(?s)worker ready.*worker ready")
        [second] = children_of(worker.process.pid)
        assert second != first

        worker.process.kill()
        until(lambda: has_ended(second), 60)
