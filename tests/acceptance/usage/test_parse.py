"""``parsegate parse`` as a separate process, against the simulator."""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote
from uuid import uuid4

import httpx
import pytest

from domain.config.sources import USERS_LOCK_FILE
from tests.support.commands.parse import PARSEGATE, at_noon, job_states, jobs_created, parse, pdf, real
from tests.support.commands.parse_fixtures import in_tmp_path, shared_site, simulator, site
from tests.support.provider.other_provider import serve_other_provider
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.processes import Program, environment_without_settings
from tests.support.system.servers import free_port
from tests.support.waiting import until

__all__ = ["in_tmp_path", "shared_site", "simulator", "site"]

IMAGES = json.dumps({"output_options": {"images_to_save": ["layout"], "tables_as_spreadsheet": {"enable": True}}})


def results(folder="out"):
    """The modification time of each visible file."""
    paths = (path for path in Path(folder).rglob("*") if path.is_file() and ".parsegate" not in path.parts)
    return {str(path.relative_to(folder)): path.stat().st_mtime_ns for path in paths}


def test_a_folder_is_parsed_bad_files_are_reported_and_a_second_run_does_nothing():
    words = {
        "a.pdf.md": pdf("in/a.pdf"),
        "sub/b.md": pdf("in/sub/b.pdf"),
        "caf_.md": pdf(os.fsdecode(b"in/caf\xe9.pdf")),
    }
    bad = {"broken.pdf": b"%PDF-1.4 no more", "empty.pdf": b"", "tool.docx": b"MZ\0\1", "song.pdf": b"ID3\0\1"}
    for name, content in (bad | {"a.txt": b"Plain words", ".hidden.txt": b"Hidden"}).items():
        Path("in", name).write_bytes(content)
    first = parse("in", "-o", "in/out", "--simulator", status=1)
    written, jobs = results("in/out"), job_states()
    assert set(written) == {*words, "a.txt.md"}
    assert all(word in Path("in/out", name).read_text() for name, word in words.items())
    assert first.index("$") < first.index("->")
    assert "\x1b" not in first
    assert "{" not in first, "the server's logs"

    second = parse("in", "-o", "in/out", "--simulator", status=1)
    assert (results("in/out"), job_states()) == (written, jobs)
    for output in (first, second):
        assert set(re.findall(r"^failed +in/(\S+):", output, re.MULTILINE)) == set(bad)


def test_only_changed_content_or_options_cost_a_job(site):
    pdf("in/a.pdf"), pdf("in/b.pdf")
    site.parse("in", "-o", "out")
    before = len(site.jobs())

    Path("out/a.md").unlink()
    Path("in/b.pdf").touch()
    shutil.copy("in/b.pdf", "in/copy.pdf")
    Path("in").rename("moved")
    site.parse("moved", "-o", "out", "--format", "markdown", "--format", "json", "--tag", "new")
    assert set(results()) == {f"{name}.{suffix}" for name in ("a", "b", "copy") for suffix in ("md", "json")}
    assert len(site.jobs()) == before

    word = pdf("moved/a.pdf")
    site.parse("moved", "-o", "out")
    assert all(word in Path(name).read_text() for name in ("out/a.md", "out/a.json"))
    assert len(site.jobs()) == before + 1

    site.parse("moved/a.pdf", "-o", "out", "--tier", "fast")
    assert [job["tier"] for job in site.jobs()[: -before or None]] == ["fast", "cost_effective"]


def test_changing_the_routing_parses_again_and_naming_the_default_does_not(site):
    Path("a.pdf").write_bytes(mixed_pdf("pTp", uuid4().hex))
    before, arguments = len(site.jobs()), ("a.pdf", "-o", "out", "--format", "json")
    assert "2 pages locally" in site.parse(*arguments, "--routing", "auto", "--dry-run")
    site.parse(*arguments, "--routing", "auto")
    assert json.loads(Path("out/a.json").read_text())["provenance"] == "mixed"
    site.parse(*arguments)
    site.parse(*arguments, "--routing", "provider")
    assert json.loads(Path("out/a.json").read_text())["provenance"] == "real"
    assert len(site.jobs()) == before + 2


def test_a_submission_that_was_never_recorded_is_not_repeated(site):
    """Losing the whole record covers a crash between any submission and its record."""
    pdf("a.pdf")
    site.parse("a.pdf", "-o", "out")
    jobs = site.jobs()
    shutil.rmtree("out")
    site.parse("a.pdf", "-o", "out")
    assert (list(results()), len(site.jobs())) == (["a.md"], len(jobs))

    site.http.delete(f"/v1/documents/{jobs[0]['job_id']}").raise_for_status()
    shutil.rmtree("out")
    site.parse("a.pdf", "-o", "out")
    assert list(results()) == ["a.md"]


def test_inputs_and_edited_results_are_never_overwritten(site):
    Path("notes.md").write_text(notes := f"# Notes {uuid4()}")
    Path("a.md").write_text("Mine")
    pdf("a.pdf")
    for _ in range(2):
        site.parse("notes*", "a.pdf", "-o", ".")
    assert set(results(".")) == {"notes.md", "notes.md.md", "a.md", "a.pdf", "a.pdf.md"}
    before = len(site.jobs())

    Path("a.pdf.md").write_text("Corrected")
    pdf("a.pdf")
    site.parse("a.pdf", "-o", ".", status=1)
    assert [Path(name).read_text() for name in ("notes.md", "a.md", "a.pdf.md")] == [notes, "Mine", "Corrected"]
    assert len(site.jobs()) == before


def test_images_are_saved_with_working_links_and_restored(site):
    pdf("in/sub/my (1) report #2.pdf", pages=2)
    for _ in range(2):
        site.parse("in", "-o", "out", "--options", IMAGES)
        links = re.findall(r"!\[.*?\]\(([^\s()#]+)\)", Path("out/sub/my (1) report #2.md").read_text())
        images = [Path("out/sub", unquote(link)) for link in links]
        assert [image.read_bytes()[:4] for image in images] == [b"\x89PNG"] * 2
        assert images[0].with_name("tables.xlsx").exists()
        images[0].unlink()


def test_urls_and_standard_input(site):
    url, word = f"{site.provider.base_url}/_sim/stats", uuid4().hex
    arguments = ("-", f"{url}/missing.pdf?key=secret", "-o", "out")
    output = site.parse(*arguments, stdin=word.encode(), status=1)
    assert word in Path("out/stdin.md").read_text()
    assert "source_http_404" in output
    assert "secret" not in output


def test_unnamed_standard_input_never_replaces_another_documents_result(site):
    first, second = uuid4().hex, uuid4().hex
    for word in (first, second, first):
        site.parse("-", "-o", "out", stdin=word.encode())
    assert len(results()) == 2
    assert first in Path("out/stdin.md").read_text()
    assert second in Path("out/stdin.txt.md").read_text()


def test_a_document_that_the_server_has_deleted_is_quoted_before_it_is_parsed_again(site):
    pdf("a.pdf", pages=4)
    site.parse("a.pdf", "-o", "out")
    arguments = ("a.pdf", "-o", "out", "--format", "text", "--dry-run")
    assert "Quote" not in site.parse(*arguments)
    site.http.delete(f"/v1/documents/{site.jobs()[0]['job_id']}").raise_for_status()
    output = site.parse(*arguments)
    assert "Quote: 1 document, up to 4 pages" in output
    assert "no longer has 1 document" in output


def delete_newest_documents(site, number):
    for job in site.jobs()[:number]:
        site.http.delete(f"/v1/documents/{job['job_id']}").raise_for_status()


def test_a_renamed_file_is_not_paid_for_again_after_the_server_has_deleted_it(site):
    word = pdf("in/a.pdf", pages=2)
    arguments = ("in", "-o", "out", "--options", IMAGES)
    site.parse(*arguments, "--format", "markdown", "--format", "json")
    delete_newest_documents(site, 1)
    jobs = site.jobs()
    before = results()
    Path("in/old").mkdir()
    Path("in/a.pdf").rename("in/old/my (1) report.pdf")

    assert "Quote" not in site.parse(*arguments, "--dry-run")
    assert results() == before
    assert "1 copied. Cost: $0.00" in site.parse(*arguments)
    shutil.rmtree("out/a_files")
    markdown = Path("out/old/my (1) report.md").read_text()
    assert word in markdown
    images = [Path("out/old", unquote(link)) for link in re.findall(r"!\[.*?\]\(([^\s()#]+)\)", markdown)]
    assert [image.read_bytes()[:4] for image in images] == [b"\x89PNG"] * 2
    assert "1 unchanged" in site.parse(*arguments, "--format", "json")
    assert site.jobs() == jobs


def test_files_that_take_each_others_names_keep_their_results_after_the_server_has_deleted_them(site):
    first = pdf("in/a.pdf")
    second = pdf("in/b.pdf")
    site.parse("in", "-o", "out")
    delete_newest_documents(site, 2)
    before = len(site.jobs())
    Path("in/b.pdf").rename("in/c.pdf")
    Path("in/a.pdf").rename("in/b.pdf")
    third = pdf("in/a.pdf")

    assert "Quote: 1 document" in site.parse("in", "-o", "out")
    for name, word in {"a.md": third, "b.md": first, "c.md": second}.items():
        assert word in Path("out", name).read_text()
    assert len(site.jobs()) == before + 1


def test_an_edited_result_is_not_copied_to_a_renamed_file(site):
    word = pdf("in/a.pdf")
    site.parse("in", "-o", "out")
    delete_newest_documents(site, 1)
    Path("out/a.md").write_text("Corrected")
    Path("in/a.pdf").rename("in/b.pdf")

    assert "Quote: 1 document" in site.parse("in", "-o", "out")
    assert word in Path("out/b.md").read_text()
    assert Path("out/a.md").read_text() == "Corrected"


def test_the_quote_says_that_an_estimated_document_can_cost_more(site):
    pdf("a.pdf")
    Path("b.txt").write_text(uuid4().hex)
    assert "--max-pages" not in site.parse("a.pdf", "-o", "out", "--dry-run")
    assert "--max-pages" in site.parse("b.txt", "-o", "out", "--dry-run")
    assert "--max-pages" not in site.parse("b.txt", "-o", "out", "--dry-run", "--max-pages", "3")


def test_a_job_that_completes_between_two_runs_counts_towards_the_second_runs_cost(site):
    pdf("a.pdf", pages=8)
    user = uuid4().hex
    arguments, budget = ("a.pdf", "-o", "out", "--user-id", user), {"budget": f"user:{user}/day"}
    site.http.put("/v1/budget", json=budget | {"limit_credits": 25}).raise_for_status()
    pdf("first.pdf")
    site.parse("first.pdf", "-o", "first", "--user-id", user)
    assert "1 deferred. Cost: $0.00" in site.parse(*arguments, status=1)
    site.http.put("/v1/budget", json=budget | {"limit_credits": 100}).raise_for_status()
    until(lambda: site.jobs()[0]["state"] == "completed", 60)
    assert "1 parsed. Cost: $0.03" in site.parse(*arguments)


def test_the_summary_shows_what_a_deferred_split_document_has_cost_so_far(site):
    pdf("a.pdf", pages=12)
    user = uuid4().hex
    site.http.put("/v1/budget", json={"budget": f"user:{user}/day", "limit_credits": 24}).raise_for_status()
    output = site.parse("a.pdf", "-o", "out", "--user-id", user, "--split", status=1)
    assert "1 deferred. Cost: $0.00, plus $0.03 so far for deferred documents." in output


def test_urls_with_the_same_name_get_their_own_results(site):
    for folder in ("one", "two"):
        word = pdf(f"site/{folder}/a.pdf")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory="site")) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        urls = [f"http://127.0.0.1:{server.server_port}/{folder}/a.pdf" for folder in ("one", "two")]
        site.parse(*urls, "-o", "out")
        server.shutdown()
    written = results()
    site.parse(*reversed(urls), "-o", "out")
    assert (results(), set(written)) == (written, {"a.pdf.md", "a.pdf-2.md"})
    assert word in Path("out/a.pdf-2.md").read_text()


def test_warnings_are_shown_on_every_run(site):
    """The simulator cannot read the second page, which is a scan."""
    make_pdf(Path("a.pdf"), [str(uuid4()), None, *["Text"] * 38])
    for _ in range(2):
        assert re.search(r"^warning +a.pdf: .*2", site.parse("a.pdf", "-o", "out", status=1), re.MULTILINE)


def test_a_permanent_failure_is_retried_only_on_request(site):
    make_pdf(Path("a.pdf"), [str(uuid4()), None])
    before = len(site.jobs())
    for flags, jobs in (([], 1), ([], 1), (["--retry-failed"], 2)):
        site.parse("a.pdf", "-o", "out", *flags, status=1)
        assert len(site.jobs()) == before + jobs


def test_pages_from_the_middle_of_a_document_are_quoted_and_parsed(site):
    pdf("a.pdf", pages=8)
    assert "up to 3 pages" in site.parse("a.pdf", "-o", "out", "--pages", "5-7")
    assert re.findall(r"on page (\d)", Path("out/a.md").read_text()) == ["4", "5", "6"]


def test_a_dry_run_and_invalid_options_submit_nothing(site):
    pdf("a.pdf", pages=4)
    before = len(site.jobs())
    assert "$0.05" in site.parse("a.pdf", "-o", "out", "--tier", "agentic", "--dry-run")
    site.parse("a.pdf", "-o", "out", "--pages", "x", status=1)
    site.parse("a.pdf", "-o", "out", "--simulator", status=1)
    assert len(site.jobs()) == before


def test_a_result_of_a_switch_to_local_mode_is_replaced_only_on_request(site):
    pdf("a.pdf")
    before, outputs = len(site.jobs()), []
    for mode, *flags in (["mock"], ["real"], ["real", "--upload-local"], ["real"], ["mock"]):
        site.http.put("/v1/mode", json={"mode": mode}).raise_for_status()
        outputs.append(site.parse("a.pdf", "-o", "out", "--format", "json", *flags))
    assert ["at most $" in output for output in outputs] == [False, False, True, False, False]
    assert json.loads(Path("out/a.json").read_text())["provenance"] == "real"
    assert len(site.jobs()) == before + 2


def test_a_cancelled_job_is_retried_by_the_next_run(site, start_program):
    pdf("a.pdf")
    site.provider.put("/_sim/pause")
    run = start_program("parse", "a.pdf", "-o", "out", environment=site.environment)
    until(lambda: [job for job in site.jobs() if job["state"] == "parsing"], 60)
    site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel").raise_for_status()
    assert run.wait() == 1
    site.provider.delete("/_sim/pause")
    until(lambda: site.http.get("/v1/budget").json()["budgets"][0]["reserved_credits"] == 0, 60)
    site.parse("a.pdf", "-o", "out")
    assert list(results()) == ["a.md"]


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_run_resumes_without_duplicates(stop, simulator, start_program):
    for number in range(8):
        pdf(f"in/{number}.pdf")
    stats, environment = f"{simulator.base_url}/_sim/stats", real(simulator) | {"PARSEGATE_DOUBT_SECONDS": "3"}
    run = start_program("parse", "in", "-o", "out", environment=environment)
    until(lambda: httpx.get(stats).json()["jobs_created"], 60)
    os.killpg(run.process.pid, stop)
    assert run.wait() == (130 if stop == signal.SIGINT else -stop)
    assert "Traceback" not in run.output
    parse("in", "-o", "out", environment=environment)
    cancelled = re.search(r"Cancelled (\d+) unsent", run.output)  # Ctrl-C cancels what is not sent yet.
    assert job_states() == ["cancelled"] * (int(cancelled[1]) if cancelled else 0) + ["completed"] * 8
    assert (len(results()), httpx.get(stats).json()["jobs_created"]) == (8, 8)


IN_TERMINAL = """
import os, signal, sys
signal.signal(signal.SIGHUP, signal.SIG_DFL)
os.login_tty(os.open(sys.argv[1], os.O_RDWR))
os.execv(sys.argv[2], sys.argv[2:])
"""


def test_closing_the_terminal_cancels_the_unsent_jobs(simulator):
    """The budget covers one of the files, which the provider does not finish."""
    for number in range(3):
        pdf(f"in/{number}.pdf", 2)
    httpx.put(f"{simulator.base_url}/_sim/pause").raise_for_status()
    window, terminal = os.openpty()
    os.set_blocking(window, False)
    command = [sys.executable, "-c", IN_TERMINAL, os.ttyname(terminal), PARSEGATE, "parse", "in", "-o", "out"]

    def is_waiting():
        with suppress(BlockingIOError):
            os.read(window, 1 << 16)
        return jobs_created(simulator) and job_states() == ["deferred", "deferred", "parsing"]

    environment = environment_without_settings() | real(simulator, "0.01") | at_noon() | {"TERM": "xterm"}
    with subprocess.Popen(command, env=environment) as run:
        try:
            until(is_waiting, 60)
        finally:
            os.close(terminal)
            os.close(window)

    assert (run.returncode, job_states(), jobs_created(simulator)) == (130, ["cancelled", "cancelled", "parsing"], 1)


@pytest.mark.parametrize("then", ["simulator", "provider"])
def test_a_killed_trial_is_finished_although_its_simulator_is_gone(then, simulator, start_program):
    for number in range(12):
        pdf(f"in/{number}.pdf")
    run = start_program("parse", "in", "-o", "out", "--simulator")
    run.wait_for("^Quote")
    until(lambda: "parsing" in job_states(), 60)
    run.process.send_signal(signal.SIGKILL if then == "simulator" else signal.SIGTERM)
    run.wait()
    if then == "simulator":
        parse("in", "-o", "out", "--simulator")
        assert job_states() == ["completed"] * 12
    else:
        parse("in", "-o", "out", environment=real(simulator) | {"PARSEGATE_REUSE_SECONDS": "600"})
        assert httpx.get(f"{simulator.base_url}/_sim/stats").json()["jobs_created"] == 12
    assert len(results()) == 12


def test_documents_over_budget_are_reported_and_collected_later(simulator):
    """A page costs $0.00375. The budget's day ends in about twelve hours."""
    zone = at_noon()
    pdf("in/a.pdf", 2), pdf("in/b.pdf", 2), pdf("in/large.pdf", 5)
    output = parse("in", "-o", "out", environment=real(simulator, "0.01") | zone, status=1)
    assert re.search(r"^deferred +in/[ab].pdf: .*\d{4}-\d\d-\d\d 00:00 ", output, re.MULTILINE), output
    assert job_states() == ["completed", "deferred", "rejected"]
    parse("in", "-o", "out", "--simulator", environment=zone, status=1)
    assert job_states() == ["completed", "deferred", "rejected"], "the simulator must not take over a real job"
    parse("in", "-o", "out", environment=real(simulator, "1") | zone)
    assert (len(results()), job_states()) == (3, ["completed"] * 3 + ["rejected"])


def test_unfinished_jobs_of_another_output_folder_stay_with_their_provider(simulator):
    """The budget's day ends in about twelve hours, and has room for one of the two documents."""
    zone = at_noon()
    pdf("trial/a.pdf", 2), pdf("trial/b.pdf", 2), pdf("in/c.pdf", 2), pdf("in/d.pdf", 2)
    parse("trial", "-o", "tried", "--simulator", environment=zone | {"PARSEGATE_DAILY_BUDGET_USD": "0.01"}, status=1)
    parse("in", "-o", "out", environment=real(simulator, "0.01") | zone, status=1)
    states = ["completed", "deferred"]
    assert (job_states(), len(results())) == (states, 1), "the trial's waiting job must not be paid for"
    parse("trial", "-o", "tried", "--simulator", environment=zone)
    assert len(results("tried")) == 2
    assert job_states() == states, "the simulator must not take over a real job"

    pdf("many/0.pdf")
    parse("many", "-o", "other", "--dry-run", environment=real(simulator) | zone)
    assert job_states() == states, "a dry run must not start waiting jobs"
    assert "1 unsent job" in parse("many", "-o", "other", environment=real(simulator) | zone)
    assert job_states() == ["cancelled", "completed", "completed"]


def billed(simulator):
    return httpx.get(f"{simulator.base_url}/_sim/stats").json()["credits_billed"]


def test_a_run_after_the_budget_stopped_one_pays_only_for_its_own_plan(simulator):
    """The first budget has room for one document on agentic."""
    pdf("in/a.pdf"), pdf("in/hr/b.pdf"), pdf("in/hr/c.pdf")
    parse("in/a.pdf", "-o", "out", "--tier", "agentic", environment=real(simulator, "0.015") | at_noon())
    pdf("in/d.pdf")
    parse("in", "-o", "out", "--tier", "agentic", environment=real(simulator, "0.015") | at_noon(), status=1)
    assert (job_states(), billed(simulator)) == (["completed"] + ["deferred"] * 3, 10)

    output = parse("in", "-o", "out", "--exclude", "hr", environment=real(simulator) | at_noon())

    assert re.search(r"Quote:[^$]*\$0.009\b.*Cost: \$0.009\.", output, re.DOTALL), output
    assert (job_states(), billed(simulator)) == (["cancelled"] * 3 + ["completed"] * 3, 16)


def test_the_cost_includes_a_bill_that_the_provider_reports_late():
    pdf("a.pdf")
    with serve_other_provider(usage_delay_s=1.5) as simulator:
        assert "Cost: $0.0045." in parse("a.pdf", "-o", "out", environment=real(simulator))


def test_a_local_run_replaces_its_waiting_jobs_although_another_folder_has_some(simulator):
    """The budget has room for one document."""
    for name in ("other/a", "other/b", "in/c"):
        pdf(f"{name}.pdf")
    environment = real(simulator, "0.005") | at_noon()
    parse("other", "-o", "other-out", environment=environment, status=1)
    with Program("up", "--port", "0", folder=Path.cwd(), environment=environment) as up:
        up.ready_url()
        parse("in", "-o", "out", environment=environment, status=1)

    assert "1 parsed" in parse("in", "-o", "out", "--mode", "local", environment=real(simulator) | at_noon())
    assert (job_states(), billed(simulator)) == (["cancelled", "completed", "deferred"], 3)


def test_two_commands_that_start_at_once_and_have_waiting_jobs_both_succeed(simulator, start_program):
    """The first budget has room for one document."""
    for name in ("one/a", "one/b", "two/c", "two/d"):
        pdf(f"{name}.pdf")
    environment = real(simulator, "0.005") | at_noon()
    with Program("up", "--port", "0", folder=Path.cwd(), environment=environment) as up:
        up.ready_url()
        for name in ("one", "two"):
            parse(name, "-o", f"{name}-out", environment=environment, status=1)
    assert job_states() == ["completed"] + ["deferred"] * 3

    environment = real(simulator) | at_noon()
    runs = [start_program("parse", name, "-o", f"{name}-out", environment=environment) for name in ("one", "two")]

    assert [run.wait(120) for run in runs] == [0, 0], [run.output for run in runs]
    assert (len(results("one-out")), len(results("two-out")), billed(simulator)) == (2, 2, 12)


def test_only_a_local_run_joins_the_server_of_a_local_run(simulator, start_program):
    """That server has no API key. It stays for as long as the test holds the lock of its users."""
    for name in "abc":
        pdf(f"{name}.pdf")
    environment = real(simulator)
    Path("parsegate-data").mkdir()
    with Path("parsegate-data", USERS_LOCK_FILE).open("a") as users:
        fcntl.flock(users, fcntl.LOCK_SH)
        local = start_program("parse", "a.pdf", "-o", "a", "--mode", "local", environment=environment)
        local.wait_for("1 parsed")
        paid = start_program("parse", "b.pdf", "-o", "b", environment=environment)
        paid.wait_for("Waiting|Quote")
        assert "1 parsed" in parse("c.pdf", "-o", "c", "--mode", "local", environment=environment)

    assert (local.wait(120), paid.wait(120), billed(simulator)) == (0, 0, 3), paid.output


@pytest.mark.parametrize("is_trial", [False, True])
def test_ctrl_c_cancels_the_waiting_jobs_of_the_commands_own_server(is_trial, simulator, start_program):
    """The budget has room for one document. The URL's job keeps trying, so the run does not end by itself."""
    for number in range(4):
        pdf(f"in/{number}.pdf")
    environment = real(simulator, "0.005") | at_noon()
    flags = ["--simulator"] if is_trial else []
    url = f"http://127.0.0.1:{free_port()}/a.pdf"
    run = start_program("parse", "in", url, "-o", "my out", *flags, environment=environment)
    states = ["completed", *["deferred"] * 3, "received"]
    run.wait_for("^parsed")
    until(lambda: job_states() == states, 60)
    os.killpg(run.process.pid, signal.SIGINT)
    assert run.wait() == 130
    assert "Cancelled 4 unsent jobs" in run.output
    assert job_states() == ["cancelled"] * 4 + ["completed"]


def test_simulator_results_are_replaced_and_nothing_is_spent_without_a_budget(simulator):
    pdf("a.pdf")
    parse("a.pdf", "-o", "out", "--simulator")
    assert "PARSEGATE_DAILY_BUDGET_USD" in parse("a.pdf", "-o", "out", environment=real(simulator, ""), status=1)
    assert job_states() == ["completed"]
    parse("a.pdf", "-o", "out", environment=real(simulator))
    assert httpx.get(f"{simulator.base_url}/_sim/stats").json()["jobs_created"] == 1


def test_a_rejected_api_key_ends_the_run_and_the_next_one_resumes(simulator):
    pdf("a.pdf")
    output = parse("a.pdf", "-o", "out", environment=real(simulator) | {"LLAMA_CLOUD_API_KEY": "llx-wrong"}, status=1)
    assert "LLAMA_CLOUD_API_KEY" in output
    assert "{" not in output, "the server's logs"
    parse("a.pdf", "-o", "out", environment=real(simulator))
    assert job_states() == ["completed"]


def test_an_unreachable_configured_server_is_an_error():
    pdf("a.pdf")
    environment = {"PARSEGATE_URL": f"http://127.0.0.1:{free_port()}", "PARSEGATE_TOKEN": "token"}
    assert "PARSEGATE_URL" in parse("a.pdf", "-o", "out", "--simulator", environment=environment, status=1)
    assert not Path("parsegate-data").exists()


def test_simultaneous_runs_share_the_data_folder_and_the_output_folder(start_program):
    pdf("one/a.pdf"), pdf("two/b.pdf")
    runs = [start_program("parse", name, "-o", f"{name}-out", "--simulator") for name in ("one", "one", "two")]
    assert [run.wait(120) for run in runs] == [0, 0, 0], [run.output for run in runs]
    assert (list(results("one-out")), list(results("two-out"))) == (["a.md"], ["b.md"])
    assert job_states() == ["completed"] * 2
