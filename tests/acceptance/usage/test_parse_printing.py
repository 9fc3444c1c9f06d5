"""``parsegate parse`` without ``-o`` prints one result."""

import json
import subprocess
from pathlib import Path

import pytest

from domain.job.documents import UNVERIFIED_WARNING
from tests.support.commands.parse import PARSEGATE, job_states, pdf
from tests.support.samples.local_parsing import pdf_of
from tests.support.system.processes import environment_without_settings


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def parse(*arguments, **settings):
    command = [PARSEGATE, "parse", "--mode", "local", *arguments]
    environment = environment_without_settings() | settings
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)


def test_standard_output_has_only_the_result_and_a_second_run_finds_the_job():
    word = pdf("a.pdf")
    done = parse("a.pdf")
    assert (done.returncode, done.stdout) == (0, f"{word} on page 0\n")
    assert "Cost" in done.stderr
    assert word in json.loads(parse("a.pdf", "--format", "json").stdout)["pages"][0]["text"]
    assert job_states() == ["completed"]
    assert sorted(path.name for path in Path().iterdir()) == ["a.pdf", "parsegate-data"]


def test_a_failure_prints_nothing():
    Path("a.pdf").write_bytes(b"%PDF-1.7 broken")
    done = parse("a.pdf")
    assert (done.returncode, done.stdout) == (1, "")
    assert "PDF_IS_BROKEN" in done.stderr


def test_an_incomplete_result_is_printed_and_fails():
    whole = pdf_of(*[("A good page",)] * 30)
    Path("a.pdf").write_bytes(whole.replace(b"/Count 30", b"/Count 31"))
    done = parse("a.pdf")
    assert (done.returncode, done.stdout.count("A good page")) == (1, 30)
    assert "incomplete" in done.stderr


@pytest.mark.parametrize("arguments", ["in", "in/a.pdf missing.pdf", "in/a.pdf --format text --format json"])
def test_several_results_need_a_folder(arguments):
    pdf("in/a.pdf")
    pdf("in/b.pdf")
    done = parse(*arguments.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert "-o DIR" in done.stderr
    assert not Path("parsegate-data").exists()


def test_an_unverified_result_says_so_and_is_replaced_once_pages_are_verified():
    pdf("a.pdf")
    unverified = parse("a.pdf", "-o", "out", PARSEGATE_VERIFY_PAGES="false")
    assert (unverified.returncode, UNVERIFIED_WARNING in unverified.stderr) == (0, True)
    for arguments in ((), ("-o", "out")):
        verified = parse("a.pdf", *arguments)
        assert (verified.returncode, UNVERIFIED_WARNING in verified.stderr) == (0, False)
    assert job_states() == ["completed", "completed"]
