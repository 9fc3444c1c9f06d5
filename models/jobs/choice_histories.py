"""Records the choices of local mode and their ends, and finds those that last. `domain.job.local_choice` has the rule.

A job's `is_kept_local` is a choice, also after its document was deleted. So is a deleted document's tag `local-only`.
`LocalChoice` has the choices for bytes that no job stands for: a command kept its job elsewhere or needed none, or a
correction replaced the file. It also has those of a trial, with `source_key` for a URL.

A purchase ends the earlier choices, and so does a `LocalChoiceEnd`.
"""

import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import EXCLUDED, Case

from domain.job.states import JobState
from domain.reach import Reach
from models.db.database import reading, transaction
from models.jobs.local_only import IDS_PER_QUERY, content_hash, has_provider_pages, is_local_only
from models.tables import Document, Job, LocalChoice, LocalChoiceEnd

NEVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass
class History:
    """When a tenant last chose local mode for a file, and when it last asked for pages that the provider parsed.

    Attributes:
        chosen_at: of the choices that were not ended.
        requested_at: like `chosen_at`, without the jobs that only inherit a choice, as from a switch of mode.
        has_whole_result: a stored result has every page that was asked for. It outweighs a choice of its bytes.
        is_url: the file is named by its URL, which may have other bytes than when it was bought.
    """

    chosen_at: datetime = NEVER
    requested_at: datetime = NEVER
    bought_at: datetime = NEVER
    has_whole_result: bool = False
    is_url: bool = False
    ends: list[LocalChoiceEnd] = field(default_factory=list)

    @property
    def is_kept(self) -> bool:
        if self.has_whole_result:
            return self.is_url and self.requested_at > self.bought_at
        return self.chosen_at > self.bought_at

    def has_ended(self, user_id: UUID, chosen_at: datetime) -> bool:
        """Whether a user's choice of that time was ended."""
        return any(end.ended_at >= chosen_at and (not end.is_private or end.user_id == user_id) for end in self.ends)


class Histories:
    """The histories within a reach, for each file and tenant. A file is named by its SHA-256 or its URL."""

    def __init__(self, reach: Reach) -> None:
        self._reach = reach
        self._histories: defaultdict[tuple[str, str], History] = defaultdict(History)

    def of_file(self, file: str | None, tenant: str) -> History:
        """A file's history in a tenant. It is empty if nothing was read about it."""
        return self._histories.get((file or "", tenant), History())

    def lasting_choices(self) -> dict[str, datetime]:
        """The files for which a tenant's choice lasts, each with the time of the latest."""
        times: dict[str, datetime] = {}
        for (file, _), history in self._histories.items():
            if history.is_kept:
                times[file] = max(history.chosen_at, times.get(file, NEVER))
        return times

    def whole_results(self, tenant: str | None) -> set[str]:
        """The files of which a tenant has a whole paid result."""
        return {file for file, history in self._of_tenant(tenant) if history.has_whole_result}

    def ends(self, tenant: str | None) -> dict[str, datetime]:
        """When a tenant last ended its choice for each file, unless a later one lasts."""
        times = {}
        for file, history in self._of_tenant(tenant):
            ends = [end.ended_at for end in history.ends if self._reach.is_private or not end.is_private]
            if ends and not history.is_kept:
                times[file] = max(ends)
        return times

    def read(self, column: Any, files_by_key: Mapping[str, str]) -> None:
        """Add the files whose documents have them in this `column`, and whose other rows have these keys."""
        keys = list(files_by_key)
        with reading():
            ends = list(LocalChoiceEnd.select().where(LocalChoiceEnd.sha256.in_(keys)))
            choices = list(LocalChoice.select().where(LocalChoice.sha256.in_(keys)))
        for end in ends:
            if self._reach.covers(end.tenant, end.user_id):
                self._histories[files_by_key[end.sha256], end.tenant].ends.append(end)
        for choice in choices:
            if self._reach.covers(choice.tenant, choice.user_id):
                self._add_choice(self._histories[files_by_key[choice.sha256], choice.tenant], choice)
        for job in _read_jobs(column, list(files_by_key.values())):
            if self._reach.covers(job.tenant, job.user_id):
                history = self._histories[job.file, job.tenant]
                history.is_url = column is Document.source
                self._add_job(history, job)

    def _of_tenant(self, tenant: str | None) -> Iterator[tuple[str, History]]:
        return ((file, history) for (file, owner), history in self._histories.items() if owner == tenant)

    def _add_choice(self, history: History, choice: LocalChoice) -> None:
        if not history.has_ended(choice.user_id, choice.chosen_at):
            history.chosen_at = max(history.chosen_at, choice.chosen_at)
            history.requested_at = max(history.requested_at, choice.chosen_at)

    def _add_job(self, history: History, job: Any) -> None:
        if job.is_bought:
            # A whole stored result outweighs every choice. Any other leaves pages to buy, so a later choice counts.
            is_whole = job.state == JobState.COMPLETED and not job.options.get("page_ranges")
            history.has_whole_result |= is_whole and job.deleted_at is None
            history.bought_at = max(history.bought_at, job.created_at)
        # A tag becomes a choice only with the deletion, so no earlier end covers it.
        elif not history.has_ended(job.user_id, job.deleted_at if job.has_deleted_tag else job.created_at):
            history.chosen_at = max(history.chosen_at, job.created_at)
            if job.has_deleted_tag or not job.inherits_choice:
                history.requested_at = max(history.requested_at, job.created_at)


def read_histories(hashes: Collection[str], urls: Sequence[str], reach: Reach) -> Histories:
    """A search for URLs scans the documents, and a deleted one has no URL."""
    histories = Histories(reach)
    for some in batched(set(hashes), IDS_PER_QUERY, strict=False):
        histories.read(content_hash(), {sha256: sha256 for sha256 in some})
    if urls:
        histories.read(Document.source, {source_key(url): url for url in urls})
    return histories


def find_kept_contents(hashes: Collection[str], reach: Reach) -> set[str]:
    """Those of the SHA-256 hashes for which a tenant's choice of local mode lasts."""
    return set(read_histories(hashes, [], reach).lasting_choices())


def record_choices(hashes: Collection[str], tenant: str, user_id: UUID, now: datetime) -> None:
    """Remember that local mode was chosen for the files with these SHA-256 hashes."""
    rows = [{"sha256": sha256, "tenant": tenant, "user_id": user_id, "chosen_at": now} for sha256 in sorted({*hashes})]
    key = [LocalChoice.sha256, LocalChoice.tenant, LocalChoice.user_id]
    with transaction():
        for some in batched(rows, IDS_PER_QUERY, strict=False):
            LocalChoice.insert_many(some).on_conflict(conflict_target=key, preserve=[LocalChoice.chosen_at]).execute()
        backdate_ends(hashes, tenant, now)


def backdate_ends(hashes: Collection[str], tenant: str, now: datetime) -> None:
    """Move the ends that a fast clock has dated in the future to just before a choice that is made now."""
    is_ahead = (LocalChoiceEnd.tenant == tenant) & (LocalChoiceEnd.ended_at > now)
    for some in batched(sorted(hashes), IDS_PER_QUERY, strict=False):
        are_ahead = is_ahead & LocalChoiceEnd.sha256.in_(some)
        with reading():
            has_any = LocalChoiceEnd.select().where(are_ahead).exists()
        if has_any:
            with transaction():
                LocalChoiceEnd.update(ended_at=now - timedelta(microseconds=1)).where(are_ahead).execute()


def end_choices(hashes: Collection[str], user: Reach, ended_at: datetime) -> None:
    """End the choices up to that time: those of the user's tenant, or only the user's own if the reach is private."""
    owner = {"tenant": user.tenant, "user_id": user.user_id, "is_private": user.is_private}
    rows = [{"sha256": sha256, **owner, "ended_at": ended_at} for sha256 in sorted({*hashes})]
    key = [LocalChoiceEnd.sha256, LocalChoiceEnd.tenant, LocalChoiceEnd.user_id, LocalChoiceEnd.is_private]
    is_later = EXCLUDED.ended_at > LocalChoiceEnd.ended_at
    with transaction():
        for some in batched(rows, IDS_PER_QUERY, strict=False):
            insert = LocalChoiceEnd.insert_many(some)
            insert.on_conflict(conflict_target=key, preserve=[LocalChoiceEnd.ended_at], where=is_later).execute()


def source_key(url: str) -> str:
    """What stands for a URL in `LocalChoice` and `LocalChoiceEnd`."""
    return hashlib.sha256(url.encode()).hexdigest()


def _read_jobs(column: Any, values: Sequence[str]) -> list[Any]:
    """The jobs that are a choice or a purchase, of the documents whose `column` is one of the `values`."""
    has_deleted_tag = Document.deleted_at.is_null(False) & is_local_only()
    is_choice = (Job.is_kept_local | has_deleted_tag) & ~Document.has_automatic_tag
    is_bought = has_provider_pages() & ~Job.simulated
    of_document = (column.alias("file"), Document.tenant, Document.user_id, Document.deleted_at)
    of_job = (Job.created_at, Job.state, Job.options, Job.inherits_choice)
    flags = {"is_bought": is_bought, "has_deleted_tag": has_deleted_tag}
    of_both = [Case(None, [(condition, 1)], 0).alias(name) for name, condition in flags.items()]
    # The reach is not part of the query, or the database might prefer the index of a user's documents.
    query = Job.select(*of_document, *of_job, *of_both).join(Document)
    with reading():
        return list(query.where(column.in_(values), Job.replaced_by.is_null(), is_choice | is_bought).objects())
