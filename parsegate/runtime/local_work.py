"""Says before a start that it uploads documents which were accepted in local mode."""

from domain.settings import Settings
from models.db.database import server_now
from models.jobs.local_only import count_leaving_jobs
from models.trial.open_data import is_trial


def describe_leaving_work(settings: Settings) -> str | None:
    """What a start with these settings does with work from local mode, or None. The database must be open."""
    count = 0 if is_trial() else count_leaving_jobs(settings, server_now())
    if not count:
        return None
    documents = "1 unfinished document" if count == 1 else f"{count:,} unfinished documents"
    return (
        f"{documents} from local mode will be uploaded to LlamaParse and paid for. "
        "To parse that work locally instead, start with PARSEGATE_MODE=local until it has finished."
    )
