"""Finds the server that the commands talk to, and connects to it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from domain.config.sources import TOKEN_FILE, URL_FILE
from domain.errors import BadSetting
from domain.settings import Settings, read_settings
from parsegate.runtime.data_folder import read_line
from parsegate_client import AuthenticationError, Client, ConnectionFailed, ParsegateError, UnexpectedResponse

DEFAULT_URL: Final = "http://127.0.0.1:8080"
RESPONSE_TIMEOUT_S: Final = 20.0
UPLOAD_TIMEOUT_S: Final = 60.0
MAX_RETRIES: Final = 2
"""Few, because a person is waiting."""


@dataclass(frozen=True)
class Server:
    """Where to find Parsegate.

    Args:
        token: None if there is neither a setting nor a token file.
        is_configured: whether `PARSEGATE_URL` names the server. Otherwise the URL is the data folder's, or the default.
    """

    url: str
    token: str | None = field(repr=False)
    is_configured: bool


def find_server(settings: Settings) -> Server:
    """Return the configured server, or else the local one that uses the same data folder. Makes no request."""
    url = settings.client_url or read_line(settings.data_dir / URL_FILE) or DEFAULT_URL
    configured = settings.client_token
    token = read_line(settings.data_dir / TOKEN_FILE) if configured is None else configured.get_secret_value()
    return Server(url, token or None, settings.client_url is not None)


def connect(
    settings: Settings | None = None, *, timeout_s: float = RESPONSE_TIMEOUT_S, max_retries: int = MAX_RETRIES
) -> Client:
    """Check that the server is up and is Parsegate, without sending it the token, and return a client for it.

    Raises:
        BadSetting: the token is missing or malformed.
        parsegate_client.ParsegateError: the server is unreachable, or is not Parsegate.
    """
    server = find_server(settings or read_settings())
    if server.token is None:
        raise BadSetting(
            "No API token found. Set PARSEGATE_TOKEN, or run this in the directory where 'parsegate up' runs."
        )
    if not (server.token.isascii() and server.token.isprintable()):
        raise BadSetting("PARSEGATE_TOKEN contains invalid characters. Use a token from 'parsegate token create'.")
    client = Client(server.url, server.token, timeout=timeout_s, max_retries=max_retries)
    try:
        client.ping()
    except BaseException:
        client.close()
        raise
    return client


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
    if isinstance(error, ConnectionFailed) and not isinstance(error, UnexpectedResponse):
        return f"{error} Start it with 'parsegate up', or set PARSEGATE_URL."
    return str(error)
