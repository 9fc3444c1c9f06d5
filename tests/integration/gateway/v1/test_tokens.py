"""`/v1/tokens`."""

from datetime import timedelta
from uuid import uuid4

import pytest
from structlog.testing import capture_logs

from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token, find_bearer, list_tokens, revoke_token
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway

UPLOADS = {"name": "uploads", "scope": "submit"}


@pytest.fixture
def gateway(tmp_path, request):
    with state_of(getattr(request, "param", "sqlite"), tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def as_admin(gateway, **terms):
    secret = create_token("root", TokenScope.ADMIN, now=host_now(), **terms)
    gateway.http.headers["Authorization"] = f"Bearer {secret}"
    return gateway.http


def names():
    return [token.name for token in list_tokens()]


def budget_limits(http):
    return {one["budget"]: one["limit_usd"] for one in http.get("/v1/budget").json()["budgets"]}


@pytest.mark.parametrize("gateway", KINDS, indirect=True)
def test_token_is_created_listed_and_revoked(gateway):
    http = as_admin(gateway)
    answer = http.post("/v1/tokens", json=UPLOADS | {"tenant": "acme", "user_id": "auth0|7", "expires_at": "90d"})
    assert answer.status_code == 201
    created = answer.json()
    secret = created.pop("token")
    bearer = find_bearer(secret, host_now() + timedelta(days=89))
    assert (bearer.scope, bearer.tenant, bearer.given_user_id) == (TokenScope.SUBMIT, "acme", "auth0|7")
    assert find_bearer(secret, host_now() + timedelta(days=91)) is None
    listed = http.get("/v1/tokens").json()["items"]
    assert [one["name"] for one in listed] == ["root", "uploads"]
    assert listed[1] | {"last_used_at": None, "note": None} == created
    assert created["status"] == "active"

    revoked = http.delete(f"/v1/tokens/{created['token_id']}").raise_for_status().json()
    assert revoked["status"] == "revoked"
    assert find_bearer(secret, host_now()) is None
    assert http.delete(f"/v1/tokens/{created['token_id']}").json() == revoked
    assert http.delete(f"/v1/tokens/{uuid4()}").status_code == 404
    changes = [
        (one["what"], one["who"]) for one in http.get("/v1/audit").json()["items"] if one["subject"] == "uploads"
    ]
    assert changes == [("token.revoked", "root"), ("token.created", "root")]


def test_secret_appears_in_one_response_and_nowhere_else(gateway, tmp_path):
    with capture_logs() as lines:
        http = as_admin(gateway)
        answer = http.post("/v1/tokens", json=UPLOADS)
        later = http.get("/v1/tokens").text + http.get("/v1/audit").text
    secret = answer.json()["token"]
    assert answer.headers["Cache-Control"] == "no-store"
    assert secret not in later + str(lines)
    assert not any(secret.encode() in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())


@pytest.mark.parametrize("scope", [TokenScope.READ, TokenScope.SUBMIT])
def test_a_tenants_token_can_neither_see_nor_change_tokens(gateway, scope):
    http = gateway.client(scope, "acme")
    (own,) = list_tokens()
    answers = [http.get("/v1/tokens"), http.post("/v1/tokens", json=UPLOADS), http.delete(f"/v1/tokens/{own.token_id}")]
    assert [answer.status_code for answer in answers] == [403] * 3
    assert [token.revoked_at for token in list_tokens()] == [None]


def test_a_token_cannot_escape_its_expiry_or_its_user(gateway):
    http = as_admin(gateway, tenant="acme", user_id="ann", expires_at=host_now() + timedelta(days=2))
    within = UPLOADS | {"user_id": "ann", "expires_at": "1d"}
    for beyond in ({"expires_at": None}, {"expires_at": "3d"}, {"user_id": None}, {"user_id": "bob"}, {"tenant": "b"}):
        assert http.post("/v1/tokens", json=within | beyond).status_code == 422, beyond
    assert names() == ["root"]
    assert http.post("/v1/tokens", json=within).json()["tenant"] == "acme"


def test_a_token_revoked_a_moment_ago_changes_nothing(gateway):
    http = as_admin(gateway)
    created = http.post("/v1/tokens", json=UPLOADS).json()
    revoke_token("root", host_now())
    assert http.post("/v1/tokens", json=UPLOADS | {"name": "other"}).status_code == 401
    assert http.delete(f"/v1/tokens/{created['token_id']}").status_code == 401
    assert find_bearer(created["token"], host_now()) is not None


def test_a_taken_name_is_a_conflict_and_leaves_that_tokens_budget_alone(gateway):
    http = as_admin(gateway)
    http.post("/v1/tokens", json=UPLOADS | {"budget_usd": 5}).raise_for_status()
    assert http.post("/v1/tokens", json=UPLOADS | {"budget_usd": 500}).status_code == 409
    assert budget_limits(http)["token:uploads/day"] == 5


def test_invalid_fields_create_nothing(gateway):
    http = as_admin(gateway)
    for changes in (
        *({"name": name} for name in ("", " ", "a/day", "a\nb", "x" * 201, 7)),
        *({"scope": scope} for scope in ("root", None)),
        *({"expires_at": time} for time in ("soon", "2001-01-01T00:00:00Z", "2999-01-01T00:00:00", "99999999d", 7)),
        *({"budget_usd": amount} for amount in (-1, True, "much", 1e30)),
        {"tenant": ""},
        {"user_id": ""},
        {"name": "a/b", "budget_usd": 1},
        {"token": "pg_chosen"},
    ):
        assert http.post("/v1/tokens", json=UPLOADS | changes).status_code == 422, changes
    assert http.post("/v1/tokens", json=[]).status_code == 422
    assert http.post("/v1/tokens", data=UPLOADS).status_code == 415
    assert names() == ["root"]


def test_read_token_for_all_tenants_is_listed_and_audited_as_one(gateway):
    http = as_admin(gateway)
    secret = http.post("/v1/tokens", json={"name": "index", "scope": "read", "all_tenants": True}).json()["token"]
    assert find_bearer(secret, host_now()).reach.tenant is None
    assert [one["all_tenants"] for one in http.get("/v1/tokens").json()["items"]] == [False, True]
    assert http.get("/v1/audit").json()["items"][0]["after"]["all_tenants"] is True


@pytest.mark.parametrize(
    ("terms", "admin"),
    [({"scope": "submit"}, {}), ({"scope": "admin"}, {}), ({"user_id": "ann"}, {}), ({}, {"user_id": "ann"})],
)
def test_only_a_read_token_without_a_user_gets_all_tenants(gateway, terms, admin):
    body = {"name": "index", "scope": "read", "all_tenants": True, **terms}
    assert (as_admin(gateway, **admin).post("/v1/tokens", json=body).status_code, names()) == (422, ["root"])
