"""What a run knows when it decides for an input."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.settings import Mode
from parsegate.cli.parse.manifest import Entry, Origin
from parsegate.cli.parse.records import Job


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
    verifies_pages: bool = False
    """The server's local parser is known to verify pages."""
    is_local_only: bool
    """The input must not be uploaded. `origin` is then the local parser, so no rule asks for the provider."""
    local_version: int = FIRST_LOCAL_VERSION
    """See `Server`."""
    server_mode: Mode
    """The mode to expect for a job that has none of its own, and for its retry, even after this run has stopped."""
    enforces_local_only: bool
    """See `Server`."""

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
    is_on_other_server: bool = False
    """The entry's job went to another server, which may still exist."""
    is_renewal_free: bool = False
    """Routing still keeps every page that it kept for the outdated result."""
    has_encoded_text: bool = False
    """The input is encoded text, and the server knows such files. This is only looked up for a job without a result."""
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


def is_needlessly_paid(job: Job, entry: Entry, run: Run) -> bool:
    """Whether the job or its retry would go to the provider, although this run parses locally."""
    is_for_provider = entry.origin > Origin.LOCAL_PARSER or (job.mode or run.server_mode) != Mode.MOCK
    is_protected = job.is_local_only and run.enforces_local_only
    return is_for_provider and not is_protected and run.origin == Origin.LOCAL_PARSER
