"""Requests that wait for a job: disconnects, shutdown, limits, and what waiting costs."""

import json
import threading
from contextlib import ExitStack

import pytest

from domain.job.documents import PageCount
from domain.money.budgets import GLOBAL_DAY
from gateway import job_watcher
from gateway.ocr import calls, waiting
from models.admin.tokens import revoke_token
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.support.gateway_harness import RawConnection
from tests.support.money import limit
from tests.support.ocr import PAGE_CREDITS, error_of, inline, ocr_site, pages_of
from tests.support.waiting import until


def send(site, connection, content):
    authorization = site.http.headers["Authorization"]
    connection.send(
        f"PUT /process HTTP/1.1\nHost: x\nAuthorization: {authorization}\nContent-Length: {len(content)}", content
    )


def waiting_call(site):
    call = site.start("POST", "/v1/ocr", json={"document": inline(site.pdf(1))})
    until(lambda: site.world.queue)
    return call


def test_a_disconnect_frees_the_permit_and_leaves_the_job_to_a_repeat(simulator, tmp_path, monkeypatch):
    monkeypatch.setattr(calls, "MAX_CALLS_PER_TOKEN", 1)
    with ocr_site(simulator, tmp_path) as site:
        pdf = site.pdf(1)
        with RawConnection(site.gateway.address) as connection:
            send(site, connection, pdf)
            until(lambda: site.world.queue)
            assert error_of(site.http.put("/process", content=b"other")) == (503, "too_many_calls")
        until(lambda: site.http.put("/process").status_code == 422)
        assert site.site.wait(str(Job.get().job_id)).state == "completed"
        pages_of(site.ocr(inline(pdf)))
        assert (Job.select().count(), site.paid_pages()) == (1, 1)


def test_a_long_wait_is_a_504_and_the_job_goes_on(site, monkeypatch):
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 0.02)
    response = waiting_call(site).result()
    assert error_of(response) == (504, "wait_timed_out")
    assert site.site.wait(response.headers["Parsegate-Job-Id"]).state == "completed"


def test_a_cancelled_job_is_an_error_and_a_repeat_starts_again(site):
    call = waiting_call(site)
    site.world.cancel(Job.get())
    assert error_of(call.result()) == (409, "cancelled")
    pages_of(site.ocr(inline(site.pdf(1))))


def test_a_document_that_outgrows_the_budget_is_a_402_and_a_repeat_buys_only_the_rest(site, monkeypatch):
    monkeypatch.setattr(ParserPool, "count", lambda *_: PageCount(1, True, "office", headroom=2))
    document = inline(site.pdf(8))
    limit(GLOBAL_DAY, 5 * PAGE_CREDITS)

    refused = site.ocr(document)

    assert error_of(refused) == (402, "budget_exhausted")
    kept = site.http.get(f"/v1/documents/{refused.headers['Parsegate-Job-Id']}/result?format=json").json()
    assert (len(kept["pages"]), kept["truncated"]) == (5, True)
    limit(GLOBAL_DAY, None)
    assert (len(pages_of(site.ocr(document))), site.paid_pages()) == (8, 8)


def test_a_document_that_is_deleted_meanwhile_is_410(site):
    call = waiting_call(site)
    site.http.delete(f"/v1/documents/{Job.get().job_id}").raise_for_status()
    assert error_of(call.result()) == (410, "document_deleted")


def test_a_token_that_is_revoked_meanwhile_gets_no_result(site):
    call = waiting_call(site)
    revoke_token(Job.get().token, now=site.world.now())
    assert error_of(site.finish(call)) == (401, "token_refused")


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_waiting_requests_share_one_query_hold_no_thread_and_end_at_shutdown(simulator, tmp_path, monkeypatch, kind):
    count = 20
    polled = []
    look_up = job_watcher.progress_of
    monkeypatch.setattr(job_watcher, "progress_of", lambda job_ids: polled.append(len(job_ids)) or look_up(job_ids))
    with ocr_site(simulator, tmp_path, kind=kind) as site, ExitStack() as stack:
        threads_before = threading.active_count()
        connections = [stack.enter_context(RawConnection(site.gateway.address)) for _ in range(count)]
        for number, connection in enumerate(connections):
            send(site, connection, b"Text number %d" % number)
        until(lambda: count in polled)
        assert threading.active_count() - threads_before < count / 2
        assert site.gateway.post_event(str(Job.get().job_id)).is_success

        site.gateway.dependencies.stopping.set()

        for connection in connections:
            status, headers, body = connection.answer()
            assert (status, json.loads(body)["code"], headers["retry-after"]) == (503, "stopping", "5")
        assert Job.select().where(Job.finished_at.is_null()).count() == count
