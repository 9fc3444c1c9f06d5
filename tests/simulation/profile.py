"""The fault rates of a simulation run. Each seed draws its own, and leaves some faults off."""

from dataclasses import dataclass
from datetime import timedelta
from random import Random
from typing import Final

from domain.job.states import JobState
from domain.settings import Mode, OnExhausted

LONG_S: Final = 150.0
"""A process frozen for this long loses its work to other workers."""
TEN_MINUTES_S: Final = 600.0
BILL: Final = "a bill"
MOMENTS: Final = (
    *(JobState.SUBMITTING, JobState.SUBMITTING, JobState.RESERVED, JobState.IN_DOUBT, JobState.PARSING),
    *(JobState.INGESTING, JobState.COMPLETED, JobState.CANCELLED, BILL, BILL),
)
"""When to inject the targeted fault. The billable call has extra weight."""
MAX_BILLS: Final = 2


@dataclass(frozen=True)
class Profile:
    """Probabilities per occasion, and times in seconds.

    Random faults rarely hit the critical moments, so one process also gets a targeted fault at `struck_at`: just after
    it commits that job state, or receives the `struck_bill`-th response with a cost. It is frozen for `struck_s`, or
    killed if that is 0.
    """

    embedded: bool
    before_midnight_s: float
    documents: int
    tenants: int
    workers: int
    clocks: int
    daily_credits: int | None
    on_exhausted: OnExhausted
    has_webhooks: bool
    mode: Mode
    reuses: bool
    same_again: float
    # Processes
    crash: float
    freeze: float
    longest_freeze_s: float
    struck_at: str
    struck_bill: int
    struck_s: float
    # Messages
    send_fails: float
    send_doubles: float
    message_late_s: float
    broker_away_at_s: float
    broker_away_s: float
    # Our own database and store
    database_away: float
    commit_lost: float
    store_away: float
    # The provider
    way_s: float
    unreachable: float
    create_busy: float
    create_unpaid: float
    create_rejected: float
    create_refused: float
    create_lost_before: float
    create_lost_after: float
    create_lands_late: float
    late_s: float
    read_fails: float
    list_lag_s: float
    fails: float
    failure: str
    longest_parse_s: float
    never_ends: float
    usage_late_s: float
    from_cache: float
    neighbours_jobs: int
    event_lost: float
    event_doubled: float
    event_late_s: float
    # People
    cancels: float
    retries: float
    deletions: float
    orders_again: float
    switches_mode: float
    # Set by the kind of history, and not drawn
    is_calm: bool = False
    """There are no faults but failed pages, and jobs run one at a time."""
    has_monthly_budget: bool = False
    """It is never used up, but its window stays current at midnight, when the daily one does not."""
    stamps_early: timedelta = timedelta()
    """How far the creation times of the provider's jobs are behind its Date header."""
    has_timed_cache: bool = False
    page_fails: float = 0.05
    """The share of a long document's pages that fail."""
    reuse_limit: timedelta | None = None
    limit_ends_after: timedelta | None = None
    """When the operator removes `reuse_limit`, from the start of the history."""

    def reuse_limit_after(self, elapsed: timedelta) -> timedelta | None:
        """The reuse period at some time in the history. None is no limit."""
        has_ended = self.limit_ends_after is not None and elapsed >= self.limit_ends_after
        return None if has_ended else self.reuse_limit

    @property
    def returns_earlier_jobs(self) -> bool:
        """Whether a cache hit is answered with the earlier job. Derived, so that every seed keeps its other draws."""
        return self.from_cache > 0.1


def draw(random: Random) -> Profile:
    """A profile."""

    def often(maximum: float) -> float:
        return random.choice([0.0, random.uniform(0, maximum), maximum])

    struck_at = random.choice(MOMENTS)
    # A freeze only matters with a second worker, and a cost can only arrive twice if it is fetched again.
    struck_s = random.uniform(LONG_S, 2 * LONG_S) if struck_at == BILL or random.random() < 0.5 else 0.0
    if struck_at == JobState.SUBMITTING:
        struck_s *= 2  # Long enough for another worker to prove the job absent and send it again.
    embedded = not struck_s and random.random() < 0.7
    return Profile(
        embedded=embedded,
        before_midnight_s=random.choice([36_000.0, 36_000.0, 200.0]),
        documents=random.randint(1, 4),  # each more costs time that other histories are worth more
        tenants=random.randint(1, 3),
        workers=1 if embedded else 2 if struck_s else random.randint(1, 2),
        clocks=1 if embedded else random.randint(1, 2),
        daily_credits=random.choice([None, None, 20, 20, 40]),
        on_exhausted=random.choice([*[OnExhausted.DEFER] * 4, *OnExhausted]),
        has_webhooks=random.random() < 0.7,
        mode=random.choice([Mode.REAL, Mode.REAL, Mode.HYBRID]),
        reuses=random.random() < 0.5,
        same_again=often(0.7),
        crash=often(0.01),
        freeze=often(0.01),
        longest_freeze_s=random.choice([10.0, 400.0]),
        struck_at=struck_at,
        struck_bill=random.randint(1, MAX_BILLS),
        struck_s=struck_s,
        send_fails=often(0.2),
        send_doubles=often(0.5),
        message_late_s=random.choice([0.0, 0.2, 30.0]),
        broker_away_at_s=random.uniform(0, 200),
        broker_away_s=0.0 if embedded else random.choice([0.0, 0.0, TEN_MINUTES_S]),
        database_away=often(0.02),
        commit_lost=often(0.02),
        store_away=often(0.15),
        way_s=random.choice([0.02, 0.5]),
        unreachable=often(0.1),
        create_busy=often(0.1),
        create_unpaid=often(0.1),
        create_rejected=often(0.05),
        create_refused=often(0.2),
        create_lost_before=often(0.3),
        create_lost_after=often(0.4),
        create_lands_late=often(0.4),
        late_s=20.0,
        read_fails=often(0.2),
        list_lag_s=random.choice([0.0, 5.0, 40.0]),
        fails=often(0.4),
        failure=random.choice(["PDF_IS_BROKEN", "TIMEOUT"]),
        longest_parse_s=random.choice([2.0, 60.0]),
        never_ends=random.choice([0.0, 0.0, 0.2]),
        usage_late_s=100.0 if struck_at == BILL else random.choice([0.0, 0.0, 100.0]),
        from_cache=often(0.2),
        neighbours_jobs=random.choice([0, 1, 4]),
        event_lost=often(0.5),
        event_doubled=often(0.5),
        event_late_s=random.choice([0.0, 100.0]),
        cancels=often(0.002),
        retries=often(0.02),
        deletions=often(0.0005),
        orders_again=often(0.3),
        switches_mode=often(0.002),
    )
