"""Settings, read from the environment or ``.env``. Secrets can also be read from a file (`NAME_FILE`)."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Final
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

from pydantic import (
    AliasChoices,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PrivateAttr,
    SecretStr,
    ValidationError,
)

from domain.clock import parse_duration
from domain.config.home_paths import LOCATION_SETTINGS, advise_on_data_dir, locate
from domain.config.proxies import Proxies, parse_proxy_hosts, proxy_variables
from domain.config.safeguards import describe_misspelt_safeguards, is_local
from domain.config.sources import (
    DEFAULT_DATA_DIR,
    describe_invalid_setting,
    describe_unknown_names,
    read_dotenv,
    read_secret,
)
from domain.config.storage_quotas import NO_QUOTAS, StorageQuotas, parse_storage_quotas
from domain.config.trial_locations import sqlite_path, trial_file
from domain.config.values import (
    parse_amqp_url,
    parse_callback_url,
    parse_database_url,
    parse_directories,
    parse_dollars,
    parse_hex_keys,
    parse_http_url,
    parse_languages,
    parse_networks,
    parse_percentages,
    parse_secrets,
    parse_switch,
    parse_time_zone,
    split_commas,
)
from domain.errors import BadSetting
from domain.money.prices import (
    PROVIDER_LISTS,
    Override,
    Plan,
    PriceList,
    Prices,
    parse_prices,
    parse_usd_per_credit,
    price_change_days,
    prices_at,
)
from domain.spelling import spelled_as

SIMULATOR_KEY: Final = "llx-simulator"
"""The API key that `--simulator` uses. The real provider does not accept it."""
DEFAULT_BASE_URL: Final = "https://api.cloud.llamaindex.ai"
_MAX_WINDOW_S = 999_999_999
"""The most that `_RATE` reads as seconds, the form in which a limit is stored."""
_RATE = re.compile(r"(?P<count>[0-9]{1,9}) *(/|per ) *(?P<length>[0-9]{1,9})? *(?P<unit>[A-Za-z]+)?")


class Mode(StrEnum):
    """The parser: `real` is LlamaParse, `mock` the local parser, and `hybrid` LlamaParse with a local fallback."""

    REAL = "real"
    LOCAL = "mock"
    HYBRID = "hybrid"


class Routing(StrEnum):
    """Which pages are paid for: `provider` sends every page, and `auto` parses easy PDF pages and files locally."""

    PROVIDER = "provider"
    AUTO = "auto"


class OnExhausted(StrEnum):
    """What happens to a job that exceeds the remaining budget: it waits, is rejected, or uses the local parser."""

    DEFER = "defer"
    REJECT = "reject"
    LOCAL = "mock"


class SandboxMode(StrEnum):
    """How far the local parser is confined: as far as possible, fully, or only in memory and time."""

    AUTO = "auto"
    REQUIRED = "required"
    OFF = "off"


@dataclass(frozen=True)
class Rate:
    """`count` calls in any window of `seconds`."""

    count: int
    seconds: int

    def __str__(self) -> str:
        return f"{self.count}/{self.seconds}"


def parse_rate(text: object) -> Rate:
    """Parse a rate: ``50/10`` (50 calls in 10 seconds), ``10/s`` or ``20/min``. Raise `ValueError` if it is invalid."""
    match = _RATE.fullmatch(text) if isinstance(text, str) else None
    if match is not None:
        rate = Rate(int(match["count"]), _window_seconds(match["length"], match["unit"]))
        if rate.count and rate.seconds:
            return rate
    raise ValueError("must be COUNT/SECONDS with both numbers at least 1, such as 50/10, 10/s or 20/min")


def _window_seconds(length: str | None, unit: str | None) -> int:
    """Return the length of a rate's window, or 0 if it is invalid."""
    if unit is None:
        return int(length or 0)
    duration = parse_duration(f"{length or 1}{unit}")
    if duration is None or duration.total_seconds() > _MAX_WINDOW_S:
        return 0
    return int(duration.total_seconds())


def parse_rates(text: object) -> tuple[Rate, ...]:
    """Parse rates that all apply at once, such as ``50/10,200/60``. Raise `ValueError` if one is invalid."""
    if isinstance(text, tuple):
        return text
    parts = text.split(",") if isinstance(text, str) else [""]
    return tuple(parse_rate(part.strip()) for part in parts)


HttpUrl = Annotated[str, BeforeValidator(parse_http_url)]
RateLimit = Annotated[tuple[Rate, ...], BeforeValidator(parse_rates)]
Seconds = Annotated[int, Field(ge=1)]


@dataclass(frozen=True)
class LocalOverride:
    """The environment turns off the uploads that ``.env`` turns on, so the mode is local.

    Args:
        cause: says so, as a sentence without its full stop.
        simulator_mode: the mode for `--simulator`, which brings its own key.
    """

    cause: str
    simulator_mode: Mode | None


def _setting(*names: str, default: Any = None, secret: bool = False) -> Any:
    return Field(default=default, validation_alias=AliasChoices(*names), json_schema_extra={"secret": secret})


class Settings(BaseModel):
    """The validated settings. None means that a setting is unset and has no default."""

    model_config = ConfigDict(frozen=True, extra="ignore", arbitrary_types_allowed=True, hide_input_in_errors=True)
    _files: tuple[Path, ...] = PrivateAttr(default=())
    _location_warnings: tuple[str, ...] = PrivateAttr(default=())
    _proxy_variables: dict[str, str] = PrivateAttr(default={})
    _local_override: LocalOverride | None = PrivateAttr(default=None)
    _reuse_url: str | None = PrivateAttr(default=None)

    database_url: Annotated[SecretStr | None, BeforeValidator(parse_database_url)] = _setting(
        "PARSEGATE_DATABASE_URL", secret=True
    )
    """`postgresql://user:password@host:port/name` or `sqlite:///file.db`. Unset: SQLite in the data directory."""
    amqp_url: Annotated[SecretStr | None, BeforeValidator(parse_amqp_url)] = _setting("PARSEGATE_AMQP_URL", secret=True)
    """`amqp://user:password@host:port/vhost`. The vhost defaults to `parsegate`. Unset: in-process queues."""
    data_dir: Path = _setting("PARSEGATE_DATA_DIR", default=Path(DEFAULT_DATA_DIR))
    """Directory for the embedded database, the store, the secret key and the admin token."""
    results_url: str | None = _setting("PARSEGATE_RESULTS_URL")
    """Where uploaded files and results are stored: a folder, `s3://bucket/prefix` or any other fsspec URL (see
    `docs/deploy.md`). Must be the same location for every process. Unset: `store` in the data directory.
    """
    source_roots: Annotated[tuple[Path | str, ...], BeforeValidator(parse_directories)] = _setting(
        "PARSEGATE_SOURCE_ROOTS", default=()
    )
    """Directories that `file://` sources may be read from, besides the data directory: comma-separated absolute paths
    that exist and that Parsegate's user can read. With containers, mount each one (`- /srv/files:/srv/files:ro` under
    `volumes` of `x-parsegate` in `docker-compose.yml`). With systemd they cannot be under `/home`. An entry such as
    `s3://bucket/inbox` allows `s3://` sources below that prefix. Unset: none.
    """
    private_hosts: Annotated[tuple[str, ...], BeforeValidator(split_commas)] = _setting(
        "PARSEGATE_PRIVATE_HOSTS", default=()
    )
    """Private hosts, addresses and networks that source, callback and webhook URLs may point to, comma-separated.
    Unset: none.
    """
    proxy_hosts: Annotated[tuple[str, ...], BeforeValidator(parse_proxy_hosts)] = _setting(
        "PARSEGATE_PROXY_HOSTS", default=()
    )
    """Domains of sources and callbacks that the egress proxy (`HTTPS_PROXY`) may resolve and reach, comma-separated.
    Use `*` only if the proxy blocks private addresses (see `docs/deploy.md`). Unset: none.
    """
    mode: Annotated[Mode | None, spelled_as(Mode)] = _setting("PARSEGATE_MODE", "SERVICE_MODE")
    """`real`, `mock` (or `local`) or `hybrid`. Unset: `real` with an API key or `--simulator`, else `mock`."""
    api_key: SecretStr | None = _setting("LLAMA_CLOUD_API_KEY", "LLAMAPARSE_API_KEY", secret=True)
    """The LlamaCloud API key. Unset: none."""
    base_url: HttpUrl = _setting("LLAMA_CLOUD_BASE_URL", "LLAMAPARSE_BASE_URL", default=DEFAULT_BASE_URL)
    """The base URL of the LlamaCloud API. Unset: the provider's public API."""
    public_url: HttpUrl | None = _setting("PARSEGATE_PUBLIC_URL")
    """The gateway's public URL, to which the provider sends webhooks. Its path, if any, is the prefix of all links.
    Unset: none: results are polled.
    """
    secret_key: Annotated[tuple[SecretStr, ...], BeforeValidator(parse_hex_keys)] = _setting(
        "PARSEGATE_SECRET_KEY", default=(), secret=True
    )
    """64 hex digits. During rotation, several keys, comma-separated, newest first. Generate one with `python3 -c
    'import secrets; print(secrets.token_hex(32))'` and the next with `parsegate secrets rotate`. Unset: generated by
    `up` in the data directory.
    """
    webhook_secrets_003: Annotated[tuple[SecretStr, ...], BeforeValidator(parse_secrets)] = _setting(
        "LLAMAPARSE_WEBHOOK_SECRET", default=(), secret=True
    )
    """The signing secret of the webhooks that a [legacy "003" pipeline](reference/003.md) sends. During rotation,
    several, comma-separated, newest first. Unset: none.
    """
    daily_budget_usd: Annotated[Decimal | None, BeforeValidator(parse_dollars)] = _setting("PARSEGATE_DAILY_BUDGET_USD")
    """The global daily budget in dollars, or `unlimited`. Required in `real` and `hybrid` mode. Unset: none; 10 with
    `--simulator`.
    """
    budget_timezone: Annotated[ZoneInfo, BeforeValidator(parse_time_zone)] = _setting(
        "PARSEGATE_BUDGET_TIMEZONE", default=ZoneInfo("UTC")
    )
    """The time zone in which budget days and months begin, such as `Europe/Berlin`."""
    on_budget_exhausted: Annotated[OnExhausted, spelled_as(OnExhausted)] = _setting(
        "PARSEGATE_ON_BUDGET_EXHAUSTED", default=OnExhausted.DEFER
    )
    """What happens to a job that does not fit the remaining budget: `defer`, `reject`, or `mock` (or `local`)."""
    routing: Annotated[Routing, spelled_as(Routing)] = _setting("PARSEGATE_ROUTING", default=Routing.PROVIDER)
    """The `routing` of submissions that set none, such as the SDK's: `provider` pays for every page, and `auto` parses
    easy pages and files locally.
    """
    verify_pages: Annotated[bool, BeforeValidator(parse_switch)] = _setting("PARSEGATE_VERIFY_PAGES", default=True)
    """Whether the local parser checks each page of a PDF against a picture of it. Without that it is faster, but its
    results may contain hidden text, and have a warning that says so. Routing always verifies.
    """
    sandbox: SandboxMode = _setting("PARSEGATE_SANDBOX", default=SandboxMode.AUTO)
    """`auto` confines the local parser as far as the system allows. `required` refuses to start without full
    confinement. `off` only limits memory and time. See `docs/security.md`.
    """
    ocr_languages: Annotated[tuple[str, ...], BeforeValidator(parse_languages)] = _setting(
        "PARSEGATE_OCR_LANGUAGES", default=()
    )
    """The local parser's OCR languages for jobs that name none, in the provider's codes, such as `de,en`. Unset: each
    page's language is chosen among the installed ones.
    """
    thresholds: Annotated[tuple[int, ...], BeforeValidator(parse_percentages)] = _setting(
        "PARSEGATE_BUDGET_THRESHOLDS", default=(50, 80, 100)
    )
    """Percentages of a budget that are reported once per day or month, as a log line and a `budget.threshold` event.
    `none` turns this off.
    """
    budget_alert_url: Annotated[SecretStr, BeforeValidator(parse_callback_url)] | None = _setting(
        "PARSEGATE_BUDGET_ALERT_URL", secret=True
    )
    """A URL that receives `budget.threshold` and `budget.exhausted` as signed callbacks. A private host must be in
    `PARSEGATE_PRIVATE_HOSTS`. Unset: none.
    """
    plan: Annotated[Plan, spelled_as(Plan)] = _setting("PARSEGATE_PLAN", default=Plan.PAY_AS_YOU_GO)
    """The plan of your LlamaCloud account: `pay_as_you_go` or `pro`. It chooses the list price of a credit. A
    change applies from the next start, and finished jobs keep their dollars.
    """
    prices: Annotated[tuple[Override, ...], BeforeValidator(parse_prices)] = _setting("PARSEGATE_PRICES", default=())
    """Overrides of the list prices, in credits. Name only what differs. Per page:
    `fast=1,cost_effective=3,agentic=10,agentic_plus=25,high_confidence=5,forms=10`. For spreadsheets: `sheet` and
    `thousand_cells`, which default to the price of one page. Unset: the list prices.
    """
    usd_per_credit: Annotated[tuple[Override, ...], BeforeValidator(parse_usd_per_credit)] = _setting(
        "PARSEGATE_USD_PER_CREDIT", default=()
    )
    """Dollars per credit. Unset: the list price of `PARSEGATE_PLAN`."""
    parse_limit: RateLimit = _setting("PARSEGATE_PARSE_LIMIT", default=(Rate(500, 10),))
    """Rate limit for creating parse jobs, as COUNT/SECONDS. Combine windows with commas: `50/s,500/min`.
    `parsegate limits set` overrides it.
    """
    upload_limit: RateLimit = _setting("PARSEGATE_UPLOAD_LIMIT", default=(Rate(50, 1),))
    """Rate limit for file uploads to the provider."""
    read_limit: RateLimit = _setting("PARSEGATE_READ_LIMIT", default=(Rate(80, 1),))
    """Rate limit for all other provider calls, such as fetching a job's status or result."""
    hourly_limit: RateLimit | None = _setting("PARSEGATE_HOURLY_LIMIT")
    """Rate limit over all provider calls together. The window can have any length, as in `1000/3600`. The free plan
    needs one (see `docs/operate.md`). Unset: none.
    """
    max_in_flight: Annotated[int | None, Field(ge=1, le=1_000_000)] = _setting("PARSEGATE_MAX_IN_FLIGHT")
    """The maximum number of documents at the provider at once. Unset: none."""
    doubt_seconds: Seconds = _setting("PARSEGATE_DOUBT_SECONDS", default=900)
    """How long Parsegate looks for a provider job after the response to its create call was lost, before the document
    may be sent and billed again. Values below a few minutes are for tests.
    """
    poll_after_seconds: Seconds = _setting("PARSEGATE_POLL_AFTER_SECONDS", default=60)
    """How long to wait for a webhook before polling the job. It has no effect without
    `PARSEGATE_PUBLIC_URL`.
    """
    stuck_after_seconds: Seconds = _setting("PARSEGATE_STUCK_AFTER_SECONDS", default=7200)
    """How long a job may make no progress at the provider before it is cancelled and sent once more. For a pending job
    the time restarts whenever an earlier job runs or finishes. Once it runs, a job of up to 100 pages gets this much
    time, and a longer one gets it for every 100 pages. A job's `processing_control.timeouts` apply instead if they
    allow more.
    """
    usage_wait_seconds: Seconds = _setting("PARSEGATE_USAGE_WAIT_SECONDS", default=86400)
    """How long a job whose cost the provider has not reported keeps its reservation. Its cost is then assumed (see
    `docs/spending.md`).
    """
    slow_call_seconds: Seconds = _setting("PARSEGATE_SLOW_CALL_SECONDS", default=20)
    """A provider call that takes longer counts as slow (an upload may take six times as long). When too many calls are
    slow or fail, the circuit breaker stops sending until a probe succeeds.
    """
    credits_wait_seconds: Seconds = _setting("PARSEGATE_CREDITS_WAIT_SECONDS", default=300)
    """How long sending pauses after the provider reports that the account has no credits left. Raising a budget or
    `parsegate mode set real` ends the pause.
    """
    reuse_seconds: Annotated[int | None, Field(ge=0)] = _setting("PARSEGATE_REUSE_SECONDS")
    """How long after it was parsed a page is reused, at no cost, for the same bytes with the same options. `0` turns
    reuse off. Unset: as long as it is stored.
    """
    reuse_across_tenants: Annotated[bool, BeforeValidator(parse_switch)] = _setting(
        "PARSEGATE_REUSE_ACROSS_TENANTS", default=False
    )
    """Whether one tenant's results are reused for another tenant."""
    max_file_mb: Annotated[int, Field(ge=1, le=1_000_000)] = _setting("PARSEGATE_MAX_FILE_MB", default=512)
    """The maximum document size in megabytes."""
    storage_quotas: Annotated[StorageQuotas, BeforeValidator(parse_storage_quotas)] = _setting(
        "PARSEGATE_STORAGE_QUOTA", default=NO_QUOTAS
    )
    """How much each tenant may store, such as `10GB`. Name the tenants that differ: `10GB,acme=50GB,archive=unlimited`.
    Unset: unlimited.
    """
    token_rate: RateLimit = _setting("PARSEGATE_TOKEN_RATE", default=(Rate(10_000, 10),))
    """Rate limit for requests per token and gateway process. Excess requests get 429 with `Retry-After`."""
    trusted_proxies: Annotated[tuple[str, ...], BeforeValidator(parse_networks)] = _setting(
        "PARSEGATE_TRUSTED_PROXIES", default=()
    )
    """Addresses and networks of reverse proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted,
    comma-separated. Same as `--proxy-headers`. Unset: none.
    """
    retention_days: Annotated[int | None, Field(ge=1)] = _setting("PARSEGATE_RETENTION_DAYS")
    """Days to keep a document after its last job ends. Its file, result and webhook payloads are then deleted, at the
    provider too. Files uploaded through the LlamaCloud API, and batch and service events, are deleted so many days
    after they were made. So are the failure records of callback endpoints, but not before 30 days. Unset: none: kept
    indefinitely.
    """
    start_wait_seconds: Annotated[int, Field(ge=0)] = _setting("PARSEGATE_START_WAIT_SECONDS", default=60)
    """How long a starting process waits for the database and RabbitMQ before it exits."""
    client_url: Annotated[str | None, BeforeValidator(parse_http_url)] = _setting("PARSEGATE_URL")
    """The gateway URL that client commands use. Unset: the one recorded in the data directory, else
    `http://127.0.0.1:8080`.
    """
    client_token: SecretStr | None = _setting("PARSEGATE_TOKEN", secret=True)
    """The API token that client commands use. Unset: the admin token in the data directory."""

    @property
    def budget_is_set(self) -> bool:
        """Whether a daily budget was configured, even as `unlimited`."""
        return "daily_budget_usd" in self.model_fields_set

    @property
    def data_dir_is_set(self) -> bool:
        """Whether the data directory was named, and is not only that of the working directory."""
        return "data_dir" in self.model_fields_set

    def prices_at(self, at: datetime, price_list: PriceList = PROVIDER_LISTS[-1], plan: Plan | None = None) -> Prices:
        """Return the prices for now or a later time. An earlier time may need another `price_list` or `plan`."""
        day = at.astimezone(self.budget_timezone).date()
        return prices_at(day, (*self.prices, *self.usd_per_credit), price_list.for_plan(plan or self.plan))

    def has_later_prices(self, now: datetime) -> bool:
        """Whether a configured price starts after today."""
        today = now.astimezone(self.budget_timezone).date()
        return any(override.since > today for override in (*self.prices, *self.usd_per_credit))

    @property
    def price_change_days(self) -> list[date]:
        """The days on which the dollar price of a credit changes, oldest first."""
        return price_change_days(self.usd_per_credit)

    @property
    def effective_mode(self) -> Mode:
        """The mode at start-up: the configured one, else `real` with an API key, else `mock`."""
        return self.mode or (Mode.REAL if self.api_key is not None else Mode.LOCAL)

    @property
    def names_local_mode(self) -> bool:
        """Whether local mode is this process's choice, and not only the result of a missing API key."""
        return self.mode is Mode.LOCAL

    @property
    def local_override(self) -> LocalOverride | None:
        """Set if the mode is local because the environment contradicts ``.env``."""
        return self._local_override

    @property
    def reuse_url(self) -> str:
        """The provider's address as far as reuse is concerned. Results are never reused between two of these."""
        return self._reuse_url or self.base_url

    def with_reuse_url(self, url: str) -> Settings:
        """Return the settings for a provider whose address changes, and whose results are known under `url`."""
        settings = self.model_copy()
        settings._reuse_url = url
        return settings

    def for_simulator(self) -> Settings:
        """Return the settings for `--simulator`. It uploads nothing, so it needs no `local_override`."""
        if self._local_override is None:
            return self
        settings = self.model_copy(update={"mode": self._local_override.simulator_mode})
        settings._local_override = None
        return settings

    @property
    def mode_source(self) -> str:
        return "setting" if self.mode is not None else "default"

    def amqp_url_with_vhost(self) -> str:
        """Return the broker URL, with `parsegate` as the default vhost. Raise `BadSetting` if it is unset."""
        if self.amqp_url is None:
            raise BadSetting("PARSEGATE_AMQP_URL is not set")
        url = self.amqp_url.get_secret_value()
        parts = urlsplit(url)
        return url if parts.path not in {"", "/"} else parts._replace(path="/parsegate").geturl()

    @property
    def max_file_bytes(self) -> int:
        return self.max_file_mb * 1_000_000

    @property
    def proxies(self) -> Proxies:
        """The egress proxies, from `HTTPS_PROXY` and the related variables."""
        return Proxies(self._proxy_variables, self.proxy_hosts)

    @property
    def secret_files(self) -> tuple[Path, ...]:
        """The files named by `NAME_FILE` settings."""
        return self._files

    @property
    def location_warnings(self) -> tuple[str, ...]:
        """A warning for each setting that names the home directory, while an earlier release's data is used instead."""
        return self._location_warnings

    @property
    def private_paths(self) -> list[Path]:
        """The local files and folders that hold secrets or documents."""
        paths = [self.data_dir, Path(".env"), *self.secret_files]
        paths += [root for root in self.source_roots if isinstance(root, Path)]
        if self.results_url is not None and "://" not in (store := self.results_url.removeprefix("file://")):
            paths.append(Path(store))
        if self.database_url is not None and (url := self.database_url.get_secret_value()).startswith("sqlite:"):
            database = Path(os.path.realpath(sqlite_path(url)))
            files = (database, trial_file(database))
            paths += [Path(f"{file}{suffix}") for file in files for suffix in ("", "-wal", "-shm", "-journal")]
        return [path.absolute() for path in paths]

    @property
    def secret_key_bytes(self) -> tuple[bytes, ...]:
        """The active secret keys, 32 bytes each, newest first."""
        return tuple(bytes.fromhex(key.get_secret_value()) for key in self.secret_key)


def setting_names(field: str) -> tuple[str, ...]:
    """Return the environment variable names of a `Settings` field, the preferred one first."""
    alias = Settings.model_fields[field].validation_alias
    return tuple(str(choice) for choice in alias.choices) if isinstance(alias, AliasChoices) else ()


def is_secret(field: str) -> bool:
    """Return whether a field's value must never be displayed."""
    extra = Settings.model_fields[field].json_schema_extra
    return isinstance(extra, dict) and bool(extra.get("secret"))


def read_settings(environ: Mapping[str, str] | None = None, dotenv: Path | None = Path(".env")) -> Settings:
    """Read the settings from `environ` (by default the process environment), which overrides the ``.env`` file.

    An empty value counts as unset, except that an empty API key in `environ` hides the one in ``.env``. That, or
    local mode under any of its names in `environ`, makes the mode local.

    Raises:
        BadSetting: a setting is invalid. The message never contains a secret.
    """
    settings, errors = validate_settings(environ, dotenv)
    if errors:
        more = f"; run 'parsegate doctor' to see {len(errors) - 1} more" if len(errors) > 1 else ""
        raise BadSetting(f"{errors[0]}{more}")
    return settings


def validate_settings(
    environ: Mapping[str, str] | None = None, dotenv: Path | None = Path(".env")
) -> tuple[Settings, list[str]]:
    """Like `read_settings`, but skip invalid settings and return an error message for each."""
    environ = os.environ if environ is None else environ
    variables, errors = _read_variables(environ, dotenv)
    emptied_key = _hide_emptied_key(variables, environ)
    values: dict[str, str] = {}
    given_names: dict[str, str] = {}
    files: list[Path] = []
    for field in Settings.model_fields:
        names = setting_names(field)
        name = next((name for name in names if name in variables or f"{name}_FILE" in variables), None)
        if name is None:
            continue
        if name not in variables:
            files.append(Path(variables[f"{name}_FILE"]).absolute())
        try:
            values[names[0]] = variables[name] if name in variables else read_secret(name, variables[f"{name}_FILE"])
            given_names[names[0]] = name
        except BadSetting as error:
            errors.append(str(error))
    # Without `HOME`, python-dotenv reads `${HOME}/x` as `/x`.
    written = {} if "HOME" in variables else _read_variables(environ, dotenv, keeps_home=True)[0]
    location_warnings = _expand_locations(values, written, environ, errors)
    try:
        settings = Settings.model_validate(values)
    except ValidationError as error:
        secret_names = {setting_names(field)[0] for field in Settings.model_fields if is_secret(field)}
        for problem in error.errors(include_url=False, include_input=False):
            preferred = str(problem["loc"][0])
            text, name = values.pop(preferred, None), given_names[preferred]
            if text is not None:
                errors.append(
                    describe_invalid_setting(
                        name, dict(problem), text if name in variables and preferred not in secret_names else None
                    )
                )
        settings = Settings.model_validate(values)
    settings = _obey_environment(settings, environ, emptied_key)
    settings._files, settings._proxy_variables = tuple(files), proxy_variables(variables)
    if location_warnings and not settings.data_dir.is_absolute():
        location_warnings += (advise_on_data_dir(settings.data_dir, environ),)
    settings._location_warnings = location_warnings
    return settings, errors


def _variable_names(field: str) -> list[str]:
    return [variant for name in setting_names(field) for variant in (name, f"{name}_FILE")]


def _hide_emptied_key(variables: dict[str, str], environ: Mapping[str, str]) -> str | None:
    """If the environment empties the API key of ``.env``, remove it from `variables`, and return the empty name."""
    names = _variable_names("api_key")
    in_environment = [name for name in names if name in environ]
    if not in_environment or any(environ[name] for name in in_environment):
        return None
    hidden = [variables.pop(name) for name in names if name in variables]
    return in_environment[0] if hidden else None


def _obey_environment(settings: Settings, environ: Mapping[str, str], emptied_key: str | None) -> Settings:
    """Make the mode local if the environment turns off what ``.env`` turns on."""
    if settings.names_local_mode:
        return settings
    mode_name = next((name for name in _variable_names("mode") if environ.get(name)), None)
    if mode_name is not None and is_local(environ[mode_name]):
        cause = f"{mode_name} names local mode in the environment, but .env sets the mode {settings.mode}"
        override = LocalOverride(cause, simulator_mode=Mode.LOCAL)
    elif emptied_key is not None:
        cause = f"{emptied_key} is empty in the environment, but .env sets an API key"
        override = LocalOverride(cause, simulator_mode=settings.mode)
    else:
        return settings
    settings = settings.model_copy(update={"mode": Mode.LOCAL})
    settings._local_override = override
    return settings


def check_server_settings(settings: Settings) -> None:
    """Raise `BadSetting` for a `local_override`. A server would switch its whole installation to local mode."""
    if settings.local_override is not None:
        raise BadSetting(
            f"{settings.local_override.cause}. To parse locally, set PARSEGATE_MODE=local. "
            "To use LlamaParse, remove that variable from the environment."
        )


def check_safeguards(environ: Mapping[str, str] | None = None, dotenv: Path | None = Path(".env")) -> None:
    """Raise `BadSetting` if an unknown name resembles a setting that limits what is uploaded, paid for or kept."""
    if errors := describe_misspelt_safeguards(_read_variables(environ, dotenv)[0], _known_names()):
        raise BadSetting(" ".join(errors.values()))


def _known_names() -> list[str]:
    return [name for field in Settings.model_fields for name in setting_names(field)]


def _expand_locations(
    values: dict[str, str], written: Mapping[str, str], environ: Mapping[str, str], errors: list[str]
) -> tuple[str, ...]:
    """Expand the home directory in `values`, and return the warnings. An unusable value is dropped, with an error."""
    warnings = []
    for name in LOCATION_SETTINGS:
        if name not in values:
            continue
        try:
            location = locate(name, values.pop(name), environ, written=written.get(name))
        except BadSetting as error:
            errors.append(str(error))
            continue
        values[name] = location.value
        if location.warning is not None:
            warnings.append(location.warning)
    return tuple(warnings)


def find_unknown_settings(environ: Mapping[str, str] | None = None, dotenv: Path | None = Path(".env")) -> list[str]:
    """Return a message for each variable that has Parsegate's prefix but is not a setting, or resembles a safeguard."""
    variables = _read_variables(environ, dotenv)[0]
    slips = describe_misspelt_safeguards(variables, _known_names())
    others = [name for name in variables if name not in slips]
    return sorted([*describe_unknown_names(others, _known_names()), *slips.values()])


def _read_variables(
    environ: Mapping[str, str] | None, dotenv: Path | None, *, keeps_home: bool = False
) -> tuple[dict[str, str], list[str]]:
    """Return the environment merged over the ``.env`` file, and any errors from reading the file."""
    variables, errors = {}, []
    try:
        variables = read_dotenv(dotenv, keeps_home=keeps_home) if dotenv is not None else {}
    except BadSetting as error:
        errors.append(str(error))
    variables.update({name: value for name, value in (os.environ if environ is None else environ).items() if value})
    return variables, errors
