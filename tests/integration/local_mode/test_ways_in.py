"""Walks every way in with a tagged, a kept-local, a secret and an ordinary file, and checks what the provider got."""

from pathlib import Path
from uuid import uuid4

import click
import pytest

from domain.wire.messages import ACTORS, JobMessage
from gateway.route_table import routes
from parsegate.cli import cli
from tests.integration.local_mode import ways_in
from tests.integration.local_mode.installation import sha256_of, write
from tests.integration.local_mode.ways_in import JOB

ROUTES_WITHOUT_NEW_JOB = f"""
    /webhooks/llamaparse/{{job_id}} /api/v1/webhooks/llamaparse /webhook/llamaparse/{{job_id}}
    /v1/local-choices /v1/local-choices/end /v1/local-only /v1/local-only/search
    /v1/deletions /v1/quote /v1/documents/{JOB}/quote-retry
    /v1/documents/{JOB}/cancel /v1/documents/{JOB}/cancel-unsent /v1/batches/{{batch_id:uuid}}/cancel
    /v1/documents/{JOB}/claims/{{claim}}
    /api/v2/parse/{{job_id}}/cancel /api/v1/beta/files /api/v1/beta/files/query /v1/files
    /v1/budget /v1/mode /v1/limits /v1/tokens /v1/drifts/{{drift_id:int(min=1,max=9223372036854775807)}}/explain
    /v1/deliveries/redeliver /v1/deliveries/{{delivery_id:uuid}}/redeliver /v1/endpoints/{{endpoint_id:uuid}}/enable
    /dashboard/jobs/{JOB}/cancel /dashboard/jobs/{JOB}/delete /dashboard/service /dashboard/deliveries
    /dashboard/drifts/{{drift_id:int(min=1,max=9223372036854775807)}} /dashboard/budgets/new /dashboard/budgets/edit
    /dashboard/tokens/new /dashboard/tokens/{{token_id:uuid}} /dashboard/login /dashboard/logout
""".split()
COMMANDS_WITHOUT_NEW_JOB = {
    *("quote", "usage", "result", "sent", "storage", "doctor", "audit", "completion"),
    *("local add", "local list", "local remove"),
    *("up", "gateway", "worker", "clock", "simulator"),
    *("jobs cancel", "jobs delete", "jobs erasure", "jobs list", "jobs show", "jobs wait", "tenant delete"),
    *("budget remove", "budget set", "budget show", "mode set", "mode show", "limits set", "limits show"),
    *("token create", "token list", "token revoke", "drifts explain", "drifts list"),
    *("webhooks deliveries", "webhooks enable", "webhooks endpoints", "webhooks redeliver", "webhooks rejected"),
    *("dead-letters drop", "dead-letters list", "dead-letters show"),
    *("db accept-store", "db import", "db migrate", "db restored"),
    *("secrets callback", "secrets rotate", "secrets webhook"),
}
ACTORS_WITHOUT_NEW_JOB = {
    *("check_waiting", "reconcile", "ingest_result", "ingest_003", "refresh_versions", "erase_document", "notify"),
    *(name for name, actor in ACTORS.items() if actor.payload is JobMessage),
}

TAGGED, KEPT, SECRET, ORDINARY = FILES = ("tagged.pdf", "kept.pdf", "credentials.json", "ordinary.pdf")

switched = pytest.mark.parametrize("is_switched", [False, True], ids=["real", "mode set local"])


def command_names(command, path=()):
    if not isinstance(command, click.Group):
        return {" ".join(path)}
    context = click.Context(command)
    below = ((name, command.get_command(context, name)) for name in command.list_commands(context))
    return {found for name, child in below for found in command_names(child, (*path, name))}


def test_every_way_in_is_known(site):
    found = command_names(cli) - COMMANDS_WITHOUT_NEW_JOB
    found |= {f"message {name}" for name in ACTORS.keys() - ACTORS_WITHOUT_NEW_JOB}
    for path, resource in routes(site.gateway.dependencies).items():
        methods = [method for method in ("POST", "PUT", "PATCH") if hasattr(resource, f"on_{method.lower()}")]
        found |= {f"{method} {path}" for method in methods if path not in ROUTES_WITHOUT_NEW_JOB}

    walked = {*ways_in.OF_PERSON, *ways_in.OF_PROGRAM, *ways_in.RETRIES, *ways_in.REDOS, *ways_in.PURCHASES}
    assert found == walked | ways_in.REPLAYS | ways_in.WITH_OWN_FILES


@pytest.fixture
def files(site):
    for name in (TAGGED, KEPT, ORDINARY):
        write(name)
    Path(SECRET).write_text(f'{{"password": "{uuid4()}"}}')
    return FILES


def restrict(site, is_switched):
    """Tag one file and choose local mode for another, each with a document of its own."""
    site.post(TAGGED, tags="local-only").raise_for_status()
    site.post(KEPT, mode="mock").raise_for_status()
    site.finish_jobs()
    if is_switched:
        site.set_mode("mock")


def uploaded(site):
    site.finish_jobs()
    names = {sha256_of(name): name for name in FILES}
    return sorted({names[sha256] for sha256 in site.uploads})


@switched
@pytest.mark.parametrize("way", ways_in.OF_PERSON)
def test_a_person_uploads_only_the_ordinary_file(site, files, way, is_switched):
    restrict(site, is_switched)
    for name in files:
        ways_in.OF_PERSON[way](site, name)
    assert uploaded(site) == ([] if is_switched else [ORDINARY])


@switched
@pytest.mark.parametrize("way", ways_in.OF_PROGRAM)
def test_a_program_gets_what_it_asks_for(site, files, way, is_switched):
    restrict(site, is_switched)
    for name in files:
        ways_in.OF_PROGRAM[way](site, name)
    expected = set(files) - {SECRET} if way == "PUT /process" else files  # That route reads all text locally.
    assert uploaded(site) == ([] if is_switched else sorted(expected))


@switched
@pytest.mark.parametrize("way", ways_in.RETRIES)
def test_a_retry_uploads_only_the_ordinary_file(site, files, way, is_switched):
    job_ids = [ways_in.cancelled_job(site, name) for name in files]
    restrict(site, is_switched)
    for job_id in job_ids:
        ways_in.RETRIES[way](site, job_id)
    assert uploaded(site) == ([] if is_switched else [ORDINARY])


@switched
@pytest.mark.parametrize("way", ways_in.REDOS)
def test_a_redo_uploads_only_the_ordinary_file(site, files, way, is_switched):
    job_ids = [ways_in.local_result(site, name) for name in files]
    restrict(site, is_switched)
    for job_id in job_ids:
        ways_in.REDOS[way](site, job_id)
    assert uploaded(site) == ([] if is_switched else [ORDINARY])


@switched
@pytest.mark.parametrize("way", ways_in.PURCHASES)
def test_a_purchase_lifts_only_the_choice(site, files, way, is_switched):
    job_ids = [ways_in.local_result(site, name) for name in files]
    restrict(site, is_switched)
    for job_id in job_ids:
        ways_in.PURCHASES[way](site, job_id)
    assert uploaded(site) == ([] if is_switched else [KEPT, ORDINARY])
