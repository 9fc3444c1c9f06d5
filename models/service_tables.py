"""Table models for the service itself: settings, tokens, rate limits, failing endpoints and the audit log."""

from peewee import (
    BigAutoField,
    BigIntegerField,
    BooleanField,
    CompositeKey,
    IntegerField,
    JSONField,
    TextField,
    UUIDField,
)

from domain.ids import CallerId
from models.db.database import Base, OptionalUtcField, UtcField


class Permit(Base):
    """A rate-limit permit for one provider call: granted for `at`, then used, then finished.

    Once it is used, `at` is when its lease was last renewed.
    """

    permit_id = BigAutoField(column_name="slot_id")
    group = TextField(column_name="route")
    holder = UUIDField()
    job_id = UUIDField(null=True)
    at = UtcField()
    why = TextField(default="")
    used_at = OptionalUtcField()
    done_at = OptionalUtcField()
    outcome = TextField(null=True)
    priority = IntegerField(default=0)
    queue_rank = BigIntegerField(default=0, column_name="turn")
    """With `priority`, the place among the waiting permits (`models.ratelimit.permits.Place`)."""

    class Meta:
        table_name = "slot"


class PastCall(Base):
    """A finished provider call or a late webhook, kept for the job's timeline outside the limiter's small table."""

    job_id = UUIDField()
    permit_id = BigIntegerField(column_name="slot_id")
    group = TextField(column_name="route")
    used_at = UtcField()
    done_at = UtcField()
    outcome = TextField()

    class Meta:
        primary_key = CompositeKey("job_id", "permit_id")


class PastMessage(Base):
    """How many of a job's messages to one actor had the same outcome (`fate`), and when."""

    job_id = UUIDField()
    actor = TextField()
    fate = TextField()
    times = BigIntegerField()
    first_at = UtcField()
    last_at = UtcField()

    class Meta:
        primary_key = CompositeKey("job_id", "actor", "fate")


class RateLimitState(Base):
    """Rate-limit and circuit-breaker state for one endpoint group, for the hourly limit, or for the in-flight limit.

    `override` is a limit set at run time. The columns from `ceiling` to `retests` are the limit learned from 429
    responses. The columns from `broken_at` on are the circuit breaker; `probe` is the permit of its last probe.
    `acquisitions` and `revision` let one statement grant a permit (see `models.ratelimit.fast_path`).
    """

    name = TextField(primary_key=True)
    override = TextField(null=True)
    changed_at = OptionalUtcField()
    changed_by = TextField(null=True)
    ceiling = IntegerField(null=True)
    cut_at = OptionalUtcField()
    proven = IntegerField(null=True)
    window_s = IntegerField(null=True)
    refused_at = OptionalUtcField()
    retest_at = OptionalUtcField()
    retests = IntegerField(default=0)
    paused_until = OptionalUtcField(column_name="hold_until")
    seen_at = OptionalUtcField()
    acquisitions = BigIntegerField(default=0)
    revision = TextField(default="")
    broken_at = OptionalUtcField()
    probe_at = OptionalUtcField()
    probe = BigIntegerField(null=True)
    openings = IntegerField(default=0)
    broken_why = TextField(default="")
    recovered_at = OptionalUtcField()
    refused_key = TextField(null=True)

    class Meta:
        table_name = "pace"


class RejectedWebhook(Base):
    """A webhook that was rejected or had no effect. `payload` is a summary, kept if the signature was valid."""

    rejection_id = BigAutoField()
    at = UtcField()
    route = TextField()
    reason = TextField()
    job_id = TextField(null=True)
    headers = JSONField()
    payload = JSONField(column_name="said")
    body_sha256 = TextField(null=True)
    body_bytes = BigIntegerField(null=True)


class RejectionCount(Base):
    """The total number of webhooks rejected for a reason."""

    reason = TextField(primary_key=True)
    count = BigIntegerField()


class Setting(Base):
    """An installation-wide value, such as the mode or the installation's id."""

    name = TextField(primary_key=True)
    value = JSONField()
    changed_at = UtcField()
    changed_by = TextField()


class Token(Base):
    """A bearer token; only its SHA-256 is kept."""

    token_id = UUIDField(primary_key=True)
    name = TextField(unique=True)
    token_sha256 = TextField(unique=True)
    scope = TextField()
    tenant = TextField()
    created_at = UtcField()
    expires_at = OptionalUtcField()
    revoked_at = OptionalUtcField()
    last_used_at = OptionalUtcField()
    user_id = UUIDField(null=True)
    external_user_id = TextField(null=True)
    is_private = BooleanField(default=False)
    all_tenants = BooleanField(default=False)
    """Set for a `read` token that sees every tenant. An admin token does without it."""

    @property
    def given_user_id(self) -> CallerId | None:
        """The id of the user that the token is bound to, as the caller knows it."""
        return self.external_user_id or self.user_id


class EndedSession(Base):
    """A dashboard session that was logged out of. It is kept until its cookie has expired."""

    session_id = TextField(primary_key=True)
    kept_until = UtcField()


class Change(Base):
    """An entry in the audit log."""

    change_id = BigAutoField()
    at = UtcField()
    initiator = TextField(column_name="who")
    what = TextField()
    subject = TextField()
    before = JSONField(null=True)
    after = JSONField(null=True)


class TenantDeletion(Base):
    """A tenant's latest deletion (`models.tenants.deletions`). `due_at` is set until it has finished."""

    tenant = TextField(primary_key=True)
    asked_at = UtcField()
    asked_by = TextField()
    step = TextField()
    awaited_rewrite = BigIntegerField(null=True)
    """The number of the rewrite of SQLite's file that removes the traces of the steps so far."""
    due_at = OptionalUtcField()
    waits_for = TextField(null=True)
    """What holds it up, for people."""
    finished_at = OptionalUtcField()


class IdempotencyKey(Base):
    """An `Idempotency-Key` and the request that it was first used with.

    `response` has the `job_id` and `state` that the request got, if its document already existed.
    """

    key_id = UUIDField(primary_key=True)
    stands_for = TextField()
    response = JSONField(null=True)
    made_at = UtcField()


class Endpoint(Base):
    """An event receiver that has been failing since `failing_since`. Nothing is posted to it after `disabled_at`."""

    endpoint_id = UUIDField(primary_key=True)
    tenant = TextField()
    url = TextField()
    failing_since = UtcField()
    failures = IntegerField()
    last_error = TextField()
    disabled_at = OptionalUtcField()


class SettledSum(Base):
    """Millicredits settled for a budget's subject per quarter of an hour since 1970. Only a trigger writes it."""

    scope = TextField()
    subject = TextField()
    quarter = BigIntegerField()
    tenant = TextField()
    amount = BigIntegerField()

    class Meta:
        primary_key = CompositeKey("scope", "subject", "quarter", "tenant")


class StorageChange(Base):
    """Bytes that a tenant has stored, or freed if negative. The sum is its usage (`models.storage.usage`)."""

    change_id = BigAutoField()
    tenant = TextField()
    bytes = BigIntegerField()


class UsageEntry(Base):
    """A stored copy of an entry of `models.money.usage_entries`. It is out of date while a `UsageChange` names it.

    `number` orders a document's entries. `previous_at` is the time of the entry before this one, and
    `previous_of_provenance_at` of the one before it with the same provenance. With these, a report counts distinct
    documents in one pass. That fails for an `is_irregular` document: its entries differ in tenant, tier, token or tags,
    or add up to more pages than their job has.
    """

    at = UtcField()
    document_id = UUIDField()
    number = IntegerField()
    is_irregular = BooleanField()
    pages = BigIntegerField()
    billed = BigIntegerField()
    cached = BigIntegerField()
    routed = BigIntegerField()
    privacy_cost = BigIntegerField(default=0)
    job_pages = BigIntegerField()
    job_id = UUIDField()
    user_id = UUIDField()
    tenant = TextField()
    tier = TextField()
    provenance = TextField()
    token = TextField()
    user_key = TextField()
    tags = TextField()
    previous_at = OptionalUtcField()
    previous_of_provenance_at = OptionalUtcField()

    class Meta:
        primary_key = CompositeKey("at", "document_id", "number")


class DirectBill(Base):
    """What the provider would have billed once for a request and its repetitions (`models.money.direct_bills`).

    Amounts are in millicredits.
    """

    request_key = TextField()
    number = IntegerField()
    """Counts the bills for the same request from 1."""
    sent_at = UtcField()
    cached_until = UtcField()
    """From then on, the request would be billed again."""
    may_be_uncached = BooleanField()
    """The request disabled the cache. The provider's docs disagree on whether its result is cached for the next one.

    So the next one saves nothing, and the 48 hours start again with it.
    """
    spent = BigIntegerField(default=0)
    """What Parsegate has paid for all the requests that the bill covers."""
    highest_cost = BigIntegerField(default=0)
    """The most that one of their jobs has cost."""
    has_private_job = BooleanField(default=False)
    excess = BigIntegerField(default=0)
    """The part of `spent` beyond the direct bill. It is also on the attempts that paid it."""
    job_id = UUIDField(null=True)
    """The first job that delivered a full result. The other fields describe it."""
    own_cost = BigIntegerField(default=0)
    """Its part of `spent`, with that of the jobs that it is a retry of."""
    bought_price = BigIntegerField(default=0)
    """The most that its bought pages should cost."""
    copied_price = BigIntegerField(default=0)
    local_price = BigIntegerField(default=0)
    reuse_saved = BigIntegerField(default=0)
    routing_saved = BigIntegerField(default=0)

    class Meta:
        primary_key = CompositeKey("request_key", "number")


class UsageChange(Base):
    """A trigger's note that a document's usage may have changed."""

    document_id = UUIDField()

    class Meta:
        primary_key = False
