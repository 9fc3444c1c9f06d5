"""Runs a `db import` that is refused or killed."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from domain.errors import ParsegateError
from tests.support.system.processes import environment_without_settings


def assert_refused(move, reason, **environment):
    before = move.state()
    with pytest.raises(ParsegateError, match=reason):
        move.run(**environment)
    assert move.state() == before


SCRIPT = Path(__file__).parents[1] / "integration" / "importing" / "killed_import.py"
MOVE = "parsegate.runtime.db_import.move"
MARKED = f"{MOVE}:_mark_source"


def kill_after(step, move):
    environment = environment_without_settings() | move.environment
    done = subprocess.run([sys.executable, SCRIPT, step, move.old], env=environment, capture_output=True, check=False)
    assert done.returncode == -signal.SIGKILL, done.stderr
