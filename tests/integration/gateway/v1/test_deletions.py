"""``POST /v1/deletions``, messages for deleted and blocked ids, and the events about deletions."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from threading import Event
from uuid import uuid4

import httpx
import pytest

from actors.recovery.dead_letters import fail_dead_submission
from actors.scheduler.loop import sweep
from actors.scheduler.retention import apply_retention
from actors.scheduler.tenant_deletion import continue_deletions
from domain.errors import RequestConflict
from domain.ids import NO_USER
from domain.job.states import JobState
from domain.wire.dead_letters import DeadLetter
from domain.wire.messages import Message
from gateway.v1.admin.dead_letters import LetterSummary, estimate_replay
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope, create_token
from models.db.database import close_connection
from models.jobs import records
from models.tables import Delivery, Document, Job
from parsegate_client import AsyncClient, Client, NotFound
from tests.support.database import KINDS
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import site_of
from tests.support.traces import traces_in_database

SECRET = "zebra"


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    # The gateway needs only to know that there is an exchange. Nothing connects to this address.
    settings = {"PARSEGATE_AMQP_URL": "amqp://127.0.0.1:9/v", "PARSEGATE_RETENTION_DAYS": "1"}
    with site_of(simulator, tmp_path, kind=request.param, **settings) as built:
        yield built


def token(site, scope=TokenScope.SUBMIT, **owner):
    return {"Authorization": f"Bearer {create_token(uuid4().hex, scope, now=site.world.now(), **owner)}"}


def delete(site, document_id, headers=None, **fields):
    return site.http.post("/v1/deletions", json={"document_id": document_id, **fields}, headers=headers)


def upload(site, document_id, headers=None):
    files = {"file": ("letter.txt", b"A word.")}
    return site.http.post("/v1/documents", files=files, data={"document_id": document_id}, headers=headers)


def message(site, document_id, **fields):
    path = site.folder / "letter.pdf"
    if not path.exists():
        make_pdf(path, ["One page."])
    return Message("submit_document", {"document_id": document_id, "source": path.as_uri(), **fields}, "m", 1)


def parse(site, document_id, **fields):
    site.world.handle(message(site, document_id, **fields))
    return site.world.run_until(Job.select().order_by(Job.created_at.desc()).first())


def events(site, event_type):
    sweep(site.world.services)
    site.world.drain()
    return [json.loads(body)["data"] for kind, body in site.world.events if kind == event_type]


def deletion_events(site):
    return [(data["tenant"], data["document_id"], data["user_id"]) for data in events(site, "deletion.requested")]


def audited(kind):
    return [(change.subject, change.before) for change in list_changes(99, what=kind)]


def living_ids():
    return sorted(str(document.given_id) for document in Document.select().where(Document.deleted_at.is_null()))


@pytest.mark.parametrize("document_id", ["a/b ü.pdf", 17, "11111111-2222-4333-8444-555555555555"])
def test_deletion_by_id_is_that_of_the_job_and_is_announced_once(site, document_id):
    job = parse(site, document_id, user_id="ann")
    assert delete(site, document_id, token(site, TokenScope.READ)).status_code == 403
    first = delete(site, document_id).raise_for_status().json()
    assert site.gateway.files() == set()
    assert delete(site, document_id, block_unseen=True).json() == first
    assert first == {"outcome": "deleted", **site.http.delete(f"/v1/documents/{job.job_id}").json()}
    assert deletion_events(site) == [("default", str(document_id), "ann")]
    assert audited(ChangeKind.DOCUMENT_DELETED) == [(str(document_id), {"tenant": "default", "user_id": "ann"})]


def test_unknown_id_is_not_found_and_stays_free(site):
    assert delete(site, "report-v2").status_code == 404
    assert delete(site, "report-v2", block_unseen=None, tenant=None).status_code == 404
    assert parse(site, "report-v2").state == JobState.COMPLETED
    assert deletion_events(site) == []


@pytest.mark.parametrize(
    "body",
    [{}, [], {"document_id": ""}, {"document_id": None}, {"document_id": "a", "block_unseen": "no"}, {"id": "a"}],
)
def test_invalid_request_changes_nothing(site, body):
    upload(site, "a").raise_for_status()
    assert site.http.post("/v1/deletions", json=body).status_code == 422
    assert living_ids() == ["a"]


def test_tenant_in_the_query_is_refused(site):
    upload(site, "a").raise_for_status()
    answer = site.http.post(
        "/v1/deletions?tenant=acme", json={"document_id": "a"}, headers=token(site, TokenScope.ADMIN)
    )
    assert (answer.status_code, living_ids()) == (422, ["a"])


def test_blocked_id_is_refused_on_every_way_in(site):
    for block_unseen in (True, True, False):
        assert delete(site, "a", block_unseen=block_unseen).json() == {"outcome": "blocked", "document_id": "a"}
    assert upload(site, "a").status_code == 409
    batch = {"documents": [{"source_url": "http://127.0.0.1:9/a.pdf", "document_id": "a"}]}
    assert site.http.post("/v1/batches", json=batch).status_code == 409
    assert (Job.select().count(), site.gateway.files()) == (0, set())
    assert audited(ChangeKind.DOCUMENT_BLOCKED) == [("a", {"tenant": "default", "user_id": None})]
    assert deletion_events(site) == [("default", "a", str(NO_USER))]
    letter = DeadLetter("submit", message(site, "a").encode(), "delivery_limit: r", None, {})
    assert estimate_replay(LetterSummary.from_letter(letter)).max_cost == 0
    assert upload(site, "a", token(site, tenant="acme")).status_code == 202


@pytest.mark.parametrize("was_parsed", [False, True], ids=["blocked", "deleted"])
def test_message_for_a_removed_id_is_reported_without_its_user_and_costs_nothing(site, was_parsed):
    if was_parsed:
        parse(site, "report-v1")
    delete(site, "report-v1", block_unseen=True).raise_for_status()
    own = {"correlation_id": str(uuid4()), "callback_url": "http://127.0.0.1:9/hook"}
    late = message(site, "report-v1", user_id=SECRET, metadata={"a": SECRET}, filename=f"{SECRET}.pdf", **own)
    for _ in range(2):
        site.world.handle(late)

    [data] = events(site, "document.failed")
    assert (data["reason"], data["correlation_id"]) == ("order_conflict", own["correlation_id"])
    assert (data["user_id"], data["metadata"]) == (str(NO_USER), {})
    assert "report-v1" in data["message"]
    assert Delivery.select().where(Delivery.target == own["callback_url"]).count() == 1
    assert traces_in_database(site.database_url, SECRET) == []
    assert site.world.stats()["jobs_created"] == int(was_parsed)

    site.world.ahead += timedelta(days=1)
    site.world.handle(late)
    assert len(events(site, "document.failed")) == 2, "the id may have been reused for a new file"


def test_malformed_message_for_a_blocked_id_is_reported_without_its_user(site):
    delete(site, "a", block_unseen=True).raise_for_status()
    body = message(site, "a", user_id=SECRET, metadata={"a": SECRET}, priority="high").encode()
    assert fail_dead_submission(site.world.services, DeadLetter("submit", body, "r", site.world.now(), {}))
    assert [data["reason"] for data in events(site, "document.failed")] == ["message_refused"]
    assert traces_in_database(site.database_url, SECRET) == []


def test_message_that_conflicts_with_a_living_document_still_becomes_a_dead_letter(site):
    parse(site, "a")
    with pytest.raises(RequestConflict):
        site.world.handle(message(site, "a", tier="fast"))


def refuse(site, document_id, **fields):
    body = message(site, document_id, priority="high", **fields).encode()
    assert fail_dead_submission(site.world.services, DeadLetter("submit", body, "r", site.world.now(), {}))


@pytest.mark.parametrize(
    ("is_corrected", "block_unseen", "outcome"),
    [(True, False, "deleted"), (False, False, "deleted"), (False, True, "blocked")],
)
def test_deletion_includes_the_failed_job_of_a_malformed_message(site, is_corrected, block_unseen, outcome):
    refuse(site, "a", metadata={"a": SECRET})
    if is_corrected:
        parse(site, "a")
    for _ in range(2):
        assert delete(site, "a", block_unseen=block_unseen).json()["outcome"] == outcome
    assert living_ids() == []
    assert [document.metadata for document in Document.select()] == [None] * Document.select().count()


def test_deletion_leaves_the_refusals_of_other_users_and_tenants(site):
    refuse(site, "a", user_id="ann")
    refuse(site, "a", user_id="bob", tenant="acme")
    assert delete(site, "a", token(site, user_id="bob")).status_code == 404
    delete(site, "a", token(site, TokenScope.ADMIN)).raise_for_status()
    assert [document.tenant for document in Document.select().where(Document.deleted_at.is_null())] == ["acme"]


def test_deleting_a_refusal_does_not_announce_the_document_that_has_its_id(site):
    refuse(site, "a")
    refusal = Job.get()
    parse(site, "a")
    site.http.delete(f"/v1/documents/{refusal.job_id}").raise_for_status()
    assert [document_id for _, document_id, _ in deletion_events(site)] == [str(refusal.document_id)]


def test_id_is_that_of_the_named_tenant(site):
    acme, admin, uuid = token(site, tenant="acme"), token(site, TokenScope.ADMIN), str(uuid4())
    for document_id, headers in (("a", None), ("a", acme), (uuid, acme)):
        upload(site, document_id, headers).raise_for_status()
    assert delete(site, "a", tenant="acme").status_code == 403
    for headers in (None, admin):
        assert delete(site, uuid, headers, block_unseen=True).status_code == 404
    assert delete(site, "a", admin, tenant="acne", block_unseen=True).status_code == 404
    assert Document.select().count() == len(living_ids()) == 3

    assert delete(site, "a", admin, tenant="acme").json()["outcome"] == "deleted"
    assert delete(site, uuid, acme).json()["outcome"] == "deleted"
    assert living_ids() == ["a"]
    assert {tenant for tenant, _, _ in deletion_events(site)} == {"acme"}


def test_users_token_deletes_only_its_own_documents_and_blocks_nothing(site):
    ann, bob = token(site, user_id="ann"), token(site, user_id="bob")
    upload(site, "a", ann).raise_for_status()
    for document_id in ("a", "unseen"):
        assert delete(site, document_id, bob).status_code == 404
        assert delete(site, document_id, bob, block_unseen=True).status_code == 403
    assert delete(site, "a", token(site, TokenScope.ADMIN, user_id="bob")).status_code == 403
    assert Document.select().count() == len(living_ids()) == 1
    assert delete(site, "a", ann, block_unseen=True).json()["outcome"] == "deleted"


def test_private_token_deletes_and_blocks_only_its_own_ids(site):
    ann, bob = (token(site, user_id=name, is_private=True) for name in ("ann", "bob"))
    upload(site, "a", bob).raise_for_status()
    parse(site, "from-a-message", user_id="ann")
    assert delete(site, "a", ann, block_unseen=True).json()["outcome"] == "blocked"
    assert delete(site, "from-a-message", ann).json()["outcome"] == "deleted"
    assert (upload(site, "a", ann).status_code, upload(site, "a").status_code) == (409, 202)
    assert living_ids() == ["a", "a"]
    assert delete(site, "a", bob).json()["outcome"] == "deleted"
    assert sorted(deletion_events(site)) == [
        ("default", "a", "ann"),
        ("default", "a", "bob"),
        ("default", "from-a-message", "ann"),
    ]


def test_private_tokens_block_stops_only_its_own_users_message(site):
    ann = token(site, user_id="ann", is_private=True)
    for document_id in ("a", "b"):
        assert delete(site, document_id, ann, block_unseen=True).json()["outcome"] == "blocked"
    for _ in range(2):
        site.world.handle(message(site, "a", user_id="ann", metadata={"a": SECRET}))
    assert sorted(data["reason"] for data in events(site, "document.failed")) == ["cancelled", "order_conflict"]
    assert (site.world.stats()["jobs_created"], site.gateway.files()) == (0, set())
    site.world.ahead += timedelta(minutes=5)
    events(site, "deletion.requested")
    assert traces_in_database(site.database_url, SECRET) == []

    assert parse(site, "b", user_id="bob").state == JobState.COMPLETED
    assert parse(site, "a", user_id="ann", tenant="acme").state == JobState.COMPLETED
    assert delete(site, "b", ann).json()["outcome"] == "blocked"
    assert {"a", "b"} <= set(living_ids())


def test_private_tokens_block_stops_a_message_that_a_worker_is_just_accepting(site, monkeypatch):
    ann, accept = token(site, user_id="ann", is_private=True), records.accept_submission

    def block_and_accept(*arguments, **options):
        monkeypatch.setattr(records, "accept_submission", accept)
        delete(site, "a", ann, block_unseen=True).raise_for_status()
        return accept(*arguments, **options)

    monkeypatch.setattr(records, "accept_submission", block_and_accept)
    site.world.handle(message(site, "a", user_id="ann"))
    site.world.drain()
    assert ("a" in living_ids(), site.world.stats()["jobs_created"]) == (False, 0)


def test_private_tokens_block_does_not_hide_a_document_that_was_uploaded_for_its_user(site):
    ann = token(site, user_id="ann", is_private=True)
    delete(site, "a", ann, block_unseen=True).raise_for_status()
    upload(site, "a", token(site, user_id="ann")).raise_for_status()
    assert (delete(site, "a", ann).json()["outcome"], living_ids()) == ("deleted", [])


def test_retention_is_not_announced_but_a_later_deletion_is(site):
    parse(site, "a", user_id="ann")
    site.world.ahead += timedelta(days=2)
    apply_retention(site.world.services)
    assert (deletion_events(site), living_ids(), audited(ChangeKind.DOCUMENT_DELETED)) == ([], [], [])
    for _ in range(2):
        assert delete(site, "a").json()["outcome"] == "deleted"
    assert deletion_events(site) == [("default", "a", "ann")]
    assert len(audited(ChangeKind.DOCUMENT_DELETED)) == 1


def test_deletion_through_the_sdk_is_announced(site):
    job_id = site.parse()
    site.http.delete(f"/api/v2/parse/{job_id}").raise_for_status()
    assert [document_id for _, document_id, _ in deletion_events(site)] == [str(Job.get().document_id)]


def test_tenant_deletion_is_one_event_and_blanks_the_entries_of_blocks(site, monkeypatch):
    monkeypatch.setattr("actors.scheduler.tenant_deletion._drop_dead_letters", lambda context, tenant: ())
    admin, private = token(site, TokenScope.ADMIN), token(site, tenant="acme", user_id=SECRET, is_private=True)
    parse(site, f"{SECRET}-expired", tenant="acme", user_id=SECRET)
    site.world.ahead += timedelta(days=2)
    apply_retention(site.world.services)
    site.world.ahead += timedelta(minutes=1)
    parse(site, f"{SECRET}-living", tenant="acme")
    delete(site, f"{SECRET}-expired", private).raise_for_status()
    delete(site, f"{SECRET}-private", private, block_unseen=True).raise_for_status()
    delete(site, f"{SECRET}-queued", admin, tenant="acme", block_unseen=True).raise_for_status()
    delete(site, "of-another-tenant", block_unseen=True).raise_for_status()
    site.world.handle(message(site, f"{SECRET}-queued", tenant="acme"))
    before = deletion_events(site)

    site.http.delete("/v1/tenants/acme?wait=0", headers=admin).raise_for_status()
    assert delete(site, f"{SECRET}-late", admin, tenant="acme", block_unseen=True).status_code == 409
    assert events(site, "tenant.deleted") == []
    for _ in range(12):
        continue_deletions(site.world.services, Event())
        finished = events(site, "tenant.deleted")
        site.world.ahead += timedelta(seconds=2)

    assert [data["tenant"] for data in finished] == ["acme"]
    assert deletion_events(site) == before
    assert traces_in_database(site.database_url, SECRET) == []
    assert [subject for subject, _ in audited(ChangeKind.DOCUMENT_BLOCKED)] == ["of-another-tenant", *["deleted"] * 2]
    assert delete(site, f"{SECRET}-queued", admin, tenant="acme").json()["outcome"] == "blocked"


@pytest.mark.both_databases
def test_no_document_survives_a_race_between_its_message_and_its_deletion(site):
    def handle(sent):
        site.world.handle(sent)
        close_connection()

    headers = dict(site.http.headers)
    with ThreadPoolExecutor(3) as pool, httpx.Client(base_url=site.gateway.url, headers=headers) as http:
        for number in range(20):
            body = {"document_id": number, "block_unseen": True}
            deletions = [pool.submit(http.post, "/v1/deletions", json=body) for _ in range(2)]
            pool.submit(handle, message(site, number)).result()
            assert len({deletion.result().raise_for_status().json()["outcome"] for deletion in deletions}) == 1
    assert sorted(int(document_id) for _, document_id, _ in deletion_events(site)) == list(range(20))
    assert {str(number) for number in range(20)}.isdisjoint(living_ids())
    assert site.world.stats()["jobs_created"] == 0


def test_python_client_deletes_and_blocks(site):
    uuid = uuid4()
    job_id = upload(site, str(uuid)).json()["job_id"]
    with Client(site.gateway.url, site.sdk.api_key) as client:
        deleted = client.delete_document(uuid)
        assert (deleted.outcome, deleted.document_id, deleted.job_id) == ("deleted", str(uuid), job_id)
        with pytest.raises(NotFound):
            client.delete_document(7)
        blocked = client.delete_document(7, tenant="default", block_unseen=True)
        assert (blocked.outcome, blocked.document_id, blocked.job_id) == ("blocked", "7", None)


def test_async_client_blocks(site):
    async def block():
        async with AsyncClient(site.gateway.url, site.sdk.api_key) as client:
            return await client.delete_document("a", block_unseen=True)

    assert asyncio.run(block()).outcome == "blocked"


def test_admin_who_names_no_tenant_is_not_told_that_a_customers_document_is_blocked(site):
    parse(site, "a", tenant="acme")
    admin = token(site, TokenScope.ADMIN)
    assert delete(site, "a", admin, block_unseen=True).status_code == 404
    assert audited(ChangeKind.DOCUMENT_BLOCKED) == []
    assert delete(site, "a", admin, block_unseen=True, tenant="default").json()["outcome"] == "blocked"
    assert delete(site, "a", admin, block_unseen=True).status_code == 404
    assert delete(site, "a", token(site, tenant="globex"), block_unseen=True).json()["outcome"] == "blocked"
    assert living_ids() == ["a"]
    assert delete(site, "a", admin, tenant="acme").json()["outcome"] == "deleted"
    assert delete(site, "a", admin, block_unseen=True).json()["outcome"] == "blocked"


def test_admin_who_names_no_tenant_deletes_its_own_tenants_document_beside_a_namesake(site):
    parse(site, "a", tenant="acme")
    parse(site, "a")
    assert delete(site, "a", token(site, TokenScope.ADMIN), block_unseen=True).json()["outcome"] == "deleted"
    assert deletion_events(site) == [("default", "a", str(NO_USER))]


def test_private_id_that_names_an_upload_and_a_messages_document_deletes_both(site):
    ann = token(site, user_id="ann", is_private=True)
    upload(site, "a", ann).raise_for_status()
    parse(site, "a", user_id="ann")
    assert living_ids() == ["a", "a"]
    assert delete(site, "a", ann).json()["outcome"] == "deleted"
    assert (living_ids(), site.gateway.files()) == ([], set())
