"""The public commands, routes, settings and message names all exist. Add to these lists, but never remove."""

import re
from pathlib import Path

import httpx

from domain.job.states import JobState
from domain.settings import Settings, setting_names
from domain.wire.events import EventType
from domain.wire.messages import EVENTS_EXCHANGE, QUEUES, SUBMIT_EXCHANGE
from llamaparse.simulator import SimulatorSettings, serve
from parsegate.cli import cli
from tests.support.docs.command_reference import commands_of
from tests.support.route_table import table

COMMANDS = """
demo
up --host --port --simulator
gateway --host --port
worker --processes --threads --queues
clock
simulator --port --seed --parse-limit --latency --fault
submit --tier --wait --dry-run --json
quote
jobs list
jobs show
jobs retry
jobs cancel
jobs redo
result --format
budget show
budget set
usage
mode show
mode set
limits show
limits set
dead-letters list
dead-letters show
dead-letters replay
dead-letters drop
webhooks rejected
token create --name --scope
token list
token revoke
secrets rotate
secrets webhook
db migrate
doctor
live-check
"""
ROUTES = """
GET POST /v1/documents
GET DELETE /v1/documents/{}
GET /v1/documents/{}/events
POST /v1/documents/{}/cancel
POST /v1/documents/{}/retry
GET /v1/documents/{}/result
POST /v1/quote
POST /v1/batches
GET /v1/batches/{}
GET PUT /v1/budget
GET /v1/usage
GET PUT /v1/mode
GET PUT /v1/limits
GET /v1/dead-letters
POST /v1/dead-letters/{}/replay
DELETE /v1/dead-letters/{}
GET /v1/webhooks/rejected
POST /webhooks/llamaparse/{}
POST /api/v1/webhooks/llamaparse
POST /webhook/llamaparse/{}
GET POST /api/v2/parse
POST /api/v2/parse/upload
GET /api/v2/parse/{}
POST /api/v2/parse/{}/cancel
GET /api/v2/parse/versions
POST /api/v1/beta/files
GET /healthz
GET /readyz
GET /metrics
GET /openapi.json
GET /dashboard
"""
SETTINGS = """
PARSEGATE_DATABASE_URL PARSEGATE_AMQP_URL PARSEGATE_DATA_DIR PARSEGATE_RESULTS_URL PARSEGATE_SOURCE_ROOTS
PARSEGATE_PRIVATE_HOSTS PARSEGATE_MODE SERVICE_MODE LLAMA_CLOUD_API_KEY LLAMAPARSE_API_KEY LLAMA_CLOUD_BASE_URL
LLAMAPARSE_BASE_URL PARSEGATE_PUBLIC_URL PARSEGATE_SECRET_KEY LLAMAPARSE_WEBHOOK_SECRET PARSEGATE_DAILY_BUDGET_USD
PARSEGATE_BUDGET_TIMEZONE PARSEGATE_ON_BUDGET_EXHAUSTED PARSEGATE_PARSE_LIMIT PARSEGATE_UPLOAD_LIMIT
PARSEGATE_HOURLY_LIMIT PARSEGATE_DOUBT_SECONDS PARSEGATE_POLL_AFTER_SECONDS PARSEGATE_STUCK_AFTER_SECONDS
PARSEGATE_MAX_FILE_MB PARSEGATE_RETENTION_DAYS PARSEGATE_URL PARSEGATE_TOKEN
"""


def test_every_promised_command_is_there() -> None:
    options = {path: {name for one in command.params for name in one.opts} for path, command in commands_of(cli)}
    missing = []
    for line in COMMANDS.strip().splitlines():
        path = tuple(word for word in line.split() if not word.startswith("--"))
        if path not in options or not set(line.split()[len(path) :]) <= options[path]:
            missing.append(line)
    assert missing == []


def test_every_promised_route_is_there(tmp_path: Path) -> None:
    served = {re.sub(r"{[^}]*}", "{}", template): resource for template, resource in table(tmp_path).items()}
    missing = []
    for line in ROUTES.strip().splitlines():
        *methods, path = line.split()
        missing += [f"{method} {path}" for method in methods if not hasattr(served.get(path), f"on_{method.lower()}")]
    assert missing == []


def test_simulator_exposes_stats_faults_and_reset() -> None:
    with serve(SimulatorSettings()) as simulator, httpx.Client(base_url=simulator.base_url) as http:
        stats = http.get("/_sim/stats").raise_for_status().json()
        truth = "jobs_created by_parsegate_job by_parsegate_attempt credits_billed answers_429 webhooks"
        assert set(truth.split()) <= set(stats)
        assert http.put("/_sim/faults", json={"slow": 0.5}).is_success
        assert http.post("/_sim/reset").is_success


def test_every_promised_setting_and_message_is_there() -> None:
    assert set(SETTINGS.split()) <= {name for field in Settings.model_fields for name in setting_names(field)}
    assert set(QUEUES) >= {"submit", "budget-check", "parse", "result-ingest", "notify"}
    assert (SUBMIT_EXCHANGE, EVENTS_EXCHANGE) == ("parsegate.submit", "parsegate.events")
    events = "document.parsed document.failed document.deferred budget.threshold budget.exhausted"
    assert {*events.split(), "service.degraded", "service.recovered"} <= {one.value for one in EventType}
    states = "received reserved submitting in_doubt parsing ingesting completed failed deferred rejected cancelled"
    assert set(states.split()) == {one.value for one in JobState}
