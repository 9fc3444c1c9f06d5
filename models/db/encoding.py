"""Recognizes a PostgreSQL database whose encoding is not UTF8, and says how to replace it."""

import shlex
from dataclasses import dataclass
from typing import Any, Final

from psycopg import Connection

from domain.errors import BadSetting

_NO_ENCODING: Final = "SQL_ASCII"


@dataclass(frozen=True)
class WrongEncoding:
    """What is wrong with a database's encoding, and the fix. Neither ends with a full stop."""

    problem: str
    fix: str

    def describe(self) -> str:
        """The problem and its fix as one message."""
        return f"{self.problem}. To fix it, {self.fix}."


def check_encoding(connection: Connection[Any]) -> WrongEncoding | None:
    """Return what is wrong with the encoding of a database that is usable anyway. It sends no query.

    Raises:
        BadSetting: the connection has no encoding, so psycopg would return text as bytes. It is closed.
    """
    wrong = _find_wrong_encoding(connection)
    if connection.info.parameter_status("client_encoding") != _NO_ENCODING:
        return wrong
    connection.close()
    if wrong is not None:
        raise BadSetting(wrong.describe())
    raise BadSetting(
        f"The connection to PostgreSQL has the encoding {_NO_ENCODING}. "
        "Unset PGCLIENTENCODING, or set client_encoding=UTF8 in PARSEGATE_DATABASE_URL."
    )


def _find_wrong_encoding(connection: Connection[Any]) -> WrongEncoding | None:
    encoding = connection.info.parameter_status("server_encoding")
    # A proxy may not report it.
    if encoding in ("UTF8", None):
        return None
    # `connection.info` would decode these names in the wrong encoding.
    owner = connection.pgconn.user.decode(errors="replace")
    name = connection.pgconn.db.decode(errors="replace")
    options = [f"--owner={owner}", "--encoding=UTF8", "--template=template0"]
    if encoding == _NO_ENCODING:
        remark = "which is the default if PostgreSQL was installed without a locale"
    else:
        remark = "which cannot store every file name or tag"
        # The server's own locale may allow no other encoding.
        options.append("--locale=C.UTF-8")
    command = shlex.join(["createdb", *options, name])
    return WrongEncoding(
        f"The database needs the encoding UTF8, but has {encoding}, {remark}",
        f"replace the database: run dropdb and '{command}' as PostgreSQL's administrator. "
        "If it has data, first stop its users and save it with pg_dump, and restore it afterwards",
    )
