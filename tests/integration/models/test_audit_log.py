"""The audit log records the actor, the subject and the old and new values of each change, but no secrets."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from domain.errors import NotFound, RequestRejected
from domain.money.budgets import GLOBAL_DAY
from domain.wire.sealing import seal, unseal
from gateway.dependencies import host_now
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.jobs import records
from models.outbox.job_webhooks import Webhook, add_webhooks, reseal
from models.service_tables import Change
from models.tables import JobWebhook
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import SECRET_KEY, Gateway, running_gateway, settings_of
from tests.support.money import limit


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    settings = settings_of(LLAMA_CLOUD_API_KEY="llx-test")
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store", settings=settings) as running:
        yield running


def changes(what: ChangeKind) -> list[tuple[str, Any, Any]]:
    return [(one.subject, one.before, one.after) for one in list_changes(100, what=what)]


def test_budget_mode_and_rate_limit_changes_are_audited(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 10)
    client = gateway.client(TokenScope.ADMIN)
    client.put("/v1/budget", json={"daily_limit_usd": 5}).raise_for_status()
    client.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    client.put("/v1/limits", json={"parse": "7/1"}).raise_for_status()
    client.put("/v1/limits", json={"parse": "9/1"}).raise_for_status()
    now, before = changes(ChangeKind.BUDGET_LIMIT)[:2]
    assert now == ("global/day", {"credits": 10.0, "usd": None}, {"credits": 4000.0, "usd": "5"}), now
    assert before[1:] == (None, {"credits": 10.0, "usd": None})
    assert changes(ChangeKind.MODE) == [("mode", "real", "mock")]
    assert changes(ChangeKind.RATE_LIMIT) == [("parse", "7/1", "9/1"), ("parse", None, "7/1")]
    body = client.get("/v1/audit", params={"what": "limit", "limit": 1}).raise_for_status().json()
    (one,) = body["items"]
    assert one["who"].startswith("admin-")
    following = client.get("/v1/audit", params={"what": "limit", "before": body["next_before"]}).json()
    assert [(one["before"], one["after"]) for one in following["items"]] == [(None, "7/1")]
    assert following["next_before"] is None


def test_rejected_changes_are_not_audited(gateway: Gateway) -> None:
    client = gateway.client(TokenScope.ADMIN)
    assert client.put("/v1/mode", json={"mode": "fast"}).status_code == 422
    assert client.put("/v1/limits", json={"parse": "x"}).status_code == 422
    with pytest.raises(NotFound):
        revoke_token("nobody", host_now())
    assert Change.select().where(Change.what != ChangeKind.TOKEN_CREATED).count() == 0


def test_token_creation_and_revocation_are_audited_without_the_secret(gateway: Gateway) -> None:
    now = host_now()
    secret = create_token("uploads", TokenScope.SUBMIT, now=now, tenant="t", expires_at=now + timedelta(days=1))
    with pytest.raises(RequestRejected):
        create_token("uploads", TokenScope.ADMIN, now=now)
    revoke_token("uploads", now)
    assert changes(ChangeKind.TOKEN_REVOKED) == [("uploads", None, None)]
    (made,) = [one for one in changes(ChangeKind.TOKEN_CREATED) if one[0] == "uploads"]
    assert (made[2]["scope"], made[2]["tenant"]) == ("submit", "t")
    assert secret not in str([change.__data__ for change in Change.select()])


def test_only_admins_can_read_the_audit_log(gateway: Gateway) -> None:
    assert gateway.client(TokenScope.SUBMIT).get("/v1/audit").status_code == 403
    assert gateway.client(TokenScope.ADMIN).get("/v1/audit?what=nothing").status_code == 400


def test_webhook_secrets_survive_key_rotation(gateway: Gateway) -> None:
    old, new = bytes.fromhex(SECRET_KEY), bytes.fromhex("ab" * 32)
    now = host_now()
    job = records.accept_submission(make_submission(document_id=str(uuid4())), initiator="t", now=now, due_at=now).job
    add_webhooks(job, [Webhook("https://example.org", [], "json", seal([old], {"secret": "s"}))], now)
    assert reseal([new, old]) == 1
    assert unseal([new], JobWebhook.get().sealed) == {"secret": "s"}
