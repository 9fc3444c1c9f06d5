"""The shell logic of the manual's move to Docker Compose. Functions stand in for `docker` and `sudo`."""

import os
import subprocess

import pytest

from tests.support.docs.markdown import examples_with

STAND_INS = """
sudo() { echo "$*" >>calls; }
docker() {
  echo "$*" >>calls
  case "$*" in
    *"$FAILING"*) return 1 ;;
    *--entrypoint=id*) echo 54321 ;;
  esac
}
"""


def run_block(folder, failing="no command"):
    (folder / "parsegate-data").mkdir()
    (folder / "parsegate-data/secret-key").write_text("key")
    [block] = examples_with("bash", "migrate db import")
    done = subprocess.run(
        ["/bin/bash", "-c", STAND_INS + block], cwd=folder, env=os.environ | {"FAILING": failing}, check=False
    )
    return done.returncode, (folder / "calls").read_text().splitlines()


def last_owner(calls):
    owners = [int(call.split()[2]) for call in calls if call.startswith("chown")]
    return owners[-1] if owners else os.getuid()


def test_the_container_does_not_need_to_enter_the_parents_of_the_folder(tmp_path):
    status, calls = run_block(tmp_path)

    assert status == 0
    assert f"compose run --rm --volume {tmp_path}/parsegate-data:/old-data migrate db import /old-data" in calls
    assert "compose up --detach --wait" in calls
    assert last_owner(calls) == os.getuid()


@pytest.mark.parametrize("failing", ["compose build", "--entrypoint=id", "db import"])
def test_after_a_failure_nothing_starts_and_the_folder_is_given_back(tmp_path, failing):
    status, calls = run_block(tmp_path, failing)

    assert status == 1
    assert "compose up --detach --wait" not in calls
    assert last_owner(calls) == os.getuid()
