"""The text of ``parsegate jobs show``: a job's outcome, its other fields and its history."""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

from parsegate.cli.formatting import mode_name
from parsegate.cli.tables import Job, describe_provenance, format_time, printable

OUTCOME_FIELDS: Final = (
    "state",
    "provenance",
    "parsed_pages",
    "remaining_pages",
    "failed_pages",
    "fallback_pages",
    "credits",
    "usd",
    "reason",
    "waits_for",
    "message",
)
"""The state, the result, the cost and the reason. The other fields follow in the API's order."""
PRINTED_SEPARATELY: Final = ("history", "warnings")


def job_lines(job: Job) -> Iterator[str]:
    """Yield the lines that describe a job from the API. Fields keep their names, and empty ones are left out."""
    names = [name for name in job if name not in PRINTED_SEPARATELY and not _is_empty(job[name])]
    outcome = [name for name in OUTCOME_FIELDS if name in names]
    details = [name for name in names if name not in OUTCOME_FIELDS]
    width = max(len(name) for name in names)
    for section in (outcome, details):
        for name in section:
            yield f"{name:<{width}}  {printable(_format_field(job, name))}"
        yield ""
    yield "history"
    for step in job["history"]:
        yield _format_step(step)


def _is_empty(value: object) -> bool:
    """True for no value at all. Zero and False say something, as in a cost of 0 that is not settled."""
    return value in (None, "", [], {})


def _format_field(job: Job, name: str) -> str:
    value = job[name]
    if name == "provenance":
        return describe_provenance(job)
    if name == "mode":
        return mode_name(value)
    if isinstance(value, dict):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, list):
        return ", ".join(str(item) for item in value)
    return str(value)


def _format_step(step: Mapping[str, Any]) -> str:
    subject = "job    " if step["attempt_id"] is None else "attempt"
    change = step["after"]
    if step["before"] not in (None, step["after"]):
        change = f"{step['before']} to {change}"
    return printable(f"  {format_time(step['at'])}  {subject}  {change}, by {step['who']}: {step['why']}")
