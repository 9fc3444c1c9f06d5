"""Table models. Money is integer millicredits and times are UTC. The schema itself is in `models/migrations`."""

from typing import Final
from uuid import UUID

from peewee import (
    BigAutoField,
    BigIntegerField,
    BooleanField,
    CompositeKey,
    ForeignKeyField,
    IntegerField,
    JSONField,
    TextField,
    UUIDField,
)

from domain.ids import CallerId
from domain.job.callers import Caller
from domain.job.states import AttemptState, JobState, Provenance
from domain.job.submission import pending_path
from domain.settings import Mode, Routing
from models.db.database import Base, OptionalUtcField, UtcField
from models.db.enum_fields import EnumField, OptionalEnumField
from models.service_tables import (
    Change,
    DirectBill,
    EndedSession,
    Endpoint,
    IdempotencyKey,
    PastCall,
    PastMessage,
    Permit,
    RateLimitState,
    RejectedWebhook,
    RejectionCount,
    Setting,
    SettledSum,
    StorageChange,
    TenantDeletion,
    Token,
    UsageChange,
    UsageEntry,
)


class Document(Base):
    """A submitted document.

    The row remains after deletion as a tombstone, so that a redelivered message cannot submit it again. A tombstone
    without a job is a block (`models.storage.blocks`).

    `request_sha256` is the submission's fingerprint. `raw_sha256` and `raw_bytes` are None until the file is in the
    store. After a correction, `pending_bytes` counts towards the storage quota until then, and `pending_sha256` is the
    upload's hash.

    `has_automatic_tag` means that its jobs have the tag `local-only` only because `PUT /process` got a text file.

    `external_id` and `external_user_id` are the caller's ids if the UUID columns hold derived ones (`domain.ids`).

    `folded_filename` is the name as a search compares it, or None for most ASCII names (`domain.name_search`).

    `charset` is the encoding that the `Content-Type` of the upload or the source stated. `encoding` is the
    submission's, for a text that states none.

    `user_name` and `user_email` are what an app calls the user (`models.jobs.user_names`).

    `versioned_file_id` and `file_version` are set if it is a version of a `VersionedFile`.
    """

    document_id = UUIDField(primary_key=True)
    user_id = UUIDField()
    tenant = TextField()
    request_sha256 = TextField(column_name="order_sha256")
    source = TextField(null=True)
    filename = TextField()
    folded_filename = TextField(null=True)
    raw_path = TextField()
    raw_sha256 = TextField(null=True)
    raw_bytes = BigIntegerField(null=True)
    created_at = UtcField()
    deleted_at = OptionalUtcField()
    external_id = TextField(null=True)
    external_user_id = TextField(null=True)
    metadata = JSONField(null=True)
    pending_bytes = BigIntegerField(default=0)
    pending_sha256 = TextField(null=True)
    charset = TextField(null=True)
    encoding = TextField(null=True)
    user_name = TextField(null=True)
    user_email = TextField(null=True)
    has_automatic_tag = BooleanField(default=False)
    versioned_file_id = UUIDField(null=True)
    file_version = BigIntegerField(null=True)

    @property
    def content_sha256(self) -> str | None:
        """The hash of the document's file, even if it has yet to be moved into place. None before a URL is fetched."""
        return self.raw_sha256 or self.pending_sha256

    @property
    def counted_bytes(self) -> int:
        """What the document's file adds to its tenant's storage."""
        return int(self.raw_bytes or self.pending_bytes)

    @property
    def pending_path(self) -> str:
        """Where a corrected upload waits until it replaces the file."""
        return pending_path(self.user_id, self.document_id, self.request_sha256)

    @property
    def given_id(self) -> CallerId:
        """The document's id as the caller knows it."""
        return self.external_id or self.document_id

    @property
    def given_user_id(self) -> CallerId:
        """The user's id as the caller knows it."""
        return self.external_user_id or self.user_id


class VersionedFile(Base):
    """A file that submit messages name with `version_of` (`models.versions`). Only hashes of its name are stored."""

    file_id = UUIDField(primary_key=True)
    tenant = TextField()
    user_id = UUIDField()
    name_sha256 = TextField()
    """Equal in all tenants, unlike `file_id`."""
    unversioned_id = UUIDField()
    """The internal id of the document whose id is the name alone, whether or not it exists."""
    deleted_through = BigIntegerField(null=True)
    """The highest version that came with `delete`."""
    first_tagged = BigIntegerField(null=True)
    """The lowest version whose message had the tag `local-only`, even if that message got no job."""


class ReplacedSubmission(Base):
    """A document's columns before a correction (`models.jobs.corrections`). `replaced_by` is the correction's job."""

    replaced_by = UUIDField(primary_key=True)
    document = ForeignKeyField(Document, column_name="document_id", on_delete="RESTRICT")
    request_sha256 = TextField(column_name="order_sha256")
    raw_path = TextField()
    raw_sha256 = TextField(null=True)


class LocalChoice(Base):
    """A choice of local mode for bytes that no job stands for (`models.jobs.choice_histories`)."""

    sha256 = TextField()
    tenant = TextField()
    user_id = UUIDField()
    chosen_at = UtcField()

    class Meta:
        primary_key = CompositeKey("sha256", "tenant", "user_id")


class LocalChoiceEnd(Base):
    """Ends the earlier choices of local mode for some bytes, without a purchase (`models.jobs.choice_histories`)."""

    sha256 = TextField()
    tenant = TextField()
    user_id = UUIDField()
    is_private = BooleanField()
    """A private token asked for it, so it ends only its user's choices."""
    ended_at = UtcField()

    class Meta:
        primary_key = CompositeKey("sha256", "tenant", "user_id", "is_private")


class Job(Base):
    """One request to parse a document."""

    document_id: UUID

    # The request
    job_id = UUIDField(primary_key=True)
    document = ForeignKeyField(Document, column_name="document_id", on_delete="RESTRICT")
    tenant = TextField()
    tier = TextField()
    """The LlamaParse tier."""
    options = JSONField()
    """The LlamaParse options, as they were submitted."""
    tags = JSONField()
    """Labels for the usage report. `local-only` also forbids the upload."""
    priority = IntegerField()
    """Jobs with a higher priority start first."""
    mode = OptionalEnumField(Mode)
    """Set if the job does not follow the active mode: its request chose one, or it must stay local."""
    is_kept_local = BooleanField(default=False)
    """Local mode was chosen for it, so its retries stay local too (`models.jobs.local_choices`)."""
    inherits_choice = BooleanField(default=False)
    """It is kept local by a switch of mode or by an earlier choice, and not because its own request said so."""
    documents_only = BooleanField(default=False)
    """The file is uploaded only if it is a document."""
    split = BooleanField(default=False)
    """The job may run in page ranges, as the budget allows."""
    routing = EnumField(Routing, default=Routing.PROVIDER)
    """`auto` if easy pages may be parsed locally."""
    correlation_id = UUIDField()
    """Included in the job's log lines and events."""
    requested_by = OptionalEnumField(Caller)
    """The caller whose request created the job. None if an earlier release left that unknown."""
    joined_by = OptionalEnumField(Caller)
    """A later caller that waits for the job too. It is `command` only if all of them are commands."""
    claims = JSONField(null=True)
    """The names of the output folders that wait for the job. None if it never had a claim."""
    callback_url = TextField(null=True)
    has_webhooks = BooleanField(default=False)
    """The job has rows in `JobWebhook`."""
    user_metadata = JSONField(null=True)
    """From callers of the LlamaCloud-compatible API."""
    batch_id = UUIDField(null=True)
    token = TextField(null=True)
    """The name of the submitter's API token. None for queue messages, and before migration 0018."""
    is_private = BooleanField(default=False)
    """A private token submitted the job, so it shares pages only with its user's other private jobs."""
    reader_format = JSONField(null=True)
    """For a job of LlamaIndex's reader, how to format its result."""
    reader_finished = BooleanField(default=False)
    """The reader has seen the job complete, so an identical upload starts a new one."""

    # The lifecycle
    state = EnumField(JobState)
    version = BigIntegerField(default=0)
    """Counts the events applied to the job and its attempts (`models.lifecycle`)."""
    reason = TextField(null=True)
    """A stable code that says why the job ended without a result."""
    message = TextField(null=True)
    """Why the job waits or failed, for people."""
    message_code = TextField(null=True)
    """Set for the messages that the program must recognize later."""
    tries = IntegerField(default=0)
    """Counts the failures of the current step, which lengthen its backoff."""
    due_at = OptionalUtcField()
    """When the scheduler next checks the job. It is set in every state that is not final."""
    created_at = UtcField()
    updated_at = UtcField()
    finished_at = OptionalUtcField()
    erased_at = OptionalUtcField()
    """Mirrors `Document.deleted_at`, which is authoritative, for the sake of a partial index."""
    queue_rank = BigIntegerField(null=True, column_name="turn")
    """The job's position in the admission queue. None unless it waits there."""
    waits_for = TextField(null=True)
    """The budget that refused the job."""
    redoes = UUIDField(null=True)
    """The earlier job that this one repeats."""
    replaced_by = UUIDField(null=True)
    """The job of the corrected submission that replaced this job's."""
    replaced_filename = TextField(null=True)
    """The name that this job's file had until that correction."""

    # The price
    pages = IntegerField(null=True)
    """The number of pages priced. If they are estimated, this is the page limit with headroom."""
    pages_guessed = BooleanField(default=False)
    """The pages could not be counted exactly."""
    page_count = JSONField(null=True)
    """The `PageCount` of a document whose pages are estimated."""
    estimate = BigIntegerField(null=True)
    """The quoted cost. If the pages are estimated, it is the smallest reservation to start with, until admission."""
    quoted_price = BigIntegerField(null=True)
    """The guessed price at which a retry was confirmed. The job stops before it would cost more."""
    cost = BigIntegerField(default=0)
    """What the job has cost so far."""

    # The result. One that is assembled from page ranges is stored as it grows, so these may be set before completion.
    provenance = OptionalEnumField(Provenance)
    in_local_mode = BooleanField(null=True, default=False)
    """The job was parsed in local mode, so its result is no fallback. None for jobs of earlier releases."""
    parsed_path = TextField(null=True)
    """The store path of the Markdown. With `parts`, that of the newest part."""
    parsed_sha256 = TextField(null=True)
    parsed_pages = IntegerField(null=True)
    """The number of pages in the result."""
    parsed_at = OptionalUtcField()
    """When the oldest of its pages was parsed."""
    truncated = BooleanField(default=False)
    """Pages may be missing at the end."""
    archive_bytes = BigIntegerField(null=True)
    """The size of the archive with the provider's full result. None before migration 0029."""
    failed_pages = JSONField(null=True)
    """The pages that could not be parsed. None before migration 0029."""
    warnings = JSONField(null=True)
    """The parts of the result that could not be fetched. None before migration 0029."""
    done_pages = TextField(null=True, default="")
    """The `PageSet` that the job is done with."""
    inherited_pages = TextField(null=True)
    """The pages that a retry or redo need not parse again. Set until it has taken the earlier result over."""
    paid_pages = IntegerField(default=0)
    """The number of pages that came from the provider."""
    fallback_pages = TextField(null=True)
    """The `PageSet` that the local parser stood in for."""
    partial_bytes = BigIntegerField(default=0)
    """The size of the result until it is complete."""
    parts = JSONField(null=True)
    """The `StoredPart`s of an unfinished result that is in several sets of files."""

    # Routing
    local_pages = IntegerField(default=0)
    """The number of pages that routing kept local."""
    blank_pages = IntegerField(default=0)
    """How many of those the provider might not have made."""
    local_version = IntegerField(default=1)
    """The version of the local parser that made the local and fallback pages."""
    unrouted_reason = TextField(null=True)
    """A code that says why the document was not divided."""
    routing_note = TextField(null=True)
    """The same, in words."""

    # Duplicates and reuse
    work_key = TextField(null=True)
    """Equal for duplicates."""
    retired_key = TextField(null=True)
    """Replaces the work key of a job with `disable_cache`, whose `offer` names the pages that it retires."""
    shared_key = TextField(null=True)
    """For a private job, the work key of its user's jobs that are not private."""
    leader_job_id = UUIDField(null=True, column_name="twin_of")
    """The running duplicate that this job waits for."""
    offer = JSONField(null=True)
    """The `Offer` that other jobs may copy from."""
    offer_key = TextField(null=True, default="")
    """Indexes the offer."""
    newest_parse_at = OptionalUtcField()
    """When the offer's newest page was parsed. It is part of that index."""
    reused_from = UUIDField(null=True)
    """The job whose result this one copied. If several, the last."""
    copied_from = JSONField(null=True)
    """The ids of all jobs that it copied from. None for copies made by earlier releases."""
    copied_pages = IntegerField(default=0)
    """The number of the provider's pages that this document did not pay for on this tier."""

    # Rows of earlier releases
    has_old_work_key = BooleanField(default=False)
    """The work key has yet to be upgraded."""
    reuse_saved = BigIntegerField(default=0)
    """What reuse saved. Newer jobs have a `DirectBill` instead."""
    routing_saved = BigIntegerField(default=0)
    """What routing saved. Newer jobs have a `DirectBill` instead."""
    simulated = BooleanField(default=False)
    """A trial's job that was left in live data; see `models.trial.open_data`."""

    accepts_retry_result: bool = False
    """Not a column. Set it to read the files with which a later retry has replaced the job's own."""


class Attempt(Base):
    """One attempt to parse a job's document. It stays active after the job has ended, until it is settled.

    `base_url` and `project_id` identify the provider it was sent to; it is searched for and settled only there.
    `key_id` identifies the API key. `provider_date` is the provider's time of the upload, which precedes the billable
    call. `due_at` is set when the attempt needs attention apart from its job, such as asking for its cost. `page_price`
    is in millicredits. `assumed` marks an attempt settled at its estimate because the provider reported no cost, or
    zero.

    `hinted_job_id` is a provider job id known only from a signed webhook: a hint until a `GET` confirms it.
    `fetch_failures` counts failures to fetch an earlier paid result in place of this attempt.
    `download_failures` counts how often a linked file failed to download.

    `borrowed` means that the provider's cache answered with an earlier job: this attempt did not create
    `provider_job_id`, pays nothing for it, and must never cancel or delete it. `started_at` is when the provider's job
    was first seen running, `ended_at` when it was seen completed or failed. `deadline_at` is when it counts as stuck,
    if that was extended, and `cancel_requested_at` when it was first cancelled for being stuck. `unreachable_since` is
    set while every request for the job fails.

    `target_pages` is the `PageSet` that the attempt asks for, and `page_limit` its size. It is empty if a restore lost
    that knowledge. `parsed_pages` is set once the attempt's pages are in the job's result.

    `privacy_cost` and `routing_cost` are what the job paid beyond a direct bill (`models.money.direct_bills`).
    """

    job_id: UUID
    attempt_id = UUIDField(primary_key=True)
    job = ForeignKeyField(Job, column_name="job_id", on_delete="RESTRICT")
    number = IntegerField()
    state = EnumField(AttemptState)
    provenance = EnumField(Provenance)
    estimate = BigIntegerField()
    billed = BigIntegerField(null=True)
    base_url = TextField(null=True)
    project_id = TextField(null=True)
    file_id = TextField(null=True)
    provider_job_id = TextField(null=True)
    provider_date = OptionalUtcField()
    submitted_at = OptionalUtcField()
    tries = IntegerField(default=0)
    due_at = OptionalUtcField()
    created_at = UtcField()
    settled_at = OptionalUtcField()
    assumed = BooleanField(default=False)
    page_price = BigIntegerField(null=True)
    page_limit = IntegerField(null=True)
    key_id = TextField(null=True)
    hinted_job_id = TextField(null=True, column_name="told_of")
    fetch_failures = IntegerField(default=0, column_name="asked_in_vain")
    download_failures = IntegerField(default=0)
    borrowed = BooleanField(default=False)
    started_at = OptionalUtcField()
    ended_at = OptionalUtcField()
    deadline_at = OptionalUtcField()
    cancel_requested_at = OptionalUtcField()
    unreachable_since = OptionalUtcField()
    target_pages = TextField(null=True)
    parsed_pages = IntegerField(null=True)
    privacy_cost = BigIntegerField(default=0)
    routing_cost = BigIntegerField(default=0)


class SentFile(Base):
    """A job's upload to the provider, recorded before the first byte leaves (`models.jobs.sent_files`).

    It holds no name or id of a person, so it stays as it is when the document is deleted.
    """

    job_id: UUID
    job = ForeignKeyField(Job, column_name="job_id", primary_key=True, on_delete="RESTRICT")
    sha256 = TextField(null=True)
    """The file's hash, which its document may no longer have. None if an earlier release or a restore lost it."""
    sent_at = UtcField()
    """When the first upload began."""
    last_sent_at = UtcField()
    """When the latest upload began. A job uploads again after an error, or if the provider's copy has expired."""


class Result(Base):
    """A completed job's result. The content is in the store; `stored_bytes` is the size of all its files.

    `attempt` is the one that completed the job. It is None if the job's last pages needed no parser.
    """

    job_id: UUID
    attempt_id: UUID | None
    job = ForeignKeyField(Job, column_name="job_id", primary_key=True, on_delete="RESTRICT")
    attempt = ForeignKeyField(Attempt, column_name="attempt_id", on_delete="RESTRICT", null=True)
    provenance = EnumField(Provenance)
    markdown_path = TextField()
    markdown_sha256 = TextField()
    markdown_bytes = BigIntegerField()
    stored_bytes = BigIntegerField(null=True)
    pages_path = TextField()
    pages = IntegerField()
    failed_pages = IntegerField()
    truncated = BooleanField()
    created_at = UtcField()


class FollowUp(Base):
    """Unfinished work for a job, apart from its state. `kind` is a `FollowUpKind`."""

    job_id: UUID
    follow_up_id = BigAutoField()
    job = ForeignKeyField(Job, column_name="job_id", on_delete="RESTRICT")
    kind = TextField()
    started_at = UtcField()
    due_at = UtcField()


class Delivery(Base):
    """One outbox event for one receiver.

    `target` is ``events`` (the exchange), a callback URL, or ``webhook:<id>``, which becomes ``deleted:<id>`` when the
    document is deleted.

    `retried_at` is when it was last resent by hand. `release_at` is the earliest time for a try ahead of the backoff.
    A failure sets it, and it is cleared when such a try is scheduled.
    """

    job_id: UUID | None
    delivery_id = UUIDField(primary_key=True)
    job = ForeignKeyField(Job, column_name="job_id", on_delete="RESTRICT", null=True)
    event_type = TextField()
    target = TextField()
    body = TextField()
    tries = IntegerField(default=0)
    due_at = OptionalUtcField()
    last_error = TextField(null=True)
    created_at = UtcField()
    delivered_at = OptionalUtcField()
    given_up_at = OptionalUtcField()
    batch_id = UUIDField(null=True)
    tenant = TextField(null=True)
    retried_at = OptionalUtcField()
    release_at = OptionalUtcField()


class History(Base):
    """An append-only log of job and attempt transitions.

    `why` is for people, and a deletion blanks it. `code` is the reason code of the error that reopened an attempt.
    """

    history_id = BigAutoField()
    job_id = UUIDField()
    attempt_id = UUIDField(null=True)
    before = TextField(null=True)
    after = TextField()
    initiator = TextField(column_name="who")
    why = TextField()
    code = TextField(null=True)
    at = UtcField()


class Budget(Base):
    """A spending limit in millicredits per window; NULL is unlimited. `budget` is a `BudgetKey` as text.

    `extra` is a temporary increase until `extra_until`. `usd` and `extra_usd` are the amounts as entered in dollars.
    `configured` is the value of the setting that the limit was last taken from.
    """

    budget = TextField(primary_key=True)
    amount = BigIntegerField(null=True)
    usd = TextField(null=True)
    extra = BigIntegerField(default=0)
    extra_usd = TextField(null=True)
    extra_until = OptionalUtcField()
    configured = TextField(null=True)
    changed_at = UtcField()
    changed_by = TextField()
    inherited = BooleanField(default=False)
    """It has no limit of its own, or was removed. `amount` is a copy of its default's limit, or NULL without one."""


class BudgetWindow(Base):
    """One day or month of a budget: its limit and the amounts reserved and spent, in millicredits.

    `fired` is the highest threshold reported so far, in percent. `exhausted_at` is when it first refused a job.
    """

    budget = TextField()
    window_name = TextField()
    amount = BigIntegerField(null=True)
    extra = BigIntegerField(default=0)
    extra_until = OptionalUtcField()
    reserved = BigIntegerField(default=0)
    spent = BigIntegerField(default=0)
    fired = IntegerField(default=0)
    exhausted_at = OptionalUtcField()

    class Meta:
        primary_key = CompositeKey("budget", "window_name")


class LedgerEntry(Base):
    """One change to a budget window's balances. The schema keeps it append-only, apart from a tenant's deletion."""

    attempt_id: UUID
    entry_id = BigAutoField()
    attempt = ForeignKeyField(Attempt, column_name="attempt_id", on_delete="RESTRICT")
    budget = TextField()
    window_name = TextField()
    kind = TextField()
    amount = BigIntegerField()
    reserved_change = BigIntegerField()
    spent_change = BigIntegerField()
    reserved_after = BigIntegerField()
    spent_after = BigIntegerField()
    limit_then = BigIntegerField(null=True)
    closes = BigIntegerField(null=True)
    follows = BigIntegerField(null=True)
    carried = BooleanField(default=False)
    drift = BooleanField(default=False)
    at = UtcField()
    why = TextField()


class Drift(Base):
    """A billing discrepancy, open until it is explained. At `due_at` the provider is asked again."""

    attempt_id: UUID
    drift_id = BigAutoField()
    attempt = ForeignKeyField(Attempt, column_name="attempt_id", on_delete="RESTRICT")
    kind = TextField()
    priced = BigIntegerField()
    billed = BigIntegerField(null=True)
    at = UtcField()
    tries = IntegerField(default=0)
    due_at = OptionalUtcField()
    explained_at = OptionalUtcField()
    explanation = TextField(null=True)
    explained_by = TextField(null=True)


ALL_TENANTS: Final = ""
"""A tenant's name is never empty."""


class TenantQueuePosition(Base):
    """The last queue position given to a tenant at a priority. For `ALL_TENANTS`, the last position admitted."""

    priority = IntegerField()
    tenant = TextField()
    queue_rank = BigIntegerField(column_name="turn")

    class Meta:
        primary_key = CompositeKey("priority", "tenant")
        table_name = "tenant_turn"


class UploadFile(Base):
    """A file uploaded through the LlamaCloud-compatible API, to be parsed by its id. `user_id` comes from the token."""

    file_id = UUIDField(primary_key=True)
    tenant = TextField()
    user_id = UUIDField(null=True)
    name = TextField()
    purpose = TextField()
    external_file_id = TextField(null=True)
    sha256 = TextField()
    bytes = BigIntegerField()
    charset = TextField(null=True)
    path = TextField()
    created_at = UtcField()
    expires_at = OptionalUtcField()


class CompatibleApiCall(Base):
    """The job created by a call to the LlamaCloud-compatible API, keyed by the call's hash to detect repeats."""

    call_sha256 = TextField(primary_key=True)
    job_id = UUIDField(null=True)
    was_repeat = BooleanField()
    made_at = UtcField()

    class Meta:
        table_name = "made_call"


class JobWebhook(Base):
    """A LlamaCloud-style webhook requested with a submission."""

    job_id: UUID
    webhook_id = UUIDField(primary_key=True)
    job = ForeignKeyField(Job, column_name="job_id", on_delete="RESTRICT")
    url = TextField()
    events = JSONField(null=True)
    output_format = TextField()
    sealed = TextField()


class Batch(Base):
    """Documents submitted together. `finished_at` is when the batch's completion event was created."""

    batch_id = UUIDField(primary_key=True)
    tenant = TextField()
    request_sha256 = TextField(column_name="order_sha256")
    ordered_by = TextField()
    callback_url = TextField(null=True)
    correlation_id = UUIDField()
    total = IntegerField()
    created_at = UtcField()
    finished_at = OptionalUtcField()


class Erasure(Base):
    """A document's deletion. While `due_at` is set, some of its data may remain."""

    document_id: UUID
    document = ForeignKeyField(Document, column_name="document_id", primary_key=True, on_delete="RESTRICT")
    asked_at = UtcField()
    asked_by = TextField()
    why = TextField()
    requested_at = OptionalUtcField()
    """When someone first asked for it. None if only retention did, or if release 0.16 or earlier took the request."""
    is_routine = BooleanField(default=False)
    """Retention deleted the document, and no user asked for that."""
    awaited_rewrite = BigIntegerField(null=True)
    """The number of the rewrite of SQLite's file that completes it. It is set once everything else is removed."""
    tries = IntegerField(default=0)
    due_at = OptionalUtcField()
    last_error = TextField(null=True)
    finished_at = OptionalUtcField()


class ErasedItem(Base):
    """An item that an erasure removed. `place` is a path in the store or a URL at the provider."""

    item_id = BigAutoField(column_name="thing_id")
    document = ForeignKeyField(Erasure, column_name="document_id", on_delete="RESTRICT")
    what = TextField()
    place = TextField()
    outcome = TextField()
    at = UtcField()

    class Meta:
        table_name = "erased_thing"


class PendingWrite(Base):
    """A writer's claim on a path in an object store, until the file is committed (`models.storage.placement`)."""

    path = TextField()
    write_id = UUIDField()
    owner_id = UUIDField()
    sha256 = TextField()
    expires_at = UtcField()

    class Meta:
        primary_key = CompositeKey("path", "write_id")


TABLES = (
    *(Document, Job, Attempt, SentFile, Result, FollowUp, Delivery, Setting, Token, EndedSession, History),
    *(Budget, BudgetWindow, LedgerEntry, SettledSum, Drift, TenantQueuePosition),
    *(UsageEntry, UsageChange, DirectBill),
    *(Permit, PastCall, PastMessage, RateLimitState),
    *(RejectedWebhook, RejectionCount),
    *(UploadFile, CompatibleApiCall, JobWebhook),
    *(Erasure, ErasedItem, PendingWrite, StorageChange, TenantDeletion),
    *(VersionedFile, ReplacedSubmission, LocalChoice, LocalChoiceEnd, Batch, Endpoint, Change, IdempotencyKey),
)
