"""``/v1/drifts``: listing billing discrepancies and resolving them manually."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.money.settlement import DriftKind
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from models.jobs import attempts
from models.money import drifts, ledger_check
from models.money.budgets import get_balance
from models.outbox.service_events import ServiceEvents
from models.tables import Delivery, LedgerEntry
from parsegate.cli import cli
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, running_gateway
from tests.support.money import ZONE, assumed, limit, reserve_credits


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store") as running:
        limit(GLOBAL_DAY, 8000)
        yield running


def listed(
    gateway: Gateway, query: str = "", scope: TokenScope = TokenScope.ADMIN, tenant: str = "default"
) -> list[Any]:
    return list(gateway.client(scope, tenant).get(f"/v1/drifts{query}").raise_for_status().json()["items"])


def test_a_drift_is_listed_until_it_is_explained(gateway: Gateway) -> None:
    attempt, other = assumed(), assumed("other")
    attempt_ids = [drift["attempt_id"] for drift in listed(gateway)]
    assert attempt_ids == [str(other.attempt_id), str(attempt.attempt_id)]
    assert [drift["attempt_id"] for drift in listed(gateway, "?limit=1")] == attempt_ids[:1]
    (drift,) = listed(gateway, scope=TokenScope.READ)
    assert (drift["attempt_id"], drift["job_id"]) == (str(attempt.attempt_id), str(attempt.job_id))
    assert (drift["kind"], drift["priced_credits"], drift["billed_credits"]) == ("unexplained_zero", 30, 0)
    assert (drift["settled_credits"], drift["assumed"], drift["explained_at"]) == (30, True, None)
    path = f"/v1/drifts/{drift['drift_id']}/explain"
    assert gateway.client(TokenScope.READ).post(path, json={"explanation": "ours"}).status_code == 403
    result = gateway.client(TokenScope.ADMIN).post(path, json={"explanation": " as agreed "}).raise_for_status().json()
    assert (result["explanation"], result["settled_credits"], result["asked_again_at"]) == ("as agreed", 30, None)
    assert result["explained_by"].startswith("admin")
    assert listed(gateway, scope=TokenScope.READ) == []
    (again,) = listed(gateway, "?all=true", TokenScope.READ)
    assert again | {"also_explained": []} == result


def test_explaining_with_billed_amount_adjusts_settlement(gateway: Gateway) -> None:
    attempt = assumed()
    (drift,) = listed(gateway)
    path = f"/v1/drifts/{drift['drift_id']}/explain"
    result = gateway.client(TokenScope.ADMIN).post(path, json={"explanation": "free of charge", "billed_credits": 0})
    assert (result.json()["settled_credits"], result.json()["assumed"]) == (0, False)
    assert get_balance(GLOBAL_DAY, host_now(), ZONE).spent == 0
    (entry,) = LedgerEntry.select().where(LedgerEntry.attempt == attempt.attempt_id, LedgerEntry.kind == "adjust")
    assert "free of charge" in entry.why
    assert ledger_check.find_ledger_inconsistencies() == []


def test_the_command_corrects_an_amount_and_keeps_its_explanation(gateway: Gateway) -> None:
    assumed()
    (drift,) = listed(gateway)
    environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    for arguments in (["see the invoice", "--billed", "3000"], ["--billed", "3"]):
        outcome = CliRunner().invoke(cli, ["drifts", "explain", str(drift["drift_id"]), *arguments], env=environment)
        assert outcome.exit_code == 0, outcome.output
    (corrected,) = listed(gateway, "?all=true")
    assert (corrected["explanation"], corrected["settled_credits"]) == ("see the invoice", 3)


def test_manual_amount_can_be_revised_but_provider_amount_cannot(gateway: Gateway) -> None:
    attempt, http = assumed(), gateway.client(TokenScope.ADMIN)
    (drift,) = listed(gateway)
    path = f"/v1/drifts/{drift['drift_id']}/explain"
    for billed in (0, 9):
        result = http.post(path, json={"explanation": "by their mail", "billed_credits": billed}).raise_for_status()
        assert result.json()["settled_credits"] == billed
        assert get_balance(GLOBAL_DAY, host_now(), ZONE).spent == billed * 1000
    assert ledger_check.find_ledger_inconsistencies() == []
    drifts.explain(drifts.get_drift(drift["drift_id"]), "the provider billed 9 after all", now=host_now())
    refused = http.post(path, json={"explanation": "or not", "billed_credits": 0})
    assert (refused.status_code, refused.json()["type"]) == (409, "/problems/order_conflict")
    assert attempts.get_attempt(attempt.attempt_id).billed == 9000
    (kept,) = listed(gateway, "?all=true")
    assert kept["explanation"] == "the provider billed 9 after all"


def test_explained_drift_is_not_rechecked(gateway: Gateway) -> None:
    """An operator explains the drift while a recheck is in flight."""
    attempt = assumed()
    (known,) = drifts.find_pending_rechecks(attempt.job_id)
    drifts.explain(known, "free of charge", now=host_now(), by="me")
    drifts.schedule_recheck(known, now=host_now(), answered=True)
    assert drifts.get_drift(known.drift_id).due_at is None


def test_a_mistyped_amount_opens_no_second_drift(gateway: Gateway) -> None:
    assumed()
    (drift,) = listed(gateway)
    path = f"/v1/drifts/{drift['drift_id']}/explain"
    for billed in (3000, 30):
        result = gateway.client(TokenScope.ADMIN).post(path, json={"explanation": "mail", "billed_credits": billed})
        assert result.json()["settled_credits"] == billed
        assert [each["drift_id"] for each in listed(gateway, "?all=true")] == [drift["drift_id"]]
    assert get_balance(GLOBAL_DAY, host_now(), ZONE).spent == 30_000
    assert ledger_check.find_ledger_inconsistencies() == []


def test_the_correction_closes_the_second_drift_that_an_earlier_release_opened(gateway: Gateway) -> None:
    attempt, http = assumed(), gateway.client(TokenScope.ADMIN)
    (drift,) = listed(gateway)
    path = f"/v1/drifts/{drift['drift_id']}/explain"
    http.post(path, json={"explanation": "mail", "billed_credits": 3000}).raise_for_status()
    drifts.record_drift(attempt, DriftKind.OVER_RESERVATION, Millicredits(3_000_000), now=host_now())
    assert len(listed(gateway)) == 1

    http.post(path, json={"explanation": "mistyped", "billed_credits": 30}).raise_for_status()

    assert listed(gateway) == []


@pytest.mark.parametrize(
    ("body", "status"),
    [
        ("[]", 422),
        ("{}", 422),
        ('{"billed_credits": 3}', 422),
        ('{"explanation": " "}', 422),
        ('{"explanation": 7}', 422),
        ('{"explanation": "a", "why": 1}', 422),
        ('{"explanation": "a", "billed_credits": -1}', 422),
        ('{"explanation": "a", "billed_credits": true}', 422),
        ('{"explanation": "a", "billed_credits": "3"}', 422),
        ('{"explanation": "a", "billed_credits": 0.0001}', 422),
        ('{"explanation": "a", "billed_credits": 1e12}', 422),
        ('{"explanation": "a", "billed_credits": NaN}', 400),
        ("{", 400),
    ],
)
def test_malformed_explanation_changes_nothing(gateway: Gateway, body: str, status: int) -> None:
    assumed()
    (drift,) = listed(gateway)
    headers = {"Content-Type": "application/json"}
    answer = gateway.client(TokenScope.ADMIN).post(
        f"/v1/drifts/{drift['drift_id']}/explain", content=body, headers=headers
    )
    assert (answer.status_code, answer.headers["Content-Type"]) == (status, "application/problem+json")
    assert listed(gateway) == [drift]


@pytest.mark.parametrize("path", ["7/explain", "0/explain", "9223372036854775808/explain", "x/explain"])
def test_unknown_drift_is_404(gateway: Gateway, path: str) -> None:
    answer = gateway.client(TokenScope.ADMIN).post(f"/v1/drifts/{path}", json={"explanation": "a"})
    assert answer.status_code == 404


@pytest.mark.parametrize(
    "query",
    [
        "?limit=0",
        "?limit=1001",
        "?limit=x",
        "?limit=1_0",
        "?limit=%2B5",
        "?limit=1&limit=2",
        "?all=perhaps",
        "?all=maybe",
    ],
)
def test_a_malformed_parameter_is_400(gateway: Gateway, query: str) -> None:
    assert gateway.client(TokenScope.READ).get(f"/v1/drifts{query}").status_code == 400


def test_drift_event_is_published_once(gateway: Gateway) -> None:
    attempt, events = reserve_credits(30), ServiceEvents("test-instance", exchange=True)
    reported = [
        events.report_drift(attempt, DriftKind.OVER_PRICE, Millicredits(40_000), now=host_now()) for _ in range(2)
    ]
    assert reported == [True, False]
    assert [row.event_type for row in Delivery.select()] == ["billing.drift"]
