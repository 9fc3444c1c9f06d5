"""A document without a result accepts a corrected file or options under its own id."""

from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest

from actors.steps import submit as submit_step
from domain.config.storage_quotas import StorageQuotas
from domain.errors import RequestConflict, StorageQuotaExceeded
from domain.job.states import JobState
from domain.job.submission import Submission, raw_path
from models.admin.tokens import TokenScope
from models.jobs import records
from models.storage.document_file import open_document
from models.storage.usage import used_bytes
from models.tables import Job
from parsegate_client import Client, JobFailed
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, page_numbers, retry, run, submit
from tests.support.provider.scenarios import everything_stored

BROKEN = b"%PDF-1.4 and no more"


def post(site, content, name="book.pdf", headers=None, **fields):
    data = {"document_id": "own", "tier": "fast", **fields}
    return site.http.post("/v1/documents", files={"file": (name, content)}, data=data, headers=headers)


def failed_job(site, **fields):
    job_id = post(site, BROKEN, **fields).json()["job_id"]
    assert run(site, job_id)["state"] == "failed"
    return job_id


def stored(site):
    """The contents of the files in the store, apart from results."""
    files = (path for path in (site.folder / "store").rglob("*") if path.is_file() and "parsed" not in path.parts)
    return [path.read_bytes() for path in files]


def cancel(site, job_id):
    site.world.cancel(records.get_job(uuid_of(job_id)))


def publish(site, path, **fields):
    """Handle a submit message, and return the document's latest job."""
    submission = Submission.model_validate({"document_id": "own", "source": path.as_uri(), "tier": "fast", **fields})
    submit_step.submit_document(site.world.services, submission)
    return records.latest_job(submission.document_uuid).job_id


def test_a_corrected_file_replaces_the_broken_one_and_repeats_stay_idempotent(site):
    first, content = failed_job(site), pdf(2)
    assert post(site, BROKEN).json()["job_id"] == first
    second = post(site, content).json()["job_id"]
    assert post(site, content).json()["job_id"] == second
    assert post(site, pdf(3)).status_code == 409
    job = run(site, second)
    assert (job["state"], job["credits"], job["redoes"], stored(site)) == ("completed", 2, first, [content])
    assert [post(site, again).json()["job_id"] for again in (BROKEN, content)] == [first, second]
    assert post(site, pdf(3)).status_code == 409
    assert site.http.get(f"/v1/documents/{first}/result").status_code == 422
    assert site.http.post(f"/v1/documents/{first}/retry").status_code == 409
    assert Job.select().count() == 2


def test_a_replaced_job_keeps_its_file_name_until_the_document_is_deleted(site):
    first = failed_job(site, name="secret.pdf")
    post(site, b"Plain words", "book.txt")
    site.world.drain()
    corrected, replaced = site.http.get("/v1/documents").json()["items"]
    assert (corrected["filename"], corrected["raw_bytes"]) == ("book.txt", len(b"Plain words"))
    assert (replaced["filename"], replaced["raw_sha256"], replaced["raw_bytes"]) == ("secret.pdf", None, None)
    site.http.delete(f"/v1/documents/{first}").raise_for_status()
    assert "secret.pdf" not in everything_stored(site.folder / "store")


def test_the_client_follows_the_advice_to_choose_a_cheaper_tier(site):
    daily_budget(site, 5)
    content = pdf(2)
    with Client(site.gateway.url, site.sdk.api_key) as client:
        job = client.submit(content, filename="a.pdf", document_id="own", tier="agentic")
        run(site, job.job_id)
        with pytest.raises(JobFailed):
            client.result(job)
        corrected = client.submit(content, filename="a.pdf", document_id="own", tier="fast")
    assert run(site, corrected.job_id)["credits"] == 2


def test_a_request_can_return_to_an_earlier_one_once_its_correction_has_failed(site):
    daily_budget(site, 5)
    content = pdf(2)
    for tier in ("agentic", "cost_effective"):
        assert run(site, post(site, content, tier=tier).json()["job_id"])["state"] == "rejected"
    daily_budget(site, None)
    assert run(site, post(site, content, tier="agentic").json()["job_id"])["credits"] == 20


def test_each_idempotency_key_keeps_its_own_request_and_answer(site):
    first_key, second_key, content = {"Idempotency-Key": "1"}, {"Idempotency-Key": "2"}, pdf(1)
    first = failed_job(site, headers=first_key)
    assert post(site, content, headers=first_key).status_code == 422
    answer = post(site, content, headers=second_key).json()
    cancel(site, answer["job_id"])
    assert post(site, content, headers=second_key).json() == answer
    assert post(site, BROKEN, headers=first_key).json()["job_id"] == first
    assert post(site, content, headers=first_key).status_code == 422
    assert Job.select().count() == 2


def test_another_tenant_or_user_cannot_correct_a_document(site):
    document_id = str(uuid4())
    first = failed_job(site, document_id=document_id)
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    foreign = post(site, pdf(1), headers=admin, document_id=document_id, tenant="other")
    assert (foreign.status_code, first in foreign.text) == (409, False)
    assert post(site, pdf(1), document_id=document_id, user_id="other").status_code == 409
    assert stored(site) == [BROKEN]


@pytest.mark.both_databases
def test_of_concurrent_corrections_one_wins_and_its_file_is_parsed(site):
    failed_job(site)
    contents = [pdf(pages) for pages in range(1, 6)]
    with ThreadPoolExecutor(len(contents)) as pool:
        responses = list(pool.map(lambda content: post(site, content), contents))
    statuses = [response.status_code for response in responses]
    assert sorted(statuses) == [202, 409, 409, 409, 409]
    winner = statuses.index(202)
    assert run(site, responses[winner].json()["job_id"])["parsed_pages"] == winner + 1
    assert stored(site) == [contents[winner]]


@pytest.mark.parametrize("is_parsed", [False, True])
def test_deletion_removes_the_files_of_every_submission(site, is_parsed):
    first = failed_job(site)
    second = post(site, b"Plain words", "book.txt").json()["job_id"]
    if is_parsed:
        run(site, second)
        assert stored(site) == [b"Plain words"]
    site.http.delete(f"/v1/documents/{first}").raise_for_status()
    assert (stored(site), used_bytes("default")) == ([], 0)
    assert post(site, pdf(1)).status_code == 409


def test_the_quota_counts_a_corrected_file_in_place_of_the_old_one(site):
    failed_job(site)
    submission, now = Submission(document_id="own", filename="book.pdf"), site.world.now()
    quotas = StorageQuotas(len(BROKEN) + 5)

    def correct(size):
        content = records.StoredFile("0" * 64, size)
        records.accept_submission(submission, initiator="test", now=now, due_at=now, content=content, quotas=quotas)

    with pytest.raises(StorageQuotaExceeded):
        correct(len(BROKEN) + 6)
    assert (used_bytes("default"), Job.select().count()) == (len(BROKEN), 1)
    correct(len(BROKEN) + 5)
    assert used_bytes("default") == len(BROKEN) + 5


def test_a_correction_that_was_cancelled_before_its_first_step_can_be_retried(site):
    failed_job(site)
    content = pdf(2)
    second = post(site, content).json()["job_id"]
    cancel(site, second)
    assert used_bytes("default") == len(content)
    assert (run(site, retry(site, second))["parsed_pages"], stored(site)) == (2, [content])


@pytest.mark.parametrize(("is_same_file", "credits"), [(True, 3), (False, 7)])
def test_paid_pages_stay_readable_and_serve_only_the_same_file(site, is_same_file, credits):
    content = pdf(7)
    daily_budget(site, 4)
    first = submit(site, content, document_id="own", split="true")
    run(site, first)
    cancel(site, first)
    daily_budget(site, None)
    second = post(site, content if is_same_file else content + b"\n").json()["job_id"]
    assert run(site, second)["credits"] == credits
    assert (page_numbers(site, first), page_numbers(site, second)) == ([1, 2, 3, 4], [*range(1, 8)])


def test_a_correction_does_not_pay_again_for_an_attempt_in_doubt(site):
    content = pdf(2)
    site.world.faults(create_answer_lost=1)
    first = records.get_job(uuid_of(post(site, content).json()["job_id"]))
    site.world.run_until(first, JobState.IN_DOUBT)
    site.world.faults(create_answer_lost=0)
    site.world.wait_for_provider_completion()
    site.world.cancel(first)
    job = run(site, post(site, content, tags="urgent").json()["job_id"])
    assert (job["state"], job["credits"], site.world.stats()["jobs"]["COMPLETED"]) == ("completed", 0, 1)


def test_a_batch_corrects_a_document(site):
    failed_job(site)
    batch = {"documents": [{"source_url": "http://127.0.0.1:9/a.pdf", "document_id": "own"}]}
    response = site.http.post("/v1/batches", json=batch)
    assert (response.status_code, response.json()["items"][0]["state"]) == (202, "received")


def test_a_redelivered_message_never_undoes_a_correction(site):
    daily_budget(site, 5)
    path = site.folder / "a.pdf"
    path.write_bytes(pdf(2))
    for tier in ("agentic", "cost_effective"):
        latest = publish(site, path, tier=tier)
        assert run(site, str(latest))["state"] == "rejected"
    assert publish(site, path, tier="agentic") == latest
    assert run(site, str(publish(site, path)))["credits"] == 2
    with pytest.raises(RequestConflict):
        publish(site, path, tier="agentic_plus")


def test_the_same_003_message_corrects_a_file_that_was_replaced_in_the_store(site):
    ids = {"user_id": uuid4(), "document_id": uuid4()}
    path = site.folder / "store" / raw_path(*ids.values(), "a.pdf")
    path.parent.mkdir(parents=True)
    path.write_bytes(BROKEN)
    first = publish(site, path, **ids)
    assert run(site, str(first))["status_003"] == "failed_parse"
    assert publish(site, path, **ids) == first
    path.write_bytes(pdf(2))
    job = run(site, str(publish(site, path, **ids)))
    assert (job["status_003"], job["parsed_path"]) == ("parsed", "files/user/{}/parsed/{}.md".format(*ids.values()))
    assert stored(site) == [path.read_bytes()]


def test_a_retry_fetches_the_source_again_if_the_stored_file_cannot_be_opened(site):
    path = site.folder / "a.pdf"
    path.write_bytes(BROKEN)
    first = str(publish(site, path))
    run(site, first)
    path.write_bytes(pdf(2))
    assert run(site, retry(site, first))["parsed_pages"] == 2


def test_a_slow_fetch_of_the_replaced_source_does_not_become_the_corrected_file(site, monkeypatch):
    path, corrected, jobs = site.folder / "a.pdf", pdf(2), []
    path.write_bytes(b"")

    def slow_source(*_, **__):
        cancel(site, str(Job.get().job_id))
        jobs.append(post(site, corrected).json()["job_id"])
        yield pdf(1)

    monkeypatch.setattr(submit_step, "read_source", slow_source)
    publish(site, path)
    assert (run(site, jobs[0])["parsed_pages"], stored(site)) == (2, [corrected])


@pytest.mark.parametrize("fields", [{}, {"routing": "auto"}, {"tags": "local-only"}])
@pytest.mark.parametrize("restored_before", ["counting", "parsing"])
def test_a_replaced_file_that_a_restore_brought_back_is_not_parsed(site, monkeypatch, fields, restored_before):
    replaced = pdf(3)
    cancel(site, post(site, replaced, **fields).json()["job_id"])
    job_id = post(site, pdf(2), **fields).json()["job_id"]
    path = records.get_job(uuid_of(job_id)).document.raw_path
    store = site.world.services.store
    open_file = store.open

    def open_after_restore(wanted):
        is_counted = records.get_job(uuid_of(job_id)).pages is not None
        if wanted == path and (restored_before == "counting" or is_counted):
            store.write_bytes(path, replaced)
        return open_file(wanted)

    monkeypatch.setattr(store, "open", open_after_restore)
    assert run(site, job_id)["state"] == "failed"
    assert site.world.stats()["jobs_created"] == 0
    assert site.http.get("/v1/budget").json()["budgets"][0]["reserved_credits"] == 0


def test_a_corrected_file_is_read_from_its_start_after_its_hash_was_checked(site):
    failed_job(site)
    content = pdf(1)
    corrected = run(site, post(site, content).json()["job_id"])
    job = records.get_job(uuid_of(corrected["job_id"]))
    with open_document(site.world.services.store, job) as file:
        assert file.read() == content
