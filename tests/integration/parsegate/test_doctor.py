"""`parsegate doctor` findings for outdated servers, clock skew and overdue jobs."""

from datetime import UTC, datetime, timedelta
from itertools import islice, takewhile
from pathlib import Path

import pytest

from domain.settings import Mode, read_settings
from models.admin.runtime_settings import configure_mode
from models.db.database import close_connection
from models.jobs.records import accept_submission
from models.recovery.checkpoint import mark_restored
from parsegate.doctor import broker_checks, checks
from parsegate.doctor.checks import Finding, run_checks
from parsegate.runtime.data_folder import with_secret_key
from tests.support.database import make_read_only, make_submission, state_of


def run_check(name: str, url: str, **others: str) -> Finding:
    """Return the named finding without running later checks."""
    settings = read_settings({"PARSEGATE_DATABASE_URL": url, "PARSEGATE_SECRET_KEY": "0123456789abcdef" * 4, **others})
    return next(finding for finding in run_checks(settings, []) if finding.name == name)


def test_ocr_languages_are_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("TESSDATA_PREFIX", str(tmp_path))
    with state_of("sqlite", tmp_path) as url:
        without = run_check("OCR", url, PARSEGATE_DATA_DIR=str(tmp_path))
        for name in ("deu", "chi_sim", "osd"):
            (tmp_path / f"{name}.traineddata").touch()
        assert run_check("OCR", url, PARSEGATE_DATA_DIR=str(tmp_path)).message == f"chi_sim, deu in {tmp_path}"
        named = run_check("OCR", url, PARSEGATE_DATA_DIR=str(tmp_path), PARSEGATE_OCR_LANGUAGES="de,ru")
        monkeypatch.setenv("PATH", str(tmp_path))
        without_program = run_check("OCR", url, PARSEGATE_DATA_DIR=str(tmp_path))
    assert (without.ok, "tesseract-ocr-eng" in without.message) == (True, True)
    assert (named.ok, "tesseract-ocr-rus" in named.fix) == (False, True)
    assert (without_program.ok, "apt install tesseract-ocr" in without_program.message) == (True, True)


def test_clock_skew_is_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert run_check("clocks", url).ok
        monkeypatch.setattr(checks, "server_now", lambda: datetime.now(UTC) - timedelta(minutes=2))
        clocks = run_check("clocks", url)
    assert not clocks.ok
    assert "120" in clocks.message
    assert "NTP" in clocks.fix


@pytest.mark.both_databases
def test_a_read_only_database_fails_until_the_switchover(tmp_path: Path) -> None:
    with state_of("postgresql", tmp_path) as url:
        settings = read_settings({"PARSEGATE_DATABASE_URL": url})

        def failures() -> list[str]:
            of_database = takewhile(lambda finding: finding.name != "mode", run_checks(settings, []))
            return [finding.name for finding in of_database if not finding.ok]

        close_connection()
        make_read_only(url, True)
        assert failures() == ["writes"]
        make_read_only(url, False)
        assert failures() == []


def test_mode_comes_from_the_database_not_local_settings(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert run_check("mode", url).message.startswith("local")
        configure_mode(Mode.REAL, now=datetime.now(UTC))
        assert run_check("mode", url).message.startswith("real (")
        assert (provider := run_check("provider", url)).ok
        assert "LLAMA_CLOUD_API_KEY" in provider.message


@pytest.mark.parametrize(("minutes_ago", "well"), [(14, True), (20, False)])
def test_spending_freeze_after_a_restore_is_reported(tmp_path: Path, minutes_ago: int, well: bool) -> None:
    with state_of("sqlite", tmp_path) as url:
        copy = mark_restored(datetime.now(UTC) - timedelta(minutes=minutes_ago))
        restore = run_check("restore", url)
    assert restore.ok is well
    assert f"{copy.at + timedelta(minutes=15):%H:%M:%S} UTC" in restore.message


def test_overdue_jobs_are_reported(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert run_check("documents", url).ok
        long_ago = datetime.now(UTC) - timedelta(minutes=10)
        accept_submission(make_submission(), initiator="test", now=long_ago, due_at=long_ago)
        documents = run_check("documents", url)
    assert not documents.ok
    assert "10 minutes" in documents.message
    assert "parsegate clock" in documents.fix


def test_outdated_database_server_is_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(checks, "MIN_POSTGRESQL_VERSION", 99)
    with state_of("postgresql", tmp_path) as url:
        database = run_check("database", url)
    assert not database.ok
    assert " 99 " in database.message


def test_outdated_broker_and_unchecked_policies_are_reported(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, fresh_amqp_url: str
) -> None:
    monkeypatch.setattr(broker_checks, "MIN_VERSION", (99, 0))
    with state_of("postgresql", tmp_path) as url:
        broker = run_check("RabbitMQ", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
        policies = run_check("policies", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
    assert not broker.ok
    assert "99.0" in broker.message
    assert policies.ok
    assert "--management" in policies.message


@pytest.mark.parametrize("has_key_file", [True, False])
def test_findings_agree_about_the_secret_key_of_a_distributed_up(tmp_path: Path, has_key_file: bool) -> None:
    environment = {
        "PARSEGATE_AMQP_URL": "amqp://user:password@127.0.0.1:1/vhost",
        "PARSEGATE_DATABASE_URL": "postgresql://user:password@127.0.0.1:1/name",
        "PARSEGATE_PUBLIC_URL": "https://parsegate.example",
        "PARSEGATE_DATA_DIR": str(tmp_path),
        "PARSEGATE_DAILY_BUDGET_USD": "5",
        "LLAMA_CLOUD_API_KEY": "llx-any",
    }
    settings = read_settings(environment, None)
    if has_key_file:
        with_secret_key(settings)
    findings = {finding.name: finding.ok for finding in islice(run_checks(settings, []), 2)}
    assert findings == {"settings": has_key_file, "secret key": has_key_file}


def test_broker_without_a_database_is_reported_without_advising_up() -> None:
    settings = read_settings({"PARSEGATE_AMQP_URL": "amqp://user:password@127.0.0.1:1/vhost"}, None)
    finding = next(run_checks(settings, []))
    assert not finding.ok
    assert "PARSEGATE_DATABASE_URL" in finding.message
    assert "parsegate up" not in finding.message


def test_a_stopped_local_gateway_is_a_warning_and_not_a_failure(start_program, tmp_path: Path) -> None:
    folder = {"PARSEGATE_DATA_DIR": str(tmp_path / "data")}
    url = f"sqlite:///{tmp_path}/data/parsegate.db"
    with start_program("up", "--port", "0", environment=folder) as server:
        address = server.ready_url()
        running = run_check("gateway", url, **folder)

    stopped = run_check("gateway", url, **folder)

    assert (running.ok, running.is_warning) == (True, False)
    assert (stopped.ok, stopped.is_warning) == (True, True)
    assert address in stopped.message
