"""What `parsegate doctor` finds where a server is too old, a clock is wrong, or something was not looked at."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from domain.settings import Mode, read_settings
from models.admin.runtime_settings import configure_mode
from models.jobs.records import accept_submission
from models.recovery.checkpoint import mark_restored
from parsegate.doctor import broker_checks, checks
from parsegate.doctor.checks import Finding, run_checks
from tests.support.database import an_order, state_of


def found(name: str, url: str, **others: str) -> Finding:
    """What is said of one thing; what comes after it is not looked at."""
    settings = read_settings({"PARSEGATE_DATABASE_URL": url, "PARSEGATE_SECRET_KEY": "0123456789abcdef" * 4, **others})
    return next(finding for finding in run_checks(settings, []) if finding.name == name)


def test_a_clock_that_is_off(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("clocks", url).ok
        monkeypatch.setattr(checks, "server_now", lambda: datetime.now(UTC) - timedelta(minutes=2))
        clocks = found("clocks", url)
    assert not clocks.ok
    assert "120" in clocks.message
    assert "NTP" in clocks.fix


def test_the_mode_is_that_of_the_workers_whatever_this_host_is_told(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("mode", url).message.startswith("mock")
        configure_mode(Mode.REAL, now=datetime.now(UTC))
        assert found("mode", url).message.startswith("real (")
        assert (provider := found("provider", url)).ok
        assert "LLAMA_CLOUD_API_KEY" in provider.message


@pytest.mark.parametrize(("minutes_ago", "well"), [(14, True), (20, False)])
def test_a_restored_copy_that_pays_nothing_yet(tmp_path: Path, minutes_ago: int, well: bool) -> None:
    with state_of("sqlite", tmp_path) as url:
        copy = mark_restored(datetime.now(UTC) - timedelta(minutes=minutes_ago))
        restore = found("restore", url)
    assert restore.ok is well
    assert f"{copy.at + timedelta(minutes=15):%H:%M:%S} UTC" in restore.message


def test_documents_at_which_nobody_looks(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("documents", url).ok
        long_ago = datetime.now(UTC) - timedelta(minutes=10)
        accept_submission(an_order(), who="test", now=long_ago, due_at=long_ago)
        documents = found("documents", url)
    assert not documents.ok
    assert "10 minutes" in documents.message
    assert "parsegate clock" in documents.fix


def test_a_database_server_that_is_too_old(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(checks, "MIN_POSTGRESQL_VERSION", 99)
    with state_of("postgresql", tmp_path) as url:
        database = found("database", url)
    assert not database.ok
    assert " 99 " in database.message


def test_a_broker_that_is_too_old_and_policies_that_nobody_looked_at(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, fresh_amqp_url: str
) -> None:
    monkeypatch.setattr(broker_checks, "MIN_VERSION", (99, 0))
    with state_of("postgresql", tmp_path) as url:
        broker = found("RabbitMQ", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
        policies = found("policies", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
    assert not broker.ok
    assert "99.0" in broker.message
    assert policies.ok
    assert "--management" in policies.message
