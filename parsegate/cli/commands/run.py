"""The long-running commands."""

import os
import sys
import tempfile
from contextlib import closing
from typing import Final

import click
lazy from prometheus_client import start_http_server

from domain.config.sources import TOKEN_FILE, redact_url
from domain.errors import BadSetting
from domain.settings import Mode, Settings, check_server_settings, read_settings
from domain.telemetry.logs import configure_logs
from parsegate.cli.commands.parameters import PORT, RATE
from parsegate.cli.formatting import mode_name
from parsegate.cli.output import print_location_warnings
lazy import actors
lazy from actors.joining import joining_shared_data
lazy from actors.missing_key import skip_wait_in_children, turns_local_for_lack_of_key
lazy from actors.roles import Role
lazy from actors.startup import warn_about_parsers
lazy from domain.telemetry.traces import configure_traces
lazy from domain.wire.messages import QUEUES
lazy from gateway.server.threaded import bind
lazy from llamaparse.simulator import SimulatorSettings, run
lazy from models.admin.runtime_settings import configure_mode, effective_mode
lazy from models.db.database import close_connection, server_now
lazy from models.trial.open_data import is_trial
lazy from parsegate.runtime.gateway import running_gateway
lazy from parsegate.runtime.local_work import describe_leaving_work
lazy from parsegate.runtime.scheduler import running_scheduler
lazy from parsegate.runtime.simulator import running_simulator
lazy from parsegate.runtime.stack import running_up
lazy from parsegate.runtime.supervisor import wait_for_signal
lazy from parsegate_local.pool import ParserPool

DEFAULT_PORT: Final = 8080
WORKER_BOOT_S: Final = 30
"""The time a worker process may take to start, excluding its wait for the database and broker."""
MAX_FORK_TIMEOUT_MS: Final = 1_800_000
"""Dramatiq's own limit."""
METRICS_PORT: Final = click.option(
    "--metrics-port", default=None, type=PORT, help="Serve /metrics for Prometheus here."
)
METRICS_HOST: Final = click.option(
    "--metrics-host", default="127.0.0.1", show_default=True, help="The address for --metrics-port."
)


@click.command()
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", default=DEFAULT_PORT, show_default=True, type=PORT, help="Use 0 for any free port.")
@click.option("--proxy-headers", default=None, help="Trust X-Forwarded-* headers from these comma-separated addresses.")
@click.option("--simulator", is_flag=True, help="Use the bundled simulator instead of LlamaParse, at no cost.")
def up(host: str, port: int, proxy_headers: str | None, simulator: bool) -> None:
    """Run the gateway, workers and scheduler in one process.

    By default it uses SQLite and in-process queues, and stores its data in ./parsegate-data. Set PARSEGATE_AMQP_URL
    and PARSEGATE_DATABASE_URL to use RabbitMQ and PostgreSQL.

    Example: parsegate up --simulator --port 8080
    """
    configure_telemetry("up")
    settings, provider = _read_settings(proxy_headers, simulator=simulator), None
    print_location_warnings(settings)
    if simulator:
        provider = running_simulator
    with running_up(settings, host, port, provider, before_work=lambda: _warn_of_local_work(settings)) as gateway:
        print_mode(settings, simulator=simulator)
        _print_login(settings, gateway.url)
        print_ready(gateway.url)
        wait_for_signal(gateway.components)


def _read_settings(proxies: str | None = None, *, simulator: bool = False) -> Settings:
    settings = read_settings(None if proxies is None else {**os.environ, "PARSEGATE_TRUSTED_PROXIES": proxies})
    if simulator:
        settings = settings.for_simulator()
    check_server_settings(settings)
    return settings


@click.command()
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", default=DEFAULT_PORT, show_default=True, type=PORT, help="Use 0 for any free port.")
@click.option("--proxy-headers", default=None, help="Trust X-Forwarded-* headers from these comma-separated addresses.")
def gateway(host: str, port: int, proxy_headers: str | None) -> None:
    """Run only the HTTP gateway. Requires RabbitMQ and PostgreSQL.

    Example: parsegate gateway --host 0.0.0.0 --port 8080
    """
    configure_telemetry("gateway")
    settings = _read_settings(proxy_headers)
    listener = bind(host, port)
    require_secret_key(settings)
    with joining_shared_data(settings, Role.GATEWAY) as guard:
        with closing(ParserPool(settings=settings)) as parsers:
            warn_about_parsers(parsers, guard)
        with running_gateway(settings, listener, guard=guard) as server:
            print_mode(settings)
            print_ready(server.url)
            wait_for_signal(server.components)


@click.command()
@click.option("--processes", default=1, show_default=True, type=click.IntRange(1, 64), help="Worker processes.")
@click.option("--threads", default=8, show_default=True, type=click.IntRange(1, 256), help="Threads per process.")
@click.option("--queues", default=None, help="Comma-separated queues to consume. Default: all.")
@METRICS_PORT
@METRICS_HOST
def worker(processes: int, threads: int, queues: str | None, metrics_port: int | None, metrics_host: str) -> None:
    """Run only workers. Requires RabbitMQ and PostgreSQL.

    Example: parsegate worker --processes 2 --threads 8
    """
    configure_logs()
    settings = _read_settings()
    with joining_shared_data(require_secret_key(settings), Role.WORKER) as guard:
        _warn_of_local_work(settings)
        is_explicit = settings.mode is not None
        guard.when_accepted(lambda: configure_mode(settings.effective_mode, now=server_now(), is_explicit=is_explicit))
        if turns_local_for_lack_of_key(settings):  # The store is down, so the mode has yet to be recorded.
            skip_wait_in_children()
        print_mode(settings)
    close_connection()
    # The empty --path prevents imports from the working directory. The fork timeout lets the metrics exporter wait for
    # workers that are waiting for RabbitMQ.
    start_ms = min((settings.start_wait_seconds + WORKER_BOOT_S) * 1000, MAX_FORK_TIMEOUT_MS)
    arguments = ["actors", "--path", "--processes", str(processes), "--threads", str(threads)]
    arguments += ["--worker-fork-timeout", str(start_ms)]
    if queues is not None:
        queue_names = [name.strip() for name in queues.split(",")]
        unknown = sorted(set(queue_names) - set(QUEUES))
        if unknown:
            raise click.UsageError(f"Unknown queue {unknown[0]!r}. Choose from: {', '.join(QUEUES)}.")
        arguments += ["--queues", *queue_names]
    if metrics_port is not None:
        # Dramatiq's exporter reads its address, and the folder where processes share metrics, from the environment.
        metrics_dir = tempfile.mkdtemp(prefix="parsegate-metrics-")
        address = {"dramatiq_prom_host": metrics_host, "dramatiq_prom_port": str(metrics_port)}
        os.environ.update({**address, "dramatiq_prom_db": metrics_dir})
    os.environ["PYTHONSAFEPATH"] = "1"  # like `-P`, but also applies when Dramatiq restarts after SIGHUP
    # Dramatiq's command line replaces this process and handles forks and signals.
    command = [sys.executable, "-m", "parsegate.runtime.dramatiq_cli", *arguments]
    os.execv(sys.executable, command)  # noqa: S606 - no shell is wanted


@click.command()
@METRICS_PORT
@METRICS_HOST
def clock(metrics_port: int | None, metrics_host: str) -> None:
    """Run only the scheduler, which enqueues jobs when they are due. It is safe to run several.

    Example: parsegate clock
    """
    configure_logs()
    settings = require_secret_key(_read_settings())
    if metrics_port is not None:
        start_http_server(metrics_port, metrics_host)
    with joining_shared_data(settings, Role.CLOCK) as guard:
        context = actors.boot.start(actors.broker, settings, "parsegate scheduler", guard=guard)
        with running_scheduler(context) as parts:
            print_mode(settings)
            click.echo("ready")
            wait_for_signal(parts)


@click.command()
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", default=9009, show_default=True, type=PORT, help="Use 0 for any free port.")
@click.option("--seed", default=0, show_default=True, help="The random seed.")
@click.option("--parse-limit", default="500/10", type=RATE, show_default=True, help="Rate limit for parse jobs.")
@click.option("--upload-limit", default="50/1", type=RATE, show_default=True, help="Upload limit per project.")
@click.option("--read-limit", type=RATE, help="Rate limit for GET calls.")
@click.option("--total-limit", type=RATE, help="Rate limit over all calls.")
@click.option(
    "--limit-algorithm",
    default="sliding",
    show_default=True,
    help="sliding, fixed or bucket. sliding-strict and bucket-strict count refused calls too.",
)
@click.option("--latency", default=0.2, show_default=True, type=click.FloatRange(0), help="Seconds a parse takes.")
@click.option(
    "--fault",
    "faults",
    multiple=True,
    metavar="NAME=RATE",
    help="Inject a fault, such as create-answer-lost=0.1. Can be repeated.",
)
@click.option("--max-running-jobs", type=click.IntRange(1), help="Jobs that run at once; the rest queue.")
@click.option("--link-lifetime", default=3600.0, show_default=True, help="Seconds until a download link expires.")
@click.option("--image-bytes", default=0, type=click.IntRange(0), help="Pad every image to this size.")
def simulator(
    host: str,
    port: int,
    seed: int,
    parse_limit: str,
    upload_limit: str,
    read_limit: str | None,
    total_limit: str | None,
    limit_algorithm: str,
    latency: float,
    faults: tuple[str, ...],
    max_running_jobs: int | None,
    link_lifetime: float,
    image_bytes: int,
) -> None:
    """Run a LlamaCloud-compatible simulator. It accepts any key that starts with llx-, except llx-wrong.

    Example: parsegate simulator --fault webhook-lost=0.2
    """
    configure_logs()
    try:
        settings = SimulatorSettings(
            seed=seed,
            parse_limit=parse_limit,
            upload_limit=upload_limit,
            read_limit=read_limit,
            total_limit=total_limit,
            limit_algorithm=limit_algorithm,
            latency_s=latency,
            max_running_jobs=max_running_jobs,
            link_lifetime_s=link_lifetime,
            image_bytes=image_bytes,
            faults=dict(_parse_fault(text) for text in faults),
        )
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    bind(host, port).close()
    run(settings, host, port, print_ready)


def _parse_fault(text: str) -> tuple[str, float]:
    name, _, rate = text.partition("=")
    try:
        return name, float(rate)
    except ValueError:
        raise click.UsageError(f"Invalid --fault {text!r}. Use NAME=RATE, such as webhook-lost=0.2.") from None


def configure_telemetry(process_name: str) -> None:
    """Configure logging and, if enabled, tracing.

    Raises:
        BadSetting: tracing is enabled but its packages are not installed.
    """
    configure_logs()
    configure_traces(process_name)


def print_mode(settings: Settings, *, simulator: bool = False) -> None:
    """Print the effective mode and its source on standard error. The database must be open."""
    has_provider = settings.api_key is not None or simulator
    configured = settings.mode or (Mode.REAL if has_provider else Mode.LOCAL)
    effective = effective_mode(configured, settings.mode_source, names_local_mode=settings.names_local_mode)
    provider_name = redact_url(settings.base_url)
    if is_trial():
        is_separate = settings.api_key is not None and not simulator
        provider_name = f"the simulator at {provider_name}" if is_separate else "the simulator"
    description = {
        Mode.REAL: f"documents are parsed by {provider_name}",
        Mode.LOCAL: "documents are parsed locally, at no cost",
        Mode.HYBRID: f"documents are parsed by {provider_name}, or locally during an outage",
    }[effective.mode]
    source = (
        "default, without LLAMA_CLOUD_API_KEY"
        if effective.source == "default" and not has_provider
        else effective.source
    )
    click.echo(f"mode {mode_name(effective.mode.value)} ({source}): {description}", err=True)
    if is_trial():
        click.echo("trial data: jobs, results and spending are simulated, and kept apart from live work", err=True)


def _warn_of_local_work(settings: Settings) -> None:
    if (warning := describe_leaving_work(settings)) is not None:
        click.echo(f"warning: {warning}", err=True)


def _print_login(settings: Settings, url: str) -> None:
    """Name the token's file rather than the token, because this output is often logged."""
    click.echo(f"dashboard: {url}/dashboard (log in with the token in {settings.data_dir / TOKEN_FILE})", err=True)
    click.echo(f"API reference: {url}/docs", err=True)


def print_ready(url: str) -> None:
    """Print the line that scripts wait for before they send requests."""
    click.echo(f"ready on {url}")


def require_secret_key(settings: Settings) -> Settings:
    """Return the settings, or raise `BadSetting` if they lack the secret key that separate processes share."""
    if not settings.secret_key:
        raise BadSetting(
            "PARSEGATE_SECRET_KEY is not set. Generate a key with 'openssl rand -hex 32' and use it for every process."
        )
    return settings
