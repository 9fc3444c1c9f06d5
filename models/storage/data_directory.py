"""Creates the data directory, and keeps it out of Git."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from domain.config.sources import (
    DATABASE_FILE,
    DEFAULT_DATA_DIR,
    MADE_BY_DEFAULT_FILE,
    PRIVATE_FILES,
    STORE_FOLDER,
    USERS_LOCK_FILE,
)
from domain.config.trial_locations import SIMULATED_SINCE_FILE, trial_file
from domain.errors import StoreUnavailable
from domain.settings import Settings

DATABASE_FILES: Final = (DATABASE_FILE, trial_file(Path(DATABASE_FILE)).name)
"""The names of their logs and notes start with these too."""
INTERNAL_NAMES: Final = (*PRIVATE_FILES, USERS_LOCK_FILE, SIMULATED_SINCE_FILE, STORE_FOLDER)
_MADE_BY_DEFAULT: Final = "Parsegate made this directory because PARSEGATE_DATA_DIR was not set.\n"


def create_data_dir(settings: Settings) -> None:
    """Create the data directory unless it exists, and keep it out of Git. Raises `StoreUnavailable`."""
    folder = settings.data_dir
    try:
        with suppress(FileExistsError):
            folder.mkdir(mode=0o700, parents=True)
            if not settings.data_dir_is_set:
                (folder / MADE_BY_DEFAULT_FILE).write_text(_MADE_BY_DEFAULT)
    except OSError as error:
        raise StoreUnavailable(f"Cannot use the data directory {folder}: {error.strerror}.") from error
    keep_out_of_git(folder)


def keep_out_of_git(folder: Path) -> None:
    """Add the lines that a data directory's ``.gitignore`` lacks, unless the directory is missing or read-only."""
    path = folder / ".gitignore"
    with suppress(OSError):
        is_new = not path.exists()
        text = "" if is_new else path.read_text(errors="replace")
        missing = [pattern for pattern in _git_patterns(folder, is_new=is_new) if pattern not in text.splitlines()]
        if not missing:
            return
        separator = "\n" if text else ""  # Its last line may lack a line break.
        with path.open("a") as file:
            file.write(separator + "\n".join(["# Parsegate keeps secrets and documents here.", *missing, ""]))


def _git_patterns(folder: Path, *, is_new: bool) -> list[str]:
    if folder.name == DEFAULT_DATA_DIR:
        return ["*"]
    # A directory that the user named may hold the user's files too, as with `PARSEGATE_DATA_DIR=.`.
    patterns = [f"/{name}" for name in INTERNAL_NAMES] + [f"/{name}*" for name in DATABASE_FILES]
    return ["/.gitignore", *patterns] if is_new else patterns
