"""The forms for budgets, tokens and deliveries."""

import re
from datetime import UTC, datetime, timedelta
from html import unescape
from uuid import uuid4

from structlog.testing import capture_logs

from domain.money.budgets import applicable_budgets, parse_budget_key
from domain.settings import Mode
from gateway.dashboard.admin.deliveries import PAGE_SIZE
from models.admin.audit_log import list_changes
from models.admin.runtime_settings import configure_mode
from models.admin.tokens import TokenScope, create_token, find_bearer
from models.db.database import transaction
from models.money import ledger
from models.money.budgets import get_balance, list_balances
from models.tables import Delivery, Endpoint, Token
from tests.browser.day import BERLIN, NOON, delivery
from tests.support.dashboard import detail_of
from tests.support.money import add_attempt, create_job


def balance(key):
    return get_balance(parse_budget_key(key), NOON, BERLIN)


def token_page(name):
    return f"tokens/{Token.get(Token.name == name).token_id}"


def test_every_kind_of_budget_is_created_and_audited(site):
    admin = site.log_in(name="ops")
    for key, amount, fields in (
        ("global/day", 4_000_000, {"scope": "global", "subject": "ignored", "period": "day", "limit": "$5"}),
        ("tenant:a/b/month", 70_000, {"scope": "tenant", "subject": "a/b", "period": "month", "limit": "70 credits"}),
        ("user:12345/day", 0, {"scope": "user", "subject": "12345", "period": "day", "limit": "0"}),
        ("token:ops/day", None, {"scope": "token", "subject": " ops ", "period": "day", "limit": "Unlimited"}),
    ):
        answer = admin.send("budgets/new", **fields)
        is_unused = key.startswith(("tenant", "user"))
        assert answer.headers["location"].split("&")[0] == f"/dashboard/budgets?done=budget{'_unused' * is_unused}"
        [change] = list_changes(1)
        assert (balance(key).amount, change.what, change.subject, change.initiator) == (
            amount,
            "budget.limit",
            key,
            "ops",
        )
        shown_limit = re.search(r'name="limit" value="([^"]*)"', admin.get("budgets/edit", budget=key).text)[1]
        assert admin.send(f"budgets/edit?budget={key}", do="limit", limit=shown_limit).status_code == 303
        assert balance(key).amount == amount


def test_invalid_budget_form_keeps_its_values_and_changes_nothing(site):
    admin, valid = site.log_in(), {"scope": "tenant", "subject": "acme", "period": "day", "limit": "5"}
    admin.send("budgets/new", **valid)
    edit, before = "budgets/edit?budget=tenant:acme/day", len(list_changes(9))
    for path, fields, typed in (
        ("budgets/new", valid | {"limit": "6"}, "limit"),
        ("budgets/new", valid | {"subject": " "}, "limit"),
        ("budgets/new", valid | {"scope": "user", "subject": "x" * 129}, "subject"),
        ("budgets/new", valid | {"period": "week"}, "subject"),
        (edit, {"do": "limit", "limit": "-1"}, "limit"),
        (edit, {"do": "increase", "extra": "unlimited", "until": "2h"}, "extra"),
        (edit, {"do": "increase", "extra": "1", "until": "2026-11-24 14:19"}, "until"),
        (edit, {"do": "increase", "extra": "1", "until": "9999-12-31T23:59Z"}, "until"),
    ):
        answer = admin.send(path, **fields)
        assert (answer.status_code, f'name="{typed}" value="{fields[typed]}"' in answer.text) == (422, True), fields
    assert len(list_changes(9)) == before
    statuses = [admin.get("budgets/edit", budget=key).status_code for key in ("tenant:none", "tenant:a\0", "")]
    assert statuses == [404, 422, 422]


def test_increase_ends_at_a_time_in_the_budget_time_zone(site):
    admin = site.log_in()
    admin.send("budgets/new", scope="global", period="day", limit="5")
    for until, hour in (("2026-11-24 18:00", 17), ("2026-11-24", 23), ("2026-11-24T18:00:00Z", 18)):
        admin.send("budgets/edit?budget=global/day", do="increase", extra="10 credits", until=until)
        found = balance("global/day")
        assert (found.extra, found.extra_until) == (10_000, datetime(2026, 11, 24, hour, tzinfo=UTC))


def test_only_an_admin_manages_budgets_and_tokens(site):
    user = site.log_in(TokenScope.SUBMIT, "worker")
    for path in ("budgets/new", "budgets/edit?budget=global", "tokens/new", token_page("worker")):
        assert (user.get(path).status_code, user.send(path, scope="admin").status_code) == (403, 403)
    assert user.get("tokens").status_code == 403


def test_new_token_is_shown_once_and_never_cached_or_logged(site):
    admin = site.log_in(name="ops")
    fields = {"name": "ci", "scope": "submit", "tenant": "acme", "user": "auth0|a", "expires": "90d", "budget": "$5"}
    with capture_logs() as logs:
        answer = admin.send("tokens/new", **fields)
    [secret] = re.findall(r"pg_[\w-]{43}", answer.text)
    bearer = find_bearer(secret, NOON)
    assert (bearer.scope, bearer.tenant, bearer.given_user_id) == (TokenScope.SUBMIT, "acme", "auth0|a")
    assert find_bearer(secret, NOON + timedelta(days=90)) is None
    assert answer.headers["cache-control"] == "no-store"
    assert [(one.what, one.initiator) for one in list_changes(2)] == [("token.created", "ops"), ("budget.limit", "ops")]
    again = admin.send("tokens/new", **fields | {"budget": "$9"})
    assert (again.status_code, 'value="auth0|a"' in again.text) == (422, True)
    assert [one.amount for one in list_balances(NOON, BERLIN)] == [4_000_000]
    assert secret not in again.text + admin.get("tokens").text + admin.get(token_page("ci")).text + str(logs)


def test_only_a_read_token_is_created_for_all_tenants(site):
    admin = site.log_in()
    assert admin.send("tokens/new", name="index", scope="submit", all_tenants="true").status_code == 422
    assert "All tenants" not in admin.get("tokens").text
    [secret] = re.findall(
        r"pg_[\w-]{43}", admin.send("tokens/new", name="index", scope="read", all_tenants="true").text
    )
    assert find_bearer(secret, NOON).sees_all_tenants
    assert "All tenants" in admin.get("tokens").text


def test_token_cannot_grant_more_than_it_has(site):
    guest = site.log_in(name="guest", expires_at=NOON + timedelta(hours=1, seconds=30), user_id="ada")
    new = {"name": "child", "scope": "admin", "user": "ada", "expires": "30m"}
    for changed in ({"expires": ""}, {"expires": "2h"}, {"user": ""}, {"user": "bob"}, {"tenant": "other"}):
        assert guest.send("tokens/new", **new | changed).status_code == 422, changed
    assert guest.send("tokens/new", **new).status_code == 200
    for name in ("guest", "child"):
        assert guest.send(token_page(name), scope="admin", expires="never").status_code == 422
    assert guest.send(token_page("guest"), scope="submit", expires="2026-11-24 15:20").status_code == 303
    assert Token.get(Token.name == "guest").expires_at == NOON + timedelta(hours=1, seconds=30)
    # The session may still be cached as an admin's.
    assert guest.send(token_page("child"), do="revoke").status_code == 403
    assert guest.send("tokens/new", **new | {"name": "late"}).status_code == 403


def test_token_cannot_be_widened_or_revived(site):
    admin = site.log_in(name="ops")
    create_token("reader", TokenScope.READ, now=NOON)
    create_token("old", TokenScope.READ, now=NOON - timedelta(days=2), expires_at=NOON)
    assert admin.send(token_page("reader"), scope="submit", expires="").status_code == 422
    assert admin.send(token_page("old"), scope="read", expires="7d").status_code == 422
    assert admin.send(token_page("reader"), scope="read", expires="7d").status_code == 303
    assert [admin.send(token_page("reader"), do="revoke").status_code for _ in range(2)] == [303, 303]
    assert admin.send(token_page("reader"), scope="read", expires="9d").status_code == 422
    assert [(one.what, one.initiator) for one in list_changes(2)] == [
        ("token.revoked", "ops"),
        ("token.changed", "ops"),
    ]
    assert admin.get(f"tokens/{uuid4()}").status_code == 404


def listed(page):
    return re.findall(r'<tr id="delivery-([^"]+)">', page)


def test_deliveries_are_listed_and_resent_only_for_their_owner(site):
    own, colleague, foreign = (
        str(
            delivery(
                create_job(NOON, tenant=tenant, user_id=user), "https://a.example/hook?key=hunter2", error="HTTP 500"
            )
        )
        for tenant, user in (("acme", "ada"), ("acme", "bob"), ("other", "ada"))
    )
    ada, reader = (
        site.log_in(TokenScope.SUBMIT, "ada", tenant="acme", user_id="ada"),
        site.log_in(TokenScope.READ, tenant="acme"),
    )
    page = reader.get("deliveries").text
    assert (set(listed(page)), "hunter2" in page) == ({own, colleague}, False)
    assert listed(ada.get("deliveries").text) == [own]
    assert reader.send("deliveries", delivery=own).status_code == 403
    assert [ada.send("deliveries", delivery=one).status_code for one in (colleague, foreign, "x")] == [404, 404, 400]
    first, second = (ada.send("deliveries", delivery=own) for _ in range(2))
    assert (first.status_code, second.status_code, bool(detail_of(second))) == (303, 422, True)
    assert [message.actor_name for message in site.publisher.enqueued] == ["notify"]
    assert [str(row.delivery_id) for row in Delivery.select().where(Delivery.due_at.is_null(False))] == [own]
    assert (list_changes(1)[0].what, list_changes(1)[0].initiator) == ("delivery.sent_again", "ada")


def test_every_delivery_is_on_one_page(site):
    job = create_job(NOON)
    made = [delivery(job, f"https://a.example/{n}", NOON - timedelta(minutes=n // 30)) for n in range(PAGE_SIZE + 5)]
    admin = site.log_in()
    first = admin.get("deliveries").text
    second = admin.http.get(unescape(re.search(r'rel="next" href="([^"]+)"', first)[1])).text
    assert sorted(listed(first) + listed(second)) == sorted(map(str, made))


def test_disabled_receiver_is_enabled_by_its_tenant(site):
    failure = {"failing_since": NOON, "failures": 9, "last_error": "HTTP 410", "disabled_at": NOON}
    endpoint = str(Endpoint.create(endpoint_id=uuid4(), tenant="acme", url="https://a.example/", **failure).endpoint_id)
    for options, status in (
        ({"tenant": "other"}, 404),
        ({"tenant": "acme", "user_id": "ada"}, 403),
        ({"tenant": "acme"}, 303),
    ):
        session = site.log_in(TokenScope.SUBMIT, **options)
        assert (endpoint in session.get("deliveries").text) == (status == 303)
        assert session.send("deliveries", endpoint=endpoint).status_code == status
    assert not Endpoint.select().exists()


def test_a_user_gets_a_limit_of_their_own_and_returns_to_that_of_each_user(site):
    admin, edit = site.log_in(), "budgets/edit?budget=user:ada/day"
    admin.send("budgets/new", scope="each-user", subject="ignored", period="day", limit="5 credits")
    configure_mode(Mode.REAL, now=NOON)
    attempt = add_attempt(create_job(NOON, user_id="ada"), 5000, NOON)
    with transaction():
        ledger.reserve(
            attempt.attempt_id, 5000, applicable_budgets("default", "ada", None), now=NOON, zone=BERLIN, why=""
        )
    assert "budgets/edit?budget=user%3Aada/day" in admin.get("budgets").text
    assert '<li id="users-day">' in admin.get("money").text
    assert 'form="remove-limit"' not in admin.get(edit).text

    assert admin.send("budgets/new", scope="user", subject="ada", period="day", limit="9 credits").status_code == 303
    assert balance("user:ada").remaining == 4000
    admin.send(edit, do="remove")
    assert (balance("user:ada").remaining, balance("user:ada").is_inherited) == (0, True)
