"""Simulated users, who submit, cancel, retry and delete documents as the gateway would for them."""

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, Final
from uuid import UUID, uuid4

from domain.errors import RequestConflict
from domain.job.local_only import LOCAL_ONLY_TAG
from domain.job.submission import Submission
from domain.settings import Mode
from domain.wire.messages import Message
from models.admin.runtime_settings import set_mode
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.jobs.cancel import cancel_job
from models.jobs.corrections import Corrects
from models.jobs.records import accept_submission
from models.jobs.redo import create_retry
from models.storage.erasures import get_erasure, open_erasure, remove_stored
from models.storage.store import Store
from models.tables import Attempt, Job
from tests.simulation.adapters import Network
from tests.simulation.documents import has_long_documents, long_document, selected_pages
from tests.simulation.fibers import Fibers
from tests.simulation.overlaps import has_overlaps, overlapping_submissions, submission_delay_s
from tests.simulation.profile import Profile
from tests.simulation.results import SeenResult, read_results
from tests.simulation.weeks import IN_LOCAL_MODE, TICK, deletion_delay, lasts_weeks, repeated_submissions

TIERS: Final = ("fast", "cost_effective", "agentic")
INITIATOR: Final = "somebody"
_ALL_JOBS: Final[Prepared[Job]] = Prepared(lambda: Job.select().order_by(Job.created_at, Job.job_id))


TAGGED_AT_ONCE: Final = 0.3
"""The share of the documents that are submitted with `local-only`, in a history that uses the tag."""
PROTECTS: Final = 0.01
"""The chance, in each step of such a history, that a document gets the tag later."""


def uses_local_only(seed: int) -> bool:
    """True for one history in ten."""
    return seed % 10 == 3


class People:
    """User actions happen between any two steps and apply at once.

    Source files go in `folder`/sources. `instance` is the installation's id, and `exchange` says whether there is an
    events exchange.
    """

    def __init__(
        self,
        fibers: Fibers,
        random: Random,
        profile: Profile,
        network: Network,
        folder: Path,
        *,
        instance: str,
        exchange: bool,
        say: Callable[[str], None],
    ) -> None:
        self._fibers, self._random, self._profile, self._network = fibers, random, profile, network
        self._folder, self._store = folder, Store(str(folder / "store"))
        self._instance, self._exchange, self._say = instance, exchange, say
        self.texts: dict[UUID, str] = {}
        """The text of each submitted document."""
        self.submissions: dict[UUID, dict[str, Any]] = {}
        """The fields that each document was submitted with."""
        self.deleted: dict[UUID, datetime] = {}
        """When each deleted document was deleted."""
        self.cancelled: set[UUID] = set()
        """Job ids."""
        self.results: dict[UUID, SeenResult] = {}
        """The results that they have looked at, by job id."""
        self.in_local_mode: set[UUID] = set()
        """The documents that are planned to meet local mode."""
        self.local_only: dict[UUID, set[str]] = {}
        """The documents with that tag, each with the attempts whose upload had begun before it got the tag."""
        self._messages: dict[UUID, dict[str, Any]] = {}
        self.plans: list[tuple[datetime, Callable[[], None]]] = []
        """What they have yet to do, and when."""

    def submit_all(self, seed: int, within_s: float) -> None:
        """Submit every document within a time span, some of them twice."""
        random = self._random
        if lasts_weeks(seed):
            self._submit_over_weeks(f"Document of seed {seed}.")
            return
        if has_overlaps(seed):
            text, submissions = overlapping_submissions(random, f"Document of seed {seed}.", self._profile.documents)
            within_s = random.choice([within_s, within_s / 20])  # Jobs that arrive together compete for pages.
            for number, fields in enumerate(submissions):
                delay_s = submission_delay_s(random) if number else 0.0
                self._submit(text, fields, within_s, delay_s)
            return
        text = ""
        fields: dict[str, Any] = {}
        for number in range(self._profile.documents):
            if not text or random.random() >= self._profile.same_again:
                text = f"Document {number} of seed {seed}."
                fields = {"tenant": f"t{random.randrange(self._profile.tenants)}", "tier": random.choice(TIERS)}
                if has_long_documents(seed):
                    text, long_fields = long_document(random, text)
                    fields |= long_fields
            is_tagged = uses_local_only(seed) and random.random() < TAGGED_AT_ONCE
            self._submit(text, fields | {"tags": [LOCAL_ONLY_TAG]} if is_tagged else fields, within_s)

    def _submit_over_weeks(self, text: str) -> None:
        text, submissions = repeated_submissions(self._random, text, self._profile.documents)
        for delay, fields in submissions:
            document_id = self._submit(text, fields, 0.0, delay.total_seconds())
            at = self._fibers.began + delay
            if (kept_for := deletion_delay(self._random)) is not None:
                self.plans.append((at + kept_for, partial(self._delete, document_id)))
            if delay and not self.disables_cache(document_id) and self._random.random() < IN_LOCAL_MODE:
                self.in_local_mode.add(document_id)
                self.plans.append((at - TICK / 10, partial(self._set_mode, Mode.LOCAL)))
                self.plans.append((at + TICK / 10, partial(self._set_mode, Mode.REAL)))

    def _submit(self, text: str, fields: dict[str, Any], within_s: float, delay_s: float = 0.0) -> UUID:
        document_id = uuid4()
        source = self._folder / "sources" / f"{len(self.texts)}.txt"
        source.write_text(text)
        self.texts[document_id] = text
        self.submissions[document_id] = fields
        self._say(f"{INITIATOR} will submit {document_id}: {text} {fields}")
        priority = self._random.choice([0, 0, 5])
        submission = {"document_id": str(document_id), "source": source.as_uri(), "priority": priority, **fields}
        self._messages[document_id] = submission
        if "tags" in fields:
            self.local_only[document_id] = set()
        for _ in range(1 + (self._random.random() < self._profile.orders_again)):
            at = self._fibers.began + timedelta(seconds=delay_s + self._random.uniform(0, within_s))
            self._network.put(Message("submit_document", submission, str(uuid4()), 0), at=at, sender_waits=True)
        return document_id

    def wanted_pages(self, document_id: UUID) -> tuple[int, ...]:
        """The pages that a document's submission selects."""
        options = self.submissions[document_id].get("options", {})
        return selected_pages(self.texts[document_id], options.get("page_ranges", {}))

    def disables_cache(self, document_id: UUID) -> bool:
        """Whether a document was submitted with `disable_cache`."""
        return bool(self.submissions[document_id].get("options", {}).get("disable_cache"))

    def look_at_result(self, document_id: UUID) -> None:
        """Add a document's result to `results`, unless it is deleted."""
        if document_id not in self.deleted:
            self.results |= {result.job_id: result for result in read_results(self._store, document_id)}

    def follow_plans(self) -> None:
        """Do what is due."""
        for plan in list(self.plans):
            at, action = plan
            if at <= self._fibers.now:
                self.plans.remove(plan)
                action()

    def cancel_one(self) -> None:
        """Cancel some job."""
        self._with_one("cancels", self._cancel)

    def retry_one(self) -> None:
        """Retry a random job."""
        self._with_one("asks again for", self._retry)

    def delete_one(self) -> None:
        """Delete some document."""
        self._with_one("deletes the document of", lambda job: self._delete(job.document_id))

    def protect_one(self) -> None:
        """Submit some document again with the tag `local-only`."""
        self._with_one("protects the document of", self._protect)

    def switch_mode(self) -> None:
        """Switch to a random mode."""
        self._set_mode(self._random.choice(list(Mode)))

    def _set_mode(self, mode: Mode) -> None:
        self._say(f"{INITIATOR} switches to {mode}")
        set_mode(mode, self._profile.mode, initiator=INITIATOR, now=self._fibers.now)

    def _with_one(self, does: str, action: Callable[[Job], None]) -> None:
        with reading():
            jobs = _ALL_JOBS.rows()
        if not jobs:
            return
        job = self._random.choice(jobs)
        self._say(f"{INITIATOR} {does} {job.job_id}, which is {job.state}")
        try:
            action(job)
        except RequestConflict as error:
            self._say(f"no: {error}")

    def _cancel(self, job: Job) -> None:
        cancel_job(
            job.job_id, initiator=INITIATOR, now=self._fibers.now, instance=self._instance, exchange=self._exchange
        )
        self.cancelled.add(job.job_id)

    def _protect(self, job: Job) -> None:
        if job.document_id not in self._messages:
            return  # The job only reports a message for a deleted document.
        now = self._fibers.now
        submission = Submission.model_validate(self._messages[job.document_id] | {"tags": [LOCAL_ONLY_TAG]})
        accept_submission(submission, initiator=INITIATOR, now=now, due_at=now, corrects=Corrects.NEVER)
        with reading():
            begun = Attempt.select().join(Job).where(Job.document == job.document_id, Attempt.base_url.is_null(False))
            self.local_only.setdefault(job.document_id, {str(attempt.attempt_id) for attempt in begun})

    def _retry(self, job: Job) -> None:
        now = self._fibers.now
        again = create_retry(job, initiator=INITIATOR, token=None, now=now, due_at=now + timedelta(seconds=60))
        actor = "fetch_source" if again.document.raw_sha256 is None else "check_budget"
        self._network.put(Message.for_actor(actor, now, job_id=again.job_id))

    def _delete(self, document_id: UUID) -> None:
        now = self._fibers.now
        self._say(f"document {document_id} is deleted")
        self.look_at_result(document_id)
        open_erasure(
            document_id, initiator=INITIATOR, why="asked", now=now, instance=self._instance, exchange=self._exchange
        )
        erasure = get_erasure(document_id)
        assert erasure is not None
        remove_stored(self._store, erasure.document, now)
        self.deleted.setdefault(document_id, now)
        self._network.put(Message.for_actor("erase_document", now, document_id=document_id))
