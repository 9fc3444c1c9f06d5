"""The rule that ``mode set local`` stops every upload that was asked for before it.

A job without a mode of its own follows the switch. One that asked for `real` or `hybrid` is cancelled instead, because
local pages are not what it asked for. A job that asks for the provider under the switch goes on.
`PARSEGATE_MODE=local` is no switch.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from domain.errors import RequestConflict
from domain.job.events import Cancelled
from domain.job.local_kinds import job_mode
from domain.job.rows import JobRow
from domain.settings import Mode

PROVIDER_MODES: Final = (Mode.REAL, Mode.HYBRID)
TAKEN_BY_LOCAL_MODE: Final = "taken_by_local_mode"
"""The `code` of the history entry of a job that was accepted for the provider, and then parsed in local mode."""
_HOW_TO_END: Final = "An admin ends that with 'parsegate mode set real'."


@dataclass(frozen=True)
class LocalSwitch:
    """The ``mode set local`` that is in effect."""

    at: datetime
    initiator: str

    def stops(self, job: JobRow) -> bool:
        """Whether the job asked for the provider before the switch."""
        return job_mode(job) in PROVIDER_MODES and job.created_at < self.at

    def cancellation(self) -> Cancelled:
        """The event for a job that it `stops`. A range that was sent is paid for, so that is finished first."""
        note = f"The server was switched to local mode. {_HOW_TO_END} The job can then be retried."
        return Cancelled(initiator=self.initiator, only_if_unsent=True, note=note)

    def refusal(self) -> RequestConflict:
        """The error for a redo, and for the retry of a job that it `stops`."""
        message = f"The server was switched to local mode, so this is not uploaded. {_HOW_TO_END}"
        return RequestConflict(message, reason="stays_local")
