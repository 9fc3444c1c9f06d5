"""Messages that save and delete the versions of a file."""

import json
from datetime import timedelta

import pytest

from actors.recovery.dead_letters import fail_dead_submission
from actors.scheduler.retention import apply_retention
from actors.steps import submit
from domain.errors import RequestConflict
from domain.job.states import JobState, Provenance
from domain.job.versions import MAX_VERSION
from domain.money.budgets import GLOBAL_DAY
from domain.wire.dead_letters import DeadLetter
from gateway.v1.admin.dead_letters import LetterSummary, estimate_replay
from models.jobs import records
from models.jobs.queue import wake_deferred
from models.jobs.redo import create_retry
from models.money.budgets import set_budget
from tests.support.versions import PAGE_CREDITS


def limit_budget(world, pages):
    zone = world.services.settings.budget_timezone
    set_budget(GLOBAL_DAY, pages * PAGE_CREDITS * 1000, initiator="test", now=world.now(), zone=zone)
    wake_deferred(world.now())


def letter_of(reason, **fields):
    return DeadLetter("submit", json.dumps(fields).encode(), reason, None, {})


def test_higher_version_deletes_the_lower_once_it_is_parsed(uploads, site):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    uploads.world.drain()
    assert uploads.stored() == ["report@1", "report@2"]
    uploads.finish()
    assert (uploads.stored(), uploads.announced()) == (["report@2"], ["report@1"])
    assert [data["document_id"] for data in uploads.events("document.parsed")] == ["report@1", "report@2"]
    assert all(str(uploads.job("report@2").document_id) in path for path in site.gateway.files())


def test_ten_saves_that_wait_for_budget_buy_one_version(uploads):
    limit_budget(uploads.world, 1)
    uploads.parse(1, "other", name="other")
    for version in range(1, 11):
        uploads.save(version, f"draft{version}")
        uploads.world.drain()
    assert uploads.job("report@10").state == JobState.DEFERRED
    assert "report@4" in uploads.job("report@3").message
    limit_budget(uploads.world, 100)
    uploads.finish()
    assert (uploads.stored(), uploads.purchases()) == (["other@1", "report@10"], 2)


@pytest.mark.parametrize("is_first_parsed", [True, False])
def test_same_bytes_under_a_higher_version_are_free(uploads, is_first_parsed):
    uploads.save(1, "a")
    uploads.finish() if is_first_parsed else uploads.world.drain()
    uploads.parse(2, "a")
    assert (uploads.stored(), uploads.purchases()) == (["report@2"], 1)
    assert uploads.job("report@2").provenance == Provenance.CACHED


@pytest.mark.parametrize("is_undo_fetched", [True, False])
def test_quick_undo_copies_the_pages_that_the_save_between_would_delete(uploads, monkeypatch, is_undo_fetched):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    uploads.world.drain()
    with monkeypatch.context() as patch:
        if not is_undo_fetched:
            patch.setattr(submit, "fetch_source", lambda context, snapshot: None)
        uploads.save(3, "a")
    uploads.world.queue.clear()
    uploads.world.run_until(uploads.job("report@2"))
    uploads.world.drain()
    assert uploads.stored() == ["report@1", "report@2", "report@3"]
    uploads.step(seconds=3600)
    uploads.finish()
    assert (uploads.stored(), uploads.purchases()) == (["report@3"], 2)


def test_lower_version_goes_once_the_waiting_highest_has_other_bytes(uploads, monkeypatch):
    limit_budget(uploads.world, 2)
    uploads.parse(1, "a")
    uploads.save(2, "b")
    uploads.world.drain()
    with monkeypatch.context() as patch:
        patch.setattr(submit, "fetch_source", lambda context, snapshot: None)
        uploads.save(3, "c")
    uploads.step()
    uploads.step()
    assert uploads.stored() == ["report@1", "report@2", "report@3"]
    uploads.world.run_actor("fetch_source", {"job_id": uploads.job("report@3").job_id})
    uploads.finish()
    assert (uploads.stored(), uploads.job("report@3").state) == (["report@2", "report@3"], JobState.DEFERRED)


@pytest.mark.parametrize(
    ("text", "fields", "stored"),
    [
        ("a", {"mode": "mock"}, ["report@1", "report@2"]),
        ("a", {"routing": "auto"}, ["report@1", "report@2"]),
        ("a", {"tags": ["local-only"]}, ["report@2"]),
        ("b", {"mode": "mock"}, ["report@2"]),
    ],
)
def test_local_result_replaces_paid_pages_only_of_other_bytes_or_with_the_tag(uploads, text, fields, stored):
    uploads.parse(1, "a")
    uploads.parse(2, text, tier="agentic", **fields)
    assert (uploads.stored(), uploads.purchases()) == (stored, 1)
    uploads.parse(3, "c")
    assert uploads.stored() == ["report@3"]


def test_tag_binds_later_versions_even_after_a_deletion(uploads):
    uploads.parse(1, "a", tags=["local-only"])
    for _ in range(2):
        uploads.parse(2, "b")
    uploads.delete(3)
    uploads.parse(4, "c")
    assert (uploads.stored(), uploads.job("report@4").state) == (["report@4"], JobState.COMPLETED)
    assert (uploads.world.stats()["uploads"], uploads.events("document.failed")) == (0, [])


def test_tag_of_a_late_version_stops_the_upload_of_a_higher_one(uploads):
    uploads.save(2, "b")
    uploads.save(1, "a", tags=["local-only"])
    uploads.finish()
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == (["report@2"], 0)


def test_tag_that_is_added_later_binds_the_next_version_and_no_other_file(uploads):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    records.request_local_only(uploads.job("report@1").document_id, "test", uploads.world.now())
    uploads.finish()
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == (["report@2"], 1)
    uploads.parse(2, "c", tenant="acme")
    assert uploads.purchases() == 2


@pytest.mark.parametrize("is_deletion", [True, False])
def test_tag_binds_although_its_message_gets_no_job(uploads, is_deletion):
    uploads.parse(1, "a")
    uploads.parse(2, "b")
    uploads.delete(2, tags=["local-only"]) if is_deletion else uploads.save(1, "a", tags=["local-only"])
    uploads.parse(3, "c")
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == (["report@3"], 2)


@pytest.mark.parametrize("is_higher_parsed", [True, False])
def test_late_version_is_not_bought_and_its_event_names_the_higher_one(uploads, is_higher_parsed):
    uploads.save(1000, "a")
    if is_higher_parsed:
        uploads.finish()
    uploads.parse(4, "b", metadata={"row": "7"})
    [failed] = uploads.events("document.failed")
    assert (failed["document_id"], failed["metadata"], failed["reason"]) == ("report@4", {"row": "7"}, "cancelled")
    assert "report@1000" in failed["message"]
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == (["report@1000"], 1)


@pytest.mark.parametrize("is_replaced", [True, False])
def test_lower_number_with_another_file_is_reported_without_a_dead_letter(uploads, is_replaced):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    if is_replaced:
        uploads.finish()
    uploads.parse(1, "c")
    [failed] = uploads.events("document.failed")
    assert "report@2" in failed["message"]
    assert (uploads.stored(), uploads.purchases()) == (["report@2"], 2)


def test_highest_number_with_another_file_is_a_conflict(uploads):
    uploads.parse(1, "a")
    with pytest.raises(RequestConflict):
        uploads.save(1, "b")


def test_deletion_covers_its_own_version_and_a_higher_one_brings_the_file_back(uploads):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    uploads.world.drain()
    uploads.delete(2)
    uploads.finish()
    assert (uploads.stored(), uploads.announced()) == ([], ["report@1", "report@2"])
    assert "report@2" in uploads.events("document.failed")[0]["message"]
    uploads.parse(3, "c")
    uploads.delete(2)
    uploads.finish()
    assert uploads.stored() == ["report@3"]


def test_deletion_that_comes_first_wins_the_tie(uploads):
    uploads.delete(5)
    uploads.parse(5, "a")
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == ([], 0)
    assert [data["document_id"] for data in uploads.events("document.failed")] == ["report@5"]


def test_failed_newest_version_leaves_the_last_text_until_it_is_corrected(uploads):
    uploads.parse(1, "a")
    uploads.send(version_of="report", version=2, source=(uploads.world.folder / "missing.pdf").as_uri())
    uploads.finish()
    assert (uploads.stored(), uploads.job("report@2").state) == (["report@1", "report@2"], JobState.FAILED)
    uploads.parse(2, "b")
    assert uploads.stored() == ["report@2"]


def test_retry_of_an_obsolete_version_is_not_bought(uploads):
    uploads.save(1, "a")
    uploads.send(version_of="report", version=2, source=(uploads.world.folder / "missing.pdf").as_uri())
    uploads.finish()
    now = uploads.world.now()
    create_retry(uploads.job("report@1"), initiator="test", token=None, now=now, due_at=now)
    uploads.finish()
    assert (uploads.job("report@1").state, uploads.purchases()) == (JobState.CANCELLED, 0)


def test_name_belongs_to_one_user_of_each_tenant(uploads):
    uploads.parse(1, "a", user_id="ann")
    for user in ({"user_id": "bob"}, {}):
        with pytest.raises(RequestConflict):
            uploads.save(2, "b", **user)
        with pytest.raises(RequestConflict):
            uploads.delete(2, **user)
    uploads.parse(3, "b", user_id="bob", tenant="acme")
    uploads.parse(2, "c", user_id="ann")
    assert (uploads.stored(), uploads.announced()) == (["report@2", "report@3"], ["report@1"])


@pytest.mark.parametrize("name", ["report", "11111111-2222-4333-8444-555555555555", 17])
def test_earlier_document_of_a_message_is_version_zero(uploads, name):
    uploads.send(document_id=name, source=uploads.source("a"))
    uploads.finish()
    uploads.delete(9, name=name, tenant="acme")
    uploads.finish()
    assert uploads.stored() == [str(name)]
    uploads.parse(1, "a", name=name)
    assert (uploads.stored(), uploads.announced(), uploads.purchases()) == ([f"{name}@1"], [str(name)], 1)


def test_tag_of_version_zero_binds_too(uploads):
    uploads.send(document_id="report", source=uploads.source("a"), tags=["local-only"])
    uploads.parse(1, "b")
    assert (uploads.stored(), uploads.world.stats()["uploads"]) == (["report@1"], 0)


def test_message_deletes_neither_an_upload_nor_another_users_document(uploads, site):
    for document_id in ("report", "report@1"):
        files = {"file": ("letter.txt", b"A word.")}
        site.http.post("/v1/documents", files=files, data={"document_id": document_id}).raise_for_status()
    uploads.send(document_id="memo", source=uploads.source("a"), user_id="ann")
    with pytest.raises(RequestConflict):
        uploads.save(1, "a")
    uploads.delete(MAX_VERSION)
    with pytest.raises(RequestConflict):
        uploads.delete(MAX_VERSION, name="memo")
    uploads.step()
    assert uploads.announced() == []
    uploads.delete(1, name="memo", user_id="ann")
    assert uploads.stored() == []


def test_failed_version_takes_no_upload_that_a_message_could_then_delete(uploads, site):
    uploads.send(version_of="report", version=1, source=(uploads.world.folder / "missing.pdf").as_uri())
    files = {"file": ("letter.txt", b"A word.")}
    assert site.http.post("/v1/documents", files=files, data={"document_id": "report@1"}).status_code == 409


@pytest.mark.parametrize(("is_deleted", "stored"), [(False, ["report@1"]), (True, [])])
def test_version_zero_that_arrives_last_is_not_bought(uploads, is_deleted, stored):
    uploads.parse(1, "a")
    if is_deleted:
        uploads.delete(2)
    uploads.send(document_id="report", source=uploads.source("b"))
    uploads.send(document_id="report", source=uploads.source("b"), tenant="acme")
    uploads.finish()
    assert (uploads.stored(), uploads.purchases()) == (["report", *stored], 2)
    assert [(data["tenant"], data["document_id"]) for data in uploads.events("document.failed")] == [
        ("default", "report")
    ]


def test_expired_version_is_announced_when_it_is_replaced(uploads):
    uploads.parse(1, "a")
    uploads.world.ahead += timedelta(days=2)
    assert apply_retention(uploads.world.services)
    uploads.finish()
    assert uploads.announced() == []
    uploads.parse(2, "b")
    assert uploads.announced() == ["report@1"]


@pytest.mark.parametrize("is_deletion", [True, False])
def test_scheduler_finishes_what_a_killed_worker_began(uploads, monkeypatch, is_deletion):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    with monkeypatch.context() as patch:
        patch.setattr(submit, "review_file", lambda context, file_id: None)
        uploads.delete(3) if is_deletion else uploads.save(3, "c")
    uploads.finish()
    assert (uploads.stored(), uploads.purchases()) == (([], 1) if is_deletion else (["report@3"], 2))


def test_dead_lettered_save_is_a_version_and_its_replay_parses_it(uploads):
    uploads.parse(1, "a")
    letter = letter_of("delivery_limit: r", version_of="report", version=2, source=uploads.source("b"))
    assert fail_dead_submission(uploads.world.services, letter)
    assert uploads.job("report@2").document.file_version == 2
    uploads.parse(2, "b")
    assert uploads.stored() == ["report@2"]


@pytest.mark.parametrize("fields", [{"delete": True}, {"source": None}])
def test_dead_letter_without_a_source_deletes_nothing_and_names_its_version(uploads, fields):
    uploads.parse(1, "a")
    letter = letter_of("delivery_limit: r", version_of="report", version=2, **fields)
    assert fail_dead_submission(uploads.world.services, letter)
    uploads.finish()
    assert [data["document_id"] for data in uploads.events("document.failed")] == ["report@2"]
    assert (uploads.stored(), estimate_replay(LetterSummary.from_letter(letter)).max_cost) == (["report@1"], 0)
