"""Finds the server that the commands talk to, and connects to it."""

import sys
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import urlsplit

import click
import httpx

from domain.config.sources import TOKEN_FILE, URL_FILE
from domain.errors import BadSetting
from domain.settings import Settings, read_settings, validate_settings
from parsegate.cli.data_choice import LIVE_NOTE, ONLY_TRIAL_NOTE, TRIAL_NOTE, DataChoice, data_choice
from parsegate.runtime.data_folder import database_exists, is_locked, read_line
from parsegate_client import APIError, AuthenticationError, Client, ConnectionFailed, ParsegateError, UnexpectedResponse
from parsegate_client.certificates import VERIFY_FAILED
lazy from models.db.locations import database_url
lazy from models.trial.marker import DataSet, read_marker
lazy from parsegate.runtime.database import existing_database
lazy from parsegate.runtime.reader import running_reader

DEFAULT_URL: Final = "http://127.0.0.1:8080"
RESPONSE_TIMEOUT_S: Final = 20.0
UPLOAD_TIMEOUT_S: Final = 60.0
MAX_RETRIES: Final = 2
"""Few, because a person is waiting."""
LOOPBACK_HOSTS: Final = frozenset({"127.0.0.1", "localhost", "::1"})


@dataclass(frozen=True)
class Server:
    """Where to find Parsegate.

    Args:
        token: None if there is neither a setting nor a token file.
        is_configured: whether `PARSEGATE_URL` names the server. Otherwise the URL is the data folder's, or the default.
        may_have_ended: only the data folder names the server, and no lock shows that it still runs.
    """

    url: str
    token: str | None = field(repr=False)
    is_configured: bool
    may_have_ended: bool


def find_server(settings: Settings) -> Server:
    """Return the configured server, or else the local one that uses the same data folder. Makes no request."""
    recorded = None if settings.client_url else read_line(settings.data_dir / URL_FILE)
    configured = settings.client_token
    token = read_line(settings.data_dir / TOKEN_FILE) if configured is None else configured.get_secret_value()
    is_embedded = bool(recorded) and configured is None and settings.amqp_url is None
    return Server(
        settings.client_url or recorded or DEFAULT_URL,
        token or None,
        is_configured=settings.client_url is not None,
        may_have_ended=is_embedded and not is_locked(settings.data_dir),
    )


def uses_server_of_data_dir(settings: Settings) -> bool:
    """Whether `find_server` gives the server that runs on the data folder, also if a setting names it."""
    recorded = read_line(settings.data_dir / URL_FILE)
    # The file outlasts its server, and another one may have the port by now. With RabbitMQ, `up` holds no lock.
    may_be_running = is_locked(settings.data_dir) or settings.amqp_url is not None
    if not recorded or not may_be_running:
        return False
    return settings.client_url is None or _address(settings.client_url) == _address(recorded)


def _address(url: str) -> tuple[str | None, int | None]:
    parts = urlsplit(url)
    return "localhost" if parts.hostname in LOOPBACK_HOSTS else parts.hostname, parts.port


def connect(
    settings: Settings | None = None, *, timeout_s: float = RESPONSE_TIMEOUT_S, max_retries: int = MAX_RETRIES
) -> Client:
    """Check that the server is up and is Parsegate, without sending it the token, and return a client for it.

    Without `settings`, a command that `reads_data` gets the data that it chose. If no local server has that data, one
    serves it until the command ends.

    Raises:
        BadSetting: the token is missing or malformed.
        parsegate_client.ParsegateError: the server is unreachable, or is not Parsegate.
    """
    choice = data_choice() if settings is None else None
    settings = settings or read_settings()
    server = find_server(settings)
    if server.token is None:
        raise BadSetting(
            "No API token found. Set PARSEGATE_TOKEN, or run this in the directory where 'parsegate up' runs."
        )
    if not (server.token.isascii() and server.token.isprintable()):
        raise BadSetting("PARSEGATE_TOKEN contains invalid characters. Use a token from 'parsegate token create'.")
    url = server.url if choice is None else _url_to_read(settings, server, choice)
    client = Client(url, server.token, timeout=timeout_s, max_retries=max_retries)
    try:
        _identify(client, server)
    except BaseException:
        client.close()
        raise
    return client


def _identify(client: Client, server: Server) -> None:
    """Check that the client reaches Parsegate. Raises `ConnectionFailed` if another program has taken an old port."""
    if not server.may_have_ended or client.base_url != server.url:
        client.ping()
    elif _is_other_program(client):
        raise ConnectionFailed(f"No server runs on this data directory. Another program now listens at {server.url}.")


def _is_other_program(client: Client) -> bool:
    """Whether the answer comes from something else than Parsegate, or from another installation."""
    try:
        client.ping()
    except UnexpectedResponse, APIError:
        return True
    try:
        client.request("GET", "/v1/mode")
    except APIError as error:
        return isinstance(error, AuthenticationError)
    return False


def _url_to_read(settings: Settings, server: Server, choice: DataChoice) -> str:
    """Return the URL of a server with the chosen data, and say so if that is the trial's."""
    serves_trial = _uses_trial_data(server)
    if serves_trial is None:
        if server.is_configured or is_locked(settings.data_dir):
            return server.url
        return _serve_stored_data(settings, choice) or server.url
    if choice.wants_trial and not serves_trial:
        url = None if server.is_configured else _serve_stored_data(settings, choice)
        if url is None:
            raise BadSetting("--simulator was given, but the server uses the live data. Leave out --simulator.")
        return url
    if serves_trial and _wants_note(choice):
        click.echo(TRIAL_NOTE, err=True)
    return server.url


def _wants_note(choice: DataChoice) -> bool:
    """Whether to say which data is shown. A script may read both streams as one, and jobs say `simulated` anyway."""
    flags = click.get_current_context().params
    is_table = not (flags.get("as_json") or flags.get("as_csv"))
    return sys.stderr.isatty() or (choice.shows_money and is_table)


def is_server_running(settings: Settings) -> bool:
    """Whether a server runs on the data folder, or at the configured URL."""
    if is_locked(settings.data_dir):
        return True
    server = find_server(settings)
    is_known = server.is_configured or (settings.data_dir / URL_FILE).exists()
    return is_known and server.token is not None and _uses_trial_data(server) is not None


def has_server(settings: Settings) -> bool:
    """Whether there is a token, and a server to use it with. A configured server counts even if it is down."""
    server = find_server(settings)
    if server.token is None:
        return False
    if server.is_configured or is_locked(settings.data_dir):
        return True
    try:
        connect(settings, max_retries=0).close()
    except ConnectionFailed:
        return False
    return True


def _uses_trial_data(server: Server) -> bool | None:
    """Ask a server whether it uses the trial's data. Return None if it cannot be reached."""
    try:
        with Client(server.url, server.token, timeout=RESPONSE_TIMEOUT_S, max_retries=0) as client:
            _identify(client, server)
            return bool(call(client, "GET", "/v1/mode").get("simulator"))
    except ParsegateError as error:
        # The command's own request reports any other problem.
        return None if type(error) is ConnectionFailed else False


def _serve_stored_data(settings: Settings, choice: DataChoice) -> str | None:
    """Serve the chosen data until the command ends, and return the URL. Return None if there is no database."""
    if not database_exists(database_url(settings)):
        return None
    command = click.get_current_context()
    wanted = DataSet.TRIAL if choice.wants_trial else DataSet.LIVE
    opened = command.with_resource(existing_database(settings, wanted))
    if opened is DataSet.TRIAL:
        click.echo(TRIAL_NOTE if choice.wants_trial else ONLY_TRIAL_NOTE, err=True)
    elif (marker := read_marker()) is not None and marker.current is DataSet.TRIAL and _wants_note(choice):
        click.echo(LIVE_NOTE, err=True)
    return command.with_resource(running_reader(settings))


def call(
    client: Client, method: str, path: str, *, params: dict[str, Any] | None = None, **body: Any
) -> dict[str, Any]:
    """Call a route and return its JSON object as it was sent. Parameters that are None are left out."""
    query = {name: value for name, value in (params or {}).items() if value is not None}
    response = client.request(method, path, params=query, **body)
    try:
        decoded = response.json()
    except ValueError:
        decoded = None
    if not isinstance(decoded, dict):
        raise UnexpectedResponse(
            f"The server at {client.base_url} is not Parsegate (HTTP {response.status_code}). Check PARSEGATE_URL."
        )
    return decoded


def call_once(method: str, path: str, **request: Any) -> dict[str, Any]:
    """Connect, `call` one route, and disconnect."""
    with connect() as client:
        return call(client, method, path, **request)


def describe_error(error: ParsegateError) -> str:
    """Describe a client error in one line, with what to do about it on the command line."""
    if isinstance(error, AuthenticationError):
        return (
            "The API token is invalid, expired or revoked. Set PARSEGATE_TOKEN to a token from "
            "'parsegate token create', or unset it in the directory where 'parsegate up' runs."
        )
    if _is_server_slow(error):
        return f"{error} A server is running there, but did not respond in time. It may still do the work."
    if is_server_down(error):
        return f"{error} {_advise_on_missing_server()}"
    return str(error)


def _advise_on_missing_server() -> str:
    settings, _ = validate_settings()
    if settings.client_url is None:
        return "Start it with 'parsegate up', or set PARSEGATE_URL."
    return "Check PARSEGATE_URL, and that the server is running there."


def is_server_down(error: ParsegateError) -> bool:
    """Whether an error suggests that no server is running."""
    has_responded = isinstance(error, UnexpectedResponse) or VERIFY_FAILED in str(error)
    return isinstance(error, ConnectionFailed) and not has_responded and not _is_server_slow(error)


def _is_server_slow(error: ParsegateError) -> bool:
    return isinstance(error.__cause__, httpx.ReadTimeout | httpx.WriteTimeout)
