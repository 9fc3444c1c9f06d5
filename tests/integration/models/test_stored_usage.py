"""Reports agree with a job-by-job computation after any writes, however far the stored entries lag behind."""

import json
import random
import re
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.clock import parse_utc
from domain.money.amounts import to_usd
from domain.money.budgets import GLOBAL_DAY
from domain.money.prices import RateHistory
from domain.reach import Reach
from models.admin.tokens import TokenScope
from models.db.database import close_connection, database, is_postgres, open_database, transaction
from models.migrations import migrate, steps
from models.money.stored_entries import COLUMNS, note_documents_without_entries, store_changed_entries
from models.money.usage import NO_TAG, Calendar, GroupBy, UsageFilter, recent_days, spending_breakdown, usage_report
from models.money.usage_entries import select_entries
from models.tables import Attempt, Document, Job, LedgerEntry, UsageChange, UsageEntry
from tests.support import arrange
from tests.support.database import KINDS, database_of, state_of
from tests.support.page_ranges import run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of

START = datetime(2026, 10, 24, 12, tzinfo=UTC)
"""Europe's clocks change the next night."""
TIMES = [START + timedelta(hours=hours) for hours in (0, 0.2, 6.25, 10, 12, 35, 180, 200)]
RATES = RateHistory([TIMES[3], TIMES[6]], [Decimal("0.00125"), Decimal("0.002"), Decimal("0.00125")])
ZONES = [ZoneInfo(name) for name in ("UTC", "Europe/Berlin", "Asia/Kathmandu")]
USERS = [UUID(int=0), UUID(int=1)]
JOB_VALUES = {
    "tier": ["fast"] * 5 + ["agentic"],
    "tags": [["a", "b"]] * 9 + [[], ["b", "b", "é"]],
    "token": [None] * 7 + ["uploads"],
    "pages": [None, 3, 40],
    "estimate": [None, 9_000],
    "cost": [0, 7_000],
    "provenance": ["real", "cached", "mixed"],
    "parsed_pages": [None, 2, 40, 40, 40],
    "failed_pages": [None, [1]],
    "fallback_pages": [None, None, None, "1"],
    "paid_pages": [0, 2],
    "local_pages": [0, 1],
    "copied_pages": [0, 0, 2],
    "routing_saved": [0, 3_000],
    "reuse_saved": [0, 6_000],
    "created_at": TIMES,
}
ATTEMPT_VALUES = {
    "state": ["completed", "failed"],
    "provenance": ["real", "real", "mock", "cached"],
    "page_price": [None, 3_000],
    "parsed_pages": [None, 0, 2],
}


@pytest.fixture(params=KINDS)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


class Writer:
    """Writes rows directly, so that the triggers are all that keeps the stored entries right."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.jobs = []
        self.attempts = []

    def new_id(self):
        return UUID(int=self.random.getrandbits(128))

    def values(self, choices):
        return {name: self.random.choice(values) for name, values in choices.items()}

    def ending(self):
        state = self.random.choice(["completed", "completed", "cancelled", "deferred"])
        if state == "deferred":
            return {"state": state, "finished_at": None, "due_at": START}
        return {"state": state, "finished_at": self.random.choice(TIMES), "due_at": None}

    def settlement(self):
        billed = self.random.choice([None, 0, 0, 1_500, 7_000])
        return {"billed": billed, "settled_at": None if billed is None else self.random.choice(TIMES)}

    def add_document(self):
        owner = self.values({"tenant": ["acme", "other"], "user_id": USERS, "external_user_id": [None, "ann"]})
        document = Document.create(
            document_id=self.new_id(), request_sha256="0", filename="a.pdf", raw_path="a", created_at=START, **owner
        )
        self.add_job(document)
        self.add_attempt(self.jobs[-1])

    def add_job(self, document, redoes=None):
        fixed = {"options": {}, "priority": 0, "correlation_id": USERS[0], "updated_at": START, "parsed_sha256": "0"}
        original = self.random.choice([None, None, *(job.job_id for job in self.jobs[:2])])
        values = fixed | self.values(JOB_VALUES) | self.ending() | {"redoes": redoes, "reused_from": original}
        self.jobs.append(Job.create(job_id=self.new_id(), document=document, tenant=document.tenant, **values))

    def add_retry(self):
        self.add_job(self.random.choice(self.jobs).document, redoes=self.new_id())

    def add_attempt(self, job=None):
        values = self.values(ATTEMPT_VALUES) | self.settlement() | {"estimate": 0, "created_at": START}
        job = job or self.random.choice(self.jobs)
        number = len(self.attempts) + 1
        self.attempts.append(Attempt.create(attempt_id=self.new_id(), job=job, number=number, **values).attempt_id)

    def change_job(self):
        changes = [{name: value} for name, value in self.values(JOB_VALUES).items()]
        change = self.random.choice([*changes, self.ending(), self.ending(), {"replaced_by": USERS[1]}])
        Job.update(**change).where(Job.job_id == self.random.choice(self.jobs).job_id).execute()

    def correct_original(self):
        Job.update(cost=self.random.randrange(9_000)).where(Job.job_id == self.jobs[0].job_id).execute()

    def change_attempt(self):
        changes = [{name: value} for name, value in self.values(ATTEMPT_VALUES).items()]
        change = self.random.choice([*changes, self.settlement(), self.settlement()])
        Attempt.update(**change).where(Attempt.attempt_id == self.random.choice(self.attempts)).execute()

    def delete_attempt(self):
        Attempt.delete_by_id(self.random.choice(self.attempts))

    def change_user(self):
        document_id = self.random.choice(self.jobs).document_id
        Document.update(user_id=self.random.choice(USERS)).where(Document.document_id == document_id).execute()

    def write(self, count):
        actions = [self.add_document, self.add_retry, self.add_attempt, self.delete_attempt, self.change_user]
        actions += [self.change_job, self.change_job, self.change_attempt, self.correct_original]
        with transaction():
            for _ in range(count):
                (self.random.choice(actions) if len(self.jobs) > count else self.add_document)()


def current_entries():
    """The entries of every job, without the stored ones."""
    rows = database.execute_sql(*select_entries(Job.job_id.is_null(False)).sql())
    entries = [dict(zip(COLUMNS.split(", "), row, strict=True)) for row in rows]
    return [entry | {"at": entry["at"] if is_postgres() else parse_utc(entry["at"])} for entry in entries]


def is_selected(entry, filters):
    return (
        (filters.since is None or entry["at"] >= filters.since)
        and (filters.until is None or entry["at"] < filters.until)
        and filters.reach.tenant in (None, entry["tenant"])
        and filters.reach.user_id in (None, UUID(str(entry["user_id"])))
    )


def keys_of(entry, by, zone):
    if by.is_period:
        return [entry["at"].astimezone(zone).strftime("%Y-%m-%d" if by is GroupBy.DAY else "%Y-%m")]
    if by is GroupBy.TAG:
        return set(json.loads(entry["tags"])) or [NO_TAG]
    return [entry["user_key" if by is GroupBy.USER else by.value]]


def sums_of(entries, *, per_tag_list=False):
    """A document whose jobs have different lists of tags counts once for each list."""
    jobs = defaultdict(list)
    for entry in entries:
        jobs[entry["job_id"]].append(entry)
    return (
        len({(entry["document_id"], per_tag_list and entry["tags"]) for entry in entries}),
        sum(max(0, min(sum(entry["pages"] for entry in job), job[0]["job_pages"])) for job in jobs.values()),
        sum(entry["billed"] for entry in entries),
        sum(to_usd(entry["billed"], RATES.at(entry["at"])) for entry in entries),
        sum(entry["cached"] + entry["routed"] for entry in entries),
        sum(to_usd(entry["cached"] + entry["routed"], RATES.at(entry["at"])) for entry in entries),
        sum(entry["routed"] for entry in entries),
    )


def shown(row):
    return row.documents, row.pages, row.billed, row.usd, row.saved, row.saved_usd, row.routing_saved


def check_report(by, filters, zone, entries=None):
    entries = [entry for entry in entries or current_entries() if is_selected(entry, filters)]
    groups = defaultdict(list)
    for entry in entries:
        for key in keys_of(entry, by, zone):
            groups[key].append(entry)
    expected = {key: sums_of(group, per_tag_list=by is GroupBy.TAG) for key, group in groups.items()}
    report = usage_report(by, filters, Calendar(zone, RATES))
    assert shown(report.total) == sums_of(entries)
    if by is GroupBy.USER:
        assert sorted(map(shown, report.rows)) == sorted(expected.values())
    else:
        assert {row.key: shown(row) for row in report.rows} == expected
    return report


def check_all(zone=ZONES[1], filters=UsageFilter()):  # noqa: B008 - it is frozen
    entries = current_entries()
    reports = {by: check_report(by, filters, zone, entries) for by in GroupBy}
    breakdown = spending_breakdown(recent_days(TIMES[-1], 11, zone), filters, Calendar(zone, RATES))
    for by, rows in (
        (GroupBy.DAY, breakdown.days),
        (GroupBy.TENANT, breakdown.tenants),
        (GroupBy.TIER, breakdown.tiers),
    ):
        amounts = {row.key: shown(row)[2:] for row in rows if row.billed or row.saved}
        assert amounts == {row.key: shown(row)[2:] for row in reports[by].rows if row.billed or row.saved}
    assert shown(breakdown.total)[2:] == shown(reports[GroupBy.DAY].total)[2:]


def store_all():
    while store_changed_entries():
        pass


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.tier("full")) for seed in range(1, 5))])
def test_reports_agree_with_the_jobs_after_any_writes(state, seed):
    writer = Writer(seed)
    for _ in range(4):
        writer.write(25)
        store_changed_entries(writer.random.choice([10, 1_000, 1_000]))
        writer.write(4)
        choices = {
            "since": [None, *TIMES[1:4]],
            "until": [None, None, *TIMES[5:]],
            "tenant": [None, None, "acme"],
            "user_id": [None, None, USERS[1]],
        }
        zone = writer.random.choice(ZONES)
        chosen = writer.values(choices)
        check_all(zone, UsageFilter(chosen["since"], chosen["until"], Reach(chosen["tenant"], chosen["user_id"])))
    store_all()
    assert {entry.is_irregular for entry in UsageEntry.select()} == {True, False}
    assert check_report(GroupBy.TIER, UsageFilter(), ZONES[0]).total.billed > 0


@pytest.mark.tier("full")
@pytest.mark.parametrize("kind", KINDS)
def test_reports_agree_with_the_ledger_and_with_each_job(kind, simulator, tmp_path):
    choose = random.Random(1).choice
    contents = [mixed_pdf("pTp"), mixed_pdf("TT")]
    with site_of(simulator, tmp_path, kind=kind) as site:
        deleted_savings = 0
        for number in range(10):
            site.gateway.client(TokenScope.ADMIN, choose(["default", "other"]))
            job_id = submit(site, choose(contents), tier="cost_effective", routing=choose(["auto", "provider"]))
            if number % 4 == 1:
                site.world.handle(site.world.queue.pop())
                if site.http.post(f"/v1/documents/{job_id}/cancel").is_success:
                    job_id = site.http.post(f"/v1/documents/{job_id}/retry", json={"tier": "agentic"}).json()["job_id"]
            job = run(site, job_id)
            site.world.ahead += timedelta(hours=20)
            store_changed_entries(choose([1, 100, 100]))
            paid = choose(list(Attempt.select().where(Attempt.billed > 0).order_by(Attempt.created_at)))
            Attempt.update(assumed=True).where(Attempt.attempt_id == paid.attempt_id).execute()
            assert arrange.correct(paid, paid.billed + 1, now=site.world.now(), why="a late bill")
            if number % 4 == 2:
                site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
                deleted_savings += job["saved_credits"]
            total = check_report(choose([GroupBy.TENANT, GroupBy.PROVENANCE]), UsageFilter(), ZONES[0]).total
            ledger = LedgerEntry.select().where(LedgerEntry.budget == str(GLOBAL_DAY))
            assert total.billed == sum(entry.spent_change for entry in ledger)
        listed = site.http.get("/v1/documents").json()["items"]
        assert total.saved == round(1000 * (deleted_savings + sum(job["saved_credits"] for job in listed))) > 0


def test_the_triggers_watch_every_column_that_the_entries_read(state):
    sql, _ = select_entries(Job.job_id.is_null(False)).sql()
    tables = {alias: table for table, alias in re.findall(r'"(\w+)" AS "(t\d+)"', sql)}
    read = {(tables[alias], column) for alias, column in re.findall(r'"(t\d+)"\."(\w+)"', sql)}
    if is_postgres():
        query = "SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE right(tgname, 14) = '_usage_changed'"
    else:
        query = "SELECT sql FROM sqlite_master WHERE name LIKE '%_usage_changed'"
    watched = {("job", "job_id"), ("document", "document_id")}
    for (definition,) in database.execute_sql(query):
        columns, table = re.search(r"UPDATE OF(.*?)\sON (?:\w+\.)?(\w+)", definition, re.DOTALL).groups()
        watched |= {(table, column.strip()) for column in columns.split(",")}
    assert len(read) > 30
    assert read - watched == set()


@pytest.mark.tier("full")
@pytest.mark.parametrize("kind", KINDS)
def test_the_migration_covers_existing_jobs(kind, tmp_path):
    with database_of(kind, tmp_path) as url:
        open_database(url)
        # The jobs are written with today's columns, so only the tables of the reports come late.
        column = re.compile(r"ALTER TABLE (?:job|attempt) ADD COLUMN .*;")
        late = [step for step in steps() if step[1] in {"usage_entries", "direct_bills", "cost_of_privacy"}]
        in_order = [
            *((name, sql) for number, name, sql in steps() if (number, name, sql) not in late),
            ("columns", "\n".join(added for *_, sql in late for added in column.findall(sql))),
            *((name, column.sub("", sql)) for _, name, sql in late),
        ]
        known = [(number, name, sql) for number, (name, sql) in enumerate(in_order, 1)]
        migrate(known[: -len(late)])
        Writer(0).write(20)
        migrate(known)
        check_all()
        store_all()
        assert UsageEntry.select().count() == len(current_entries()) > 10
        check_all()
        close_connection()


def test_jobs_that_were_loaded_without_triggers_are_found(state):
    Writer(0).write(20)
    UsageChange.delete().execute()
    note_documents_without_entries()
    assert check_report(GroupBy.TIER, UsageFilter(), ZONES[0]).total.billed > 0


@pytest.mark.tier("full")
def test_concurrent_corrections_and_updates_lose_nothing(state):
    writer = Writer(0)
    writer.write(6)
    Attempt.update(billed=0, settled_at=START, provenance="real").execute()

    def correct(attempt_id):
        for _ in range(40):
            with transaction():
                Attempt.update(billed=Attempt.billed + 1).where(Attempt.attempt_id == attempt_id).execute()
        close_connection()

    def store():
        while not all(future.done() for future in corrections):
            store_changed_entries(3)
        close_connection()

    with ThreadPoolExecutor(8) as pool:
        corrections = [pool.submit(correct, attempt_id) for attempt_id in writer.attempts]
        for future in [pool.submit(store), pool.submit(store), *corrections]:
            future.result()
    assert check_report(GroupBy.TIER, UsageFilter(), ZONES[0]).total.billed == 6 * 40
    store_all()
    assert check_report(GroupBy.TIER, UsageFilter(), ZONES[0]).total.billed == 6 * 40
