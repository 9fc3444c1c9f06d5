"""Keeps the table `usage_entry`, a copy of the entries that reports can sum without a join.

Triggers add a row to `usage_change` whenever a document's entries may have changed. Reports ignore the stored entries
of those documents and compute them from the jobs, so they are exact however far the copy lags behind.
"""

import json
from collections.abc import Collection
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import SQL, fn

from models.db.database import advisory_lock, database, is_postgres, reading, transaction, without_plan_cache, writing
from models.money.usage_entries import select_entries
from models.service_tables import UsageChange, UsageEntry
from models.tables import Job

BATCH: Final = 4_000
"""Changes per transaction. On SQLite, other writers wait for it."""
COLUMNS: Final = (
    "at, document_id, job_id, user_id, tenant, tier, provenance, token, user_key, tags, "
    "pages, job_pages, billed, cached, routed, privacy_cost"
)
"""The columns of `select_entries`."""
INDEX_LOOKUPS: Final = (
    "SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off; SET LOCAL enable_bitmapscan = off; "
    "SET LOCAL jit = off"
)
"""After a bulk load or a restore PostgreSQL has no statistics, and would read whole tables for each document."""
_LOCK: Final = 0x75736167
_STORE: Final = """
WITH entries AS ({entries}),
jobs AS (
    SELECT document_id, tenant, tier, token, tags, min(pages) < 0 OR sum(pages) > max(job_pages) AS is_miscounted
    FROM entries GROUP BY document_id, job_id, tenant, tier, token, tags
),
irregular AS MATERIALIZED (
    SELECT document_id FROM jobs GROUP BY document_id
    HAVING count(*) FILTER (WHERE is_miscounted) > 0 OR min(tenant) <> max(tenant) OR min(tier) <> max(tier)
        OR min(token) <> max(token) OR min(tags) <> max(tags)
)
INSERT INTO usage_entry ({columns}, is_irregular, number, previous_at, previous_of_provenance_at)
SELECT {columns}, document_id IN (SELECT document_id FROM irregular),
    row_number() OVER in_order, lag(at) OVER in_order, lag(at) OVER (PARTITION BY document_id, provenance ORDER BY at)
FROM entries WINDOW in_order AS (PARTITION BY document_id ORDER BY at)
"""


def store_changed_entries(limit: int = BATCH) -> int:
    """Recompute the entries of the documents that up to `limit` changes name. Return the number of those changes."""
    with reading():
        changes = list(UsageChange.select(UsageChange.document_id).limit(limit).scalars())
    if not changes:
        return 0
    documents = set(changes)
    entries, parameters = select_entries(_is_one_of(Job.document, documents)).sql()
    with transaction(), without_plan_cache():
        advisory_lock(_LOCK)
        if is_postgres():
            database.execute_sql(f"{INDEX_LOOKUPS}; SET LOCAL enable_seqscan = off")
        # The changes go first. One that commits after this statement keeps its row, whether or not the entries have it.
        for table in (UsageChange, UsageEntry):
            table.delete().where(_is_one_of(table.document_id, documents)).execute()
        database.execute_sql(_STORE.format(entries=entries, columns=COLUMNS), parameters)
    return len(changes)


def _is_one_of(column: Any, ids: Collection[UUID]) -> Any:
    """Send the ids as a single parameter, which is much cheaper than thousands."""
    if is_postgres():
        return column == SQL("ANY(%s::uuid[])", ["{" + ",".join(one.hex for one in ids) + "}"])
    return column << SQL("(SELECT value FROM json_each(?))", [json.dumps([one.hex for one in ids])])


def note_documents_without_entries() -> None:
    """Note the ended jobs that were loaded with the triggers disabled. This reads every job."""
    has_entries = fn.EXISTS(UsageEntry.select(SQL("1")).where(UsageEntry.document_id == Job.document))
    has_changes = fn.EXISTS(UsageChange.select(SQL("1")).where(UsageChange.document_id == Job.document))
    has_usage = (Job.cost > 0) | Job.parsed_sha256.is_null(False)
    with reading():
        missing = list(Job.select(Job.document).where(has_usage, ~has_entries, ~has_changes).tuples())
    for batch in batched(missing, BATCH, strict=False):
        with writing():
            UsageChange.insert_many(batch, [UsageChange.document_id]).execute()
