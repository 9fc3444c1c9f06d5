"""Generates docs/reference/ and docs/settings.md for `scripts/reference`. A test fails if they are stale."""

from __future__ import annotations

import copy
import json
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

import click
from prometheus_client import PROCESS_COLLECTOR
from prometheus_client.core import Metric

from domain.job.states import ATTEMPT_TRANSITIONS, JOB_TRANSITIONS
from gateway.app import routes
from gateway.dependencies import Dependencies, host_now
from gateway.openapi.document import document
from gateway.v1.admin.metrics import gauge_collector
from models.admin.gauges import Gauges
from models.storage.store import Store
from parsegate.cli import cli
from tests.support.docs.error_reference import errors_page
from tests.support.docs.message_reference import asyncapi, events_page, orders_page
from tests.support.docs.reference_003 import page_003
from tests.support.docs.reference_tables import NOTE, table
from tests.support.docs.settings_reference import settings_page
from tests.support.docs.states_svg import ATTEMPTS, JOBS
from tests.support.gateway_harness import RecordingPublisher, settings_of

FOLDER: Final = Path(__file__).parents[3] / "docs" / "reference"
WIDTH: Final = 100
"""Of a command's help, in characters."""
DRAMATIQ: Final[Mapping[str, str]] = {
    "messages_total": "messages processed",
    "message_errors_total": "messages whose actor raised an error",
    "message_retries_total": "messages retried by Dramatiq. Unused: Parsegate's scheduler retries jobs instead",
    "message_rejects_total": "messages that became dead letters",
    "messages_inprogress": "messages being processed",
    "delayed_messages_inprogress": "delayed messages held by a worker. Unused by Parsegate",
    "message_duration_milliseconds": "message processing time (histogram)",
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
        "orders.md": orders_page(),
        "003.md": page_003(),
        "metrics.md": _metrics(),
        "routes.md": _routes(),
        "options.md": _options(),
        "../settings.md": settings_page(),
        "asyncapi.json": json.dumps(asyncapi(), indent=1) + "\n",
    }


def _states() -> str:
    return (
        f"{NOTE}# Job states\n\nOnly the transitions below are allowed. Each is a compare-and-set in the database, "
        "recorded with its actor, time and reason.\n\n![Job states and transitions](states.svg)\n\n"
        + _transitions(JOB_TRANSITIONS)
        + "\n## Attempt states\n\nAn attempt is one try to parse a job's document, and carries its reservation and "
        "cost. A job has at most one attempt that has not ended. An attempt that is parsed locally or copied from an "
        "earlier result goes straight from `open` to its end.\n\n"
        "![Attempt states and transitions](attempt-states.svg)\n\n" + _transitions(ATTEMPT_TRANSITIONS)
    )


def _transitions(allowed) -> str:
    following = {
        state: ", ".join(f"`{to}`" for to in type(state) if to in allowed[state]) for state in type(next(iter(allowed)))
    }
    return table(("From", "To"), *((f"`{state}`", names or "none (final state)") for state, names in following.items()))


def _metrics() -> str:
    rows = [
        ("Metric", "Labels", "Description"),
        ("`parsegate_database_up`", "", "Whether this gateway can reach the database."),
    ]
    for one in gauge_collector(Gauges({}, {}, [], {}, 0.0, {}, {})).collect():
        rows.append((_metric(one), ", ".join(getattr(one, "_labelnames", ())), one.documentation))
    rows += [
        ("`parsegate_request_seconds`", "method, route, status", "Request duration (histogram)."),
        *((f"`dramatiq_{name}`", "queue_name, actor_name", f"Workers: {words}.") for name, words in DRAMATIQ.items()),
        *((_metric(one), "", f"Gateway and scheduler: {one.documentation}") for one in PROCESS_COLLECTOR.collect()),
    ]
    return f"{NOTE}# Metrics\n\nSee [Monitoring](../monitoring.md) for how to scrape these metrics.\n\n{table(*rows)}"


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
    rows = [("Method", "Route", "Description")]
    for path, item in _openapi()["paths"].items():
        for method in ("get", "put", "post", "delete", "patch"):
            if method in item:
                rows.append((method.upper(), f"`{path}`", item[method]["summary"]))
    return (
        f"{NOTE}# Routes\n\nA running gateway serves the request bodies, responses and scopes of these routes "
        "as a page at `/docs`, and as OpenAPI 3.1 at `/openapi.json`. A trailing slash is ignored.\n\n" + table(*rows)
    )


def _options() -> str:
    sections = [
        f"{NOTE}# Command options\n\nThe `--help` of every command. [Commands](../commands.md) has an overview.\n"
    ]
    for path, command in commands_of(cli):
        # Click caches the name of the help option. Every command has it, so leave it out.
        command = copy.copy(command)
        command.add_help_option = False
        context = click.Context(command, info_name=" ".join(("parsegate", *path)), terminal_width=WIDTH)
        sections.append(f"\n## parsegate {' '.join(path)}\n\n```text\n{command.get_help(context)}\n```\n")
    return "".join(sections)


def commands_of(group: click.Group, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    """Every command with its words, those of groups before their group."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from commands_of(command, (*path, name))
        yield (*path, name), command


def main() -> None:
    """Write them all."""
    FOLDER.mkdir(exist_ok=True)
    for name, text in pages().items():
        (FOLDER / name).write_text(text)


if __name__ == "__main__":
    main()
