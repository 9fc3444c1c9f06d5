"""What an action on many jobs or files did to each."""

from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.errors import Permanent
from gateway.dashboard.words.local_files import WHY_LOCAL
from gateway.http.problems import Problem, capitalize_detail

ITEM_ERRORS: Final = (Permanent, Problem)
"""Errors that concern one job or file and do not stop the others."""


@dataclass(frozen=True)
class ActionResult:
    """The result for one job or file. `problem` says why nothing was done, and `job_id` is the job to link to.

    `stays_local` is a key of `WHY_LOCAL`, if a submitted file is not sent to the provider.
    """

    name: str
    job_id: UUID | None = None
    problem: str | None = None
    stays_local: str | None = None

    @property
    def why_local(self) -> str | None:
        return None if self.stays_local is None else WHY_LOCAL[self.stays_local]

    @classmethod
    def from_error(cls, name: str, error: Permanent | Problem, job_id: UUID | None = None) -> ActionResult:
        return cls(name, job_id, capitalize_detail(error.detail if isinstance(error, Problem) else str(error)))
