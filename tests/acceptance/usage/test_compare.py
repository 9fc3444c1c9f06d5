"""``parsegate compare`` as a separate process, against the simulator."""

import signal
import subprocess
from pathlib import Path

import docx
import httpx
import pytest
from bs4 import BeautifulSoup

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.commands.parse import PARSEGATE, at_noon, real
from tests.support.provider.simulator_control import QUICK
from tests.support.samples.mixed_pdfs import marker, mixed_pdf
from tests.support.samples.routed_files import word_pages
from tests.support.system.processes import environment_without_settings
from tests.support.waiting import until

ARGUMENTS = ["in", "-o", "report.html", "--tier", "agentic"]


@pytest.fixture(autouse=True)
def documents(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").mkdir()
    Path("in/a.pdf").write_bytes(mixed_pdf("ppTp"))


@pytest.fixture
def simulator():
    with serve(SimulatorSettings(**QUICK)) as server:
        yield server


def compare(*arguments, **options):
    return run("compare", *ARGUMENTS, *arguments, **options)


def run(*arguments, environment=None, status=0):
    done = subprocess.run(
        [PARSEGATE, *arguments],
        env=environment_without_settings() | (environment or {}),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == status, done.stdout
    return done.stdout


def report():
    return BeautifulSoup(Path("report.html").read_text(), "html.parser")


def verdicts():
    return sorted(article.h2.select_one(".tag").get_text() for article in report().select("article"))


def stats(simulator):
    return httpx.get(f"{simulator.base_url}/_sim/stats").json()


def test_no_page_is_paid_for_again_by_a_later_or_larger_run(simulator):
    environment = real(simulator)
    assert "keep 3 of 4 pages" in compare("--dry-run", environment=environment)
    assert (Path("report.html").exists(), stats(simulator)["credits_billed"]) == (False, 0)
    for size, credits in (("2", 20), ("2", 20), ("20", 30)):
        compare("--sample", size, environment=environment)
        assert stats(simulator)["credits_billed"] == credits
    assert verdicts() == ["the same"] * 3
    assert "75%" in report().select_one(".figures").get_text()
    for article, number in zip(report().select("article"), (1, 2, 4), strict=True):
        assert [marker(number) in text.get_text() for text in article.select(".text")] == [True, True]


@pytest.mark.parametrize("policy", ["defer", "reject", "mock"])
def test_pages_beyond_the_budget_are_not_compared_until_there_is_budget(simulator, policy):
    settings = at_noon() | {"PARSEGATE_USD_PER_CREDIT": "0.001", "PARSEGATE_ON_BUDGET_EXHAUSTED": policy}
    compare(environment=real(simulator, budget="0.015") | settings, status=1)
    assert (verdicts(), stats(simulator)["credits_billed"]) == (["not compared", "not compared", "the same"], 10)
    compare(environment=real(simulator) | settings)
    assert (verdicts(), stats(simulator)["credits_billed"]) == (["the same"] * 3, 30)


def test_unusable_files_are_named_and_without_kept_pages_nothing_is_paid(simulator):
    files = {
        "a.pdf": mixed_pdf("T"),
        "b.json": b"[1, 2, 3]",
        "broken.pdf": b"%PDF-1.7",
        "empty.pdf": b"",
        "c.mp3": b"ID3",
    }
    for name, content in files.items():
        Path("in", name).write_bytes(content)
    compare(environment=real(simulator), status=1)
    named = [name.get_text() for name in report().select("li strong")]
    assert named == ["in/b.json", "in/broken.pdf", "in/c.mp3", "in/empty.pdf"]
    assert (verdicts(), stats(simulator)["jobs_created"]) == ([], 0)


def test_the_local_parser_is_never_compared_with_itself():
    assert "compared with itself" in compare("--simulator", environment={"PARSEGATE_MODE": "mock"}, status=1)
    assert not Path("report.html").exists()


def test_the_report_never_replaces_a_document():
    Path("in/page.html").write_text("<p>Mine")
    for name in ("in/page.html", "in/a.pdf"):
        compare("--simulator", "-o", name, status=2)
    assert Path("in/page.html").read_text() == "<p>Mine"


def test_an_interrupted_run_resumes_without_paying_twice(simulator):
    httpx.put(f"{simulator.base_url}/_sim/pause").raise_for_status()
    command = [PARSEGATE, "compare", *ARGUMENTS]
    with subprocess.Popen(command, env=environment_without_settings() | real(simulator)) as process:
        until(lambda: stats(simulator)["jobs_created"] == 3, 60)
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 130
    assert sorted(path.name for path in Path().iterdir()) == ["in", "parsegate-data"]
    httpx.delete(f"{simulator.base_url}/_sim/pause").raise_for_status()
    compare(environment=real(simulator))
    assert (verdicts(), stats(simulator)["jobs_created"]) == (["the same"] * 3, 3)


def test_a_short_word_file_is_compared_whole_and_a_long_one_is_not_paid_for(simulator):
    Path("in/a.pdf").unlink()
    Path("in/short.docx").write_bytes(word_pages("The rent", "The deposit"))
    Path("in/long.docx").write_bytes(word_pages(*["A clause"] * 11))
    compare(environment=real(simulator))
    [article] = report().select("article")
    assert ("short.docx" in article.h2.get_text(), verdicts()) == (True, ["the same"])
    assert stats(simulator)["jobs_created"] == 1


def test_the_providers_header_and_footer_are_compared_too(simulator):
    Path("in/a.pdf").unlink()
    Path("in/letter.docx").write_bytes(word_pages("The rent", "The deposit"))
    letter = docx.Document("in/letter.docx")
    letter.sections[0].header.paragraphs[0].text = "Millbrook Homes"
    letter.sections[0].footer.paragraphs[0].text = "Form 12"
    letter.save("in/letter.docx")
    compare(environment=real(simulator))
    assert verdicts() == ["the same"]
    assert [text.get_text().count("Form 12") for text in report().select(".text")] == [1, 1]
