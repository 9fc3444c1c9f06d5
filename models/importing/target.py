"""The PostgreSQL database that receives an import. The models must be bound to it."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from hashlib import sha256
from typing import Any, Final

from psycopg import Connection, Error, sql
from psycopg.errors import LockNotAvailable

from domain.config.trial_locations import trial_schema
from models.admin.audit_log import OPERATOR
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import advisory_lock, database, savepoint, server_now, transaction
from models.importing.errors import CannotImport
from models.service_tables import Setting, Token
from models.tables import Job, UploadFile

LISTEN_S: Final = 2.0
"""Every running process reads the table `setting` at least once a second."""
_LOCK_WAIT_S: Final = 2
"""Running processes queue behind a lock that is waiting, so it must not wait for a whole backup."""
_POLL_S: Final = 0.05
_CLAIM: Final = "import"
_IMPORT_LOCK: Final = 0x696D706F
_WAITERS: Final = """
    SELECT 1 FROM pg_locks AS held JOIN pg_locks AS wanted USING (database, relation)
    WHERE held.pid = pg_backend_pid() AND held.mode = 'AccessExclusiveLock'
        AND NOT wanted.granted AND wanted.mode <> 'ShareUpdateExclusiveLock'"""
"""The excluded mode is autovacuum's."""


@dataclass(frozen=True)
class Claim:
    """The target's record of an import. No server starts on the target until it is complete.

    Args:
        import_id: the same as in the source's `MovedMark`.
        instance: the id of the source's installation.
        folder: the source's path, for messages.
        store: where the files are, once it is complete.
    """

    import_id: str
    instance: str
    folder: str
    is_complete: bool = False
    store: str | None = None

    def describe_unfinished(self) -> str:
        """The error for any other use of the target."""
        return (
            f"The import of {self.folder} into this database has not finished. "
            f"If it was interrupted, run 'parsegate db import {self.folder}' again."
        )


def read_claim() -> Claim | None:
    """Return the record of the last import, if there was one."""
    row = find_setting(_CLAIM)
    return None if row is None else Claim(**row.value)


def write_claim(claim: Claim) -> None:
    """Replace the record of the last import."""
    put_setting(_CLAIM, asdict(claim), OPERATOR, server_now())


def release_claim(claim: Claim) -> None:
    """Let servers start again after a failed import."""
    with importing():
        if read_claim() == claim:
            Setting.delete().where(Setting.name == _CLAIM).execute()


@contextmanager
def importing() -> Iterator[Connection[Any]]:
    """Run a transaction without time limits, after any other import's, and yield its connection."""
    with transaction():
        for name in ("lock_timeout", "statement_timeout", "idle_in_transaction_session_timeout"):
            database.execute_sql(f"SET LOCAL {name} = 0")
        advisory_lock(_IMPORT_LOCK)
        # Behind a pooler, only a cursor knows the connection that the transaction has borrowed.
        connection = database.execute_sql("SELECT 1").connection
        try:
            yield connection
        except Error as error:
            raise CannotImport(f"The import failed in PostgreSQL: {error.diag.message_primary or error}.") from error


def has_documents() -> bool:
    """Whether the target has jobs or uploaded files, which an import would destroy."""
    return bool(Job.select().exists() or UploadFile.select().exists())


def knows_token(token: str) -> bool:
    """Whether the target has this token, even if it is revoked or expired. This does not count as a use of it."""
    digest = sha256(token.encode()).hexdigest()
    return bool(Token.select().where(Token.token_sha256 == digest).exists())


def is_in_use() -> bool:
    """Whether a process runs on the target or its trial. It locks `setting` briefly, and sees if any process waits.

    The list of connections cannot tell: a pooler keeps idle ones, and other schemas may have installations too.
    """
    with importing() as connection:
        [(schema,)] = connection.execute("SELECT current_schema()")
        query = "SELECT schemaname FROM pg_tables WHERE tablename = 'setting' AND schemaname IN (%s, %s)"
        database.execute_sql(f"SET LOCAL lock_timeout = '{_LOCK_WAIT_S}s'")
        try:
            with savepoint():
                for (name,) in connection.execute(query, (schema, trial_schema(schema))):
                    connection.execute(sql.SQL("LOCK TABLE {}.setting").format(sql.Identifier(name)))
        except LockNotAvailable:
            return True
        deadline = time.monotonic() + LISTEN_S
        while time.monotonic() < deadline:
            time.sleep(_POLL_S)
            if connection.execute(_WAITERS).fetchone() is not None:
                return True
    return False
