"""`examples/index_pages.py` with Parsegate's own events, delivered twice, late and out of order."""

import json
import runpy
import sqlite3
from contextlib import closing
from datetime import timedelta
from threading import Event
from types import SimpleNamespace

import pytest

from actors.scheduler.loop import sweep
from actors.scheduler.retention import apply_retention
from actors.scheduler.tenant_deletion import continue_deletions
from models.admin.tokens import TokenScope, create_token
from models.storage.erasures import open_erasure
from models.tenants.deletions import open_deletion
from parsegate_client import Client
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import site_of
from tests.support.system.servers import ROOT

example = SimpleNamespace(**runpy.run_path(str(ROOT / "examples" / "index_pages.py")))


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="1") as built:
        yield built


@pytest.fixture
def database():
    with closing(sqlite3.connect(":memory:")) as connection:
        yield connection


@pytest.fixture
def consume(site, database):
    """Applies events, fetches the results that are due, and returns the index's texts."""
    index = example.Index(database)
    reader = create_token("index", TokenScope.READ, now=site.world.now(), all_tenants=True)

    def apply(*events, token=reader, repairs=False):
        with Client(site.gateway.url, token, max_retries=0) as client:
            assert not repairs or example.repair(index, client)
            for event in events:
                example.apply_event(index, event)
            while pending := index.next_pending():
                example.fetch_result(index, client, pending)
        return sorted(row["markdown"].strip() for row in database.execute("SELECT markdown FROM page"))

    return apply


def last_event(site, event_type):
    sweep(site.world.services)
    site.world.drain()
    return [json.loads(body) for kind, body in site.world.events if kind == event_type][-1]


def parse(site, text, **fields):
    job = site.world.run_until(site.world.submit_file(make_pdf(site.folder / f"{text}.pdf", [text]), **fields))
    return job, last_event(site, "document.parsed")


def delete(site, job):
    open_erasure(job.document_id, initiator="test", why="asked", now=site.world.now(), instance="test", exchange=True)
    return last_event(site, "deletion.requested")


def delete_tenant(site, tenant):
    open_deletion(tenant, initiator="test", now=site.world.now())
    for _ in range(12):
        continue_deletions(site.world.services, Event())
        sweep(site.world.services)
        site.world.drain()
        site.world.ahead += timedelta(seconds=2)


def test_late_and_repeated_events_bring_no_deleted_page_back(site, consume):
    job, parsed = parse(site, "Mine", document_id="a")
    _, namesake = parse(site, "Theirs", document_id="a", tenant="acme")
    assert consume(parsed, namesake) == consume(parsed) == ["Mine", "Theirs"]
    deleted = delete(site, job)
    assert consume(deleted) == consume(parsed) == consume(deleted, parsed) == ["Theirs"]


def test_expired_document_stays_until_it_is_deleted(site, consume):
    job, parsed = parse(site, "Old")
    consume(parsed)
    site.world.ahead += timedelta(days=2)
    assert apply_retention(site.world.services)
    assert consume(parsed) == ["Old"]
    assert consume(delete(site, job)) == []


def test_late_tenant_deletion_keeps_the_later_documents_of_that_name(site, consume):
    _, earlier = parse(site, "Earlier", tenant="acme")
    consume(earlier, parse(site, "Other")[1])
    delete_tenant(site, "acme")
    consume(parse(site, "Later", tenant="acme")[1])
    assert consume(last_event(site, "tenant.deleted"), earlier) == ["Later", "Other"]


def test_result_that_cannot_be_fetched_is_kept_for_later(site, consume, database):
    _, parsed = parse(site, "Mine")
    _, foreign = parse(site, "Theirs", tenant="acme")
    assert consume(parsed, foreign, token="pg_revoked") == []
    database.execute("UPDATE pending SET due_at = 0")
    assert consume(token=site.gateway.token(TokenScope.READ)) == ["Mine"]
    assert database.execute("SELECT * FROM pending").fetchall() == []


def test_repair_adds_what_was_missed_and_drops_only_what_someone_deleted(site, consume, database):
    parse(site, "Expired")
    expired_and_deleted, _ = parse(site, "Expired and deleted")
    parse(site, "Expired in a deleted tenant", tenant="acme")
    assert len(consume(repairs=True)) == 3
    site.world.ahead += timedelta(days=2)
    assert apply_retention(site.world.services)
    deleted, parsed = parse(site, "Deleted")
    consume(parsed, parse(site, "Kept", tenant="globex")[1])
    parse(site, "Missed")
    delete(site, deleted)
    delete(site, expired_and_deleted)
    delete_tenant(site, "acme")
    assert consume(repairs=True) == consume(repairs=True) == ["Expired", "Kept", "Missed"]


def test_repair_keeps_the_pages_that_its_token_cannot_see_or_that_have_no_job(site, consume, database):
    consume(parse(site, "Theirs", tenant="acme")[1])
    database.execute("INSERT INTO page VALUES ('default', 'ann', 'a', 1, 'Older', 'real', '')")
    assert consume(token=site.gateway.token(TokenScope.READ), repairs=True) == ["Older", "Theirs"]
    with Client(site.gateway.url, "pg_revoked", max_retries=0) as client:
        assert not example.repair(example.Index(database), client)
