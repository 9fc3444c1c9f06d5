"""Runs `parsegate parse` as a process, on files in the current folder."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

import httpx

from tests.support.provider.simulator_control import API_KEY, make_pdf
from tests.support.system.processes import environment_without_settings

PARSEGATE = str(Path(sys.executable).with_name("parsegate"))


def pdf(name, pages=1):
    """Write a PDF that no other test has, and return a word in it."""
    word, path = uuid4().hex, Path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    make_pdf(path, [f"{word} on page {number}" for number in range(pages)])
    return word


def parse(*arguments, environment=None, status=0, stdin=b""):
    done = subprocess.run(
        [PARSEGATE, "parse", *arguments],
        env=environment_without_settings() | (environment or {}),
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=120,
        check=False,
    )
    assert done.returncode == status, done.stdout.decode()
    return done.stdout.decode()


def run(settings, *arguments):
    """Run any command, whatever its status, and keep its two streams apart."""
    environment = environment_without_settings() | settings
    return subprocess.run(
        [PARSEGATE, *arguments], env=environment, capture_output=True, text=True, timeout=120, check=False
    )


def jobs_created(simulator):
    return httpx.get(f"{simulator.base_url}/_sim/stats").json()["jobs_created"]


def job_states(data_dir="parsegate-data"):
    with closing(sqlite3.connect(Path(data_dir) / "parsegate.db")) as database:
        return sorted(state for (state,) in database.execute("SELECT state FROM job"))


def real(simulator, budget="10"):
    """Settings for live work with this provider. Neither cache can hide a duplicate job."""
    return {
        "LLAMA_CLOUD_BASE_URL": simulator.base_url,
        "LLAMA_CLOUD_API_KEY": API_KEY,
        "PARSEGATE_DAILY_BUDGET_USD": budget,
        "PARSEGATE_REUSE_SECONDS": "0",
        "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
    }


def at_noon():
    """Settings with which the budget's day ends in about twelve hours."""
    return {"PARSEGATE_BUDGET_TIMEZONE": f"Etc/GMT{datetime.now(UTC).hour - 12:+}"}
