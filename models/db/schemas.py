"""Checks that the PostgreSQL schema in use is the intended one."""

import re
from typing import Final

from domain.errors import BadSetting
from models.db.database import database, is_postgres

_NAME: Final = re.compile(r'"((?:[^"]|"")*)"|([^\s,]+)')
_INSTALLATIONS: Final = """
    SELECT schemaname FROM pg_tables WHERE tablename IN ('schema_migration', 'ledger_entry')
    GROUP BY schemaname HAVING count(*) = 2"""


def check_search_path(*, allow_second: bool = False) -> None:
    """Refuse a missing schema, and an empty one if the default search path has an installation. Use inside `reading`.

    Version 0.1.0 ignored the URL's `search_path`. A second ledger would forget its jobs and what it has spent.

    Raises:
        BadSetting: one of these is the case.
    """
    if not is_postgres():
        return
    query = f"""SELECT current_schema(), current_user, reset_val, ARRAY({_INSTALLATIONS})
        FROM pg_settings WHERE name = 'search_path'"""  # noqa: S608 - a constant
    current, user, default_path, installations = database.execute_sql(query).fetchone()
    # PostgreSQL skips a missing schema and uses the next one.
    first = next(iter(_names(database.obj.settings["search_path"] or "")), "$user")
    wanted = current if first == "$user" else first
    defaults = [user if name == "$user" else name for name in _names(default_path)]
    existing = next((name for name in defaults if name in installations), None)
    if existing is not None and wanted not in installations and not allow_second:
        raise BadSetting(
            f"The schema '{wanted}' has no Parsegate tables, but '{existing}' has. Version 0.1.0 ignored search_path "
            f"in PARSEGATE_DATABASE_URL. To keep using those jobs and budgets, set search_path to '{existing}' there. "
            "To start a separate installation, run 'parsegate db migrate --new-installation'."
        )
    if current is None or wanted != current:
        raise BadSetting(
            f"The schema '{wanted or default_path}' does not exist, or the user '{user}' may not use it. "
            "Create it with CREATE SCHEMA, or correct search_path in PARSEGATE_DATABASE_URL."
        )


def _names(search_path: str) -> list[str]:
    return [quoted.replace('""', '"') or bare.lower() for quoted, bare in _NAME.findall(search_path)]
