"""Tells which retries and redos buy the same pages, so that a price for many jobs counts those pages once."""

from hashlib import sha256

from domain.job.duplicates import work_key_for
from domain.job.page_sets import PageSet
from domain.settings import Settings
from models.tables import Job


def purchase_key(job: Job, pages: PageSet, settings: Settings, *, tier: str, is_private: bool) -> str | None:
    """Return a key that is equal for new jobs of which one pays and the others copy. None if nothing is shared.

    Jobs whose pages only overlap have different keys, so a price errs on the high side.

    Args:
        job: the job that the new one repeats.
        pages: those that the new job parses; none stands for the whole document.
        tier, is_private: those of the new job.
    """
    document = job.document
    if document.raw_sha256 is None:
        return None
    private_user = document.user_id if is_private else None
    work = work_key_for(settings, document.raw_sha256, document.filename, tier, job.options, job.tenant, private_user)
    if work is None:
        return None
    # Paid pages lower the price of a job that is only renewed.
    terms = f"{work}/{job.routing}/{PageSet.selected_by(job.options)}/{pages}/{job.paid_pages}"
    return sha256(terms.encode()).hexdigest()
