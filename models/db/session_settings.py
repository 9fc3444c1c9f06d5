"""The PostgreSQL settings that Parsegate's statements run with: its own, and the `options` of the database URL."""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple
from urllib.parse import unquote

from domain.errors import BadSetting

IDLE_TRANSACTION_S: Final = 11
"""PostgreSQL ends a transaction that is idle this long.

Otherwise a frozen process or lost host could hold its locks for hours. Only the file store is ever waited for inside a
transaction.
"""
LOCK_WAIT_S: Final = 5
"""PostgreSQL's lock timeout.

A row lock can wait twice: for its place in the queue, then for the holder. Keep it below half of `IDLE_TRANSACTION_S`,
or a lock could pass from one thread of a frozen process to the next. A waiter keeps its own locks, so a frozen process
blocks others for at most two waits plus one idle timeout.
"""
DEFAULTS: Final[Mapping[str, str | None]] = {
    "idle_in_transaction_session_timeout": f"{IDLE_TRANSACTION_S}s",
    "lock_timeout": f"{LOCK_WAIT_S}s",
    "statement_timeout": None,
    "search_path": None,
}
"""None is the role's or server's default. Setting it overrides what another client left on a pooled connection."""
SERVER_KEEPALIVES: Final[Mapping[str, str]] = {
    "tcp_keepalives_idle": "30",
    "tcp_keepalives_interval": "10",
    "tcp_keepalives_count": "3",
    "tcp_user_timeout": "60s",
}
"""PostgreSQL frees a vanished host's connections after a minute, instead of two hours.

They apply only to direct connections. Behind a pooler, the server's peer is the pooler.
"""
_REQUIRED: Final = {
    "timezone": "UTC",
    # psycopg reads times in no other style.
    "datestyle": "ISO",
    # An attempt must be on disk before it is paid for, whatever the server's default.
    "synchronous_commit": "on",
    # A statement that follows a lock must see what the previous holder committed.
    "default_transaction_isolation": "read committed",
}
_OPTIONS: Final = re.compile(r"(?<=[?&])options=([^&]*)&?")
_ENCODED_SPACE: Final = re.compile(r"(?<=-c)\+|\+(?=-)")
"""Form encoders write a space as a plus sign."""
_OPTION: Final = re.compile(r"\s*(-c\s*|--|)([\w.-]+)=((?:\\.|[^\s\\])*)\s*")
_ROUTING: Final = ("endpoint", "project", "reference")
"""Not settings: the proxies of Neon and Supabase choose the server by them."""


class ServerUrl(NamedTuple):
    """A database URL, with its `options` split into settings and the rest, which is sent when connecting."""

    url: str
    settings: Mapping[str, str | None]
    startup_options: str


def parse_server_url(url: str) -> ServerUrl:
    """Read `-c name=value`, `-cname=value` and `--name=value` from the URL's `options`.

    Raises:
        BadSetting: `options` contains anything else.
    """
    text = unquote(_ENCODED_SPACE.sub(" ", " ".join(_OPTIONS.findall(url))))
    options = _OPTION.findall(text)
    if _OPTION.sub("", text).strip() or any(not flag and name not in _ROUTING for flag, name, _ in options):
        raise BadSetting(
            "The options in PARSEGATE_DATABASE_URL must have the form -c name=value, "
            "such as ?options=-csearch_path%3Dparsegate."
        )
    given = {name.lower().replace("-", "_"): re.sub(r"\\(.)", r"\1", value) for flag, name, value in options if flag}
    return ServerUrl(
        "postgresql://" + _OPTIONS.sub("", url).split("://", 1)[1].removesuffix("&"),
        {**DEFAULTS, **given, **_REQUIRED},
        " ".join(f"{name}={value}" for flag, name, value in options if not flag),
    )
