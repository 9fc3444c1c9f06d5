"""Command-line output: job ids, failure reasons, the current mode and diagnostics."""

import contextlib
import json
import re
import signal
import sqlite3
import sysconfig
import time
from collections.abc import Callable
from pathlib import Path

import httpx
import pytest

from domain.wire.signatures import callback_secret, event_public_key
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.system.processes import Program, run_in
from tests.support.system.servers import free_port
from tests.support.time_zone import noon_zone
from tests.support.waiting import until

Start = Callable[..., Program]
UUID_PATTERN = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
SECRET_KEY = "0123456789abcdef" * 4
LETTER, GREEK, BROKEN = (str(sample_path(SAMPLES[number])) for number in (0, 2, 6))
EIGHTY = {"COLUMNS": "80"}


def output_of(program: Program, status: int = 0) -> str:
    """Wait for the program, check its exit status and return its output."""
    assert program.wait() == status, program.output
    assert "Traceback" not in program.output
    return program.output


def test_the_walk_through_of_the_readme(start_program: Start) -> None:
    """Each command gives what the next one needs, in 80 columns."""
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    assert re.search(r"^mode real \(default\): .*simulator", up.output, re.M)
    followed = output_of(start_program("submit", LETTER, BROKEN, "--wait", environment=EIGHTY), 1)
    assert all(len(line) <= 80 for line in followed.splitlines() if line.startswith(" ")), followed
    assert re.search(r"^broken-invoice\.pdf: .+ \(PDF_IS_BROKEN\)$", followed, re.M)
    [job_id] = re.findall(rf"^({UUID_PATTERN})  completed  .*policy-letter.pdf$", followed, re.MULTILINE)
    assert "HH-204-7781" in output_of(start_program("result", job_id))
    shown = output_of(start_program("jobs", "show", job_id))
    assert re.search(r"^  [-0-9]{10} [:0-9]{8}  job +received, by admin of the data folder: \w", shown, re.M)
    assert re.search(r"^  [-0-9]{10} [:0-9]{8}  job +ingesting to completed, by ", shown, re.M)
    reported = json.loads(output_of(start_program("jobs", "show", job_id, "--json")))
    assert reported["parsed_pages"] == 1
    assert reported["history"][0]["before"] is None
    assert reported["history"][-1]["after"] == "completed"
    assert output_of(start_program("mode", "show")) == "real (default)\n"


def test_submit_wait_reports_deferral_and_how_to_resume(start_program: Start) -> None:
    """Six credits a day: the letter takes three, and the other document's six must wait for tomorrow."""
    settings = {"PARSEGATE_DAILY_BUDGET_USD": "0.0075", "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    start_program("up", "--simulator", "--port", "0", environment=settings).wait_for("ready on")
    output_of(start_program("submit", LETTER, "--wait"))
    waiting = start_program("submit", GREEK, "--wait")
    reported = waiting.wait_for(rf"^greek-and-cyrillic\.pdf: deferred, job {UUID_PATTERN}: .*budget.*$")[0]
    waiting.process.send_signal(signal.SIGINT)
    output = output_of(waiting, 130)
    assert output.count(reported) == 1
    unfinished = re.findall(rf"parsegate jobs show {UUID_PATTERN}  \((.*)\)$", output, re.MULTILINE)
    assert unfinished == ["greek-and-cyrillic.pdf"]


def test_commands_beside_a_running_server_lose_no_writes(start_program: Start) -> None:
    """`doctor` and `token` open the same database file: what is acknowledged afterwards outlives even a SIGKILL."""
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    output_of(start_program("submit", LETTER, "--wait"))
    doctor = output_of(start_program("doctor"))
    assert "mode: ok, real (default)" in doctor
    assert re.search(r"^provider: ok, .* http://127\.0\.0\.1:\d+$", doctor, re.MULTILINE)
    token = output_of(start_program("token", "create", "--name", "uploads", "--scope", "submit")).strip()
    assert "completed" in output_of(start_program("submit", GREEK, "--wait", environment={"PARSEGATE_TOKEN": token}))
    assert "$77.00 " in output_of(start_program("budget", "set", "77"))
    up.kill()
    start_program("up", "--simulator", "--port", "0").wait_for("ready on")
    assert "$77.00 " in output_of(start_program("budget", "show"))


def test_redo_quotes_and_reparses_mock_results(start_program: Start) -> None:
    # The commands use the address that the server recorded at startup.
    up = start_program("up", "--simulator", "--host", "127.0.0.2", "--port", "0")
    up.wait_for(r"ready on http://127\.0\.0\.2:\d+$")
    followed = output_of(start_program("submit", LETTER, "--mode", "mock", "--wait"))
    [job_id] = re.findall(rf"^({UUID_PATTERN})  completed  ", followed, re.MULTILINE)
    assert json.loads(output_of(start_program("jobs", "show", job_id, "--json")))["provenance"] == "mock"
    assert "--upload-local" in output_of(start_program("jobs", "redo", "--provenance", "mock", "--yes"))
    redo = ("jobs", "redo", "--upload-local", job_id)
    quote = output_of(start_program(*redo, "--dry-run"))
    *documents, price, _second_attempt = quote.splitlines()
    assert any("policy-letter.pdf" in line for line in documents)
    assert re.fullmatch(r"1 document\b.* 1 page\b.* 3 credits\b.*\$0\.00375\b.*", price)
    for more in ([], ["--json"]):
        assert "--yes" in output_of(start_program(*redo, *more), 2)
    redone = output_of(start_program(*redo, "--yes"))
    assert re.fullmatch(rf"{re.escape(quote)}\D*1\D*", redone)
    output_of(start_program("jobs", "redo", "--provenance", "mock"))
    assert json.loads(output_of(start_program("jobs", "redo", "--provenance", "mock", "--json")))["documents"] == 0


def test_submit_prints_job_ids_when_the_server_dies(start_program: Start) -> None:
    simulator = start_program("simulator", "--port", "0", "--latency", "600").ready_url()
    real = {
        "LLAMA_CLOUD_API_KEY": "llx-test",
        "LLAMA_CLOUD_BASE_URL": simulator,
        "PARSEGATE_DAILY_BUDGET_USD": "1",
    }
    up = start_program("up", "--port", "0", environment=real)
    up.wait_for("ready on")
    assert re.search(rf"^mode real \(default\): .*{re.escape(simulator)}$", up.output, re.M)
    waiting = start_program("submit", LETTER, BROKEN, "--wait")
    up.wait_for(r'(?s)("method":"POST","route":"/v1/documents".*){2}"method":"GET","route":"/v1/documents')
    up.kill()
    output = output_of(waiting, 1)
    unfinished = re.findall(rf"parsegate jobs show {UUID_PATTERN}  \((.*)\)$", output, re.MULTILINE)
    assert unfinished == ["policy-letter.pdf", "broken-invoice.pdf"]
    assert re.match(r"parsegate: .*http://127\.0\.0\.1:\d+.*PARSEGATE_URL", output.splitlines()[-1])


def test_token_list_shows_scope_state_and_expiry(start_program: Start) -> None:
    output_of(start_program("db", "migrate"))
    assert len(output_of(start_program("token", "list")).splitlines()) == 1
    output_of(start_program("token", "create", "--name", " uploads ", "--scope", "submit"))
    output_of(start_program("token", "create", "--name", "old", "--scope", "read"))
    output_of(start_program("token", "revoke", "--name", "old"))
    for number, expiry in enumerate(("90d", "12h", "2099-01-31T00:00:00Z")):
        output_of(start_program("token", "create", "--name", f"brief-{number}", "--scope", "read", "--expires", expiry))
    for number, expiry in enumerate(("90", "0d", "soon", "9999999d", "2099-01-31T18:00")):
        refused = start_program("token", "create", "--name", f"bad-{number}", "--scope", "read", "--expires", expiry)
        assert re.search(f"--expires.*'{expiry}'", output_of(refused, 2))
    past = start_program("token", "create", "--name", "past", "--scope", "read", "--expires", "2020-01-31T00:00:00Z")
    assert "expir" in output_of(past, 1)
    rows = [line.split() for line in output_of(start_program("token", "list", environment=EIGHTY)).splitlines()]
    assert ["name", "scope", "tenant", "budget", "created", "used", "state"] in rows
    [uploads] = [row for row in rows if row[:1] == ["uploads"]]
    assert (uploads[1:3], uploads[-1]) == (["submit", "default"], "active")
    [old] = [row for row in rows if row[:1] == ["old"]]
    assert old[-2] == "revoked"
    assert [row[-2:] for row in rows if row[:1] == ["brief-2"]] == [["until", "2099-01-31"]]
    assert uploads[-2] == "never"


def test_db_restored_needs_a_stopped_server_and_can_be_undone(start_program: Start) -> None:
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    assert up.ready_url() in output_of(start_program("db", "restored", "--yes"), 1)
    up.process.terminate()
    assert up.wait() == 0
    assert "900 s" in output_of(start_program("db", "restored", "--yes"))
    assert "restore: ok" in output_of(start_program("doctor"))
    undone = output_of(start_program("db", "restored", "--undo", "--yes"))
    assert "restore: " not in output_of(start_program("doctor"))
    assert output_of(start_program("db", "restored", "--undo", "--yes")) != undone


def test_token_and_its_budget_are_created_atomically(start_program: Start) -> None:
    output_of(start_program("db", "migrate"))
    make = ("token", "create", "--scope", "submit", "--name")
    output_of(start_program(*make, "uploads", "--budget-usd", "12.50"))
    output_of(start_program(*make, "free"))
    assert "free" in output_of(start_program(*make, "free", "--budget-usd", "1"), 1)
    assert "'nan'" in output_of(start_program(*make, "odd", "--budget-usd", "nan"), 2)
    rows = json.loads(output_of(start_program("token", "list", "--json")))
    reported = {row["name"]: (row["daily_budget_usd"], row["monthly_budget_usd"]) for row in rows}
    assert reported == {"uploads": (12.5, None), "free": (None, None)}
    assert "$12.50/day" in output_of(start_program("token", "list", environment=EIGHTY))


def test_webhook_secret_of_unknown_job_is_printed_with_a_warning(start_program: Start) -> None:
    output_of(start_program("db", "migrate"))
    job_id = "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"
    output = output_of(start_program("secrets", "webhook", job_id, environment={"PARSEGATE_SECRET_KEY": SECRET_KEY}))
    warning, secret = output.splitlines()
    assert re.match(f"parsegate: .*{job_id}", warning)
    assert re.fullmatch("[0-9a-f]{64}", secret)


def test_jobs_can_be_listed_cancelled_and_retried(start_program: Start) -> None:
    start_program("up", "--simulator", "--port", "0").wait_for("ready on")
    assert len(output_of(start_program("jobs", "list")).splitlines()) == 1
    output_of(start_program("limits", "set", "parse", "1/600"))
    submitted = json.loads(output_of(start_program("submit", LETTER, "--wait", "--json")))
    done, waiting = submitted[0]["job_id"], []
    for path in (GREEK, BROKEN):
        waiting.append(json.loads(output_of(start_program("submit", path, "--json")))[0]["job_id"])
    rows = output_of(start_program("jobs", "list", "--limit", "2", environment=EIGHTY))
    assert "policy-letter.pdf" not in rows
    cursor = re.findall(r"--cursor (\S+)$", rows, re.MULTILINE)[0]
    rows = output_of(start_program("jobs", "list", "--cursor", cursor))
    assert re.search(rf"{done} +completed +real \(simulated\) +3 ", rows)
    found = json.loads(output_of(start_program("jobs", "list", "--search", "LETTER", "--state", "completed", "--json")))
    assert [job["job_id"] for job in found["items"]] == [done]
    refused = output_of(start_program("jobs", "cancel", waiting[0], done), 1).splitlines()
    assert refused[0] == f"{waiting[0]}  cancelled"
    assert re.match("parsegate: .*completed", refused[1])
    reported = json.loads(output_of(start_program("jobs", "cancel", *waiting, "--json")))
    assert [(job["job_id"], job["state"]) for job in reported] == [(job_id, "cancelled") for job_id in waiting]
    again = output_of(start_program("jobs", "retry", *waiting)).splitlines()
    assert [(line.split()[1], line.split()[-1]) for line in again] == [("received", job_id) for job_id in waiting]
    assert "retry" in output_of(start_program("jobs", "retry", done), 1)


def test_webhook_commands_show_rejections_and_failed_deliveries(start_program: Start, tmp_path: Path) -> None:
    up = start_program("up", "--simulator", "--port", "0", environment={"PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"})
    url, job_id = up.ready_url(), "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"
    assert len(output_of(start_program("webhooks", "rejected")).splitlines()) == 1
    forged = httpx.post(f"{url}/webhooks/llamaparse/{job_id}", json={}, headers={"LC-Signature": "00"})
    assert forged.status_code == 401
    assert re.search(
        rf"^1 signature malformed$(?s:.*){job_id}", output_of(start_program("webhooks", "rejected")), re.MULTILINE
    )
    assert len(output_of(start_program("webhooks", "endpoints")).splitlines()) == 1
    form = {"callback_url": f"http://127.0.0.1:{free_port()}/told", "mode": "mock"}
    token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
    with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}) as http:
        http.post("/v1/documents", files={"file": ("a.txt", b"A note.")}, data=form).raise_for_status()
        until(lambda: http.get("/v1/endpoints").json()["items"], 30)
    [delivery] = json.loads(output_of(start_program("webhooks", "deliveries", "--state", "open", "--json")))
    assert delivery["last_error"]
    listed = output_of(start_program("webhooks", "deliveries", "--state", "failed", environment={"COLUMNS": "120"}))
    assert re.search(r"failing +a\.txt +default", listed)
    assert f"1 to {delivery['url']}: " in listed
    assert delivery["delivery_id"] in output_of(start_program("webhooks", "redeliver", delivery["delivery_id"]))
    assert "Skipped 1 " in output_of(start_program("webhooks", "redeliver", "--all"), 1)
    [endpoint] = json.loads(output_of(start_program("webhooks", "endpoints", "--json")))
    assert endpoint["url"] in output_of(start_program("webhooks", "enable", endpoint["endpoint_id"]))


def test_a_key_is_rotated_in_the_data_folder(start_program: Start, tmp_path: Path) -> None:
    """The old key stays valid until the rotation is finished; a running process is unaffected until restarted."""
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    path = tmp_path / "parsegate-data" / "secret-key"
    (old,), before = path.read_text().split(), json.loads(output_of(start_program("secrets", "callback", "--json")))
    output_of(start_program("secrets", "rotate", "--finish"), 1)
    assert path.read_text().split() == [old]
    reported = output_of(start_program("secrets", "rotate"))
    assert "secret-key" in reported
    assert "'parsegate up'" in reported
    new, kept = path.read_text().strip().split(",")
    assert (kept, len(new), path.stat().st_mode & 0o777) == (old, 64, 0o600)
    assert old not in reported
    assert new not in reported
    now = json.loads(output_of(start_program("secrets", "callback", "--json")))
    assert now["secret"] != before["secret"]
    assert now["public_key"] != before["public_key"]
    assert json.loads(output_of(start_program("secrets", "callback", "--tenant", "acme", "--json"))) == {
        "tenant": "acme",
        "secret": callback_secret(bytes.fromhex(new), "acme"),
        "public_key": event_public_key(bytes.fromhex(new)),
    }
    up.stop()
    again = start_program("up", "--simulator", "--port", "0")
    again.wait_for("ready on")
    assert "(2 " in check_line(start_program("doctor"), "secret key")
    assert "--yes" in output_of(start_program("secrets", "rotate", "--finish"), 1)
    assert path.read_text().strip().split(",") == [new, old]
    output_of(start_program("secrets", "rotate", "--finish", "--yes"))
    assert path.read_text().split() == [new]
    finished = output_of(start_program("audit", "--what", "secret_key.rotated", environment={"COLUMNS": "200"}))
    assert "finished True" in finished


def test_rotating_a_key_from_the_environment_prints_the_new_value(start_program: Start) -> None:
    settings = {"PARSEGATE_SECRET_KEY": SECRET_KEY}
    lines = output_of(start_program("secrets", "rotate", environment=settings)).splitlines()
    new, old = lines[0].split(",")
    assert (old, bool(re.fullmatch("[0-9a-f]{64}", new)), new != old) == (SECRET_KEY, True, True)
    steps = [line for line in lines[1:] if re.match(r"\d\. ", line)]
    assert "gateway" in steps[1]
    assert "workers" in steps[2]
    both = {"PARSEGATE_SECRET_KEY": lines[0]}
    assert output_of(start_program("secrets", "rotate", "--finish", environment=both)).splitlines()[0] == new
    three = {"PARSEGATE_SECRET_KEY": f"{lines[0]},{'0' * 64}"}
    assert "--finish" in output_of(start_program("secrets", "rotate", environment=three), 1)


def test_doctor_passes_on_a_healthy_installation(start_program: Start, amqp_url: str, postgres_url: str) -> None:
    settings = {
        "PARSEGATE_AMQP_URL": amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "LLAMA_CLOUD_API_KEY": "llx-test",
        "LLAMA_CLOUD_BASE_URL": start_program("simulator", "--port", "0").ready_url(),
        "PARSEGATE_DAILY_BUDGET_USD": "1",
    }
    output_of(start_program("db", "migrate", environment=settings))
    reported = json.loads(output_of(start_program("doctor", "--json", environment=settings)))
    checks = {check["name"]: check["message"] for check in reported["checks"]}
    assert tuple(checks) == (
        *("settings", "secret key", "database", "connection", "timeouts", "ledger", "clocks", "documents"),
        *("mode", "store", "prices", "OCR", "sandbox", "RabbitMQ", "workers", "policies", "provider"),
    )
    assert "'parsegate worker'" in checks["workers"]
    assert re.search(r"^RabbitMQ \d+\.\d+\S* at ", checks["RabbitMQ"])
    assert re.search(r"^PostgreSQL \d+\S* at ", checks["database"])
    assert settings["LLAMA_CLOUD_BASE_URL"] in checks["provider"]
    assert "local mode" in check_line(
        start_program("doctor", environment=settings | {"PARSEGATE_MODE": "mock"}), "provider"
    )


def test_doctor_checks_gateway_with_the_client_url_and_token(start_program: Start) -> None:
    """A wrong token or URL is a failure; a local server that is merely stopped is not."""
    up = start_program("up", "--simulator", "--port", "0")
    url = up.ready_url()
    assert url in check_line(start_program("doctor"), "gateway")
    refused = start_program("doctor", "--json", environment={"PARSEGATE_TOKEN": "x"})
    assert "PARSEGATE_TOKEN" in failures(refused)["gateway"]
    up.stop()
    assert re.search("^gateway: WARNING, .*'parsegate up'", output_of(start_program("doctor")), re.MULTILINE)
    away = failures(start_program("doctor", "--json", environment={"PARSEGATE_URL": url}))
    assert re.search(f"{re.escape(url)}.*PARSEGATE_URL", away["gateway"])


def test_doctor_reports_weak_secrets(start_program: Start) -> None:
    weak = {"PARSEGATE_SECRET_KEY": "ab" * 32, "LLAMAPARSE_WEBHOOK_SECRET": "hush", "PARSEGATE_MODE": "mock"}
    failed = failures(start_program("doctor", "--json", environment=weak))
    assert "PARSEGATE_SECRET_KEY" in failed["secret key"]
    assert "LLAMAPARSE_WEBHOOK_SECRET" in failed["webhook secret"]


def test_doctor_reports_public_url_that_is_not_the_gateway(start_program: Start) -> None:
    simulator = start_program("simulator", "--port", "0").ready_url()
    settings = {"PARSEGATE_PUBLIC_URL": simulator, "PARSEGATE_MODE": "mock"}
    failed = failures(start_program("doctor", "--json", environment=settings))
    assert re.search(f"{re.escape(simulator)}.*404.*gateway", failed["public URL"])


def failures(doctor: Program) -> dict[str, str]:
    """The message and the fix of each check that failed in ``doctor --json``, by name."""
    checks = json.loads(output_of(doctor, 1))["checks"]
    return {check["name"]: f"{check['message']} {check['mend']}" for check in checks if not check["ok"]}


def check_line(doctor: Program, name: str) -> str:
    """The output line of one passing `doctor` check."""
    [line] = [line for line in output_of(doctor).splitlines() if line.startswith(f"{name}: ok, ")]
    return line


def test_doctor_recomputes_the_ledger(start_program: Start, tmp_path: Path) -> None:
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    output_of(start_program("submit", LETTER, "--wait"))
    up.stop()
    assert "ledger: ok" in output_of(start_program("doctor"))
    with contextlib.closing(sqlite3.connect(tmp_path / "parsegate-data" / "parsegate.db")) as books, books:
        books.execute("UPDATE budget_window SET spent = spent + 1")
    assert "global/day" in failures(start_program("doctor", "--json"))["ledger"]


def test_doctor_reports_every_problem_and_leaves_no_files(start_program: Start, tmp_path: Path) -> None:
    start_program("up", "--port", "0").wait_for("ready on")
    before = {file for file in tmp_path.rglob("*") if "store" in file.parts}
    output_of(start_program("doctor"))
    assert {file for file in tmp_path.rglob("*") if "store" in file.parts} == before
    settings = {
        "PARSEGATE_AMQP_URL": "amqp://nobody:hush@127.0.0.1:9/v",
        "PARSEGATE_PARSE_LIMIT": "many",
        "PARSEGATE_UPLOAD_LIMIT": "more",
        "PARSEGATE_MOED": "mock",
        "PARSEGATE_DAILY_BUDGET_USD": "1",
        "LLAMA_CLOUD_API_KEY": "llx-wrong",
        "LLAMA_CLOUD_BASE_URL": start_program("simulator", "--port", "0").ready_url(),
    }
    output = output_of(start_program("doctor", environment=settings), 1)
    wrong = "\n".join(line for line in output.splitlines() if re.match(r"[\w ]+: (?!ok, )", line))
    for pattern in (
        "^settings: .*PARSEGATE_PARSE_LIMIT.*COUNT/SECONDS",
        "^settings: .*PARSEGATE_UPLOAD_LIMIT.*COUNT/SECONDS",
        "^settings: .*PARSEGATE_MOED.*PARSEGATE_MODE",
        "^RabbitMQ: ",
        "^provider: .*LLAMA_CLOUD_API_KEY",
    ):
        assert re.search(pattern, wrong, re.M), wrong
    assert "PARSEGATE_AMQP_URL=amqp://nobody:********@127.0.0.1:9/v" in output
    assert "hush" not in output
    assert "llx-wrong" not in output


@pytest.mark.parametrize("command", [("gateway", "--port", "0"), ("worker",), ("clock",)], ids=lambda words: words[0])
def test_every_process_prints_its_mode_at_startup(
    start_program: Start, command: tuple[str, ...], amqp_url: str, postgres_url: str
) -> None:
    settings = {
        "PARSEGATE_AMQP_URL": amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
    }
    output_of(start_program("db", "migrate", environment=settings))
    start_program(*command, environment=settings).wait_for(r"^mode local \(default, without LLAMA_CLOUD_API_KEY\): ")


@pytest.mark.parametrize("command", ["gateway --port 0", "worker --processes 2", "up --port 0"])
def test_a_server_warns_once_of_an_incomplete_sandbox(
    start_program: Start, command: str, amqp_url: str, postgres_url: str
) -> None:
    settings = {
        "PARSEGATE_AMQP_URL": amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "PYTHONPATH": str(Path(__file__).parents[2] / "support" / "without_linux"),
    }
    output_of(start_program("db", "migrate", environment=settings))
    server = start_program(*command.split(), environment=settings)
    server.wait_for(r"(?s)ready on|worker ready.*worker ready")
    assert server.output.count("no Landlock") == 1


@pytest.mark.parametrize("command", ["gateway --port 0", "worker --queues notify"])
def test_a_separate_process_starts_and_warns_if_no_parser_can(
    start_program: Start, command: str, amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    """Webhooks, paid results and callbacks need no parser."""
    broken = tmp_path / "broken"
    broken.mkdir()
    (broken / "sitecustomize.py").write_text(
        "import os, sys\nif 'parsegate_local.child' in sys.orig_argv:\n    os._exit(3)\n"
    )
    settings = {
        "PARSEGATE_AMQP_URL": amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "PYTHONPATH": str(broken),
    }
    output_of(start_program("db", "migrate", environment=settings))
    server = start_program(*command.split(), environment=settings)
    server.wait_for("ready on|worker ready")
    assert server.output.count("exited with status 3") == 1


def test_up_prints_how_to_log_in_without_the_token(start_program: Start, tmp_path: Path) -> None:
    up = start_program("up", "--port", "0")
    url = up.wait_for(r"^ready on (\S+)$")[1]
    token_file = up.wait_for(rf"{re.escape(url)}/dashboard .* (\S+admin-token)")[1]
    assert (tmp_path / token_file).read_text().strip() not in up.output


def test_mode_override_is_printed_at_startup(start_program: Start) -> None:
    up = start_program("up", "--simulator", "--port", "0")
    up.wait_for("ready on")
    output_of(start_program("mode", "set", "mock"))
    up.stop()
    again = start_program("up", "--simulator", "--port", "0")
    again.wait_for(r"^mode local \(.*admin of the data folder.* UTC\): ")


def test_closed_pipe_and_full_disk_are_handled_cleanly(tmp_path: Path) -> None:
    parsegate = Path(sysconfig.get_path("scripts")) / "parsegate"

    cut = run_in(tmp_path, "bash", "-c", f"{parsegate} demo | head -1")
    assert (len(cut.stdout.splitlines()), cut.stderr) == (1, "")
    full = run_in(tmp_path, "bash", "-c", f"{parsegate} doctor >/dev/full")
    assert full.returncode == 1
    assert re.fullmatch(r"parsegate: .*No space left on device\.?\n", full.stderr)


def test_a_rotation_is_not_finished_without_its_database(start_program: Start) -> None:
    """Caller-supplied secrets are encrypted with the old key and would be lost with it."""
    keys = f"{'a' * 64},{'b' * 64}"
    away = {
        "PARSEGATE_SECRET_KEY": keys,
        "PARSEGATE_DATABASE_URL": "postgresql://nobody@127.0.0.1:1/nothing",
        "PARSEGATE_START_WAIT_SECONDS": "2",
    }
    refused = output_of(start_program("secrets", "rotate", "--finish", environment=away), 1)
    assert "127.0.0.1" in refused
    assert "a" * 64 not in refused


def test_public_url_needs_no_extra_settings_in_embedded_mode(start_program: Start) -> None:
    """The signing key comes from the data directory, and the bundled simulator sends webhooks locally."""
    public = {"PARSEGATE_PUBLIC_URL": "https://parsegate.example"}
    real = {"LLAMA_CLOUD_API_KEY": "llx-any", "LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}
    reported = output_of(start_program("doctor", environment=public | real | {"PARSEGATE_DAILY_BUDGET_USD": "5"}), 1)
    assert "settings: ok" in reported
    start_program("up", "--simulator", "--port", "0", environment=public).wait_for("ready on")
    began = time.monotonic()
    output_of(start_program("submit", LETTER, "--wait"))
    assert time.monotonic() - began < 30, "it was polled a minute later"


def test_up_with_a_broker_but_no_database_names_both_remedies(start_program: Start, tmp_path: Path) -> None:
    environment = {"PARSEGATE_AMQP_URL": "amqp://user:password@127.0.0.1:1/vhost"}
    output = output_of(start_program("up", "--port", "0", environment=environment), 1)
    assert "PARSEGATE_DATABASE_URL" in output
    assert "unset PARSEGATE_AMQP_URL" in output
    assert "parsegate up" not in output
    assert not list(tmp_path.glob("**/parsegate.db"))
