"""The admin token in the data directory. Removing its file revokes it at the next start."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final

from domain.config.sources import TOKEN_DIGEST_FILE, TOKEN_FILE, URL_FILE
from domain.errors import NotFound, RequestRejected, StoreUnavailable
from domain.ids import token_digest
from domain.settings import Settings
from models.admin.tokens import TokenScope, create_token, find_bearer, list_tokens, revoke_token
from models.db.default_database import describe_earlier_database
from parsegate.runtime.data_folder import read_line, write_private

ADMIN_NAME: Final = "admin of the data folder"
IMPORTED_ADMIN_NAME: Final = "admin of the imported data"


def ensure_admin_token(settings: Settings, now: datetime, *, is_command: bool) -> None:
    """Create the data directory's admin token (mode 0600), unless a valid one is there."""
    token = read_line(settings.data_dir / TOKEN_FILE)
    if not token or find_bearer(token, now) is None:
        # Revoke first: after a crash in between, the file is still missing, and the next start does the rest.
        for name in _find_lost_tokens(settings, is_command=is_command):
            with suppress(NotFound):  # It was revoked already.
                revoke_token(name, now)
        write_admin_token(settings.data_dir, _create_token(now))
    else:
        _record_digest(settings.data_dir, token)


def write_admin_token(data_dir: Path, token: str) -> None:
    """Make this the data directory's admin token. Raises `StoreUnavailable`."""
    write_private(data_dir / TOKEN_FILE, token)
    _record_digest(data_dir, token)


def _record_digest(data_dir: Path, token: str) -> None:
    digest_file = data_dir / TOKEN_DIGEST_FILE
    if read_line(digest_file) != (digest := token_digest(token)):
        with suppress(StoreUnavailable):
            write_private(digest_file, digest)


def _create_token(now: datetime) -> str:
    try:
        return create_token(ADMIN_NAME, TokenScope.ADMIN, now=now)
    except RequestRejected:  # The name of a revoked token cannot be used again.
        return create_token(f"{ADMIN_NAME}, {now:%Y-%m-%d %H:%M:%S.%f}", TokenScope.ADMIN, now=now)


def _find_lost_tokens(settings: Settings, *, is_command: bool) -> list[str]:
    """Return the names of this folder's earlier admin tokens. In a shared database, other folders have theirs too."""
    folder = settings.data_dir
    tokens = [token for token in list_tokens() if token.name.startswith((ADMIN_NAME, IMPORTED_ADMIN_NAME))]
    if settings.database_url is None and describe_earlier_database(folder) is None:
        return [token.name for token in tokens]
    if digest := read_line(folder / TOKEN_DIGEST_FILE):
        return [token.name for token in tokens if token.token_sha256 == digest]
    # An earlier release left no digest, so only the first token can be told.
    was_removed = (folder / URL_FILE).exists() and not (folder / TOKEN_FILE).exists()
    is_own = settings.database_url is None or (was_removed and not is_command)
    return [ADMIN_NAME] if is_own else []
