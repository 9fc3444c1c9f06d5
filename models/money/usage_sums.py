"""The SQL that sums usage entries: the stored ones, and fresh ones for the documents that have changed since.

Each report is one statement, so it sees a document either as stored or as changed, and never as both.
"""

# ruff: noqa: S608 - the statements are made of constants and formatted times; filters are parameters

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from functools import cache
from itertools import batched
from typing import Any, Final, NamedTuple

from peewee import SQL

from domain.clock import format_utc
from domain.money.prices import RateHistory
from domain.reach import EVERYTHING, Reach
from models.db.database import database, is_postgres, reading, transaction, without_plan_cache
from models.money.stored_entries import COLUMNS, INDEX_LOOKUPS
from models.money.usage_entries import select_entries
from models.tables import Job

KEY_SEPARATOR: Final = "\x1f"
"""Joins the values of several keys. Only a tag can contain it."""
_CHANGED: Final = "SELECT document_id FROM usage_change"
_SAVINGS: Final = ("cached", "routed", "privacy_cost")
_AMOUNTS: Final = ("billed", *_SAVINGS)
_POSTGRES_SETTINGS: Final = f"SET LOCAL work_mem = '64MB'; {INDEX_LOOKUPS}"
"""With room to group by many users in memory."""

# A regular document counts at its first entry in a row. Other documents are grouped, which is several times slower.
_REPORT: Final = """
others AS (
    SELECT {key} AS report_key, document_id, job_id, pages, job_pages, {entry_amounts}
    FROM (SELECT {columns} FROM stored WHERE is_irregular UNION ALL SELECT {columns} FROM fresh) AS entries
),
parts AS (
    SELECT report_key, count(*) FILTER (WHERE is_first_in_row) AS documents, sum(pages) AS pages,
        count(*) FILTER (WHERE is_first) AS all_documents, sum(pages) AS all_pages, {sums}
    FROM (
        SELECT {key} AS report_key, {is_first_in_row} AS is_first_in_row, {is_first} AS is_first, pages, {entry_amounts}
        FROM stored WHERE NOT is_irregular
    ) AS entries GROUP BY report_key
    UNION ALL
    SELECT report_key, count(DISTINCT document_id), sum(pages), 0, 0, {sums}
    FROM (
        SELECT report_key, document_id, {job_pages} AS pages, {sums}
        FROM others GROUP BY document_id, job_id, report_key
    ) AS jobs GROUP BY report_key
    UNION ALL
    SELECT NULL, 0, 0, count(DISTINCT document_id), sum(pages), {zeros}
    FROM (SELECT document_id, {job_pages} AS pages FROM others GROUP BY document_id, job_id) AS jobs
),
by_key AS (
    SELECT report_key, sum(documents) AS documents, sum(pages) AS pages, {sums}
    FROM parts WHERE report_key IS NOT NULL GROUP BY report_key
),
report AS ({report})
SELECT NULL, 0, sum(all_documents), sum(all_pages), {sums} FROM parts
UNION ALL
SELECT * FROM (
    SELECT CAST(report_key AS TEXT), (SELECT count(*) FROM report), documents, pages, {names}
    FROM report ORDER BY {billed} DESC, CAST(report_key AS TEXT) {byte_order} LIMIT {limit}
) AS most_expensive
"""
_JOB_PAGES: Final = (
    "CASE WHEN sum(pages) > max(job_pages) THEN max(job_pages) WHEN sum(pages) < 0 THEN 0 ELSE sum(pages) END"
)
"""A provider that ignores a range delivers pages again, so a job counts no more than it has."""
_BY_ELEMENT: Final = """
SELECT element AS report_key, sum(documents) AS documents, sum(pages) AS pages, {sums} FROM (
    SELECT DISTINCT report_key, coalesce(list.value, '{empty}') || {other_keys} AS element, documents, pages, {names}
    FROM by_key LEFT JOIN {elements} AS list ON TRUE
) AS elements GROUP BY element
"""


@dataclass(frozen=True)
class UsageFilter:
    """Selects the settlements in a report. `since` is inclusive, `until` exclusive, and None means no filter."""

    since: datetime | None = None
    until: datetime | None = None
    reach: Reach = EVERYTHING


@dataclass(frozen=True)
class Grouping:
    """How entries are grouped, as SQL over the columns of `UsageEntry`.

    Args:
        keys: what the entries of one row have in common.
        previous_at: the time of the document's previous entry that may have the same keys.
        key_changes: conditions under which that entry is in another row all the same.
        empty_list_key: if set, the first key is a JSON list, and an entry counts under each element or else under this.
    """

    keys: Sequence[str]
    previous_at: str = "previous_at"
    key_changes: Sequence[str] = ()
    empty_list_key: str | None = None

    @property
    def key(self) -> str:
        """The keys as one value, joined by `KEY_SEPARATOR`."""
        if len(self.keys) == 1:
            return self.keys[0]
        return f" || '{KEY_SEPARATOR}' || ".join(f"CAST({key} AS TEXT)" for key in self.keys)


class Amounts(NamedTuple):
    """The millicredits that were billed, saved by reuse, saved by routing and paid for privacy, at one price."""

    billed: int
    cached: int
    routed: int
    privacy_cost: int
    usd_per_credit: Decimal


class Sums(NamedTuple):
    """The sums of the entries with one key."""

    key: str
    documents: int
    pages: int
    amounts: Sequence[Amounts]


class KeyedSums(NamedTuple):
    """The total, the most expensive keys, and the number of other keys."""

    total: Sums
    rows: Sequence[Sums]
    omitted: int


class _AmountColumns:
    """A column for each amount at each price of a credit, so that dollars are computed exactly, outside SQL."""

    def __init__(self, history: RateHistory, reach: Reach) -> None:
        periods: dict[Decimal, list[str]] = defaultdict(list)
        for number, rate in enumerate(history.rates):
            periods[rate].append(str(number))
        self._rates = list(periods)
        expressions = {}
        for index, numbers in enumerate(periods.values()):
            has_rate = f"{bucket_of('at', history.changes)} IN ({', '.join(numbers)})"
            for name in _AMOUNTS:
                amount = "0" if reach.is_private and name in _SAVINGS else name
                at_rate = f"CASE WHEN {has_rate} THEN {amount} ELSE 0 END"
                expressions[f"{name}_{index}"] = amount if len(periods) == 1 else at_rate
        self.of_entry = ", ".join(f"{expression} AS {name}" for name, expression in expressions.items())
        self.names = ", ".join(expressions)
        self.sums = ", ".join(f"CAST(sum({name}) AS BIGINT) AS {name}" for name in expressions)
        self.zeros = ", ".join("0" for _ in expressions)
        self.billed = " + ".join(f"billed_{index}" for index in range(len(periods)))

    def read(self, values: Sequence[int | None]) -> list[Amounts]:
        found = []
        for rate, at_rate in zip(self._rates, batched(values, len(_AMOUNTS), strict=True), strict=True):
            if any(at_rate):
                billed, cached, routed, privacy_cost = (value or 0 for value in at_rate)
                found.append(Amounts(billed, cached, routed, privacy_cost, rate))
        return found


def sum_by_key(grouping: Grouping, filters: UsageFilter, rates: RateHistory, limit: int) -> KeyedSums:
    """Sum the amounts, pages and distinct documents in total, and for the `limit` most expensive keys."""
    amounts = _AmountColumns(rates, filters.reach)
    starts_row = [_is_before_period(grouping.previous_at, filters), *grouping.key_changes]
    report = "SELECT * FROM by_key" if grouping.empty_list_key is None else _by_element(grouping, amounts)
    statement = _REPORT.format(
        columns=COLUMNS,
        key=grouping.key,
        is_first=_is_before_period("previous_at", filters),
        is_first_in_row=f"({' OR '.join(starts_row)})",
        job_pages=_JOB_PAGES,
        entry_amounts=amounts.of_entry,
        names=amounts.names,
        sums=amounts.sums,
        zeros=amounts.zeros,
        billed=amounts.billed,
        report=report,
        byte_order='COLLATE "C"' if is_postgres() else "",
        limit=limit,
    )
    rows, total, keys = [], Sums("", 0, 0, []), 0
    for key, count, documents, pages, *values in _query(statement, filters):
        sums = Sums(key or "", int(documents), int(pages or 0), amounts.read(values))
        if key is None:
            total = sums
        else:
            rows.append(sums)
            keys = count
    return KeyedSums(total, rows, keys - len(rows))


def _by_element(grouping: Grouping, amounts: _AmountColumns) -> str:
    """Return the SQL that sums the rows again, for each element of the list that their key starts with."""
    the_list = "report_key"
    other_keys = "''"
    if len(grouping.keys) > 1:
        # JSON escapes the separator, so the first one ends the list.
        list_end = f"{'strpos' if is_postgres() else 'instr'}(report_key, '{KEY_SEPARATOR}')"
        the_list = f"substr(report_key, 1, {list_end} - 1)"
        other_keys = f"substr(report_key, {list_end})"
    elements = f"json_array_elements_text({the_list}::json)" if is_postgres() else f"json_each({the_list})"
    return _BY_ELEMENT.format(
        sums=amounts.sums, names=amounts.names, empty=grouping.empty_list_key, elements=elements, other_keys=other_keys
    )


def sum_amounts(keys: Sequence[str], filters: UsageFilter, rates: RateHistory) -> list[list[Sums]]:
    """Sum only the amounts. Return a list with their total, and then a list for each SQL expression in `keys`."""
    amounts = _AmountColumns(rates, filters.reach)
    names = [f"key_{number}" for number in range(1, len(keys) + 1)]
    columns = ", ".join(f"{key} AS {name}" for key, name in zip(keys, names, strict=True))
    groups = ", ".join(names)
    parts = [
        f"SELECT {groups}, {amounts.sums} FROM (SELECT {columns}, {amounts.of_entry} FROM {source}) AS entries "
        f"GROUP BY {groups}"
        for source in ("stored", "fresh")
    ]
    selects = [f"SELECT 0, '', {amounts.sums} FROM parts"]
    for number, name in enumerate(names, 1):
        selects.append(f"SELECT {number}, CAST({name} AS TEXT), {amounts.sums} FROM parts GROUP BY {name}")
    statement = f"parts AS ({' UNION ALL '.join(parts)}) {' UNION ALL '.join(selects)}"
    found: list[list[Sums]] = [[] for _ in selects]
    for number, key, *values in _query(statement, filters):
        found[number].append(Sums(key, 0, 0, amounts.read(values)))
    return found


def bucket_of(time: str, bounds: Sequence[datetime]) -> str:
    """Return the SQL for the number of ascending `bounds` that are not after the column `time`."""
    if bounds and is_postgres():
        return f"width_bucket({time}, ARRAY[{', '.join(map(_literal, bounds))}]::timestamptz[])"
    return _binary_search(time, bounds, 0, len(bounds))


def _binary_search(time: str, bounds: Sequence[datetime], low: int, high: int) -> str:
    # A Python function would be simpler, but SQLite would then wait for the interpreter's lock on every row.
    if low == high:
        return str(low)
    middle = (low + high) // 2
    before, after = _binary_search(time, bounds, low, middle), _binary_search(time, bounds, middle + 1, high)
    return f"CASE WHEN {time} < {_literal(bounds[middle])} THEN {before} ELSE {after} END"


def _literal(moment: datetime) -> str:
    return f"'{format_utc(moment)}'"


def _is_before_period(time: str, filters: UsageFilter) -> str:
    if filters.since is None:
        return f"{time} IS NULL"
    return f"({time} IS NULL OR {time} < {_literal(filters.since)})"


def _query(statement: str, filters: UsageFilter) -> list[Any]:
    """Run the rest of a statement that starts with the common table expressions `stored` and `fresh`."""
    where, values = _conditions(filters)
    entries, parameters = _changed_entries(for_postgres=is_postgres())
    # From an array, PostgreSQL always builds a hash table, however large it believes usage_change to be.
    changed = f"SELECT unnest(ARRAY({_CHANGED}))" if is_postgres() else _CHANGED
    sql = f"""WITH
        stored AS NOT MATERIALIZED (SELECT * FROM usage_entry WHERE {where} AND document_id NOT IN ({changed})),
        changed AS MATERIALIZED ({entries}),
        fresh AS (SELECT * FROM changed WHERE {where}),
        {statement}"""
    # On SQLite, a transaction would block the writers.
    with transaction() if is_postgres() else reading(), without_plan_cache():
        if is_postgres():
            database.execute_sql(_POSTGRES_SETTINGS)
        return list(database.execute_sql(sql, [*values, *parameters, *values]).fetchall())


@cache
def _changed_entries(*, for_postgres: bool) -> tuple[str, Sequence[Any]]:
    """The SQL and parameters that compute the entries of the changed documents, one document at a time."""
    if not for_postgres:
        entries, parameters = select_entries(Job.document << SQL(f"({_CHANGED})")).sql()
        return entries, parameters
    entries, parameters = select_entries(Job.document == SQL("noted.document_id")).sql()
    # The offset keeps the planner from choosing another order.
    return (
        f"SELECT entries.* FROM ({_CHANGED} GROUP BY 1) AS noted, LATERAL ({entries} OFFSET 0) AS entries",
        parameters,
    )


def _conditions(filters: UsageFilter) -> tuple[str, list[str]]:
    given = {
        "at >=": None if filters.since is None else format_utc(filters.since),
        "at <": None if filters.until is None else format_utc(filters.until),
        "tenant =": filters.reach.tenant,
        "user_id =": None if filters.reach.user_id is None else filters.reach.user_id.hex,
    }
    values = {condition: value for condition, value in given.items() if value is not None}
    return " AND ".join(f"{condition} {database.param}" for condition in values) or "TRUE", list(values.values())
