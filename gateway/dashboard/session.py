"""Dashboard sessions: an encrypted cookie, CSRF protection and a limit on failed logins.

The cookie holds the token's id, not the token, so a stolen cookie opens only the dashboard, for at most twelve hours.
An admin session can create tokens, which the audit log records.
The token is looked up on every request, so revoking it ends its sessions. So is whether the session was logged out of.
"""

import hmac
import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from hashlib import blake2b, sha256
from ipaddress import ip_address
from math import ceil
from typing import Any, Final
from urllib.parse import parse_qsl
from uuid import UUID

import falcon
import falcon.asgi

from domain.clock import Clock
from domain.errors import BadSetting
from domain.wire.sealing import seal, unseal
from domain.wire.strict_json import check_text
from gateway.dashboard.return_paths import HOME
from gateway.http.bodies import media_type, read_body
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.urls import public_origin, url
from models.admin.tokens import Bearer

COOKIE: Final = "parsegate_session"
SESSION_LIFETIME: Final = timedelta(hours=12)
MAX_CLOCK_SKEW: Final = timedelta(minutes=1)
"""A session created further in the future is rejected."""
EPOCH: Final = datetime.fromtimestamp(0, UTC)
PURPOSE: Final = "parsegate-dashboard-session"
FORM_KEY: Final = "form_key"
"""The form field that carries the session's CSRF token."""
FOREIGN_FORM_MESSAGE: Final = "This form is from an earlier session, so nothing was done. Open it again, and retry."
MAX_COOKIE_CHARS: Final = 1000
MAX_FORM_BYTES: Final = 16 * 1024
MAX_FIELDS: Final = 10
SHORT_FIELD_BYTES: Final = 64
"""A form with many fields, such as job ids, may have this many bytes for each."""


@dataclass(frozen=True)
class LoginSession:
    """A logged-in session. `form_key` is its CSRF token."""

    token_id: UUID
    logged_in_at: datetime
    form_key: str

    @property
    def session_id(self) -> str:
        """Names the session in the database, without revealing its CSRF token."""
        return sha256(self.form_key.encode()).hexdigest()


class Sessions:
    """Creates and reads session cookies. `secret_keys` are newest first, and `clock` is this host's clock."""

    def __init__(self, secret_keys: Sequence[bytes], clock: Clock) -> None:
        self._keys, self._clock = secret_keys, clock

    def open(self, bearer: Bearer, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Set the cookie of a new session. Raise `BadSetting` if there is no secret key."""
        payload = {
            "token": bearer.token_id.hex,
            "at": int(self._clock().timestamp()),
            "form": secrets.token_urlsafe(24),
        }
        sealed = seal(self._keys, payload, PURPOSE).translate(_TO_URL).rstrip("=")
        resp.set_cookie(
            COOKIE,
            sealed,
            max_age=int(SESSION_LIFETIME.total_seconds()),
            path=url(HOME),
            # The browser's Origin shows TLS even if the proxy that terminates it is not trusted.
            secure=req.scheme == "https" or (header_text(req, "Origin") or "").startswith("https://"),
            http_only=True,
            same_site="Strict",
        )

    def clear_cookie(self, resp: falcon.asgi.Response) -> None:
        resp.set_cookie(COOKIE, "", expires=EPOCH, path=url(HOME), secure=False, http_only=True, same_site="Strict")

    def from_request(self, req: falcon.asgi.Request) -> LoginSession | None:
        """Return the request's session, or None if it is missing, invalid or expired."""
        cookies = req.get_cookie_values(COOKIE) or []
        return self.read(cookies[0]) if len(cookies) == 1 else None

    def read(self, cookie: str) -> LoginSession | None:
        if not 0 < len(cookie) <= MAX_COOKIE_CHARS:
            return None
        sealed = cookie.translate(_FROM_URL) + "=" * (-len(cookie) % 4)
        try:
            payload = unseal(self._keys, sealed, PURPOSE)
        except BadSetting:
            return None
        session = LoginSession(UUID(payload["token"]), datetime.fromtimestamp(payload["at"], UTC), payload["form"])
        age = self._clock() - session.logged_in_at
        return session if -MAX_CLOCK_SKEW <= age < SESSION_LIFETIME else None


_TO_URL: Final = str.maketrans("+/", "-_")
_FROM_URL: Final = str.maketrans("-_", "+/")


def current_session(req: falcon.asgi.Request) -> LoginSession:
    """Return the session of an authenticated request."""
    session: LoginSession = req.context.session
    return session


async def read_form(
    req: falcon.asgi.Request, session: LoginSession | None, max_fields: int = MAX_FIELDS
) -> dict[str, str]:
    """Read a URL-encoded form and check its CSRF token.

    Args:
        session: None for the login form, which only `check_origin` protects.

    Raises:
        Problem: 400, 413 or 415 for an invalid form; 403 for a wrong CSRF token.
    """
    if media_type(req) != "application/x-www-form-urlencoded":
        raise Problem(415, "unsupported_media_type", "Send the form as application/x-www-form-urlencoded.")
    body = await read_body(req, max(MAX_FORM_BYTES, max_fields * SHORT_FIELD_BYTES))
    try:
        pairs = parse_qsl(
            body.decode("ascii"),
            keep_blank_values=True,
            strict_parsing=bool(body),
            errors="strict",
            max_num_fields=max_fields,
        )
        for _, value in pairs:
            check_text(value)
    except ValueError:
        raise Problem(400, "malformed_form", "The form data is invalid. Reload the page and try again.") from None
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise Problem(400, "malformed_form", "The form has a duplicate field. Send each field once.")
    key = fields.pop(FORM_KEY, "")
    if session is not None:
        check_form_key(key, session)
    return fields


def check_form_key(key: str, session: LoginSession) -> None:
    """Raise a 403 `Problem` unless `key` is the session's CSRF token."""
    if not hmac.compare_digest(key.encode(), session.form_key.encode()):
        raise Problem(403, "foreign_form", FOREIGN_FORM_MESSAGE)


def check_origin(req: falcon.asgi.Request) -> None:
    """Raise a 403 `Problem` for a state-changing request that is cross-origin or has no origin headers."""
    if req.method in {"GET", "HEAD", "OPTIONS"}:
        return
    origin, fetch_site = header_text(req, "Origin"), header_text(req, "Sec-Fetch-Site")
    # Ignore the scheme: a proxy that terminates TLS may not have forwarded it. It may also replace the Host.
    is_same_host = origin in {None, public_origin()} or str(origin).partition("://")[2] == header_text(req, "Host")
    if not is_same_host or fetch_site not in {None, "same-origin"} or (origin is None and fetch_site is None):
        raise Problem(403, "foreign_origin", "Cross-origin request rejected. Submit the form from the dashboard.")


class FailedLogins:
    """Counts failed logins per address in fixed time windows, in constant memory.

    A keyed hash maps addresses to a fixed number of buckets, so collisions cannot be predicted. Addresses in one bucket
    share its limit. Existing sessions are not affected.
    """

    BUCKETS: Final = 4096
    MAX_FAILURES: Final = 10
    WINDOW_S: Final = 60

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic, self._seed = monotonic, secrets.token_bytes(16)
        self._counts, self._window = bytearray(self.BUCKETS), 0

    def wait_s(self, address: str) -> int:
        """Return the seconds until this address may try again, or 0."""
        now = self._monotonic()
        self._advance_window(now)
        if self._counts[self._bucket(address)] < self.MAX_FAILURES:
            return 0
        return ceil((self._window + 1) * self.WINDOW_S - now)

    def record_attempt(self, address: str) -> None:
        """Count an attempt as failed before it is verified, so that concurrent attempts cannot exceed the limit."""
        self._advance_window(self._monotonic())
        bucket = self._bucket(address)
        self._counts[bucket] = min(self.MAX_FAILURES, self._counts[bucket] + 1)

    def record_success(self, address: str) -> None:
        """Undo `record_attempt`."""
        bucket = self._bucket(address)
        self._counts[bucket] = max(0, self._counts[bucket] - 1)

    def _advance_window(self, now: float) -> None:
        window = int(now // self.WINDOW_S)
        if window != self._window:
            self._counts, self._window = bytearray(self.BUCKETS), window

    def _bucket(self, address: str) -> int:
        digest = blake2b(_address_key(address), key=self._seed, digest_size=4).digest()
        return int.from_bytes(digest) % self.BUCKETS


def _address_key(address: str) -> bytes:
    """Return an IPv4 address, or the /64 of an IPv6 address, because one client can use the whole network."""
    try:
        parsed: Any = ip_address(address)
    except ValueError:
        return address.encode()
    return bytes(parsed.packed[:8] if parsed.version == 6 and parsed.ipv4_mapped is None else parsed.packed[-4:])
