"""`doctor` and the dashboard show the assumed price of a credit and its date."""

import pytest

from domain.settings import read_settings
from models.admin.tokens import TokenScope
from parsegate.doctor.checks import run_checks
from tests.support.dashboard import dashboard_page
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of


@pytest.fixture
def database_url(tmp_path):
    with state_of("sqlite", tmp_path) as url:
        yield url


@pytest.fixture
def gateway(database_url, tmp_path):
    with running_gateway(tmp_path / "store", settings=settings_of(PARSEGATE_PLAN="pro")) as gateway:
        yield gateway


def reported_rate(database_url, folder, **environment):
    environment |= {"PARSEGATE_DATABASE_URL": database_url, "PARSEGATE_DATA_DIR": str(folder)}
    findings = run_checks(read_settings(environment, None), [])
    return next(finding.message for finding in findings if finding.name == "prices")


def test_doctor_shows_the_default_rate_and_its_date(database_url, tmp_path):
    message = reported_rate(database_url, tmp_path)
    assert "$1.50" in message
    assert "2026-11-25" in message


def test_doctor_shows_the_rate_of_a_running_gateway_with_other_settings(database_url, gateway, tmp_path):
    connection = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    assert "$1.25" in reported_rate(database_url, tmp_path, **connection)


def test_the_money_page_shows_the_rate_and_its_date(gateway):
    page = dashboard_page(gateway, "money")
    assert "$1.25 per 1,000 credits" in page
    assert "2026-11-25" in page
