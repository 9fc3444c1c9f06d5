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
from parsegate.doctor.checks import Finding, examine
from tests.support.database import an_order, state_of


def found(name: str, url: str, **others: str) -> Finding:
    """What is said of one thing; what comes after it is not looked at."""
    settings = read_settings({"PARSEGATE_DATABASE_URL": url, "PARSEGATE_SECRET_KEY": "0123456789abcdef" * 4, **others})
    return next(finding for finding in examine(settings, []) if finding.name == name)


def test_a_clock_that_is_off(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("clocks", url).well
        monkeypatch.setattr(checks, "server_now", lambda: datetime.now(UTC) - timedelta(minutes=2))
        clocks = found("clocks", url)
    assert not clocks.well
    assert "120" in clocks.words
    assert "NTP" in clocks.mend


def test_the_mode_is_that_of_the_workers_whatever_this_host_is_told(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("mode", url).words.startswith("mock")
        configure_mode(Mode.REAL, now=datetime.now(UTC))
        assert found("mode", url).words.startswith("real (")
        assert (provider := found("provider", url)).well
        assert "LLAMA_CLOUD_API_KEY" in provider.words


@pytest.mark.parametrize(("minutes_ago", "well"), [(14, True), (20, False)])
def test_a_restored_copy_that_pays_nothing_yet(tmp_path: Path, minutes_ago: int, well: bool) -> None:
    with state_of("sqlite", tmp_path) as url:
        copy = mark_restored(datetime.now(UTC) - timedelta(minutes=minutes_ago))
        restore = found("restore", url)
    assert restore.well is well
    assert f"{copy.at + timedelta(minutes=15):%H:%M:%S} UTC" in restore.words


def test_documents_at_which_nobody_looks(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path) as url:
        assert found("documents", url).well
        long_ago = datetime.now(UTC) - timedelta(minutes=10)
        accept_submission(an_order(), who="test", now=long_ago, due_at=long_ago)
        documents = found("documents", url)
    assert not documents.well
    assert "10 minutes" in documents.words
    assert "parsegate clock" in documents.mend


def test_a_database_server_that_is_too_old(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(checks, "LEAST_POSTGRESQL", 99)
    with state_of("postgresql", tmp_path) as url:
        database = found("database", url)
    assert not database.well
    assert " 99 " in database.words


def test_a_broker_that_is_too_old_and_policies_that_nobody_looked_at(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, fresh_amqp_url: str
) -> None:
    monkeypatch.setattr(broker_checks, "LEAST_VERSION", (99, 0))
    with state_of("postgresql", tmp_path) as url:
        broker = found("RabbitMQ", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
        policies = found("policies", url, PARSEGATE_AMQP_URL=fresh_amqp_url)
    assert not broker.well
    assert "99.0" in broker.words
    assert policies.well
    assert "--management" in policies.words
