"""What `parsegate doctor` looks at: every dependency, each with how to mend it. It changes and makes nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

import httpx
import peewee
import psycopg

from domain.config.sources import SECRET_KEY_FILE, URL_FILE, redact_url
from domain.errors import BadSetting, CredentialRefused, ParsegateError, ProviderUnavailable, StoreUnavailable
from domain.settings import Mode, Settings, find_unknown_settings
from llamaparse.client import LlamaParseClient, Timeouts
from models.admin.gauges import overdue_s
from models.admin.runtime_settings import EffectiveMode, effective_mode
from models.db.database import close_connection, is_postgres, open_database, server_now, server_version
from models.db.startup import check_startup_settings, database_url, store_url
from models.migrations import check_schema
from models.money.ledger_check import find_ledger_inconsistencies
from models.recovery.checkpoint import read_restored
from models.storage.store import Store
from parsegate.cli.http_client import connect
from parsegate.doctor.broker_checks import look_at_broker, look_at_policies, look_at_workers
from parsegate.runtime.data_folder import check_database_file, read_secret_keys

WAIT_S: Final = 5.0
MOST_APART_S: Final = 5.0
MOST_OVERDUE_S: Final = 120.0
LEAST_POSTGRESQL: Final = 15
LEAST_DIFFERENT: Final = 8
"""Of the 32 bytes of a random key some 30 differ; with fewer than this somebody has typed it."""
LEAST_SECRET: Final = 16
NEW_KEY: Final = "python3 -c 'import secrets; print(secrets.token_hex(32))'"
MOST_FAULTS: Final = 20
"""How many faults of the ledger are listed."""


@dataclass(frozen=True)
class Finding:
    """What was seen of one thing.

    Args:
        name: what was looked at.
        well: False if somebody must do something.
        words: what was seen, in a sentence.
        mend: what to do about it; empty if nothing.
    """

    name: str
    well: bool
    words: str
    mend: str = ""


def examine(settings: Settings, faults: list[str], management: str | None = None) -> Iterator[Finding]:
    """Look at everything, one after the other.

    Args:
        settings: those that can be used.
        faults: what is wrong with the others.
        management: where RabbitMQ's management pages are, to look at its policies too.
    """
    yield from _settings(settings, faults)
    yield _secret_key(settings)
    yield from _webhook_secret(settings)
    database = _guarded("database", lambda: _database(settings), "start the database, or check PARSEGATE_DATABASE_URL")
    yield database
    mode = EffectiveMode(settings.effective_mode, settings.mode_source)
    if database.well:
        mode = effective_mode(mode.mode, mode.source)
        yield from _ledger()
        yield _clocks()
        yield from _restored(settings)
        yield _guarded("documents", _moving, "start 'parsegate clock' and 'parsegate worker', or 'parsegate up'")
        close_connection()
    running = None
    if settings.client_url is not None or (settings.data_dir / URL_FILE).exists():
        gateway, said = _gateway(settings)
        yield gateway
        running = said if settings.client_url is None and settings.amqp_url is None else None
    if running is not None:
        # What it was started with may be other than what this command sees, as with --simulator.
        yield Finding("mode", True, f"{running['mode']} ({running['source']}), reported by the local 'parsegate up'")
    else:
        yield Finding("mode", True, f"{mode.mode.value} ({mode.source})")
    yield _guarded("store", lambda: _store(settings), "check PARSEGATE_RESULTS_URL or PARSEGATE_DATA_DIR, and the disk")
    mend = "start RabbitMQ, or check the host, user, password and vhost in PARSEGATE_AMQP_URL"
    yield _guarded("RabbitMQ", lambda: _rabbitmq(settings), mend)
    if settings.amqp_url is not None:
        url = settings.amqp_url_with_vhost()
        yield _guarded("workers", lambda: look_at_workers(url), "start 'parsegate worker'")
        yield _policies(url, management)
    if settings.public_url is not None:
        mend = "start the gateway and check that PARSEGATE_PUBLIC_URL reaches it, also from the internet"
        yield _guarded("public URL", lambda: _public_url(str(settings.public_url)), mend)
    if running is not None and running["provider"] not in {None, redact_url(settings.base_url)}:
        yield Finding("provider", True, f"the local 'parsegate up' uses {running['provider']}")
    else:
        now = mode.mode if running is None else Mode(running["mode"])
        mend = "check LLAMA_CLOUD_BASE_URL and the network"
        yield _guarded("provider", lambda: _provider(settings, now), mend)


def _policies(amqp_url: str, management: str | None) -> Finding:
    if management is None:
        return Finding("policies", True, "not checked; pass RabbitMQ's management URL with --management")
    mend = "check the --management URL"
    return _guarded("policies", lambda: look_at_policies(management, amqp_url), mend)


def _guarded(name: str, look: Callable[[], str], mend: str) -> Finding:
    try:
        return Finding(name, True, look())
    except CredentialRefused as error:
        return Finding(name, False, str(error), "set LLAMA_CLOUD_API_KEY to a valid key")
    except BadSetting as error:
        return Finding(name, False, str(error))
    except ParsegateError as error:
        return Finding(name, False, str(error), mend)


def _gateway(settings: Settings) -> tuple[Finding, Mapping[str, Any] | None]:
    """Whether the client commands get what they ask for here, and what is said of the mode."""
    try:
        with connect(settings) as api:
            said = api.mode()
    except ProviderUnavailable as error:
        if settings.client_url is None:
            return Finding("gateway", True, "not running locally; start it with 'parsegate up'"), None
        return Finding("gateway", False, str(error)), None
    except ParsegateError as error:
        return Finding("gateway", False, str(error)), None
    return Finding("gateway", True, f"{redact_url(api.url)} is reachable and accepts the token"), said


def _settings(settings: Settings, faults: list[str]) -> Iterator[Finding]:
    for words in faults:
        yield Finding("settings", False, words)
    for words in find_unknown_settings():
        yield Finding("settings", False, words, "correct the name, or remove it")
    start = _guarded("settings", lambda: _start(settings), "")
    if not start.well or not faults:
        yield start


def _start(settings: Settings) -> str:
    has_own_key = settings.amqp_url is None and not settings.secret_key
    # `up` alone uses the data folder's key, and makes one on its first start.
    check_startup_settings(settings.model_copy(update={"public_url": None}) if has_own_key else settings)
    return "all required settings are present"


def _secret_key(settings: Settings) -> Finding:
    path = settings.data_dir.absolute() / SECRET_KEY_FILE
    if any(len(set(key)) < LEAST_DIFFERENT for key in settings.secret_key_bytes):
        mend = f"run 'parsegate secrets rotate', or generate a key with: {NEW_KEY}"
        return Finding("secret key", False, "PARSEGATE_SECRET_KEY is repetitive and easy to guess.", mend)
    if settings.secret_key:
        return Finding("secret key", True, f"from PARSEGATE_SECRET_KEY ({len(settings.secret_key)} active)")
    if path.exists():
        return _guarded("secret key", lambda: f"from {path} ({len(read_secret_keys(path))} active)", "")
    if settings.amqp_url is None:
        return Finding("secret key", True, f"none yet; the first 'parsegate up' creates {path}")
    mend = f"generate one key for all processes with: {NEW_KEY}"
    return Finding("secret key", False, "PARSEGATE_SECRET_KEY is not set", mend)


def _webhook_secret(settings: Settings) -> Iterator[Finding]:
    """Of the older webhooks: a person has chosen it."""
    if any(len(secret.get_secret_value()) < LEAST_SECRET for secret in settings.webhook_secrets_003):
        mend = f"generate a longer one, for both the sender and Parsegate, with: {NEW_KEY}"
        words = f"LLAMAPARSE_WEBHOOK_SECRET has fewer than {LEAST_SECRET} characters and is easy to guess."
        yield Finding("webhook secret", False, words, mend)


def _database(settings: Settings) -> str:
    url = database_url(settings)
    check_database_file(url)
    open_database(url)
    try:
        check_schema()
    except (peewee.DatabaseError, psycopg.ProgrammingError) as error:
        words = " ".join(str(error).split())
        raise BadSetting(f"Cannot use the database in PARSEGATE_DATABASE_URL: {words}") from None
    version = server_version()
    if is_postgres() and int(version.partition(".")[0]) < LEAST_POSTGRESQL:
        raise BadSetting(f"PostgreSQL {version} is not supported. Upgrade to {LEAST_POSTGRESQL} or newer.")
    name = "PostgreSQL" if is_postgres() else "SQLite"
    return f"{name} {version} at {redact_url(url)} has the current schema"


def _ledger() -> Iterator[Finding]:
    found = find_ledger_inconsistencies()
    for words in found[:MOST_FAULTS]:
        yield Finding("ledger", False, words, "leave the database unchanged and report this as a bug")
    if len(found) > MOST_FAULTS:
        yield Finding("ledger", False, f"{len(found) - MOST_FAULTS} more inconsistencies were found.")
    if not found:
        yield Finding("ledger", True, "every balance is the sum of its entries")


def _clocks() -> Finding:
    """The database's clock counts for all; a host that is far off shows odd times and refuses good sessions."""
    apart_s = abs((server_now() - datetime.now(UTC)).total_seconds())
    words = f"host and database clocks differ by {apart_s:.1f} s"
    return Finding(
        "clocks", apart_s < MOST_APART_S, words, "" if apart_s < MOST_APART_S else "synchronize both with NTP"
    )


def _restored(settings: Settings) -> Iterator[Finding]:
    copy = read_restored()
    if copy is None:
        return
    due_at = copy.at + timedelta(seconds=settings.doubt_seconds)
    is_well = (server_now() - due_at).total_seconds() <= MOST_OVERDUE_S
    words = f"billable calls are paused until the provider's job list is checked, due {due_at:%Y-%m-%d %H:%M:%S} UTC"
    mend = "run a scheduler and a worker with an API key for the same project, and check the worker's log"
    yield Finding("restore", is_well, words, "" if is_well else mend)


def _moving() -> str:
    """Whether anybody looks at what is due: only that needs no question to another process."""
    waits_s = overdue_s(server_now())
    if waits_s > MOST_OVERDUE_S:
        raise StoreUnavailable(f"Jobs are {waits_s / 60:.0f} minutes overdue. The scheduler or the workers are down.")
    return "no jobs are overdue"


def _public_url(url: str) -> str:
    try:
        answer = httpx.get(f"{url}/healthz", timeout=WAIT_S)
    except httpx.HTTPError as error:
        raise StoreUnavailable(f"Cannot reach {redact_url(url)} ({type(error).__name__}).") from None
    if answer.status_code != 200 or answer.text != '{"status": "ok"}':
        raise StoreUnavailable(f"{redact_url(url)} is not a Parsegate gateway (HTTP {answer.status_code}).")
    return f"{redact_url(url)} reaches a gateway from this host"


def _store(settings: Settings) -> str:
    url = store_url(settings)
    folder = Path(url.removeprefix("file://"))
    shown = redact_url(url)
    if ("://" not in url or url.startswith("file://")) and not folder.exists():
        return f"{shown} will be created at the first start"
    store, probe = Store(url), f"doctor-{uuid4().hex}"
    try:
        store.write_bytes(probe, b"written by parsegate doctor")
        store.read(probe)
    finally:
        store.delete(probe)
    return f"{shown} is readable and writable"


def _rabbitmq(settings: Settings) -> str:
    if settings.amqp_url is None:
        return "not used; 'parsegate up' has in-process queues"
    return look_at_broker(settings.amqp_url.get_secret_value())


def _provider(settings: Settings, mode: Mode) -> str:
    if mode is settings.effective_mode is Mode.MOCK:
        return "not used; mock mode parses documents locally"
    if settings.api_key is None and settings.effective_mode is Mode.MOCK:
        return "not checked; LLAMA_CLOUD_API_KEY is not set on this host"
    if settings.api_key is None:
        raise BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it, or use PARSEGATE_MODE=mock.")
    timeouts = Timeouts(connect_s=WAIT_S, read_s=WAIT_S, write_s=WAIT_S, deadline_s=2 * WAIT_S)
    with LlamaParseClient(settings.base_url, settings.api_key.get_secret_value(), timeouts=timeouts) as client:
        client.list_jobs(page_size=1)  # not the versions: that route needs no key
    return f"{redact_url(settings.base_url)} accepts the key"
