"""Generates docs/reference/, docs/commands.md and docs/settings.md. A test fails if they are stale."""

import json
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from prometheus_client.core import Metric

from actors.middleware.metrics import BLOCKED_THREADS
from domain.job.states import JOB_TRANSITIONS, JobState
from gateway.dependencies import Dependencies, host_now
from gateway.openapi.document import document
from gateway.route_table import routes
from gateway.v1.admin.metrics import DATABASE_UP, STORE_WRITABLE, gauge_collector
from models.admin.gauges import Gauges
from models.money.usage import UsageRow
from models.storage.store import Store
from tests.support.docs.command_reference import commands_page
from tests.support.docs.error_reference import errors_page
from tests.support.docs.message_reference import asyncapi, events_page, request_fields_page
from tests.support.docs.reference_003 import page_003
from tests.support.docs.reference_tables import NOTE, table
from tests.support.docs.settings_reference import settings_page
from tests.support.docs.states_svg import ATTEMPTS, JOBS
from tests.support.gateway_harness import RecordingPublisher, settings_of

FOLDER: Final = Path(__file__).parents[3] / "docs" / "reference"
STATES: Final[Mapping[JobState, str]] = {
    JobState.RECEIVED: "Stored, and waiting to be priced",
    JobState.DEFERRED: "Waiting for budget, for the provider's credits, or for a duplicate's result",
    JobState.RESERVED: "Budget is reserved",
    JobState.SUBMITTING: "The billable call is in progress",
    JobState.IN_DOUBT: "Its response was lost, and Parsegate is looking for the job",
    JobState.PARSING: "The provider has the job",
    JobState.INGESTING: "The result is being stored",
    JobState.COMPLETED: "It has a result. Check `warnings`",
    JobState.FAILED: "Its [`reason`](errors.md) says why",
    JobState.REJECTED: "It did not fit a budget",
    JobState.CANCELLED: "It was cancelled",
}
PROCESS: Final[Mapping[str, str]] = {
    "virtual_memory_bytes": "Virtual memory size in bytes.",
    "resident_memory_bytes": "Resident memory size in bytes.",
    "start_time_seconds": "Start time of the process since unix epoch in seconds.",
    "cpu_seconds_total": "Total user and system CPU time spent in seconds.",
    "open_fds": "Number of open file descriptors.",
    "max_fds": "Maximum number of open file descriptors.",
}
"""Listed here, because prometheus_client has them only where /proc exists."""
DRAMATIQ: Final[Mapping[str, str]] = {
    "messages_total": "Messages processed.",
    "message_errors_total": "Messages whose actor raised an error.",
    "message_retries_total": "Unused, because the scheduler retries jobs.",
    "message_rejects_total": "Messages that became dead letters.",
    "messages_inprogress": "Messages being processed.",
    "delayed_messages_inprogress": "Unused.",
    "message_duration_milliseconds": "Processing time (histogram).",
}
"""The metrics of Dramatiq's own middleware."""


def pages() -> dict[str, str]:
    """Every file and what is in it."""
    return {
        "errors.md": errors_page(),
        "states.md": _states(),
        "states.svg": JOBS.svg(),
        "attempt-states.svg": ATTEMPTS.svg(),
        "events.md": events_page(),
        "request-fields.md": request_fields_page(),
        "003.md": page_003(),
        "metrics.md": _metrics(),
        "routes.md": _routes(),
        "../commands.md": commands_page(),
        "../settings.md": settings_page(),
        "asyncapi.json": json.dumps(asyncapi(), indent=1) + "\n",
    }


def _states() -> str:
    rows = [("State", "Meaning", "Next")]
    for state in JobState:
        following = ", ".join(f"`{to}`" for to in JobState if to in JOB_TRANSITIONS[state])
        rows.append((f"`{state}`", STATES[state], following or "Final"))
    return (
        f"{NOTE}# Job states\n\n![Job states and transitions](states.svg)\n\n{table(*rows)}\n"
        "Each [attempt](../glossary.md) of a job has its own state, and at most one is unfinished.\n\n"
        "![Attempt states and transitions](attempt-states.svg)\n"
    )


def _metrics() -> str:
    rows = [
        ("Metric", "Labels", "Description"),
        ("`parsegate_database_up`", "", DATABASE_UP),
        ("`parsegate_store_writable`", "", STORE_WRITABLE),
    ]
    for one in gauge_collector(Gauges({}, {}, [], {}, 0.0, {}, {}, {}), UsageRow("total")).collect():
        rows.append((_metric(one), ", ".join(getattr(one, "_labelnames", ())), one.documentation))
    rows += [
        ("`parsegate_request_seconds`", "method, route, status", "Request duration (histogram)."),
        *((f"`process_{name}`", "", words) for name, words in PROCESS.items()),
    ]
    workers = table(("Metric", "Description"), *((f"`dramatiq_{name}`", words) for name, words in DRAMATIQ.items()))
    blocked = table(("Metric", "Description"), ("`parsegate_worker_blocked_threads`", BLOCKED_THREADS))
    return (
        f"{NOTE}# Metrics\n\n[Scrape](../operate.md#monitoring) these from any gateway. Schedulers report the "
        f"`process_` metrics too.\n\n{table(*rows)}\n"
        f"Workers report these, by `queue_name` and `actor_name`:\n\n{workers}\n"
        f"They also report this, without labels:\n\n{blocked}"
    )


def _metric(one: Metric) -> str:
    return f"`{one.name}{'_total' if one.type == 'counter' else ''}`"


def _openapi() -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(1) as pool:
        settings = settings_of()
        dependencies = Dependencies(
            settings, RecordingPublisher(), Store(folder), host_now, settings.effective_mode, pool
        )
        try:
            return document(routes(dependencies))
        finally:
            dependencies.parsers.close()


def _routes() -> str:
    by_summary: dict[str, list[str]] = {}
    for path, item in _openapi()["paths"].items():
        for method in ("get", "put", "post", "delete", "patch"):
            if method in item:
                by_summary.setdefault(item[method]["summary"], []).append(f"{method.upper()} `{path}`")
    lines = [f"- {' or '.join(same)}: {summary}\n" for summary, same in by_summary.items()]
    return (
        f"{NOTE}# Routes\n\nA running gateway serves the request bodies, responses and scopes of these routes as a "
        "page at `/docs`, and as OpenAPI 3.1 at `/openapi.json`. A trailing slash is ignored.\n\n" + "".join(lines)
    )


def main() -> None:
    """Write them all."""
    FOLDER.mkdir(exist_ok=True)
    for name, text in pages().items():
        (FOLDER / name).write_text(text)


if __name__ == "__main__":
    main()
