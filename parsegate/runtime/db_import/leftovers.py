"""Lists the old data that the new installation does not use, and that its deletions do not reach."""

from pathlib import Path

from domain.config.trial_locations import TRIAL_FOLDER
from models.db.locations import database_url
from models.importing.files import is_same_path
from models.storage.store import FILES, STAGING
from models.trial.databases import Databases
from parsegate.runtime.db_import.plan import Plan


def find_leftovers(plan: Plan) -> list[Path]:
    """Return the files and folders to remove. The secret key is never among them: the settings may read its file."""
    source = plan.source
    candidates = []
    for file in (source.file, source.trial_file):
        candidates += [Path(f"{file.resolve()}{suffix}") for suffix in ("", "-wal", "-shm")]
    # The store's other contents may be an upload service's.
    candidates += [(source.store / name).resolve() for name in (FILES, STAGING, TRIAL_FOLDER)]
    in_use = _paths_in_use(plan)
    return [path for path in candidates if path.exists() and not any(is_same_path(path, used) for used in in_use)]


def _paths_in_use(plan: Plan) -> set[Path]:
    """The paths that the new installation needs, with all the folders above them."""
    settings = plan.settings
    paths = [settings.data_dir, *settings.secret_files, *plan.contents.unread_sources]
    for root in map(Path, settings.source_roots):
        # If the old store is a source root, an upload service writes into it.
        paths += [root, root / FILES]
    if plan.store.folder is not None:
        paths += [plan.store.folder / FILES, plan.store.folder / STAGING]
        if Databases(database_url(settings)).has_trial():
            paths.append(plan.store.folder / TRIAL_FOLDER)
    in_use = set()
    for path in map(Path.resolve, paths):
        in_use |= {path, *path.parents}
    return in_use
