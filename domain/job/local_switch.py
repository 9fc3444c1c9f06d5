"""The rule that ``mode set local`` stops every upload that was asked for before it.

A job without a mode of its own follows the switch. One that asked for `real` or `hybrid` is cancelled instead, because
local pages are not what it asked for. A job that asks for the provider under the switch goes on.
`PARSEGATE_MODE=local` is no switch.
"""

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
"""The `code` of a history entry: the job was accepted for the provider, and then local mode parsed or cancelled it."""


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
        # The note is stored, so it must stay true after the switch back.
        note = "A switch to local mode cancelled it. A retry works whenever the server uses LlamaParse."
        return Cancelled(initiator=self.initiator, only_if_unsent=True, note=note, code=TAKEN_BY_LOCAL_MODE)

    def refusal(self) -> RequestConflict:
        """The error for a redo, and for the retry of a job that it `stops`."""
        message = (
            "The server was switched to local mode, so this is not uploaded. "
            "An admin ends that with 'parsegate mode set real'."
        )
        return RequestConflict(message, reason="stays_local")
