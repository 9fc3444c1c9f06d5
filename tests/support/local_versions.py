"""A fixed history of the local parser, so that tests do not depend on which kinds of file the last release changed."""

from unittest import mock

from domain.job.local_version import LAST_CHANGED, FileGroup

PDF_CHANGED = 5
WORD_CHANGED = 7


def with_older_changes(test):
    """Run a test as if PDFs had last changed in `PDF_CHANGED`, and Word files and slides in `WORD_CHANGED`."""
    versions = {FileGroup.PDF_OR_IMAGE: PDF_CHANGED, FileGroup.DOCX_OR_SLIDES: WORD_CHANGED}
    return mock.patch.dict(LAST_CHANGED, versions)(test)
