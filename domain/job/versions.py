"""The versions of a file: which of them are cancelled, and which are deleted.

Each version is an ordinary document with the id ``NAME@VERSION``. These rules look only at how the versions are now,
so it does not matter in which order their messages came, or how often.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from domain.ids import MAX_ID_CHARS, CallerId
from domain.job.events import Cancelled
from domain.job.fallback import has_mock_pages
from domain.job.local_only import has_local_only_tag
from domain.job.rows import JobRow
from domain.job.states import FINAL, UNSENT, JobState, Provenance

MAX_VERSION: Final = 2**53 - 1
"""The highest integer that JSON carries exactly in every language. A deletion with it ends a file for good."""
UNVERSIONED: Final = 0
"""The number of the document that a message submitted under the file's name alone."""
MAX_NAME_CHARS: Final = MAX_ID_CHARS - len(f"@{MAX_VERSION}")
"""With a longer name, some versions would have no valid id."""


def version_id(name: CallerId, number: int) -> str:
    """The `document_id` of a version."""
    return f"{name}@{number}"


def name_in(document_id: CallerId, number: int) -> str:
    """The file's name in the `document_id` of one of its versions."""
    return str(document_id) if number == UNVERSIONED else str(document_id).rpartition("@")[0]


@dataclass(frozen=True)
class Successor:
    """The save or deletion that makes a version obsolete."""

    number: int
    is_deletion: bool = False

    @property
    def ends_file(self) -> bool:
        """Whether no version can follow."""
        return self.is_deletion and self.number == MAX_VERSION

    @property
    def why(self) -> str:
        """The reason for a deletion's record. It lacks the file's name, because that record is never blanked."""
        if self.ends_file:
            return "requested"
        return f"deleted by version {self.number}" if self.is_deletion else f"replaced by version {self.number}"

    def explain(self, name: CallerId) -> str:
        """Tell a sender why its version is not parsed, and what would be."""
        if self.ends_file:
            return f"All versions of {name} were deleted for good. To submit the file again, use another name."
        action = "deleted" if self.is_deletion else "replaced"
        return f"{version_id(name, self.number)} has {action} the file. A new save needs a version above {self.number}."

    def cancellation(self, name: CallerId, *, only_if_unsent: bool = True) -> Cancelled:
        """The event for an obsolete version's job."""
        initiator = "a deletion" if self.ends_file else f"version {self.number}"
        return Cancelled(initiator=initiator, only_if_unsent=only_if_unsent, note=self.explain(name))


def successor_of(number: int, *, highest: int | None, deleted_through: int | None) -> Successor | None:
    """The last word on a file, if it makes this version obsolete. A deletion wins a tie."""
    highest = max(number, highest or UNVERSIONED)
    if deleted_through is not None and deleted_through >= highest:
        return Successor(deleted_through, is_deletion=True)
    return Successor(highest) if highest > number else None


@dataclass(frozen=True)
class Version:
    """One version of a file.

    Attributes:
        jobs: its document's jobs, oldest first. There is at least one.
        is_announced: `deletion.requested` was published for it. Retention deletes a document without that.
    """

    number: int
    jobs: Sequence[JobRow]
    is_announced: bool = False

    @property
    def latest(self) -> JobRow:
        return self.jobs[-1]

    @property
    def sha256(self) -> str | None:
        """None until its source is fetched."""
        return self.latest.document.raw_sha256

    @property
    def result(self) -> JobRow | None:
        """The job with its current result, if it was ever parsed."""
        return next((job for job in reversed(self.jobs) if job.state == JobState.COMPLETED), None)

    @property
    def is_at_parser(self) -> bool:
        """Whether it was sent, and its result is yet to come."""
        return self.latest.state not in FINAL | UNSENT

    @property
    def paid_pages(self) -> int:
        """How many of the provider's pages are stored for it."""
        if self.latest.document.deleted_at is not None:
            return 0
        return max(job.paid_pages for job in self.jobs)


def find_removals(versions: Sequence[Version], deleted_through: int | None) -> list[tuple[Version, Successor]]:
    """The versions to delete now, each with its cause. `versions` are in ascending order, up to the highest."""
    removals = []
    for version in versions:
        if version.is_announced or _may_be_copied(version, versions[-1], deleted_through):
            continue
        if deleted_through is not None and version.number <= deleted_through:
            removals.append((version, Successor(deleted_through, is_deletion=True)))
        elif replacing := [other for other in versions if _replaces(other, version)]:
            removals.append((version, Successor(replacing[-1].number)))
    return removals


def _may_be_copied(lower: Version, highest: Version, deleted_through: int | None) -> bool:
    """Whether the highest version may yet take the lower one's paid pages, as after a quick undo."""
    is_highest_deleted = deleted_through is not None and highest.number <= deleted_through
    if is_highest_deleted or highest.latest.state in FINAL:
        return False
    may_be_same_file = highest.sha256 in (None, lower.sha256)
    has_pages_to_offer = lower.paid_pages > 0 or lower.is_at_parser
    return may_be_same_file and has_pages_to_offer


def _replaces(higher: Version, lower: Version) -> bool:
    result = higher.result
    if higher.number <= lower.number or result is None:
        return False
    if higher.sha256 != lower.sha256 or has_local_only_tag(result.tags):
        return True
    # The same bytes: a local result must not cost the file its paid pages.
    is_local = has_mock_pages(result) or result.provenance == Provenance.ROUTED
    has_better_pages = lower.paid_pages > result.paid_pages or lower.is_at_parser
    return not (is_local and has_better_pages)
