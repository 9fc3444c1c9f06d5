"""Runs scripts on the source of a released commit, to get data exactly as that release writes it."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.system.servers import ROOT

WITH_PARSE = (
    *("f4f12f4", "2750e616", "ec9e14f4", "c9a124ad", "a8322859"),
    *("b8467679", "b08768e8", "3524443d", "9d974927", "86abaa42", "47614063", "07973a22"),
)
"""The first release of each format of stored data, and the last release. 0.1.0 had no ``parse``."""


def extract_release(commit, folder):
    """Put a commit's files into `folder`, and return the folder."""
    if not (ROOT / ".git").exists():
        pytest.skip(f"needs commit {commit}, and this copy of the project has no history")
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.fail(f"This test needs commit {commit}. In a shallow clone, run `git fetch --unshallow`.")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    # 0.3.0 imports pi-heif, which is no longer installed. Its successor has the same functions.
    (folder / "pi_heif.py").write_text("from pillow_heif import *\n")
    return folder


def run_on_release(release, script, *arguments):
    """Run a script with the modules in the folder `release`, and return the JSON on its last line of output."""
    environment = os.environ | {"PYTHONPATH": f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"}
    done = subprocess.run([sys.executable, script, *arguments], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout.splitlines()[-1])
