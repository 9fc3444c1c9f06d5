"""What a run knows when it decides for an input."""

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.settings import Mode
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job


@dataclass(frozen=True)
class Run:
    """What this run asks for, and what its server offers."""

    origin: Origin
    """What would parse the input now."""
    _: KW_ONLY
    retry_all: bool = False
    """``--retry-failed``."""
    split: bool = False
    is_routed: bool = False
    has_mode_real: bool = False
    """``--mode real``, with which encoded text is uploaded too."""
    has_document_id: bool = False
    """With ``--document-id``, another idempotency key does not give another document."""
    encoding: str | None = None
    """``--encoding``, if the input may need it."""
    verifies_pages: bool = False
    """The server's local parser is known to verify pages."""
    is_local_only: bool
    """The input must not be uploaded. `origin` is then the local parser, so no rule asks for the provider."""
    is_kept_local: bool = False
    """The run uses the provider, but local mode was chosen for the input earlier. `origin` is the local parser too."""
    uploads_local: bool = False
    """``--upload-local`` or ``--mode real``."""
    is_non_document: bool = False
    """The input is no document, and this run does not send it. `origin` is the local parser too."""
    sends_any_file: bool = False
    """It is the only input, with ``--mode real``, so it is uploaded even if it is no document or has a long sheet."""
    local_version: int = FIRST_LOCAL_VERSION
    """See `Server`."""
    server_mode: Mode
    """The mode of a job that has none of its own."""

    @property
    def can_resubmit_for_free(self) -> bool:
        return self.origin == Origin.LOCAL_PARSER and not self.has_document_id


@dataclass(frozen=True)
class Facts:
    """What the server and the output folder have for an entry now."""

    jobs: Sequence[Job] = ()
    """The jobs of its document, newest first. Empty if the server does not have the document."""
    is_written: bool = False
    """The output folder has every file that this run wants of the entry's job."""
    has_copy: bool = False
    """It has every such file of a paid result that serves this input, under another name or set aside."""
    has_paid_files: bool = False
    """This input's own files are a paid result of its current content, whatever the options."""
    would_lose_pages: bool = False
    """They are a result of the whole document, and this run selects only some of its pages."""
    is_on_other_server: bool = False
    """The entry's job went to another server, which may still exist."""
    is_renewal_free: bool = False
    """Routing still keeps every page that it kept for the outdated result."""
    has_encoded_text: bool = False
    """The input is encoded text. This is only looked up for a job without a result."""
    has_long_sheet: bool = False
    """The provider would cut one of its sheets. This is only looked up for a failed job with other terms."""
    has_truncated_source: bool = False
    """The input is encoded text, and one of the jobs has a truncated result of its raw source."""
    is_edited: bool = False
    """A file of the written result was changed by hand. This is only looked up for a result that may be renewed."""

    @property
    def result(self) -> Job | None:
        """The newest completed job."""
        return next((job for job in self.jobs if job.is_completed), None)

    def job_of(self, entry: Entry) -> Job | None:
        """The entry's own job, if the server has it."""
        return next((job for job in self.jobs if job.job_id == entry.job_id), None)


def is_unprotected(job: Job, run: Run) -> bool:
    """Whether the input must not be uploaded, but the job lacks the tag that prevents it."""
    return run.is_local_only and not job.is_local_only


def is_for_provider(job: Job, entry: Entry, run: Run) -> bool:
    """Whether the job was meant for the provider, although this run parses its input locally."""
    if run.origin != Origin.LOCAL_PARSER or _is_protected(job, run):
        return False
    return entry.origin > Origin.LOCAL_PARSER or job.mode is not None


def is_needlessly_paid(job: Job, entry: Entry, run: Run) -> bool:
    """Whether an unsent job would go to the provider, now or after a switch, although this run parses locally."""
    if run.origin != Origin.LOCAL_PARSER or run.is_kept_local or _is_protected(job, run):
        return False
    cannot_be_replaced = run.has_document_id and run.server_mode is Mode.LOCAL
    return is_for_provider(job, entry, run) or not cannot_be_replaced


def _is_protected(job: Job, run: Run) -> bool:
    return job.stays_local or (run.is_non_document and job.documents_only)
