"""The long poll with which the SDK waits for a job: its outcomes, its limits, and who may use it."""

import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from gateway import job_watcher
from gateway.llamacloud import completion
from gateway.server import threaded
from gateway.server.timeouts import ConnectionLimits
from models.admin.tokens import TokenScope, revoke_token
from models.jobs.records import get_job
from models.tables import Job
from tests.support.gateway_harness import RawConnection, uuid_of
from tests.support.money import limit
from tests.support.provider.simulator_control import EFFECTIVE, make_pdf
from tests.support.serving_site import site_of
from tests.support.waiting import until

CONNECTIONS = 16
MAX_WAITS = 4
MAX_WAITS_PER_TOKEN = 2


@pytest.fixture
def watched(monkeypatch):
    """The ids of the jobs that requests waited for at each look-up."""
    look_ups = []
    look_up = job_watcher.progress_of

    def record(job_ids):
        look_ups.append({str(job_id) for job_id in job_ids})
        return look_up(job_ids)

    monkeypatch.setattr(job_watcher, "progress_of", record)
    monkeypatch.setattr(job_watcher, "POLL_INTERVAL_S", 0.005)
    return look_ups


@pytest.fixture(params=["sqlite", "postgresql"])
def site(request, simulator, tmp_path, monkeypatch, watched):
    monkeypatch.setattr(threaded, "default_limits", lambda: ConnectionLimits(connections=CONNECTIONS))
    with site_of(simulator, tmp_path, kind=request.param) as opened:
        yield opened


@pytest.fixture
def hold(site, watched):
    """A function that sends a long poll on a connection of its own, and returns that once the request waits."""
    with ExitStack() as connections:

        def send(job_id, query="", token=None):
            authorization = site.http.headers["Authorization"] if token is None else f"Bearer {token}"
            connection = connections.enter_context(RawConnection(site.gateway.address))
            connection.send(f"GET {path_of(job_id)}?{query} HTTP/1.1\nHost: x\nAuthorization: {authorization}")
            until(lambda: any(job_id in job_ids for job_ids in watched))
            return connection

        yield send


def path_of(job_id):
    return f"/api/v2/parse/{job_id}/completion"


def create(site):
    pdf = make_pdf(site.folder / "letter.pdf", [f"Letter {uuid4()}."])
    return site.sdk.parsing.create(upload_file=pdf, **EFFECTIVE).id


def row_of(job_id):
    return Job.select().where(Job.job_id == uuid_of(job_id)).dicts().get()


def outcome_of(response):
    return response.headers["X-Wait-Outcome"], response.json()["job"]["status"]


def held_outcome_of(connection):
    status, headers, body = connection.answer()
    assert status == 200, body
    return headers["x-wait-outcome"], json.loads(body)["job"]["status"]


def without_signatures(response):
    """A link's expiry and signature change every second."""
    return json.loads(re.sub(r"ends=\d+&signature=\w+", "", response.text))


def test_a_finished_job_is_answered_as_by_get(site):
    job_id = site.parse()
    query = {"expand": ["markdown", "text_full", "usage"]}
    plain = site.http.get(f"/api/v2/parse/{job_id}", params=query)

    waited = site.http.get(path_of(job_id), params=query)

    assert outcome_of(waited) == ("met", "COMPLETED")
    assert without_signatures(waited) == without_signatures(plain)
    assert set(waited.headers) - set(plain.headers) == {"x-wait-outcome"}
    assert "Page two." in site.sdk.parsing.get_completion(job_id, expand=["text_full"]).text_full


def test_the_sdk_gets_its_result_from_the_long_poll(site, watched):
    pdf = make_pdf(site.folder / "letter.pdf", ["The only page."])
    with ThreadPoolExecutor(1) as thread:
        # If the SDK fell back to polling, it would first sleep for this interval.
        call = thread.submit(site.sdk.parsing.parse, upload_file=pdf, **EFFECTIVE, expand=["text"], polling_interval=40)
        until(lambda: watched)
        site.world.run_until(Job.get())
        assert "The only page." in call.result(timeout=30).text.pages[0].text


def test_running_is_met_when_the_job_starts_and_terminal_only_when_it_ends(site, hold):
    job_id = create(site)
    running = hold(job_id, "condition=running")

    site.world.run_until(get_job(uuid_of(job_id)), JobState.PARSING)

    assert held_outcome_of(running) == ("met", "RUNNING")
    assert outcome_of(site.http.get(path_of(job_id), params={"timeout_seconds": 0.02})) == ("timeout", "RUNNING")
    site.wait(job_id)
    assert outcome_of(site.http.get(path_of(job_id), params={"condition": "running"})) == ("met", "COMPLETED")


def test_a_cancelled_job_meets_the_condition(site, hold):
    job_id = create(site)
    connection = hold(job_id)
    site.sdk.parsing.cancel(job_id)
    assert held_outcome_of(connection) == ("met", "CANCELLED")


@pytest.mark.parametrize("query", ["", "timeout_seconds=0", "timeout_seconds=1e-05", "timeout_seconds=3600"])
def test_the_wait_has_a_maximum_and_changes_nothing(site, monkeypatch, query):
    monkeypatch.setattr(completion, "MAX_WAIT_S", 0.02)
    job_id = create(site)
    before = row_of(job_id)
    assert outcome_of(site.http.get(f"{path_of(job_id)}?{query}")) == ("timeout", "PENDING")
    assert row_of(job_id) == before


def test_a_job_that_waits_for_budget_is_skipped_and_goes_on_waiting(site, hold):
    limit(GLOBAL_DAY, 3)
    site.wait(create(site))
    job_id = create(site)
    connection = hold(job_id)

    site.world.run_until(get_job(uuid_of(job_id)), JobState.DEFERRED)
    before = row_of(job_id)

    assert held_outcome_of(connection) == ("skipped", "PENDING")
    assert outcome_of(site.http.get(path_of(job_id))) == ("skipped", "PENDING")
    assert row_of(job_id) == before


def test_a_wait_ends_when_its_job_begins_to_wait_for_budget(site, hold, monkeypatch):
    # A wait that timed out would get the same answer, so this one must outlast the test.
    monkeypatch.setattr(completion, "MAX_WAIT_S", 3600)
    limit(GLOBAL_DAY, 3)
    site.wait(create(site))
    job_id = create(site)
    connection = hold(job_id)

    site.world.run_until(get_job(uuid_of(job_id)), JobState.DEFERRED)

    assert held_outcome_of(connection) == ("skipped", "PENDING")


def test_waits_are_limited_for_each_token_and_in_all_and_leave_room_for_webhooks(site, hold):
    finished = site.parse()
    first, second, third = (site.gateway.token(TokenScope.READ) for _ in range(3))

    def ask(token, job_id):
        return outcome_of(site.http.get(path_of(job_id), headers={"Authorization": f"Bearer {token}"}))

    for _ in range(MAX_WAITS_PER_TOKEN):
        hold(create(site), token=first)
    assert ask(first, create(site)) == ("skipped", "PENDING")
    for _ in range(MAX_WAITS - MAX_WAITS_PER_TOKEN):
        hold(create(site), token=second)
    assert ask(third, create(site)) == ("skipped", "PENDING")
    assert ask(first, finished) == ("met", "COMPLETED")
    assert site.gateway.post_event(finished).is_success


def test_a_client_that_leaves_makes_room_for_another_wait(site, hold):
    connections = [hold(create(site)) for _ in range(MAX_WAITS_PER_TOKEN)]
    path = f"{path_of(create(site))}?timeout_seconds=0"
    assert outcome_of(site.http.get(path)) == ("skipped", "PENDING")

    connections[0].__exit__()

    until(lambda: outcome_of(site.http.get(path)) == ("timeout", "PENDING"))


def test_waits_share_one_query_hold_no_thread_and_end_when_the_gateway_stops(simulator, tmp_path, watched):
    count = 20
    with site_of(simulator, tmp_path) as site, ExitStack() as stack:
        job_ids = {create(site) for _ in range(count)}
        threads_before = threading.active_count()
        connections = [stack.enter_context(RawConnection(site.gateway.address)) for _ in job_ids]
        for job_id, connection in zip(job_ids, connections, strict=True):
            connection.send(f"GET {path_of(job_id)} HTTP/1.1\nHost: x\nAuthorization: Bearer {site.sdk.api_key}")
        until(lambda: job_ids in watched)
        assert threading.active_count() - threads_before < count / 2

        site.gateway.dependencies.stopping.set()

        assert {held_outcome_of(connection) for connection in connections} == {("timeout", "PENDING")}
        assert outcome_of(site.http.get(path_of(job_ids.pop()))) == ("skipped", "PENDING")


@pytest.mark.parametrize("is_sent", [False, True])
def test_a_job_that_is_deleted_meanwhile_is_not_found(site, hold, is_sent):
    job_id = create(site)
    if is_sent:
        site.world.run_until(get_job(uuid_of(job_id)), JobState.PARSING)
    connection = hold(job_id)

    site.http.delete(f"/v1/documents/{job_id}").raise_for_status()

    assert get_job(uuid_of(job_id)).state == JobState.CANCELLED
    plain = site.http.get(f"/api/v2/parse/{job_id}")
    status, _, body = connection.answer()
    assert (status, json.loads(body)) == (404, plain.json())
    assert site.http.get(path_of(job_id)).status_code == 404


def test_a_token_that_is_revoked_meanwhile_gets_no_result(site, hold):
    job_id = create(site)
    connection = hold(job_id, "expand=text")
    revoke_token(Job.get().token, now=site.world.now())
    site.wait(job_id)
    assert connection.answer()[0] == 401


def test_another_tenant_finds_no_job(site):
    headers = {"Authorization": f"Bearer {site.gateway.token(TokenScope.SUBMIT, 'globex')}"}
    assert site.http.get(path_of(create(site)), headers=headers).status_code == 404


def test_an_invalid_request_is_refused_without_waiting(site, watched):
    path = path_of(create(site))
    for query in ("condition=done", "timeout_seconds=-1", "timeout_seconds=nan", "timeout_seconds=soon"):
        assert site.http.get(f"{path}?{query}").status_code == 422, query
    assert site.http.get(f"{path}?expand=nonsense").status_code == 400
    assert not watched
