"""Where the trial's data is when there is live data too."""

import re
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote, urlsplit

TRIAL_FOLDER: Final = "trial"
"""The trial's store, within the live one."""
SIMULATED_SINCE_FILE: Final = "simulated-since"
"""Earlier releases wrote it when a server started with `--simulator`, and deleted it when one started without."""
MAX_SCHEMA_BYTES: Final = 63
_SCHEMA_SUFFIX: Final = "_trial"
_SPECIAL_IN_URL: Final = re.compile(r"[%#?\t\r\n]")
"""What `sqlite_path` would decode, cut at or drop. Encoding more would corrupt a name that is not valid UTF-8."""


def sqlite_path(url: str) -> Path:
    """Return the file of a ``sqlite:`` URL."""
    return Path(unquote(urlsplit(url).path)[1:])


def sqlite_url(file: Path) -> str:
    """Return the ``sqlite:`` URL of a file."""
    return "sqlite:///" + _SPECIAL_IN_URL.sub(lambda match: quote(match[0]), str(file))


def trial_file(live_file: Path) -> Path:
    """Return the trial's SQLite file: ``parsegate.trial.db`` for ``parsegate.db``."""
    return live_file.with_name(f"{live_file.stem}.trial{live_file.suffix}")


def trial_sqlite_url(live_url: str) -> str:
    """Return the URL of `trial_file`."""
    return sqlite_url(trial_file(sqlite_path(live_url)))


def trial_schema(live_schema: str) -> str:
    """Return the name of the trial's PostgreSQL schema: ``public_trial`` for ``public``."""
    # PostgreSQL would cut a longer name at the end.
    start = live_schema.encode()[: MAX_SCHEMA_BYTES - len(_SCHEMA_SUFFIX)]
    return start.decode(errors="ignore") + _SCHEMA_SUFFIX


def quote_name(name: str) -> str:
    """Quote an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def with_schema(url: str, schema: str) -> str:
    """Return a PostgreSQL URL that uses only this schema. Of two settings of `search_path`, the later one wins."""
    value = re.sub(r"([\s\\])", r"\\\1", quote_name(schema))
    separator = "&" if "?" in url else "?"
    return f"{url}{separator}options={quote(f'-csearch_path={value}', safe='')}"


def trial_store_url(live_url: str) -> str:
    """Return the location of the trial's store."""
    return f"{live_url.rstrip('/')}/{TRIAL_FOLDER}"
