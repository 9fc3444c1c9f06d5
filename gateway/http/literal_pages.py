"""Which pages of a result must not be read as CommonMark when they are turned into HTML."""

from domain.job.documents import PageCount, ParsedPage
from domain.job.states import FROM_PROVIDER
from models.tables import Job
from parsegate_local.file_types.text_kind import has_literal_text


def is_literal_page(job: Job, page: ParsedPage) -> bool:
    """True for the provider's page of a text file or a sheet. The local parser escapes the signs in its own."""
    is_pdf_or_image = job.pages is not None and not job.pages_guessed
    if is_pdf_or_image or (page.provenance or job.provenance) not in FROM_PROVIDER:
        return False
    count = None if job.page_count is None else PageCount(**job.page_count)
    return has_literal_text(count, job.document.filename)
