"""Deleting a tenant: nothing of its own remains, its amounts stay, and other tenants lose nothing.

Everything that the tenant `acme` says has the word `SECRET` in it.
"""

import json
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import islice
from threading import Event
from uuid import UUID, uuid4

import httpx
import pytest

from actors.admission.budget_alerts import report_thresholds
from actors.scheduler import tenant_deletion
from actors.scheduler.loop import sweep
from actors.steps.erase import GIVE_UP_AFTER
from domain.errors import RequestConflict
from domain.ids import NO_USER
from domain.job.states import JobState
from domain.settings import Rate
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope, create_token
from models.db.database import database, transaction
from models.jobs.records import get_job
from models.jobs.schedule import wake_all
from models.money.ledger_check import find_ledger_inconsistencies
from models.money.stored_entries import store_changed_entries
from models.tables import Budget, Delivery, Erasure, Job, LedgerEntry
from models.tenants import deletions, documents
from tests.support.database import KINDS
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import Site, site_of
from tests.support.traces import traces_in_database, traces_in_files, traces_in_simulator

SECRET = "zebra"
USER = f"{SECRET}@example.org"


@dataclass
class Customers:
    site: Site
    admin: httpx.Client

    @property
    def world(self):
        return self.site.world

    def headers(self, tenant, scope=TokenScope.SUBMIT):
        return {"Authorization": f"Bearer {self.site.gateway.token(scope, tenant)}"}

    def submit(self, tenant, name, text, **fields):
        """Upload a PDF, and return its job."""
        content = make_pdf(self.site.folder / "upload.pdf", [text]).read_bytes()
        answer = self.admin.post(
            "/v1/documents",
            files={"file": (name, content)},
            data={"tier": "fast", **fields},
            headers=self.headers(tenant),
        )
        return get_job(UUID(answer.raise_for_status().json()["job_id"]))

    def submit_secret(self, number, **fields):
        own = {
            "document_id": f"{SECRET}/{number}",
            "user_id": USER,
            "tags": SECRET,
            "metadata": json.dumps({"a": SECRET}),
        }
        return self.submit("acme", f"{SECRET}-ä{number}.pdf", f"The {SECRET} number {number}.", **own | fields)

    def upload(self, tenant, name, content):
        sent = {"files": {"file": (name, content)}, "data": {"purpose": "parse"}, "headers": self.headers(tenant)}
        return self.admin.post("/api/v1/beta/files", **sent).raise_for_status().json()["id"]

    def set_budget(self, name, credits_amount):
        self.admin.put("/v1/budget", json={"budget": name, "limit_credits": credits_amount}).raise_for_status()

    def ask_to_delete(self, tenant="acme"):
        return self.admin.delete(f"/v1/tenants/{tenant}", params={"wait": 0})

    def run(self, rounds=12, seconds=2):
        for _ in range(rounds):
            tenant_deletion.continue_deletions(self.world.services, Event())
            self.world.settle_simulator()
            sweep(self.world.services)
            self.world.drain()
            self.world.ahead += timedelta(seconds=seconds)
        return self.admin.get("/v1/tenants/acme").json()

    def delete(self):
        assert self.ask_to_delete().status_code == 202
        state = self.run()
        assert state["deletion"]["step"] == "finished", state
        return state

    def local_traces(self):
        files = [*(self.site.folder / "store").rglob("*"), *self.site.folder.glob("*.db*")]
        return [*traces_in_database(self.site.database_url, SECRET), *traces_in_files(files, SECRET)]

    def traces(self):
        return [*self.local_traces(), *traces_in_simulator(self.world.simulator, SECRET)]


@pytest.fixture(params=KINDS)
def customers(request, simulator, tmp_path):
    settings = {"PARSEGATE_REUSE_ACROSS_TENANTS": "true", "PARSEGATE_BUDGET_ALERT_URL": "http://127.0.0.1:9/alerts"}
    with site_of(simulator, tmp_path, kind=request.param, **settings) as site:
        site.gateway.client(TokenScope.ADMIN)
        yield Customers(site, site.http)
        assert find_ledger_inconsistencies() == []


def test_nothing_of_the_tenant_remains_and_its_amounts_stay(customers):
    world, admin = customers.world, customers.admin
    customers.set_budget("each-user/month", 100)
    customers.set_budget("each-tenant/month", 100)
    customers.set_budget(f"user@acme:{USER}/day", 2)
    create_token("phone", TokenScope.SUBMIT, now=world.now(), tenant="acme", user_id=USER)
    customers.set_budget("token:phone", 5)
    deleted = world.run_until(customers.submit_secret(1, callback_url=f"http://127.0.0.1:9/{SECRET}"))
    admin.delete(f"/v1/documents/{deleted.job_id}").raise_for_status()
    world.run_until(customers.submit_secret(2, callback_url=f"http://127.0.0.1:9/{SECRET}"))
    marked = world.run_until(customers.submit_secret(3, mode="mock"))
    customers.submit_secret(3, mode="mock", tags=[SECRET, "local-only"])
    waiting = world.run_until(customers.submit_secret(4), JobState.DEFERRED)
    customers.upload("acme", f"{SECRET}.txt", f"a {SECRET}".encode())
    report_thresholds(world.services)
    store_changed_entries()
    usage = admin.get("/v1/usage?by=tenant,month").json()
    before = admin.get("/v1/tenants/acme").json()
    assert [before[name] for name in ("documents", "unfinished_jobs", "uploaded_files", "budgets")] == [3, 1, 1, 2]
    tables = {name for name, _ in traces_in_database(customers.site.database_url, SECRET)}
    assert tables >= {"change", "delivery", "ledger_entry", "token", "upload_file", "usage_entry"}
    assert traces_in_simulator(world.simulator, SECRET)

    state = customers.delete()

    assert customers.traces() == []
    assert not any(value for value in state.values() if isinstance(value, int))
    assert customers.site.gateway.files() == set()
    assert get_job(waiting.job_id).state == JobState.CANCELLED
    assert world.stats()["jobs_created"] == 2
    assert get_job(marked.job_id).tags == ["local-only"]
    assert admin.get("/v1/usage?by=tenant,month").json() == usage
    assert [(row["user_id"], row["filename"]) for row in admin.get("/v1/sent").json()["items"]] == [
        ("deleted", None)
    ] * 2
    assert admin.get(f"/v1/documents/{deleted.job_id}/erasure").json()["finished_at"] is not None
    customers.set_budget("each-user/month", 200)
    customers.set_budget("each-tenant/month", 200)
    assert {row.budget for row in Budget.select()} == {"global/day", "each-user/month", "each-tenant/month"}


def test_other_tenants_lose_nothing(customers):
    world, admin = customers.world, customers.admin
    own = {"document_id": "shared/id", "user_id": "ann", "tags": "q4", "callback_url": "http://127.0.0.1:9/hook"}
    customers.set_budget("user@acme2:ann/day", 100)
    world.run_until(customers.submit("acme", f"{SECRET}.pdf", "A public price list.", user_id=USER, tags=SECRET))
    copy = world.run_until(customers.submit("acme2", "prices.pdf", "A public price list.", **own))
    for tenant in ("acme", "acme2"):
        gone = world.run_until(customers.submit(tenant, "old.pdf", "Old.", document_id="old/id"))
        admin.delete(f"/v1/documents/{gone.job_id}").raise_for_status()
    file_id = customers.upload("acme2", "notes.txt", b"notes")
    leader = customers.submit("acme", f"{SECRET}.pdf", "Both want this.")
    follower = customers.submit("acme2", "both.pdf", "Both want this.")
    world.run_until(leader, JobState.PARSING)
    before = admin.get(f"/v1/documents/{copy.job_id}").json()
    assert copy.provenance == "cached"

    customers.delete()

    assert customers.traces() == []
    assert admin.get(f"/v1/documents/{copy.job_id}").json() == before
    assert "A public price list." in admin.get(f"/v1/documents/{copy.job_id}/result").text
    assert world.run_until(follower).state == JobState.COMPLETED
    assert admin.get(f"/api/v1/beta/files/{file_id}").status_code == 200
    other = admin.get("/v1/tenants/acme2").json()
    assert [other[name] for name in ("tokens", "documents", "deliveries", "budgets")] == [4, 2, 1, 1]
    assert [change.subject == "old/id" for change in list_changes(9, what=ChangeKind.DOCUMENT_DELETED)] == [True, False]


def test_the_budget_of_a_users_uuid_goes_with_the_last_tenant_that_has_the_user(customers):
    world = customers.world
    own, only_token, shared, other_token, unknown = (str(uuid4()) for _ in range(5))
    for user_id in (own, only_token, shared, other_token, unknown, NO_USER):
        customers.set_budget(f"user:{user_id}/month", 100)
    for number, user_id in enumerate((own, shared, other_token, NO_USER)):
        world.run_until(customers.submit_secret(number, user_id=str(user_id)))
    world.run_until(customers.submit("acme2", "a.pdf", "Another text.", user_id=shared))
    create_token("phone", TokenScope.SUBMIT, now=world.now(), tenant="acme", user_id=UUID(only_token))
    create_token("tablet", TokenScope.SUBMIT, now=world.now(), tenant="acme3", user_id=UUID(other_token))

    def shown_users():
        paths = ("/v1/budget", "/v1/audit", "/v1/sent", "/v1/tokens", "/v1/usage?by=user")
        text = "".join(customers.admin.get(path).raise_for_status().text for path in paths)
        return {user_id for user_id in (own, only_token, shared, other_token, unknown) if user_id in text}

    customers.delete()

    assert shown_users() == {shared, other_token, unknown}
    kept = {f"user:{user_id}/month" for user_id in (shared, other_token, unknown, NO_USER)}
    assert {row.budget for row in Budget.select()} == {"global/day", *kept}
    customers.ask_to_delete("acme2")
    customers.run()
    assert shown_users() == {other_token, unknown}


def test_an_attempt_in_doubt_is_settled_and_deleted_at_the_provider(customers):
    world = customers.world
    customers.set_budget("tenant:acme", 100)
    world.faults(create_500_after=1)
    job = world.run_until(customers.submit_secret(1), JobState.IN_DOUBT)
    world.faults(create_500_after=0)
    world.wait_for_provider_completion()

    customers.delete()

    assert customers.traces() == []
    assert get_job(job.job_id).cost == 1000
    assert world.stats()["jobs_created"] == 1


def test_an_error_that_quotes_the_file_is_blanked_in_the_ledger(customers):
    job = customers.world.run_until(customers.submit_secret(1))
    customers.ask_to_delete()
    with transaction():
        LedgerEntry.update(why=f"{SECRET}.pdf is broken").execute()

    customers.run()

    assert customers.traces() == []
    assert sum(entry.spent_change for entry in LedgerEntry.select()) == job.cost


@pytest.mark.parametrize("change", ["UPDATE ledger_entry SET at = at, drift = NOT drift", "DELETE FROM ledger_entry"])
def test_the_global_ledger_stays_append_only_during_a_deletion(customers, change):
    customers.world.run_until(customers.submit_secret(1))
    customers.ask_to_delete()
    with pytest.raises(Exception, match="append-only"), transaction():
        database.execute_sql(change)


def test_local_data_goes_while_the_provider_is_down(customers, monkeypatch):
    customers.world.run_until(customers.submit_secret(1))
    customers.ask_to_delete()
    with monkeypatch.context() as patch:
        patch.setattr(customers.world.services.provider, "base_url", "http://127.0.0.1:9")
        state = customers.run()

    assert (state["deletion"]["step"], state["pending_erasures"]) == ("provider", 1)
    assert state["deletion"]["waits_for"] is not None
    assert customers.local_traces() == []
    Erasure.update(due_at=customers.world.now() + timedelta(hours=1)).execute()  # The longest backoff.
    customers.delete()
    assert customers.traces() == []


def test_a_copy_that_could_not_be_deleted_is_reported(customers, monkeypatch):
    customers.world.run_until(customers.submit_secret(1))
    customers.ask_to_delete()
    monkeypatch.setattr(customers.world.services.provider, "base_url", "http://127.0.0.1:9")
    customers.run(rounds=2)
    customers.world.ahead += GIVE_UP_AFTER

    state = customers.run(rounds=3)

    assert (state["deletion"]["step"], state["given_up_at_provider"]) == ("finished", 1)


@pytest.mark.parametrize("batches", [1, 3, 5])
def test_a_deletion_goes_on_after_a_crash(customers, monkeypatch, batches):
    monkeypatch.setattr("models.tenants.contents.BATCH", 2)
    for number in range(5):
        customers.world.run_until(customers.submit_secret(number))
    customers.ask_to_delete()
    deletion = deletions.claim("acme", customers.world.now())
    list(islice(tenant_deletion._steps(customers.world.services, deletion), batches))

    assert customers.run(rounds=16)["deletion"]["step"] == "finished"
    assert customers.traces() == []


def begin_deletion(customers, count):
    """Delete a tenant with this many parsed documents, up to the first release of erasures."""
    for number in range(count):
        customers.world.run_until(customers.submit_secret(number))
    customers.ask_to_delete()
    tenant_deletion.continue_deletions(customers.world.services, Event())


def released_times(world):
    return sorted(erasure.due_at for erasure in Erasure.select() if not documents.is_held(erasure, world.now()))


def test_only_one_batch_of_erasures_is_ahead_of_a_result_even_after_a_restart(customers, monkeypatch):
    monkeypatch.setattr(documents, "RELEASE_BATCH", 2)
    world = customers.world
    begin_deletion(customers, 5)

    wake_all(world.now())
    tenant_deletion.continue_deletions(world.services, Event())
    sweep(world.services)

    assert [message.actor_name for message in world.queue].count("erase_document") == 2
    assert customers.run()["deletion"]["step"] == "finished"
    assert customers.traces() == []


def test_erasures_leave_half_of_the_free_plans_limit_to_other_tenants(customers):
    world = customers.world
    for number in range(3):
        world.run_until(customers.submit_secret(number))
    limiter = world.services.limiter
    limiter.limits = replace(limiter.limits, hourly=(Rate(20, 60),))
    begin_deletion(customers, 0)

    first, *later = released_times(world)

    assert first <= world.now()
    # Each takes three calls, of ten a minute.
    assert [round((due_at - first).total_seconds()) for due_at in later] == [18, 36]


def test_an_erasure_that_must_wait_does_not_hold_up_the_others(customers, monkeypatch):
    monkeypatch.setattr(documents, "RELEASE_BATCH", 1)
    begin_deletion(customers, 2)
    monkeypatch.setattr(customers.world.services.provider, "base_url", "http://127.0.0.1:9")

    customers.run(rounds=2, seconds=0)

    assert len(released_times(customers.world)) == 2


def test_the_name_is_closed_until_the_deletion_has_finished_and_then_starts_from_zero(customers):
    world = customers.world
    old = customers.headers("acme")
    kept = customers.headers("acme", TokenScope.ADMIN)
    world.run_until(customers.submit_secret(1))
    customers.ask_to_delete()

    assert customers.admin.get("/v1/documents", headers=old).status_code == 401
    for refused in (lambda: world.submit_sample(tenant="acme"), lambda: customers.headers("acme")):
        with pytest.raises(RequestConflict) as error:
            refused()
        assert error.value.reason == "tenant_being_deleted"
    assert len(customers.run()["admin_tokens"]) == 1
    assert customers.admin.get("/v1/documents", headers=kept).status_code == 200

    customers.set_budget("tenant:acme/month", 1)
    assert world.run_until(customers.submit_secret(2)).state == JobState.COMPLETED
    customers.run(rounds=2)
    assert Job.select().where(Job.erased_at.is_null()).count() == 1
    customers.delete()
    assert customers.traces() == []


def test_a_cancelled_job_sends_no_event(customers):
    customers.submit_secret(1, callback_url=f"http://127.0.0.1:9/{SECRET}")
    customers.ask_to_delete()
    assert [job.state for job in Job.select()] == [JobState.CANCELLED]
    assert not Delivery.select().exists()


def test_only_an_admin_deletes_and_only_a_tenant_that_exists(customers):
    admin = customers.admin
    assert admin.delete("/v1/tenants/acme", headers=customers.headers("acme")).status_code == 403
    assert admin.get("/v1/tenants/acme", headers=customers.headers("acme")).status_code == 403
    statuses = [customers.ask_to_delete(name).status_code for name in ("default", "Acme", "a%00", "")]
    assert statuses == [422, 404, 404, 404]
    assert admin.get("/v1/tenants/acme").json()["tokens"] == 2
    customers.headers("a/b ü")
    assert customers.ask_to_delete("a%2Fb%20%C3%BC").json()["tenant"] == "a/b ü"


def test_an_erasure_names_the_upload_that_remains_and_an_admin_can_delete_it(customers):
    job = customers.world.run_until(customers.submit_secret(1))
    file_id = customers.upload("acme", "same.pdf", (customers.site.folder / "upload.pdf").read_bytes())
    path = f"/v1/documents/{job.job_id}"

    assert customers.admin.delete(path).json()["uploaded_file_ids"] == [file_id]
    assert customers.admin.delete(f"/v1/files/{file_id}", headers=customers.headers("other")).status_code == 404
    assert customers.admin.delete(f"/v1/files/{file_id}").status_code == 200
    assert customers.admin.get(f"{path}/erasure").json()["uploaded_file_ids"] == []
