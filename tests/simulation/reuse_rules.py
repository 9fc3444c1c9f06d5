"""The rules of reuse across jobs: no page is billed twice while a result with it is stored, and none is copied wrongly.

They are judged from the provider's bills, from what the users did, and from the results that they got. Each page's
text names the provider job that parsed it, so nothing that Parsegate notes about sharing is read.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import permutations
from typing import Final
from uuid import UUID

from models.tables import Attempt
from tests.simulation.people import People
from tests.simulation.profile import Profile
from tests.simulation.provider import Provider, ProviderJob
from tests.simulation.results import SeenResult

FAILED_PAGE_PERIOD: Final = timedelta(hours=48)
ABANDONED_PERIOD: Final = timedelta(hours=48)
"""How long the provider job of a cancelled or failed job is looked for."""


@dataclass(frozen=True)
class ReuseRules:
    """Checks a history that has ended."""

    provider: Provider
    people: People
    profile: Profile

    def pages_billed_twice(self) -> Iterator[str]:
        """Describe each bill for a page that could have been copied."""
        attempts = {attempt.attempt_id: attempt for attempt in Attempt.select()}
        fetched = {attempt.provider_job_id for attempt in attempts.values() if attempt.parsed_pages}
        for first, second in permutations(self.provider.billed(), 2):
            if first.created_at > second.created_at or not second.credits:
                continue
            if not self._may_share(first, second.document_id, second.created_at):
                continue
            is_obtainable = first.job_id in fetched or second.created_at - first.created_at < ABANDONED_PERIOD
            is_with_its_job = is_obtainable and self._exists(first.document_id, second.created_at)
            decided_at = attempts[UUID(second.user_metadata["parsegate_attempt"])].submitted_at
            pages = [
                page
                for page in sorted(first.read_pages & set(second.pages))
                if (is_with_its_job or self._is_stored(first, page, decided_at, second.created_at))
                and not self._is_retired(first, page, second.created_at)
            ]
            if pages:
                yield (
                    f"pages {pages} billed twice: {first.job_id} for job {first.parsegate_job}, "
                    f"and {second.job_id} for job {second.parsegate_job}"
                )

    def wrong_copies(self) -> Iterator[str]:
        """Describe each page that a job should not have copied. The jobs must have run one at a time."""
        for result in self.people.results.values():
            for page, parse_id in result.parses.items():
                parse = self.provider.jobs[parse_id]
                if parse.document_id != result.document_id and (why := self._why_not_copied(parse, page, result)):
                    yield f"job {result.job_id} copied page {page} of {parse_id}, {why}"

    def _why_not_copied(self, parse: ProviderJob, page: int, result: SeenResult) -> str | None:
        at = result.submitted_at
        if not self._may_share(parse, result.document_id, at):
            return "which is too old or not shared"
        if self._is_retired(parse, page, at):
            return "which a request with disable_cache had retired"
        if page in parse.failed_pages and at - parse.created_at > FAILED_PAGE_PERIOD:
            return "which had failed more than 48 hours before"
        for other in self.provider.billed():
            is_newer = parse.created_at < other.created_at < at and page in other.read_pages
            if is_newer and self._may_share(other, result.document_id, at) and self._is_stored(other, page, at, at):
                return f"although {other.job_id} is newer"
        return None

    def _may_share(self, parse: ProviderJob, document_id: UUID, at: datetime) -> bool:
        """True if a document asks for the same work, and a parse is young enough for it."""
        people = self.people
        if people.disables_cache(parse.document_id) or people.disables_cache(document_id):
            return False
        limit = self.profile.reuse_limit_after(at - self.provider.fibers.began)
        is_young = limit is None or at - parse.created_at < limit
        return is_young and self._work(parse.document_id) == self._work(document_id)

    def _work(self, document_id: UUID) -> tuple[str, str, str]:
        fields = self.people.submissions[document_id]
        return fields["tenant"], self.people.texts[document_id], fields["tier"]

    def _exists(self, document_id: UUID, at: datetime) -> bool:
        deleted_at = self.people.deleted.get(document_id)
        return deleted_at is None or deleted_at > at

    def _is_stored(self, parse: ProviderJob, page: int, since: datetime, until: datetime) -> bool:
        """True if some result for the same work had a parse's page throughout a period."""
        return any(
            result.parses.get(page) == parse.job_id
            and result.completed_at < since
            and self._exists(result.document_id, until)
            and self._work(result.document_id) == self._work(parse.document_id)
            for result in self.people.results.values()
        )

    def _is_retired(self, parse: ProviderJob, page: int, at: datetime) -> bool:
        """True if a request with `disable_cache` has asked for a page between its parse and `at`."""
        return any(
            self.people.disables_cache(result.document_id)
            and parse.created_at < result.submitted_at < at
            and page in self.people.wanted_pages(result.document_id)
            and self._work(result.document_id) == self._work(parse.document_id)
            for result in self.people.results.values()
        )
