"""The checks of `parsegate doctor`. Each tests one dependency and suggests a fix, without changing anything."""

import re
import stat
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

import httpx
import peewee
import psycopg

import parsegate_client
from domain.config.missing_files import is_missing
from domain.config.proxies import Proxies
from domain.config.sources import SECRET_KEY_FILE, URL_FILE, read_dotenv, redact_url
from domain.errors import ADD_CREDITS, NO_CREDITS, BadSetting, ParsegateError, StoreUnavailable
from domain.job.local_choice import EffectiveMode
from domain.reach import EVERYTHING, Reach
from domain.settings import Mode, SandboxMode, Settings, check_server_settings, find_unknown_settings
from llamaparse.client import LlamaParseClient, Timeouts
from models.admin import shared_settings
from models.admin.credit_outage import is_out_of_credits, stale_refusal_age
from models.admin.gauges import overdue_s
from models.admin.runtime_settings import mode_of_process
from models.db.database import close_connection, is_postgres, open_database, server_now, server_version
from models.db.engines import check_sqlite_version
from models.db.locations import database_url
from models.db.startup import check_startup_settings
from models.importing.startup import check_import_finished, describe_unimported_data, is_import_due
from models.migrations import check_schema
from models.money import drifts
from models.money.ledger_check import find_ledger_inconsistencies
from models.outbox.deliveries import DeliveryFilter, list_deliveries
from models.outbox.endpoints import count_disabled, find_failing
from models.outbox.receivers import OPERATOR_TENANT
from models.recovery.checkpoint import read_restored
from models.trial.marker import DataSet
from models.trial.open_data import is_trial
from models.trial.selection import open_data_to_read
from parsegate.cli.commands.state import wanted_data
from parsegate.cli.connection import call, connect, describe_error
from parsegate.cli.discrepancies import advise_on_discrepancies, count_discrepancies, find_discrepancies
from parsegate.cli.formatting import format_age, mode_name
from parsegate.cli.quote_notes import read_rate
from parsegate.doctor.broker_checks import check_broker, check_policies, check_workers
from parsegate.doctor.findings import Finding, run_check
from parsegate.doctor.outage_checks import check_outage
from parsegate.doctor.postgresql_checks import check_postgresql
from parsegate.doctor.store_checks import check_store
from parsegate.egress.address_guard import check_url
from parsegate.egress.transport import DeadlineTransport
from parsegate.runtime.data_folder import check_database_file, read_line, read_secret_keys, with_secret_key
from parsegate.runtime.local_work import describe_leaving_work
from parsegate.runtime.second_ledger import SecondLedger, check_key_use
from parsegate_client.certificates import VERIFY_FAILED
from parsegate_local.pdf.tessdata import choose_languages, find_program, install_command, installed_languages
from parsegate_local.pool import ParserPool
lazy from actors.data_set import identify_provider

TIMEOUT_S: Final = 5.0
MAX_CLOCK_SKEW_S: Final = 5.0
MAX_OVERDUE_S: Final = 120.0
MIN_POSTGRESQL_VERSION: Final = 15
MIN_DISTINCT_KEY_BYTES: Final = 8
"""A random 32-byte key has about 30 distinct bytes. One with fewer than this was typed by hand."""
MIN_SECRET_LENGTH: Final = 16
NEW_KEY_COMMAND: Final = "python3 -c 'import secrets; print(secrets.token_hex(32))'"
MAX_LEDGER_FINDINGS: Final = 20
_SECRET_NAME: Final = re.compile(r"(PASSWORD|SECRET|KEY|TOKEN|DATABASE_URL|AMQP_URL|ALERT_URL)$")
"""Compose's passwords count too, although they are no settings."""


def run_checks(settings: Settings, errors: list[str], management_url: str | None = None) -> Iterator[Finding]:
    """Run every check in turn.

    Args:
        settings: the valid settings.
        errors: the validation errors of the other settings.
        management_url: RabbitMQ's management URL, to also check its policies.
    """
    yield from _check_settings(settings, errors)
    yield from _check_dotenv_mode()
    yield _check_secret_key(settings)
    yield from _check_webhook_secret(settings)
    reachable = run_check(
        "database", lambda: _check_database(settings), "start the database, or check PARSEGATE_DATABASE_URL"
    )
    yield reachable
    if (unimported := describe_unimported_data(settings)) is not None:
        stops_start = reachable.ok and is_import_due()
        yield Finding("SQLite data", not stops_start, *unimported, is_warning=not stops_start)
    mode = EffectiveMode(settings.effective_mode, settings.mode_source)
    discrepancies = 0
    has_trial_data = False
    are_alerts_failing = False
    if reachable.ok:
        discrepancies = drifts.count_open()
        has_trial_data = is_trial()
        yield from check_postgresql()
        mode = mode_of_process(settings)
        if (leaving := describe_leaving_work(settings)) is not None:
            yield Finding("local work", True, leaving)
        yield from _check_shared_settings(settings)
        yield from _check_ledger()
        yield _check_clock_skew()
        yield from _check_restore(settings)
        yield run_check(
            "documents", _check_overdue_jobs, "start 'parsegate clock' and 'parsegate worker', or 'parsegate up'"
        )
        yield from _check_credits(mode.mode)
        yield from check_outage(mode.mode)
        yield from _check_receivers(settings)
        are_alerts_failing = _are_alerts_failing(settings)
        close_connection()
    running = mode_response = None
    if settings.client_url is not None or (settings.data_dir / URL_FILE).exists():
        gateway, mode_response = _check_gateway(settings)
        yield gateway
        running = mode_response if settings.client_url is None and settings.amqp_url is None else None
    if running is not None:
        # The running process may have other settings than this command, such as --simulator.
        name = mode_name(running["mode"])
        yield Finding("mode", True, f"{name} ({running['source']}), reported by the local 'parsegate up'")
    else:
        yield Finding("mode", True, f"{mode_name(mode.mode.value)} ({mode.source})")
    yield from _check_key_use(settings, has_server=mode_response is not None)
    yield from check_store(settings, has_database=reachable.ok)
    yield _check_prices(settings, discrepancies, is_trial=has_trial_data, ask_gateway=mode_response is not None)
    yield _check_ocr(settings)
    yield _check_sandbox(settings)
    fix = "start RabbitMQ, or check the host, user, password and vhost in PARSEGATE_AMQP_URL"
    yield run_check("RabbitMQ", lambda: _check_rabbitmq(settings), fix)
    if settings.amqp_url is not None:
        url = settings.amqp_url_with_vhost()
        yield run_check("workers", lambda: check_workers(url), "start 'parsegate worker'")
        yield _check_policies(url, management_url)
    yield from _check_proxy(settings)
    yield from check_alert_url(settings, is_failing=are_alerts_failing)
    if settings.public_url is not None:
        fix = "start the gateway and check that PARSEGATE_PUBLIC_URL reaches it, also from the internet"
        yield run_check("public URL", lambda: _check_public_url(str(settings.public_url), settings.proxies), fix)
    if running is not None and running["provider"] not in {None, redact_url(settings.base_url)}:
        yield Finding("provider", True, f"the local 'parsegate up' uses {running['provider']}")
    else:
        current_mode = mode.mode if running is None else Mode(running["mode"])
        fix = "check LLAMA_CLOUD_BASE_URL and the network"
        yield run_check("provider", lambda: _check_provider(settings, current_mode), fix)


def _check_key_use(settings: Settings, *, has_server: bool) -> Iterator[Finding]:
    """Fail if `up` would stop at a second ledger. Only warn in local mode, or beside a server that needs no start."""
    try:
        check_key_use(settings)
    except SecondLedger as refusal:
        with suppress(ParsegateError):  # The check of the provider reports that.
            if identify_provider(settings).data_set is DataSet.TRIAL:
                return
        can_work = has_server or settings.names_local_mode
        message = f"{refusal}\nUntil then, nothing here uses the key."
        yield Finding("data directory", can_work, message, is_warning=can_work)


def _check_prices(settings: Settings, discrepancies: int, *, is_trial: bool, ask_gateway: bool) -> Finding:
    """Show the assumed price of a credit, and warn of open billing discrepancies.

    `discrepancies` are those in this command's database. A running gateway may have another, and another price.
    """
    rate = settings.prices_at(datetime.now(UTC)).rate
    if ask_gateway:
        # The gateway check reports a failure.
        with suppress(parsegate_client.ParsegateError, ParsegateError), connect(settings) as client:
            discrepancies = max(discrepancies, len(find_discrepancies(client)))
            rate = read_rate(call(client, "POST", "/v1/quote", json={"pages": 1}))
    if discrepancies:
        message = f"{count_discrepancies(discrepancies)}; assuming {rate}"
        return Finding("prices", True, message, advise_on_discrepancies(is_trial=is_trial), is_warning=True)
    message = f"assuming {rate}; compare it with your invoice, and set PARSEGATE_PLAN or PARSEGATE_USD_PER_CREDIT"
    return Finding("prices", True, message)


def _check_ocr(settings: Settings) -> Finding:
    """Check that OCR and its languages are installed.

    OCR is optional, so its absence is a failure only if the settings name a language.
    """
    if (wanted := choose_languages(settings.ocr_languages)).missing and settings.ocr_languages:
        problem = f"PARSEGATE_OCR_LANGUAGES needs {', '.join(wanted.missing)}, which is not installed"
        return Finding("OCR", False, problem, f"install it ({install_command(wanted.missing)})")
    languages = installed_languages()
    if not languages.available:
        return Finding("OCR", True, f"no languages, so the local parser cannot read scans. {languages.advice}")
    message = f"{', '.join(languages.available)} in {languages.folder}"
    if find_program() is None:
        message += ". Scans are read better with the tesseract program (Debian and Ubuntu: apt install tesseract-ocr)"
    return Finding("OCR", True, message)


def _check_sandbox(settings: Settings) -> Finding:
    """Start a local parser, and report how far it is confined."""
    try:
        with closing(ParserPool(settings=settings)) as parsers:
            missing = parsers.missing_confinement()
    except ParsegateError as error:
        return Finding("sandbox", False, str(error))
    if settings.sandbox is SandboxMode.OFF:
        message = "off; the local parser has only limits on memory and time"
        return Finding("sandbox", True, message, "unset PARSEGATE_SANDBOX", is_warning=True)
    if missing:
        fix = "for files from strangers, use Linux 5.13 or newer with Landlock enabled"
        return Finding("sandbox", True, f"incomplete; {', and '.join(missing)}", fix, is_warning=True)
    return Finding("sandbox", True, "the local parser cannot reach your files, the network or other processes")


def _check_policies(amqp_url: str, management_url: str | None) -> Finding:
    if management_url is None:
        return Finding("policies", True, "not checked; pass RabbitMQ's management URL with --management")
    fix = "check the --management URL"
    return run_check("policies", lambda: check_policies(management_url, amqp_url), fix)


def _check_gateway(settings: Settings) -> tuple[Finding, Mapping[str, Any] | None]:
    """Check that the client commands can reach the gateway. Also return the mode that it reports."""
    try:
        with connect(settings) as client:
            mode_response = call(client, "GET", "/v1/mode")
    except parsegate_client.ParsegateError as error:
        if settings.client_url is None and type(error) is parsegate_client.ConnectionFailed:
            # It is no failure, because `doctor` often runs before `up`, and `parse` can start its own server.
            message = f"not running at {read_line(settings.data_dir / URL_FILE)}, this data folder's last address"
            fix = "if you need one, start it with 'parsegate up', or set PARSEGATE_URL to one that runs elsewhere"
            return Finding("gateway", True, message, fix, is_warning=True), None
        return Finding("gateway", False, describe_error(error)), None
    except ParsegateError as error:
        return Finding("gateway", False, str(error)), None
    return Finding("gateway", True, f"{client.base_url} is reachable and accepts the token"), mode_response


def _check_settings(settings: Settings, errors: list[str]) -> Iterator[Finding]:
    for message in errors:
        yield Finding("settings", False, message)
    for message in find_unknown_settings():
        yield Finding("settings", False, message, "correct the name, or remove it")
    start = run_check("settings", lambda: _check_required_settings(settings), "")
    if not start.ok or not errors:
        yield start


def _check_dotenv_mode(path: Path = Path(".env")) -> Iterator[Finding]:
    """Warn if every user can read the secrets in ``.env``, as after a plain copy of ``.env.example``."""
    try:
        has_secrets = any(_SECRET_NAME.search(name) for name in read_dotenv(path))
    except BadSetting:  # The check of the settings reports that.
        return
    if has_secrets and path.stat().st_mode & stat.S_IROTH:
        yield Finding(".env", True, "it holds secrets, and every user may read it", "chmod 600 .env", is_warning=True)


def _check_required_settings(settings: Settings) -> str:
    check_server_settings(settings)
    # `up` uses the key in the data folder, also with RabbitMQ. In embedded mode it is enough that it will create one.
    has_key_file = (settings.data_dir / SECRET_KEY_FILE).exists()
    uses_key_file = not settings.secret_key and (has_key_file or settings.amqp_url is None)
    check_startup_settings(settings.model_copy(update={"public_url": None}) if uses_key_file else settings)
    return "all required settings are present"


def _check_shared_settings(settings: Settings) -> Iterator[Finding]:
    if (settings.data_dir / SECRET_KEY_FILE).exists():
        with suppress(BadSetting):  # The check of the secret key reports that.
            settings = with_secret_key(settings)
    for difference in shared_settings.describe_differences(settings):
        yield Finding("shared settings", True, difference, shared_settings.ADVICE, is_warning=True)


def _check_secret_key(settings: Settings) -> Finding:
    path = settings.data_dir.absolute() / SECRET_KEY_FILE
    if any(len(set(key)) < MIN_DISTINCT_KEY_BYTES for key in settings.secret_key_bytes):
        fix = f"run 'parsegate secrets rotate', or generate a key with: {NEW_KEY_COMMAND}"
        return Finding("secret key", False, "PARSEGATE_SECRET_KEY is repetitive and easy to guess.", fix)
    if settings.secret_key:
        return Finding("secret key", True, f"from PARSEGATE_SECRET_KEY ({len(settings.secret_key)} active)")
    if not is_missing(path):
        note = "" if settings.amqp_url is None else "; processes other than 'up' need it in PARSEGATE_SECRET_KEY"
        return run_check("secret key", lambda: f"from {path} ({len(read_secret_keys(path))} active){note}", "")
    if settings.amqp_url is None:
        return Finding("secret key", True, f"none yet; the first 'parsegate up' creates {path}")
    fix = f"generate one key for all processes with: {NEW_KEY_COMMAND}"
    return Finding("secret key", False, "PARSEGATE_SECRET_KEY is not set", fix)


def _check_webhook_secret(settings: Settings) -> Iterator[Finding]:
    """Check the length of the legacy webhook secrets, which the user chooses."""
    if any(len(secret.get_secret_value()) < MIN_SECRET_LENGTH for secret in settings.webhook_secrets_003):
        fix = f"generate a longer one, for both the sender and Parsegate, with: {NEW_KEY_COMMAND}"
        message = f"LLAMAPARSE_WEBHOOK_SECRET has fewer than {MIN_SECRET_LENGTH} characters and is easy to guess."
        yield Finding("webhook secret", False, message, fix)


def _check_database(settings: Settings) -> str:
    url = database_url(settings)
    if url.startswith("sqlite:"):
        check_sqlite_version()
    check_database_file(url)
    open_database(url)
    try:
        check_schema()
    except (peewee.DatabaseError, psycopg.ProgrammingError) as error:
        message = " ".join(str(error).split())
        raise BadSetting(f"Cannot use the database in PARSEGATE_DATABASE_URL: {message}") from None
    check_import_finished()
    version = server_version()
    if is_postgres() and int(version.partition(".")[0]) < MIN_POSTGRESQL_VERSION:
        raise BadSetting(f"PostgreSQL {version} is not supported. Upgrade to {MIN_POSTGRESQL_VERSION} or newer.")
    name = "PostgreSQL" if is_postgres() else "SQLite"
    message = f"{name} {version} at {redact_url(url)} has the current schema"
    # The checks that follow look at this data.
    if open_data_to_read(settings, wanted_data(settings)) is DataSet.TRIAL:
        return f"{message}; checking the trial's data, which is simulated"
    return message


def _check_ledger() -> Iterator[Finding]:
    problems = find_ledger_inconsistencies()
    for message in problems[:MAX_LEDGER_FINDINGS]:
        yield Finding("ledger", False, message, "leave the database unchanged and report this as a bug")
    if len(problems) > MAX_LEDGER_FINDINGS:
        yield Finding("ledger", False, f"{len(problems) - MAX_LEDGER_FINDINGS} more inconsistencies were found.")
    if not problems:
        yield Finding("ledger", True, "every balance is the sum of its entries")


def _check_clock_skew() -> Finding:
    """Check the host's clock against the database's. A skewed host shows wrong times and rejects valid sessions."""
    skew_s = abs((server_now() - datetime.now(UTC)).total_seconds())
    message = f"host and database clocks differ by {skew_s:.1f} s"
    return Finding(
        "clocks", skew_s < MAX_CLOCK_SKEW_S, message, "" if skew_s < MAX_CLOCK_SKEW_S else "synchronize both with NTP"
    )


def _check_restore(settings: Settings) -> Iterator[Finding]:
    restore = read_restored()
    if restore is None:
        return
    due_at = restore.at + timedelta(seconds=settings.doubt_seconds)
    ok = (server_now() - due_at).total_seconds() <= MAX_OVERDUE_S
    message = f"billable calls are paused until the provider's job list is checked, due {due_at:%Y-%m-%d %H:%M:%S} UTC"
    fix = "run a scheduler and a worker with an API key for the same project, and check the worker's log"
    yield Finding("restore", ok, message, "" if ok else fix)


def _check_overdue_jobs() -> str:
    """Detect a stopped scheduler or workers from overdue jobs, which needs no call to another process."""
    delay_s = overdue_s(server_now())
    if delay_s > MAX_OVERDUE_S:
        raise StoreUnavailable(f"Jobs are {delay_s / 60:.0f} minutes overdue. The scheduler or the workers are down.")
    return "no jobs are overdue"


def _check_credits(mode: Mode) -> Iterator[Finding]:
    """Report the workers' refusals. Without one the balance is unknown, because only a billable call shows it."""
    now = server_now()
    if not is_out_of_credits(mode, now):
        return
    age = stale_refusal_age(now)
    if age is None:
        fix = f"{ADD_CREDITS}; a running server resumes by itself, or at once with 'parsegate mode set {mode.value}'"
        yield Finding("credits", False, f"{NO_CREDITS}.", fix)
    else:
        message = f"the provider account had no credits {format_age(age)} ago, and no job has tried again lately"
        fix = f"{ADD_CREDITS} if you have not yet; then repeat your 'parsegate parse' command, or run 'parsegate up'"
        yield Finding("credits", True, message, fix, is_warning=True)


def _check_receivers(settings: Settings) -> Iterator[Finding]:
    """Warn of disabled callback receivers. Only the operator's own, the alert URL, is a failure."""
    count = count_disabled(EVERYTHING)
    if not count:
        return
    fix = "see 'parsegate webhooks endpoints', repair the receiver, and run 'parsegate webhooks enable'"
    if _is_alert_url_disabled(settings):
        yield Finding("callbacks", False, "The receiver at PARSEGATE_BUDGET_ALERT_URL is disabled.", fix)
    else:
        subject = "1 receiver is" if count == 1 else f"{count:,} receivers are"
        yield Finding("callbacks", True, f"{subject} disabled after failing for days", fix, is_warning=True)


def _is_alert_url_disabled(settings: Settings) -> bool:
    if settings.budget_alert_url is None:
        return False
    failing = find_failing(OPERATOR_TENANT, settings.budget_alert_url.get_secret_value())
    return failing is not None and failing.disabled_at is not None


def _are_alerts_failing(settings: Settings) -> bool:
    if settings.budget_alert_url is None:
        return False
    url = settings.budget_alert_url.get_secret_value()
    if find_failing(OPERATOR_TENANT, url) is not None:
        return True
    # An alert to a name with a forbidden address is given up at once, and does not count against its endpoint.
    newest = list_deliveries(DeliveryFilter(Reach(OPERATOR_TENANT)), limit=1)
    return any(alert.target == url and alert.given_up_at is not None for alert in newest)


def _check_proxy(settings: Settings) -> Iterator[Finding]:
    """Show the egress proxy. The provider check tests it, and reports an invalid one."""
    with suppress(BadSetting, ValueError):
        if (proxy := settings.proxies.for_url(settings.base_url)) is not None:
            hosts = ", ".join(settings.proxy_hosts)
            others = "sources and callbacks connect directly"
            if hosts:
                others = f"so do sources and callbacks at {hosts}"
            message = f"provider calls use {proxy.url} ({proxy.variable}); {others} (PARSEGATE_PROXY_HOSTS)"
            yield Finding("proxy", True, message)


def check_alert_url(settings: Settings, *, is_failing: bool = False) -> Iterator[Finding]:
    """Check the URL, and warn if its last alert failed. Nothing is sent to it."""
    if settings.budget_alert_url is None:
        return
    url = settings.budget_alert_url.get_secret_value()

    def check() -> str:
        check_url(url, settings.private_hosts)
        return f"sent to {httpx.URL(url).host}"

    finding = run_check("budget alerts", check, "check PARSEGATE_BUDGET_ALERT_URL and PARSEGATE_PRIVATE_HOSTS")
    if finding.ok and is_failing:
        # The error is left out, because it may quote a response that repeats the URL's secret.
        message = f"the last alert to {httpx.URL(url).host} was not delivered"
        fix = "see why in 'parsegate webhooks deliveries', fix that, and run 'parsegate webhooks redeliver'"
        finding = Finding(finding.name, True, message, fix, is_warning=True)
    yield finding


def _check_public_url(url: str, proxies: Proxies) -> str:
    try:
        with httpx.Client(transport=DeadlineTransport(proxies=proxies), timeout=TIMEOUT_S) as http:
            response = http.get(f"{url}/healthz")
    except httpx.HTTPError as error:
        cause = error if VERIFY_FAILED in str(error) else type(error).__name__
        raise StoreUnavailable(f"Cannot reach {redact_url(url)} ({cause}).") from None
    if response.status_code != 200 or response.text != '{"status": "ok"}':
        raise StoreUnavailable(f"{redact_url(url)} is not a Parsegate gateway (HTTP {response.status_code}).")
    return f"{redact_url(url)} reaches a gateway from this host"


def _check_rabbitmq(settings: Settings) -> str:
    if settings.amqp_url is None:
        return "not used; 'parsegate up' has in-process queues"
    return check_broker(settings.amqp_url.get_secret_value())


def _check_provider(settings: Settings, mode: Mode) -> str:
    if mode is settings.effective_mode is Mode.LOCAL:
        return "not used; local mode parses documents locally"
    if settings.api_key is None and settings.effective_mode is Mode.LOCAL:
        return "not checked; LLAMA_CLOUD_API_KEY is not set on this host"
    if settings.api_key is None:
        raise BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it, or use PARSEGATE_MODE=local.")
    timeouts = Timeouts(connect_s=TIMEOUT_S, read_s=TIMEOUT_S, write_s=TIMEOUT_S, deadline_s=2 * TIMEOUT_S)
    with LlamaParseClient(
        settings.base_url, settings.api_key.get_secret_value(), timeouts=timeouts, proxies=settings.proxies
    ) as client:
        client.list_jobs(page_size=1)  # the versions route would not test the key
    return f"{redact_url(settings.base_url)} accepts the key"
