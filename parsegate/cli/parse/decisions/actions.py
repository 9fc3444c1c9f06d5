"""What a run can do with an input, and what each choice costs."""

from dataclasses import dataclass
from enum import Enum, auto

from parsegate.cli.parse.server.records import Job


class Action(Enum):
    """What to do with an input. Only `SUBMIT` and `RETRY` can cost money."""

    SUBMIT = auto()
    """Submit it as a new document."""
    RETRY = auto()
    """Retry the job, which pays only for the pages that its document lacks."""
    COLLECT = auto()
    """Wait for the job, and write its result or report its failure."""
    COPY = auto()
    """Copy the result that was written for another input."""
    KEEP = auto()
    """Leave the written result as it is."""
    REFUSE = auto()
    """Report the input as failed, because going on would pay twice, lose a paid result or give a wrong one."""


class Reason(Enum):
    """Why the action was chosen."""

    # These may be billed.
    NO_JOB = auto()
    """The input is new, its content or options changed (see `Fingerprints`), or only a trial has parsed it."""
    BETTER_PARSER = auto()
    """Its job went to the local parser or the simulator, and the server now has something better."""
    LOST = auto()
    """The output folder lacks the result, or one of its formats, and the server no longer has the job."""
    OTHER_ROUTING = auto()
    """Its job has or may get local pages that this run does not want, or has not started and can now be routed."""
    OTHER_PARSER = auto()
    """It is encoded text or no document, and only one of this run and its earlier job would upload it."""
    OTHER_ENCODING = auto()
    """It is text of which nothing was bought, and its job lacks this run's ``--encoding``."""
    NEEDS_SPLIT = auto()
    """The budget has kept its job from starting, and this run adds ``--split``."""
    FAILED = auto()
    """Its job ended without a result, for a reason that may have passed or with ``--retry-failed``."""
    MISSING_PAGES = auto()
    """Its result is truncated, or has failed pages and ``--retry-failed`` was given."""
    OUTDATED = auto()
    """An earlier local parser made some of its pages, and those that now need the provider are paid for."""

    # These are free.
    BETTER_LOCAL_RESULT = auto()
    """Its local result is outdated or unverified, and this run parses locally too."""
    UNPROTECTED_JOB = auto()
    """It is local-only, but its waiting job lacks the tag and would go to the provider."""
    RETRY_NOT_FREE = auto()
    """This run parses locally, and its unsent job or a retry of its failed one would go to the provider."""
    FAILED_LOCAL_PAGES = auto()
    """Its result has failed pages, ``--retry-failed`` was given, and this run parses locally too."""
    HAS_JOB = auto()
    """Its job is running, has a result to write, or has failed for good."""
    HAS_RESULT = auto()
    """The written result is the best that this run can get without paying for every page again."""
    HAS_COPY = auto()
    """The output folder has a paid result for it under another name."""
    WOULD_LOSE_PAID_RESULT = auto()
    """Its paid result lacks a format or pages, and only the local parser or the simulator could replace it."""
    WOULD_LOSE_PAID_PAGES = auto()
    """It has a paid result of the whole document, and this run selects only some pages."""
    RENEWAL_NOT_FREE = auto()
    """Its result is outdated, but renewing it may be billed, so that waits for ``--retry-failed``."""
    RENEWAL_COULD_UPLOAD = auto()
    """Its result is outdated, but this run parses locally, and the retry that renews it could go to the provider."""
    RENEWAL_WOULD_LOSE_EDIT = auto()
    """Its result is outdated, but was corrected by hand, and nothing else calls for a new one."""
    OTHER_SERVER = auto()
    """Another server has, or may still get, a paid result."""


@dataclass(frozen=True)
class Decision:
    """An action, and the jobs that it applies to."""

    action: Action
    reason: Reason
    job: Job | None = None
    """The job to retry or collect. For `SUBMIT` and `COPY`, the job that is replaced."""
    result: Job | None = None
    """A completed job to write first. The input keeps that result unless `job` completes."""

    @property
    def is_new_parse(self) -> bool:
        """Whether the whole input is parsed, and so belongs in the quote."""
        return self.action is Action.SUBMIT or self.reason is Reason.FAILED

    @property
    def has_work(self) -> bool:
        """Whether the run does more than report that the input is unchanged or has failed."""
        if self.action is Action.COLLECT and self.job is not None:
            return self.job.is_completed or not self.job.has_ended
        return self.action not in {Action.KEEP, Action.REFUSE}

    @property
    def repeats_request(self) -> bool:
        """Whether it submits the same request as before, whose idempotency key would bring back the same job."""
        return self.action is Action.SUBMIT and self.reason not in {Reason.NO_JOB, Reason.NEEDS_SPLIT}
