"""Fills SQLite or PostgreSQL with copies of a few real documents, spread over many days, users, tokens and tags."""

from collections.abc import Mapping, Sequence
from typing import Final
from uuid import UUID

from models.db.database import database, is_postgres, transaction

DAYS: Final = 25
TENANTS: Final = 20
TOKENS: Final = 500
JOBS_PER_USER: Final = 20
PROJECTS: Final = 1_000
TEAMS: Final = 23
"""Each job has two tags: a project and a team."""
_IDS: Final = ("document_id", "job_id", "attempt_id", "redoes", "reused_from", "correlation_id")
_TIMES: Final = ("created_at", "updated_at", "finished_at", "settled_at", "submitted_at", "ended_at")
_DOCUMENT_OF: Final = {
    "document": "document_id",
    "job": "document_id",
    "attempt": "(SELECT document_id FROM job WHERE job.job_id = attempt.job_id)",
}
_INDEXES: Final = """
SELECT indexname, indexdef FROM pg_indexes
WHERE schemaname = current_schema() AND tablename IN ('document', 'job', 'attempt')
    AND indexname NOT IN (SELECT conname FROM pg_constraint)"""
_SQLITE_INDEXES: Final = """
SELECT name, sql FROM sqlite_master
WHERE type = 'index' AND tbl_name IN ('document', 'job', 'attempt') AND sql IS NOT NULL"""


def fill(originals: Sequence[UUID], documents: int) -> None:
    """Add documents, with their jobs and attempts, that copy the `originals` in turn. Reports read no other table."""
    with transaction():
        if is_postgres():
            _run("SET LOCAL session_replication_role = replica; SET LOCAL maintenance_work_mem = '256MB'")
            _run("SET LOCAL work_mem = '256MB'")
        else:
            _run("PRAGMA cache_size = -500000")
        _create_numbers(originals, documents)
        for table, document in _DOCUMENT_OF.items():
            _run(f"CREATE TEMP TABLE one_{table} AS SELECT {document} AS original, {table}.* FROM {table}")
        # Building an index afterwards is much faster.
        indexes = database.execute_sql(_INDEXES if is_postgres() else _SQLITE_INDEXES).fetchall()
        for name, _ in indexes:
            _run(f"DROP INDEX {name}")
        for table in _DOCUMENT_OF:
            changed = _changed_columns(documents)
            names = [column.name for column in database.get_columns(table)]
            values = ", ".join(changed.get(name, name) for name in names)
            source = f"copy_number CROSS JOIN one_{table} WHERE original = copied"
            _run(f"INSERT INTO {table} ({', '.join(names)}) SELECT {values} FROM {source}")
        for _, definition in indexes:
            _run(definition)


def _create_numbers(originals: Sequence[UUID], documents: int) -> None:
    choices = " ".join(f"WHEN {number} THEN '{original.hex}'" for number, original in enumerate(originals))
    copied = _uuid(f"CASE n % {len(originals)} {choices} END")
    random = "left(md5(n::text), 24)" if is_postgres() else "lower(hex(randomblob(12)))"
    _run(f"""
        CREATE TEMP TABLE copy_number AS
        WITH RECURSIVE numbers (n) AS (
            SELECT CAST(1 AS BIGINT) UNION ALL SELECT n + 1 FROM numbers WHERE n < {documents}
        )
        SELECT n, {copied} AS copied, {random} AS random_digits,
            ({documents} - n) * {DAYS * 86_400} / {documents} AS age_s
        FROM numbers""")
    if is_postgres():
        _run("ANALYZE copy_number")


def _changed_columns(documents: int) -> Mapping[str, str]:
    user = f"(n * 7919 % {max(1, documents // JOBS_PER_USER)})"
    tags = f"""'["project-' || (n % {PROJECTS}) || '", "team-' || (n % {TEAMS}) || '"]'"""
    return {
        **{name: _uuid(f"random_digits || substr(CAST({name} AS TEXT), 1, 8)") for name in _IDS},
        **{name: _earlier(name) for name in _TIMES},
        "tenant": f"CASE WHEN {user} % 10 > 0 THEN tenant ELSE 'tenant-' || ({user} / 10 % {TENANTS}) END",
        "user_id": _uuid(f"lpad({user}::text, 32, '0')" if is_postgres() else f"printf('%032d', {user})"),
        "external_user_id": f"'customer-' || {user}",
        "filename": "'invoice-' || n || '.pdf'",
        "token": f"'token-' || (n % {TOKENS})",
        "tags": f"CAST({tags} AS JSONB)" if is_postgres() else tags,
        "work_key": "NULL",
        "provider_job_id": "provider_job_id || '-' || n",
    }


def _uuid(digits: str) -> str:
    return f"CAST({digits} AS UUID)" if is_postgres() else digits


def _earlier(time: str) -> str:
    if is_postgres():
        return f"{time} - age_s * interval '1 second'"
    return f"strftime('%Y-%m-%dT%H:%M:%S', substr({time}, 1, 19), -age_s || ' seconds') || substr({time}, 20)"


def _run(statement: str) -> None:
    database.execute_sql(statement.replace("%", "%%") if is_postgres() else statement)
