"""The nightly recipes of docs/guides/index-a-folder.md, run as they are written."""

import json
import re
import shutil
import sqlite3
import subprocess
import sysconfig
from contextlib import closing
from pathlib import Path

import httpx
import pytest
import yaml

from tests.support.docs.markdown import examples_with
from tests.support.system.processes import Program
from tests.support.system.servers import ROOT

pytestmark = pytest.mark.slow

GUIDE = (ROOT / "docs/guides/index-a-folder.md").read_text()
API_KEY = "llx-nightly"
USD_FOR_TWO_FILES = "0.0135"
"""9 credits. A short text reserves two pages of 3 credits, and is billed for one."""


@pytest.fixture
def simulator(tmp_path):
    with Program("simulator", "--port", "0", folder=tmp_path) as program:
        yield program.ready_url()


def bought_jobs(simulator):
    return httpx.get(f"{simulator}/_sim/stats").json()["jobs_created"]


def make_home(home):
    """A home directory in which pipx has installed the command."""
    (home / ".local/bin").mkdir(parents=True)
    (home / ".local/bin/parsegate").symlink_to(Path(sysconfig.get_path("scripts")) / "parsegate")
    return home


def make_folder(folder, names):
    (folder / "drive").mkdir(parents=True)
    for name in names:
        (folder / "drive" / f"{name}.txt").write_text(f"About {name}.")
    [program] = examples_with("python", "changes.jsonl")
    [script] = examples_with("bash", "exit $status")
    (folder / "apply.py").write_text(program)
    (folder / "nightly.sh").write_text(script)
    return folder


def run_bare(command, folder, home, settings):
    """Run a command with no more of an environment than cron gives it."""
    environment = {"HOME": str(home), "PATH": "/usr/bin:/bin", **settings}
    return subprocess.run(
        ["/bin/sh", "-c", command], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )


def indexed(folder):
    """The text of the index's pages."""
    with closing(sqlite3.connect(folder / "index.db")) as index:
        return sorted(markdown for (markdown,) in index.execute("SELECT markdown FROM pages"))


def test_cron_reports_only_failures_and_loses_no_change(tmp_path, simulator):
    home = make_home(tmp_path / "home")
    folder = make_folder(tmp_path / "index", ["leave", "travel"])
    [settings] = re.findall(r"^```text\n(LLAMA_CLOUD_API_KEY=[^`]+)", GUIDE, re.MULTILINE)
    [command] = re.findall(r"^0 2 \* \* \* (.*)", GUIDE, re.MULTILINE)

    def night():
        done = run_bare(command.replace("/srv/index", str(folder)), home, home, {"LLAMA_CLOUD_BASE_URL": simulator})
        return done.stdout + done.stderr

    assert "LLAMA_CLOUD_API_KEY" in night()
    (folder / ".env").write_text(settings.replace("/srv/index", str(folder)).replace("llx-...", API_KEY))
    assert night() == ""
    assert indexed(folder) == ["About leave.", "About travel."]

    program = (folder / "apply.py").read_text()
    (folder / "apply.py").write_text("raise SystemExit('The index is down.')")
    (folder / "drive/leave.txt").write_text("More about leave.")
    (folder / "drive/travel.txt").unlink()
    assert "The index is down." in night()
    (folder / "apply.py").write_text(program)
    assert night() == ""
    assert indexed(folder) == ["More about leave."]
    assert bought_jobs(simulator) == 3


def test_the_scripts_mode_does_not_upload_a_file_that_was_kept_local(tmp_path, simulator):
    home = make_home(tmp_path / "home")
    folder = make_folder(tmp_path / "index", ["leave", "wages"])
    settings = {"LLAMA_CLOUD_BASE_URL": simulator, "LLAMA_CLOUD_API_KEY": API_KEY, "PARSEGATE_DAILY_BUDGET_USD": "5"}
    keep_local = "~/.local/bin/parsegate parse drive/wages.txt --mode local"

    assert run_bare(f"{keep_local} && sh nightly.sh", folder, home, settings).returncode == 0
    assert (folder / "parsed/wages.md").exists()
    assert bought_jobs(simulator) == 1


def test_the_guides_steps_buy_a_trials_files_once_and_no_other_local_file(tmp_path, simulator):
    home = make_home(tmp_path / "home")
    folder = make_folder(tmp_path / "index", ["wages"])
    (folder / "drive/manuals").mkdir()
    (folder / "drive/manuals/pump.txt").write_text("About pumps.")
    (folder / "drive/manuals/notes.txt").touch()
    settings = {"LLAMA_CLOUD_BASE_URL": simulator, "LLAMA_CLOUD_API_KEY": API_KEY, "PARSEGATE_DAILY_BUDGET_USD": "5"}
    [steps] = examples_with("bash", "-o trial --upload-local")
    dry_run, purchase = steps.splitlines()

    def bought_after(command):
        done = run_bare(f"PATH=~/.local/bin:$PATH; {command}", folder, home, settings)
        assert done.returncode == 0, done.stderr
        return bought_jobs(simulator)

    bought_after("parsegate parse drive/manuals -o trial --mode local && parsegate parse drive/wages.txt --mode local")
    assert [bought_after(step) for step in ("sh nightly.sh", dry_run, purchase, "sh nightly.sh")] == [0, 0, 1, 1]
    assert indexed(folder) == ["About pumps.", "About wages."]
    assert json.loads((folder / "parsed/manuals/pump.json").read_text())["pages"][0]["provenance"] != "mock"


def test_what_ci_keeps_makes_the_budget_and_the_paid_pages_last(tmp_path, simulator):
    [workflow] = map(yaml.safe_load, examples_with("yaml", "nightly.sh"))
    [step] = [step for step in workflow["jobs"]["index"]["steps"] if "env" in step]
    cache = tmp_path / "cache.tar"

    def job(name, budget):
        checkout = make_folder(tmp_path / name / "checkout", ["leave", "pay", "travel"])
        if cache.exists():
            subprocess.run(["tar", "-xf", cache], cwd=checkout, check=True)
        settings = dict(zip(step["env"], [API_KEY, budget], strict=True), LLAMA_CLOUD_BASE_URL=simulator)
        done = run_bare(step["run"], checkout, make_home(tmp_path / name / "home"), settings)
        kept = [path for path in workflow["env"]["KEPT"].split() if (checkout / path).exists()]
        subprocess.run(["tar", "-cf", cache, *kept], cwd=checkout, check=True)
        outcome = done.returncode, len(indexed(checkout)), bought_jobs(simulator)
        shutil.rmtree(tmp_path / name)
        return outcome

    assert job("first", USD_FOR_TWO_FILES) == (1, 2, 2)
    assert job("same-day", USD_FOR_TWO_FILES) == (1, 2, 2)
    assert job("more-budget", "5") == (0, 3, 3)
    assert job("unchanged", "5") == (0, 3, 3)
