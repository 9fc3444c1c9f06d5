"""``GET /v1/documents``: filters, search and stable pagination."""

from base64 import urlsafe_b64encode
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

from domain.errors import RequestRejected
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from models.db.database import transaction
from models.jobs import records
from models.tables import Job
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import Gateway, running_gateway

DETAIL_ONLY_FIELDS = {"history", "queue_position", "expected_start_at", "needs_higher_limit"}
"""Fields returned for a single job but not in a list."""


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def submit_job(number: int = 0, **fields: Any) -> str:
    """Create a job. Jobs with the same `number` share a creation time."""
    now = host_now() - timedelta(days=1) + timedelta(seconds=number)
    return str(records.accept_submission(make_submission(**fields), initiator="test", now=now, due_at=now).job.job_id)


def listed(
    gateway: Gateway, query: str = "", scope: TokenScope = TokenScope.ADMIN, tenant: str = "default"
) -> dict[str, Any]:
    return dict(gateway.client(scope, tenant).get(f"/v1/documents{query}").raise_for_status().json())


def ids(page: dict[str, Any]) -> list[str]:
    return [job["job_id"] for job in page["items"]]


def test_pagination_returns_each_job_once_while_jobs_are_added(gateway: Gateway) -> None:
    """Many of the jobs share a creation time."""
    known = [submit_job(number // 5) for number in range(23)]
    seen: list[str] = []
    page = listed(gateway, "?limit=4")
    while True:
        seen += ids(page)
        submit_job(1000)
        if page["next_cursor"] is None:
            break
        page = listed(gateway, f"?limit=4&cursor={page['next_cursor']}")
        assert len(page["items"]) <= 4
    assert sorted(seen) == sorted(known)
    times = [Job.get_by_id(UUID(job_id)).created_at for job_id in seen]
    assert times == sorted(times, reverse=True)
    assert listed(gateway, "?limit=1000")["next_cursor"] is None


def test_an_item_is_the_job_without_its_history(gateway: Gateway) -> None:
    job_id = submit_job(filename="policy.pdf")
    (item,) = listed(gateway)["items"]
    whole = gateway.client(TokenScope.ADMIN).get(f"/v1/documents/{job_id}").json()
    assert item == {name: value for name, value in whole.items() if name not in DETAIL_ONLY_FIELDS}
    assert (item["filename"], item["credits"], item["state"]) == ("policy.pdf", 0, "received")


def test_filters_can_be_combined(gateway: Gateway) -> None:
    user, document, correlation = uuid4(), uuid4(), uuid4()
    mine = submit_job(
        1, user_id=user, document_id=document, filename="Annual REPORT 50%_a.pdf", correlation_id=correlation
    )
    failed, other = submit_job(2, user_id=user), submit_job(3, tenant="other", filename="report.txt")
    with transaction():
        arrange.fail(records.get_job(UUID(failed)), RequestRejected("no"), initiator="t", now=host_now())
    for query, found in {
        f"?document_id={document}": [mine],
        f"?user_id={user}": [failed, mine],
        f"?user_id={user}&state=received": [mine],
        "?state=failed": [failed],
        "?state=failed,received": [other, failed, mine],
        "?q=report": [other, mine],
        "?q=50%25_": [mine],
        "?q=0%25_": [mine],
        "?q=_": [mine],
        "?q=%25": [mine],
        f"?q={document}": [mine],
        f"?q={correlation}": [mine],
        f"?q={failed}": [failed],
        "?tenant=other": [other],
        "?q=nothing": [],
        f"?document_id={uuid4()}": [],
    }.items():
        assert ids(listed(gateway, query)) == found, query


def test_a_token_sees_its_tenants_jobs(gateway: Gateway) -> None:
    mine, foreign = submit_job(1), submit_job(2, tenant="other", filename="secret.pdf")
    assert ids(listed(gateway, scope=TokenScope.READ)) == [mine]
    assert ids(listed(gateway, "?q=secret", scope=TokenScope.READ)) == []
    assert ids(listed(gateway, f"?q={foreign}", scope=TokenScope.READ)) == []
    assert ids(listed(gateway, scope=TokenScope.READ, tenant="other")) == [foreign]
    refused = gateway.client(TokenScope.READ).get("/v1/documents?tenant=other")
    assert (refused.status_code, refused.json()["type"]) == (403, "/problems/foreign_tenant")


@pytest.mark.parametrize(
    "query",
    [
        *("limit=0", "limit=1001", "limit=many", "state=done", "state=", "document_id=", "user_id=%0A", "page=2"),
        *("cursor=", "cursor=%00", "cursor=%C3%A9", "cursor=abc", "q=", "q=%00", f"q={'a' * 201}"),
        f"cursor={urlsafe_b64encode(b'2026-01-01 ' + str(UUID(int=1)).encode()).decode()}",
        f"cursor={urlsafe_b64encode(b'0001-01-01T00:00:00+14:00 ' + str(UUID(int=1)).encode()).decode()}",
        f"cursor={urlsafe_b64encode(b'2026-01-01T00:00:00+00:00 1').decode()}",
    ],
)
def test_malformed_query_is_400(gateway: Gateway, query: str) -> None:
    answer = gateway.client(TokenScope.READ).get(f"/v1/documents?{query}")
    assert (answer.status_code, answer.headers["content-type"]) == (400, "application/problem+json"), answer.text


@pytest.mark.parametrize("kind", KINDS)
def test_a_page_is_read_from_an_index(kind: str, tmp_path: Path) -> None:
    """However many jobs there are: the plan sorts nothing."""
    with state_of(kind, tmp_path) as url:
        assert url
        now = host_now()
        records.accept_submission(make_submission(), initiator="test", now=now, due_at=now)
        plans = {
            "": Job.select(Job.job_id),
            "tenant": Job.select(Job.job_id).where(Job.tenant == "default"),
            "state": Job.select(Job.job_id).where(Job.state == "failed"),
        }
        for name, query in plans.items():
            sql, values = query.order_by(Job.created_at.desc(), Job.job_id.desc()).limit(50).sql()
            explain = "EXPLAIN QUERY PLAN " if kind == "sqlite" else "EXPLAIN "
            with transaction() as _:
                database = Job._meta.database
                if kind == "postgresql":
                    # Sorting a nearly empty table is cheapest. With this, only a missing index makes a plan sort.
                    database.execute_sql("SET LOCAL enable_sort = off")
                plan = " ".join(str(row) for row in database.execute_sql(explain + sql, values).fetchall())
            assert "Sort" not in plan, (name, plan)
            assert "TEMP B-TREE" not in plan, (name, plan)


def test_running_jobs_are_listed_briefly_for_their_tenant(gateway, monkeypatch):
    older, newer, deferred, cancelled = (submit_job(number) for number in range(4))
    submit_job(5, tenant="other")
    Job.update(message="Waiting.").where(Job.job_id == older).execute()
    Job.update(state="deferred").where(Job.job_id == deferred).execute()
    gateway.client().post(f"/v1/documents/{cancelled}/cancel").raise_for_status()
    http = gateway.client(TokenScope.READ)

    items = [{"job_id": newer, "message": None}, {"job_id": older, "message": "Waiting."}]
    assert http.get("/v1/documents/running").json() == {"items": items, "has_more": False}
    monkeypatch.setattr("gateway.v1.documents.running.MAX_JOBS", 1)
    assert http.get("/v1/documents/running").json() == {"items": items[:1], "has_more": True}
