"""``GET /v1/usage``: settled spend, tenant visibility and CSV formula escaping."""

import csv
import io
from collections.abc import Iterator
from pathlib import Path

import pytest

from domain.clock import format_utc
from domain.money.budgets import GLOBAL_DAY
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from parsegate.cli.money_tables import usage_table
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, running_gateway
from tests.support.money import limit, reserve_credits

JSON = {"Content-Type": "application/json"}


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def gateway(kind: str, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store") as gateway:
        yield gateway


@pytest.fixture
def spending(gateway: Gateway) -> Gateway:
    limit(GLOBAL_DAY, None)
    reserve_credits(10, settle=8, tenant="acme", tags=["=cmd|' /C calc'!A0", "q4"], tier="agentic")
    reserve_credits(10, settle=2, tenant="other", tags=["q4"], tier="fast")
    reserve_credits(10, tenant="other")
    return gateway


def test_usage_says_what_was_settled(spending: Gateway) -> None:
    http = spending.client(TokenScope.ADMIN)
    body = http.get("/v1/usage", params={"by": "tag"}).json()
    assert (body["by"], body["credits"], body["usd"], body["documents"]) == ("tag", 10, 0.0125, 2)
    assert [(row["key"], row["credits"]) for row in body["rows"]] == [("q4", 10), ("=cmd|' /C calc'!A0", 8)]
    today = host_now().date().isoformat()
    [row] = http.get("/v1/usage").json()["rows"]
    assert row == {"key": today, "documents": 2, "pages": 0, "credits": 10, "usd": 0.0125}
    assert http.get("/v1/usage", params={"tenant": "other"}).json()["credits"] == 2


def test_usage_is_filtered_by_time_range(spending: Gateway) -> None:
    http = spending.client(TokenScope.ADMIN)
    today, now = host_now().date().isoformat(), format_utc(host_now())
    for params, credits_amount in (
        ({"since": today}, 10),
        ({"until": today}, 10),
        ({"since": today, "until": today}, 10),
        ({"since": today[:7], "until": today[:7]}, 10),
        ({"until": "2020-01"}, 0),
        ({"since": now}, 0),
        ({"until": "2020-01-01"}, 0),
        ({"until": now.replace("Z", "+00:00")}, 10),
    ):
        assert http.get("/v1/usage", params=params).json()["credits"] == credits_amount, params


@pytest.mark.parametrize("query", ["by=tenant&by=month", "by=tenant,month", "by=Tenant&by=month&by=tenant"])
def test_two_groupings_give_a_column_each(spending: Gateway, query: str) -> None:
    http = spending.client(TokenScope.ADMIN)
    month = f"{host_now():%Y-%m}"
    body = http.get(f"/v1/usage?{query}").json()
    assert body["by"] == "tenant,month"
    assert [(row["keys"], row["credits"]) for row in body["rows"]] == [
        ({"tenant": "acme", "month": month}, 8),
        ({"tenant": "other", "month": month}, 2),
    ]
    lines = http.get(f"/v1/usage?{query}&format=csv").text.splitlines()
    assert lines[0] == "tenant,month,documents,pages,credits,usd,saved_credits,saved_usd"
    assert lines[1].startswith(f"acme,{month},1,0,8,")
    assert usage_table(body).splitlines()[3].split() == ["acme", month, "1", "0", "8", "$0.0100"]


def test_a_token_sees_its_own_tenants_usage(spending: Gateway) -> None:
    http = spending.client(TokenScope.READ, "acme")
    body = http.get("/v1/usage", params={"by": "tenant"}).json()
    assert ([row["key"] for row in body["rows"]], body["credits"]) == (["acme"], 8)
    assert http.get("/v1/usage", params={"tenant": "acme"}).json()["credits"] == 8
    assert http.get("/v1/usage", params={"tenant": "other"}).status_code == 422


def test_csv_escapes_spreadsheet_formulas(spending: Gateway) -> None:
    for tag in ("+1", "-1", "@SUM(A1)", "\t=1", "  =1", "fine", 'a,b"c'):
        reserve_credits(1, settle=1, tags=[tag])
    answer = spending.client(TokenScope.ADMIN).get("/v1/usage", params={"by": "tag", "format": "csv"})
    assert answer.headers["Content-Type"] == "text/csv; charset=utf-8"
    head, *rows = list(csv.reader(io.StringIO(answer.text)))
    assert head == ["tag", "documents", "pages", "credits", "usd", "saved_credits", "saved_usd"]
    assert {row[0] for row in rows} == {
        "q4",
        "'=cmd|' /C calc'!A0",
        "'+1",
        "'-1",
        "'@SUM(A1)",
        "'\t=1",
        "'  =1",
        "fine",
        'a,b"c',
    }
    assert ["q4", "2", "0", "10", "0.01250", "0", "0"] in rows


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    "query",
    [
        "by=planet",
        "by=",
        "by=day&by=planet",
        "since=2026-13",
        "since=recently",
        "since=2026-02-30",
        "since=2026-11-24T12:00:00",
        "until=9999-12-31T23:59:59-23:59",
        "until=9999-12-31",
        "since=2026-11-24&until=2026-11-23",
        "format=xml",
        "limit=7",
    ],
)
def test_invalid_usage_query_is_422(gateway: Gateway, query: str) -> None:
    answer = gateway.client(TokenScope.READ).get(f"/v1/usage?{query}")
    assert (answer.status_code, bool(answer.json().get("detail"))) == (422, True)
