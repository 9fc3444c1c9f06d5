"""Gives the new data directory an admin token that the imported data knows.

With any other, the commands are refused, and the next `up` takes the original token for lost and revokes it.
"""

from contextlib import suppress
from pathlib import Path

from domain.config.sources import TOKEN_FILE
from domain.errors import StoreUnavailable
from models.admin.tokens import TokenScope, create_token
from models.db.database import savepoint, server_now
from models.importing.target import knows_token
from parsegate.runtime.admin_token import IMPORTED_ADMIN_NAME, write_admin_token
from parsegate.runtime.data_folder import read_line


def carry_over_admin_token(folder: Path, data_dir: Path) -> str | None:
    """Copy the old folder's token, or add one if the token files have only unknown ones. Return an added token's name.

    Call it in the transaction that has copied the rows. It changes none of their tokens.
    """
    old_token = read_line(folder / TOKEN_FILE)
    current_token = read_line(data_dir / TOKEN_FILE)
    for token in filter(None, (old_token, current_token)):
        if knows_token(token):
            if token != current_token:
                # Separate processes with an object store need no writable data directory.
                with suppress(StoreUnavailable):
                    write_admin_token(data_dir, token)
            return None
    if old_token is None and current_token is None:
        return None
    return _add_token(data_dir)


def _add_token(data_dir: Path) -> str | None:
    """Create a token and return its name. Create none if its file cannot be written."""
    now = server_now()
    name = f"{IMPORTED_ADMIN_NAME}, {now:%Y-%m-%d %H:%M:%S}"
    try:
        with savepoint():
            write_admin_token(data_dir, create_token(name, TokenScope.ADMIN, now=now))
    except StoreUnavailable:
        return None
    return name
