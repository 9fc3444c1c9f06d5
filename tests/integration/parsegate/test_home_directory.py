"""The commands with ``~`` in `PARSEGATE_DATA_DIR`."""

import json
from pathlib import Path

import pytest

from tests.support.commands.parse import at_noon, job_states, jobs_created, parse, pdf, real, run
from tests.support.system.processes import Program

pytestmark = pytest.mark.slow


@pytest.fixture
def settings(simulator, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return real(simulator) | at_noon() | {"HOME": str(tmp_path / "home"), "PARSEGATE_REUSE_SECONDS": ""}


def test_two_working_directories_share_one_ledger(simulator, settings, tmp_path, monkeypatch):
    pdf("letter.pdf")
    for folder in (tmp_path / "a", tmp_path / "b"):
        folder.mkdir()
        monkeypatch.chdir(folder)
        Path(".env").write_text("PARSEGATE_DATA_DIR=~/data")
        parse("../letter.pdf", "-o", "out", "--routing", "provider", environment=settings)

    assert jobs_created(simulator) == 1
    assert set(job_states(tmp_path / "home/data")) == {"completed"}


def test_data_under_the_literal_name_stays_in_use_with_a_warning(simulator, settings, tmp_path):
    pdf("letter.pdf")
    arguments = ["letter.pdf", "--routing", "provider"]
    parse(*arguments, environment=settings | {"PARSEGATE_DATA_DIR": "./~/data"})
    Path(".env").write_text("PARSEGATE_DATA_DIR=~/data")
    advice = f"PARSEGATE_DATA_DIR='{tmp_path}/~/data'"

    parsed = run(settings, "parse", *arguments)
    doctor = run(settings, "doctor", "--json")
    with Program("up", "--port", "0", folder=tmp_path, environment=settings) as up:
        up.wait_for("an earlier version stored")

    assert (parsed.returncode, jobs_created(simulator)) == (0, 1)
    assert advice in parsed.stderr
    assert advice not in parsed.stdout
    assert advice in doctor.stderr
    assert json.loads(doctor.stdout)["settings"]["PARSEGATE_DATA_DIR"] == f"{tmp_path}/~/data"
    assert not (tmp_path / "home/data").exists()
