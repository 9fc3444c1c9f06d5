"""The dashboard, `doctor` and the metrics agree on each condition that stops work, and on its end."""

import errno
import os
import re
import shutil
import threading
from datetime import timedelta

import pytest

from domain.errors import StoreUnavailable
from domain.reach import EVERYTHING
from domain.settings import Mode
from models.admin import tokens
from models.admin.credit_outage import begin_outage, end_outage
from models.admin.runtime_settings import configure_mode, mark_exhausted
from models.admin.tokens import TokenScope, create_token, find_bearer, revoke_token
from models.db.database import transaction
from models.outbox import endpoints
from models.outbox.receivers import OPERATOR_TENANT
from models.storage import store_status, write_check
from models.storage.store import Store
from models.storage.write_check import find_write_problem
from parsegate.doctor import checks
from tests.browser.day import NOON
from tests.support.dashboard import home, items
from tests.support.gateway_harness import settings_of
from tests.support.metrics import numbers
from tests.support.money import create_job, defer

RECEIVER = "https://acme.example/hook"
POSTGRESQL_URL = "postgresql://127.0.0.1/never-opened"


@pytest.fixture
def doctor(site, tmp_path, monkeypatch):
    """Run `doctor` on the site's open database, as far as the store, and return each check's outcome."""
    monkeypatch.setattr(checks, "_check_database", lambda settings: "open")
    monkeypatch.setattr(checks, "server_now", lambda: NOON)

    def run(**settings):
        outcomes = {}
        for finding in checks.run_checks(settings_of(PARSEGATE_DATA_DIR=str(tmp_path), **settings), []):
            outcomes[finding.name] = "warning" if finding.is_warning else finding.ok
            if finding.name == "store":
                break
        return outcomes

    return run


def fill_disk(patch, *, room=0):
    def sync(descriptor):
        if os.fstat(descriptor).st_size > room:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    usage = shutil.disk_usage(".")._replace(free=0)
    patch.setattr(shutil, "disk_usage", lambda path: usage)
    patch.setattr(os, "fsync", sync)


def fail_for(duration, tenant):
    with transaction():
        for moment in [NOON - duration, *[NOON] * endpoints.DISABLE_FAILURES]:
            endpoints.record_failure(tenant, RECEIVER, "HTTP 502", moment)


def test_missing_credits_are_reported_everywhere_also_after_a_pause(site, doctor):
    def reports():
        gauge = numbers(site.gateway)["parsegate_provider_out_of_credits",]
        return "credits" in items(admin), doctor().get("credits", True), gauge

    admin = site.log_in()
    refused_at = NOON - timedelta(minutes=6)
    configure_mode(Mode.REAL, now=refused_at)
    begin_outage(refused_at)
    mark_exhausted(refused_at + timedelta(minutes=5), "402", now=refused_at)
    end_outage(sent_at=refused_at - timedelta(seconds=1))
    assert reports() == (True, False, 1)
    end_outage(sent_at=NOON)
    assert reports() == (False, True, 0)


@pytest.mark.parametrize(("minutes", "outcome"), [(1, False), (9, False), (11, "warning"), (59, "warning")])
def test_doctor_only_warns_of_a_refusal_that_nothing_has_probed(doctor, minutes, outcome):
    refused_at = NOON - timedelta(minutes=minutes)
    until = refused_at + timedelta(minutes=5)
    configure_mode(Mode.REAL, now=refused_at)
    begin_outage(NOON - timedelta(days=3))
    mark_exhausted(until, "402", now=refused_at)
    defer(create_job(refused_at), until, waits_for="account")

    assert doctor()["credits"] == outcome
    [finding] = checks._check_credits(Mode.REAL)
    assert (f"{minutes} minutes ago" in finding.message) == finding.is_warning
    assert ("mode set" in finding.fix) != finding.is_warning


@pytest.mark.parametrize(
    ("stored", "title", "labels"),
    [
        (["account"], "1 job waiting for credits", {"credits"}),
        (["global/day"], "1 job waiting for budget", {"budget"}),
        ([None], "1 job waiting", set()),
        (["account", "global/day"], "2 jobs waiting for credits or budget", {"credits", "budget"}),
    ],
)
def test_each_deferred_job_is_shown_with_its_own_cause(site, stored, title, labels):
    admin = site.log_in()
    configure_mode(Mode.REAL, now=NOON)
    mark_exhausted(NOON + timedelta(minutes=5), "402", now=NOON)
    for waits_for in stored:
        defer(create_job(NOON), NOON + timedelta(minutes=5), waits_for=waits_for)

    assert items(admin)["deferred"][0] == title
    for page in (home(admin), admin.http.get("/dashboard/jobs").text):
        assert set(re.findall(r"Waiting for (\w+)", page)) == labels


@pytest.mark.parametrize("room", [0, 50_000])
def test_a_full_disk_is_reported_everywhere(site, doctor, monkeypatch, tmp_path, room):
    def reports():
        return '<li id="store"' in home(admin), doctor()["store"], numbers(site.gateway)["parsegate_store_writable",]

    monkeypatch.setattr(store_status, "REMEMBER_S", 0)
    admin = site.log_in()
    with monkeypatch.context() as patch:
        fill_disk(patch, room=room)
        assert reports() == (True, False, 0)
        page = home(site.log_in(TokenScope.READ))
        assert ('<li id="store"' in page, os.strerror(errno.ENOSPC) in page) == (True, False)
    assert reports() == (False, True, 1)
    assert list((tmp_path / "store" / "staging").iterdir()) == []


def test_failing_deletions_are_not_reported_as_refused_uploads(site, doctor, monkeypatch):
    def refuse(store, path):
        raise StoreUnavailable("Access to secret-bucket is denied")

    monkeypatch.setattr(store_status, "REMEMBER_S", 0)
    monkeypatch.setattr(Store, "delete", refuse)
    assert "secret-bucket" in home(site.log_in())
    page = home(site.log_in(TokenScope.READ))
    assert ("cannot be deleted" in page, "being refused" in page, "secret-bucket" in page) == (True, False, False)
    assert doctor()["store"] is False
    assert numbers(site.gateway)["parsegate_store_writable",] == 1


def test_a_disk_that_only_reports_no_free_space_is_writable(monkeypatch, tmp_path):
    fill_disk(monkeypatch, room=10**9)
    assert find_write_problem(Store(str(tmp_path)), POSTGRESQL_URL) is None


def test_a_full_disk_that_holds_only_the_database_is_reported(monkeypatch, tmp_path):
    store = Store(str(tmp_path / "store"))
    database = tmp_path / "database" / "parsegate.db"
    database.parent.mkdir()
    database.touch()
    assert find_write_problem(store, f"sqlite:///{database}") is None
    monkeypatch.setattr(write_check, "_check_store", lambda store: None)
    fill_disk(monkeypatch, room=50_000)
    assert os.strerror(errno.ENOSPC) in find_write_problem(store, f"sqlite:///{database}")
    assert list(database.parent.iterdir()) == [database]


def test_a_full_disk_in_front_of_an_object_store_is_reported(monkeypatch, tmp_path):
    store = Store("memory://stopped-work", spool=tmp_path)
    assert find_write_problem(store, POSTGRESQL_URL) is None
    fill_disk(monkeypatch, room=50_000)
    assert os.strerror(errno.ENOSPC) in find_write_problem(store, POSTGRESQL_URL)


def test_a_store_that_hangs_is_reported_without_waiting_for_it(monkeypatch, tmp_path):
    released = threading.Event()
    now_s = 0
    monkeypatch.setattr(store_status, "MAX_WAIT_S", 0)
    monkeypatch.setattr(store_status, "find_write_problem", lambda store, url: released.wait())
    status = store_status.StoreStatus(Store(str(tmp_path)), POSTGRESQL_URL, lambda: now_s)
    assert status.problem() is None
    now_s = store_status.HUNG_AFTER_S
    assert status.problem() is not None
    released.set()


def test_a_token_works_although_its_use_cannot_be_recorded(site, monkeypatch):
    def refuse():
        raise StoreUnavailable("database or disk is full")

    token = create_token("operator", TokenScope.ADMIN, now=NOON)
    monkeypatch.setattr(tokens, "transaction", refuse)
    assert find_bearer(token, NOON).name == "operator"


def test_a_tenants_disabled_receiver_is_a_warning_everywhere(site, doctor):
    def reports():
        gauge = numbers(site.gateway)["parsegate_disabled_receivers",]
        return "receivers" in items(admin), doctor(PARSEGATE_BUDGET_ALERT_URL=RECEIVER).get("callbacks", True), gauge

    admin = site.log_in()
    fail_for(endpoints.DISABLE_AFTER, "acme")
    assert reports() == (True, "warning", 1)
    assert items(site.log_in(TokenScope.READ, tenant="other")) == {}
    endpoints.enable(endpoints.endpoint_id("acme", RECEIVER), EVERYTHING, initiator="test", now=NOON)
    assert reports() == (False, True, 0)
    fail_for(timedelta(hours=1), "acme")
    assert reports() == (True, True, 0)


def test_a_disabled_alert_url_fails_doctor_until_it_is_replaced(doctor):
    fail_for(endpoints.DISABLE_AFTER, OPERATOR_TENANT)
    assert doctor(PARSEGATE_BUDGET_ALERT_URL=RECEIVER)["callbacks"] is False
    assert doctor(PARSEGATE_BUDGET_ALERT_URL=f"{RECEIVER}/new")["callbacks"] == "warning"


def add_token(name, *, days_left, days_idle=0):
    expires_at = NOON + timedelta(days=days_left)
    token = create_token(name, TokenScope.SUBMIT, now=NOON - timedelta(days=90), expires_at=expires_at)
    if days_idle is not None:
        find_bearer(token, NOON - timedelta(days=days_idle))


def test_only_a_token_in_use_is_reported_in_its_last_week(site):
    add_token("later", days_left=8)
    add_token("unused", days_left=1, days_idle=None)
    add_token("abandoned", days_left=1, days_idle=40)
    add_token("expired", days_left=-1, days_idle=2)
    add_token("uploader", days_left=7, days_idle=3)
    admin = site.log_in()
    [(title, link)] = items(admin).values()
    assert "uploader" in title
    assert "uploader" in admin.http.get(link).text
    revoke_token("uploader", NOON)
    assert items(admin) == {}


def test_an_admin_sees_the_first_expiring_tokens_and_others_only_their_own(site):
    for number in range(5):
        add_token(f"uploader-{number}", days_left=1)
    assert set(items(site.log_in())) == {"token-1", "token-2", "token-3", "tokens"}
    page = home(site.log_in(TokenScope.READ, expires_at=NOON + timedelta(days=2)))
    assert ('<li id="token-1"' in page, "uploader" in page) == (True, False)
