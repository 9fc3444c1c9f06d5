"""The part of the migrations `folded_names` and `folded_names_without_accents` that needs Python."""

# ruff: noqa: S608 - the statements are made of constants and placeholders

from typing import Final
from uuid import UUID

from domain.name_search import folded_filename
from models.db.database import database, is_postgres

BATCH: Final = 5_000
"""Names per statement. Each takes two of SQLite's 32,766 parameters."""


def fold_stored_names() -> None:
    """Fill in `folded_filename` for the documents whose name is not ASCII or has a backtick. Others need none."""
    mark = database.param
    size = "octet_length(filename)" if is_postgres() else "length(CAST(filename AS BLOB))"
    select = (
        f"SELECT document_id, filename FROM document WHERE document_id >= {mark} "
        f"AND {size} > length(replace(filename, '`', '')) "
        f"ORDER BY document_id LIMIT {BATCH}"
    )
    first_id = UUID(int=0).hex
    while rows := database.execute_sql(select, [first_id]).fetchall():
        pairs = ", ".join([f"({mark}, {mark})"] * len(rows))
        database.execute_sql(
            f"UPDATE document SET folded_filename = folded.column2 FROM (VALUES {pairs}) AS folded "
            "WHERE document_id = folded.column1",
            [value for document_id, filename in rows for value in (document_id, folded_filename(filename))],
        )
        if len(rows) < BATCH:
            break
        first_id = rows[-1][0]
