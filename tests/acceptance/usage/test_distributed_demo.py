"""`scripts/demo --distributed`, and the commands of the README and of the guide that build on it."""

import json
import os
import re
import shlex
import signal
import sys
from importlib.metadata import packages_distributions
from pathlib import Path

import httpx
import pytest
from packaging.utils import canonicalize_name

from parsegate.demo.documents import SAMPLES
from tests.support.docs.markdown import blocks_of
from tests.support.system.distributed_demo import (
    TIMEOUT_S,
    folder_of,
    listening_addresses,
    processes_in,
    start_demo,
)
from tests.support.system.processes import Program, run_in
from tests.support.system.servers import ROOT
from tests.support.waiting import until

pytestmark = pytest.mark.slow

LOOPBACK = {"0100007F", "00000000000000000000000001000000"}
"""127.0.0.1 and ::1, as /proc/net/tcp has them."""


def run_commands(commands):
    done = run_in(ROOT, "bash", "-euc", commands)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def assert_nothing_is_left(folder):
    assert processes_in(folder) == {}
    assert not folder.exists()


def test_the_demo_tells_its_story_and_ignores_the_users_settings(tmp_path, decoy):
    settings = {"LLAMA_CLOUD_BASE_URL": decoy.url, "PARSEGATE_MODE": "mock", "HTTP_PROXY": decoy.url}
    with start_demo(tmp_path, **settings) as demo:
        folder = folder_of(demo)
        assert demo.wait(TIMEOUT_S) == 0, demo.output
    events = re.findall(r"^ +document\.(\w+) +(\S+)", demo.output, re.MULTILINE)
    assert {name for _, name in events} == {sample.filename for sample in SAMPLES}
    assert events[-2:] == [("deferred", "service-contract.pdf"), ("parsed", "service-contract.pdf")]
    for fact in ("submit_document", "ingest_result", "401", "signature_wrong", "0 credits, cached"):
        assert fact in demo.output
    assert_nothing_is_left(folder)


@pytest.mark.tier("default")
def test_the_readme_and_the_guide_work_as_written_and_ctrl_c_leaves_nothing(tmp_path):
    blocks = [text for _, kind, text in blocks_of(Path("docs/guides/pipeline.md")) if kind == "bash"]
    start, consume, publish, *commands, update, delete = blocks
    assert start == "scripts/demo --distributed --keep\n"
    [readme_program] = [text for _, _, text in blocks_of(Path("README.md")) if "import pika" in text]
    with start_demo(tmp_path, "--keep") as demo:
        folder = folder_of(demo)
        source = demo.wait_for(r"^  (source .*)\n", TIMEOUT_S)[1]
        assert set() < listening_addresses(folder) <= LOOPBACK

        in_checkout = f"cd '{ROOT}'\n{source}\n"
        assert "Your household policy" in run_commands(f"{in_checkout}python -c {shlex.quote(readme_program)}")

        with Program("-euc", in_checkout + consume, folder=tmp_path, executable="bash") as consumer:
            consumer.wait_for("^ready")
            run_commands(in_checkout + publish)
            consumer.wait_for("^indexed report@1")
            output = run_commands(in_checkout + "".join(commands))
            assert "steady growth" in output
            assert re.search(r"^204\n401\n2 signature.wrong", output, re.MULTILINE)

            run_commands(in_checkout + update)
            consumer.wait_for("^removed report@1")
            jobs = json.loads(run_commands(in_checkout + "parsegate jobs list -q report- --json"))["items"]
            assert [job["filename"] for job in jobs if "@" in job["document_id"]] == ["report-2.pdf"]
            run_commands(in_checkout + delete)
            consumer.wait_for("^removed report@2")

            # The demo is paused, so that it gets a late version's event only once that document is deleted.
            demo.process.send_signal(signal.SIGSTOP)
            try:
                run_commands(in_checkout + update.replace('"version": 2', '"version": 3'))
                consumer.wait_for("^removed report@3")
            finally:
                demo.process.send_signal(signal.SIGCONT)
        demo.wait_for(r"document\.failed +report@3")

        run_commands(demo.wait_for(r"^  (curl .*)")[1])
        demo.wait_for(r"document\.parsed +README\.md")

        os.killpg(demo.process.pid, signal.SIGINT)
        assert demo.wait() == 0, demo.output
    assert_nothing_is_left(folder)


def test_a_step_that_does_not_happen_fails_the_demo(tmp_path):
    with start_demo(tmp_path) as demo:
        folder = folder_of(demo)
        [log] = folder.glob("logs/*-simulator.log")
        simulator = until(lambda: re.search(r"ready on (\S+)\n", log.read_text()), TIMEOUT_S)[1]
        httpx.put(f"{simulator}/_sim/faults", json={"webhook-lost": 1}).raise_for_status()
        assert demo.wait(TIMEOUT_S) == 1
    assert "Traceback" not in demo.output
    assert_nothing_is_left(folder)


def test_a_process_that_dies_ends_the_demo(tmp_path):
    with start_demo(tmp_path, "--keep") as demo:
        folder = folder_of(demo)
        demo.wait_for(r"document\.parsed", TIMEOUT_S)
        [scheduler] = [process for process, command in processes_in(folder).items() if "clock" in command]
        os.kill(scheduler, signal.SIGKILL)
        assert demo.wait(TIMEOUT_S) == 1
    assert "scheduler" in demo.output.partition("scripts/demo:")[2]
    assert_nothing_is_left(folder)


@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_during_the_start_leaves_nothing(tmp_path, signum):
    with start_demo(tmp_path) as demo:
        folder = folder_of(demo)
        until((folder / "postgresql/data/postmaster.opts").exists, TIMEOUT_S)
        demo.process.send_signal(signum)
        assert demo.wait() == 128 + signum
    assert "Traceback" not in demo.output
    assert_nothing_is_left(folder)


@pytest.mark.tier("default")
def test_the_demo_imports_only_what_the_runtime_installs():
    locked = re.findall(r"^([\w-]+)==", (ROOT / "requirements/runtime.txt").read_text(), re.MULTILINE)
    installed = {*locked, "parsegate"}
    absent = [
        module
        for module, distributions in packages_distributions().items()
        if installed.isdisjoint(map(canonicalize_name, distributions))
    ]
    assert "pytest" in absent
    program = "import sys; sys.modules.update(dict.fromkeys(sys.argv[1:])); import demo.__main__"
    done = run_in(ROOT, sys.executable, "-c", program, *absent)
    assert done.returncode == 0, done.stderr
