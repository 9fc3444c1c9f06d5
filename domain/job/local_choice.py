"""The rule that a choice of local mode lasts, until a request says to upload.

A job that was accepted under such a choice gets local mode as its own, so no later switch or restart uploads it. A
missing API key and a fallback are no choices. `models.jobs.local_choices` finds the earlier ones.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

from domain.errors import RequestConflict, RequestRejected
from domain.settings import Mode

MODE_CONFLICTS: Final = frozenset({"not_local", "stays_local"})
"""The reasons for which a request is refused if its job would not be parsed where it asks."""


@dataclass(frozen=True)
class EffectiveMode:
    """The mode for jobs that have none of their own.

    Attributes:
        source: where it was set, in words.
        is_local_by_choice: a setting or ``mode set`` names local mode.
        is_local_by_switch: ``mode set`` does.
    """

    mode: Mode
    source: str
    is_local_by_choice: bool = False
    is_local_by_switch: bool = False


@dataclass(frozen=True, kw_only=True)
class LocalFlags:
    """What a submission or a retry says about local mode. `Submission` describes the first four flags.

    Attributes:
        repeats_mode: an admin's retry names the job's mode, and so asks for the provider again.
    """

    keep_local: bool = False
    inherits_choice: bool = False
    only_if_local: bool = False
    upload_local: bool = False
    repeats_mode: bool = False

    @property
    def is_own_choice(self) -> bool:
        """Whether the request itself chooses local mode."""
        return self.keep_local and not self.inherits_choice

    def check(self, mode: Mode | None = None) -> None:
        """Raise `RequestRejected` if the flags contradict each other, or the request's `mode`."""
        wants_local = self.keep_local or self.only_if_local or mode is Mode.LOCAL
        wants_provider = self.upload_local or mode is Mode.REAL
        if wants_local and wants_provider:
            raise RequestRejected("The request asks for both local mode and LlamaParse. Choose one.")


NO_FLAGS: Final = LocalFlags()


class JobMode(NamedTuple):
    """The columns of a new job that say who parses it."""

    mode: Mode | None
    is_kept_local: bool = False
    inherits_choice: bool = False


KEPT_LOCAL: Final = JobMode(Mode.LOCAL, is_kept_local=True)
STILL_LOCAL: Final = JobMode(Mode.LOCAL, is_kept_local=True, inherits_choice=True)
"""The job is kept local by the switch or by an earlier choice. Its request makes no choice of its own."""
LOCAL_ONCE: Final = JobMode(Mode.LOCAL)
"""The job stays local, but that is no choice: its retry, a redo or a later run may upload the file."""


def choose_job_mode(requested: Mode | None, flags: LocalFlags, active: EffectiveMode) -> JobMode:
    """Decide the mode of a new job that no earlier choice binds.

    Raises:
        RequestConflict: the request has `only_if_local`, and the job would go to the provider.
    """
    if requested is Mode.LOCAL or flags.is_own_choice:
        return KEPT_LOCAL
    if flags.keep_local or (requested is None and active.is_local_by_choice):
        is_local_by_setting = active.is_local_by_choice and not active.is_local_by_switch
        return KEPT_LOCAL if is_local_by_setting else STILL_LOCAL
    if not flags.only_if_local:
        return JobMode(requested)
    if (requested or active.mode) is not Mode.LOCAL:
        raise RequestConflict(
            "The server now uses LlamaParse, but this was meant to be free, so nothing was submitted. "
            "Check the price, and send it again if it may be uploaded.",
            reason="not_local",
        )
    return LOCAL_ONCE
