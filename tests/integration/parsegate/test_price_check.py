"""`doctor` and the dashboard show the assumed price of a credit and its date. `doctor` warns of other bills."""

import pytest

from domain.money.budgets import GLOBAL_DAY
from domain.settings import read_settings
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.money import drifts
from parsegate.doctor.checks import run_checks
from tests.support.dashboard import dashboard_page
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.money import assumed, limit


@pytest.fixture
def database_url(tmp_path):
    with state_of("sqlite", tmp_path) as url:
        yield url


@pytest.fixture
def gateway(database_url, tmp_path):
    with running_gateway(tmp_path / "store", settings=settings_of(PARSEGATE_PLAN="pro")) as gateway:
        yield gateway


def check_prices(database_url, folder, **environment):
    environment |= {"PARSEGATE_DATABASE_URL": database_url, "PARSEGATE_DATA_DIR": str(folder)}
    findings = run_checks(read_settings(environment, None), [])
    return next(finding for finding in findings if finding.name == "prices")


def test_doctor_shows_the_default_rate_and_its_date(database_url, tmp_path):
    message = check_prices(database_url, tmp_path).message
    assert "$1.50" in message
    assert "2026-11-25" in message


def test_doctor_shows_the_rate_of_a_running_gateway_with_other_settings(database_url, gateway, tmp_path):
    connection = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    assert "$1.25" in check_prices(database_url, tmp_path, **connection).message


@pytest.mark.parametrize("is_remote", [False, True])
def test_doctor_warns_of_a_billing_discrepancy_until_it_is_explained(database_url, gateway, tmp_path, is_remote):
    connection = {}
    if is_remote:
        connection = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.READ)}
        database_url = f"sqlite:///{tmp_path}/missing.db"
    limit(GLOBAL_DAY, 8000)
    assumed()

    finding = check_prices(database_url, tmp_path, **connection)
    assert (finding.ok, finding.is_warning) == (True, True)
    assert "parsegate drifts list" in finding.fix

    [drift] = drifts.list_drifts(10)
    drifts.explain(drift, "Confirmed.", now=server_now())
    assert not check_prices(database_url, tmp_path, **connection).is_warning


def test_the_money_page_shows_the_rate_and_its_date(gateway):
    page = dashboard_page(gateway, "money")
    assert "$1.25 per 1,000 credits" in page
    assert "2026-11-25" in page
