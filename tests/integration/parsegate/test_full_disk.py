"""`parse` ends when the disk of its data folder is full, names it, and resumes once there is room."""

import shutil
import subprocess
from pathlib import Path

import httpx
import pytest

from tests.support.commands.parse import at_noon, parse, real
from tests.support.provider.simulator_control import make_pdf

pytestmark = [pytest.mark.slow, pytest.mark.tier("full")]

FILE_BYTES = 700_000


@pytest.fixture
def disk(tmp_path, monkeypatch):
    """A small file system of its own."""
    monkeypatch.chdir(tmp_path)
    folder = tmp_path / "disk"
    folder.mkdir()
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", folder], capture_output=True, check=False
    )
    if mounted.returncode:
        pytest.skip("mounting a file system needs root on Linux")
    yield folder
    subprocess.run(["umount", folder], check=True)


def write_documents(count):
    Path("in").mkdir()
    for number in range(count):
        with make_pdf(Path(f"in/{number}.pdf"), [f"Letter {number}"]).open("ab") as file:
            file.write(b"%" + b"x" * FILE_BYTES)


def leave_free(disk, free_bytes):
    filler = disk / "filler"
    filler.write_bytes(bytes(shutil.disk_usage(disk).free - free_bytes))
    return filler


@pytest.mark.parametrize("free_bytes", [0, 3 * FILE_BYTES])
def test_a_full_disk_ends_the_run_and_is_named(simulator, disk, free_bytes):
    settings = real(simulator) | at_noon() | {"PARSEGATE_DATA_DIR": str(disk / "data")}
    write_documents(6)
    parse("in/0.pdf", "-o", "out", environment=settings)
    filler = leave_free(disk, free_bytes)

    output = parse("in", "-o", "out", environment=settings, status=1)

    assert (str(disk / "data") in output, "failed" in output) == (True, False)
    filler.unlink()
    parse("in", "-o", "out", environment=settings)
    assert len(list(Path("out").glob("*.md"))) == 6
    assert httpx.get(f"{simulator.base_url}/_sim/stats").json()["jobs_created"] == 6


def test_a_disk_with_little_room_is_enough(simulator, disk):
    settings = real(simulator) | at_noon() | {"PARSEGATE_DATA_DIR": str(disk / "data")}
    write_documents(2)
    parse("in/0.pdf", "-o", "out", environment=settings)
    leave_free(disk, 8_000_000)

    parse("in", "-o", "out", environment=settings)
