"""The checks of the file store: that it is the database's, and that it can be written."""

from collections.abc import Iterator
from pathlib import Path

from domain.config.missing_files import is_missing
from domain.config.sources import redact_url
from domain.errors import ParsegateError, StoreUnavailable
from domain.settings import Settings
from models.db.database import close_connection
from models.db.locations import database_url
from models.db.startup import store_url
from models.storage.file_sample import sample_files
from models.storage.mark import STORE_ADVICE, describe_forgotten_store, needs_mark, read_mark
from models.storage.store import Store
from models.storage.write_check import find_write_problem
from parsegate.doctor.findings import Finding, run_check


def check_store(settings: Settings, *, has_database: bool) -> Iterator[Finding]:
    """Check that the store is the database's, and only then write to it."""
    fix = "check PARSEGATE_RESULTS_URL or PARSEGATE_DATA_DIR, and the disk"
    if has_database:
        try:
            problem = _find_mark_problem(settings)
        except ParsegateError as error:
            problem = Finding("store", False, str(error), fix)
        close_connection()
        if problem is not None:
            yield problem
            if not problem.ok:
                return
    yield run_check("store", lambda: _check_writable(settings), fix)


def _find_mark_problem(settings: Settings) -> Finding | None:
    if not needs_mark(settings):
        refusal = describe_forgotten_store(settings)
        return None if refusal is None else Finding("store", False, refusal)
    store = Store(store_url(settings), spool=settings.data_dir)
    mark = read_mark()
    if mark is not None:
        return None if store.exists(mark.path) else Finding("store", False, mark.describe_absence(store))
    sample = sample_files(store)
    if sample.is_held:
        return None
    return Finding("stored files", True, sample.describe_doubt(store), STORE_ADVICE, is_warning=True)


def _check_writable(settings: Settings) -> str:
    url = store_url(settings)
    folder = Path(url.removeprefix("file://"))
    display_url = redact_url(url)
    if ("://" not in url or url.startswith("file://")) and is_missing(folder):
        return f"{display_url} will be created at the first start"
    problem = find_write_problem(Store(url, spool=settings.data_dir), database_url(settings))
    if problem is not None:
        raise StoreUnavailable(problem)
    return f"{display_url} is readable and writable"
