"""The dashboard sessions that have ended before their cookie expires.

Only Log out writes, so that the dashboard still opens while the database takes no writes.
"""

from datetime import datetime

from models.db.database import reading, transaction
from models.service_tables import EndedSession


def end_session(session_id: str, *, kept_until: datetime, now: datetime) -> None:
    """End a session for every gateway, and forget those whose cookies have expired."""
    with transaction():
        EndedSession.delete().where(EndedSession.kept_until < now).execute()
        EndedSession.insert(session_id=session_id, kept_until=kept_until).on_conflict_ignore().execute()


def has_session_ended(session_id: str) -> bool:
    with reading():
        return bool(EndedSession.select().where(EndedSession.session_id == session_id).exists())
