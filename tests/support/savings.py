"""Builds jobs that saved money."""

from tests.browser.day import complete_job
from tests.support.money import create_job


def free_pages(now, **pages):
    """A job on the tier that costs one credit a page, completed without buying any."""
    complete_job(create_job(now, tier="fast"), now, **pages)
