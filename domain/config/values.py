"""Parsers for setting values. Each raises `ValueError` with a message that is shown after the setting's name."""

import re
from decimal import Decimal
from ipaddress import ip_network
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pydantic import SecretStr

from domain.job.options import LANGUAGES
from domain.money.amounts import Unit, parse_amount_or_unlimited
from domain.spelling import parse_boolean

MAX_CALLBACK_BYTES: Final = 2000
"""The URL is part of an index key on deliveries, which PostgreSQL limits to 2,704 bytes."""

_S3_PREFIX: Final = re.compile(r"s3://[A-Za-z0-9._-]+(/(?!\.\.?(/|$))[^/]+)*/?")
_SECRET_KEY: Final = re.compile(r"[0-9a-fA-F]{64}")
_BREAKS_LIBPQ: Final = re.compile(r"[@ ]|%(?![0-9a-fA-F]{2})")
"""PostgreSQL's client cannot read these in a password, and its error would show the password."""
_BAD_PASSWORD: Final = (
    "the password contains a special character, such as /. Use only letters and digits, or percent-encode it in the URL"
)


def parse_dollars(text: object) -> Decimal | None:
    """Parse a budget in dollars. None means unlimited."""
    amount = parse_amount_or_unlimited(str(text), Unit.USD, point_is_decimal=True)
    return None if amount is None else amount.value


def parse_switch(text: object) -> object:
    return parse_boolean(text) if isinstance(text, str) else text


def parse_percentages(text: object) -> tuple[int, ...]:
    """Parse percentages from 1 to 100 into a sorted tuple, which is empty for `none`."""
    is_list = isinstance(text, str) and text.strip().lower() != "none"
    parts = [part.strip().removesuffix("%").rstrip() for part in str(text).split(",")] if is_list else []
    if not all(part.isascii() and part.isdigit() and 1 <= int(part) <= 100 for part in parts):
        raise ValueError("must be percentages from 1 to 100, such as 50,80,100, or 'none'")
    return tuple(sorted({int(part) for part in parts}))


def split_commas(text: object) -> object:
    """Split a comma-separated string. Other types are returned unchanged."""
    return [part.strip() for part in text.split(",") if part.strip()] if isinstance(text, str) else text


def parse_languages(text: object) -> tuple[str, ...]:
    """Parse the provider's language codes, such as ``de,en``."""
    codes = text if isinstance(text, tuple) else tuple(str(text).lower().replace(",", " ").split())
    if not set(codes) <= set(LANGUAGES):
        raise ValueError(f"must be the provider's language codes, such as de,en. They are {', '.join(LANGUAGES)}")
    return codes


def parse_networks(text: object) -> object:
    parts = split_commas(text)
    for part in parts if isinstance(parts, list) else []:
        try:
            ip_network(part)
        except ValueError:
            raise ValueError("must be a comma-separated list of addresses or networks, such as 10.0.0.0/8") from None
    return parts


def parse_time_zone(text: object) -> ZoneInfo:
    try:
        return ZoneInfo(str(text).strip())
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise ValueError("must be the name of a time zone, such as Europe/Berlin") from None


def parse_http_url(text: object) -> object:
    """Validate an HTTP URL and strip trailing slashes."""
    url = str(text).strip()
    if not _has_host(url, "http", "https"):
        raise ValueError("must be an http:// or https:// URL")
    return url.rstrip("/")


def parse_callback_url(text: object) -> object:
    """Validate the HTTP URL of a receiver. A trailing slash is part of its address."""
    url = str(text).strip()
    parse_http_url(url)
    if len(url.encode()) > MAX_CALLBACK_BYTES:
        raise ValueError(f"must be at most {MAX_CALLBACK_BYTES} bytes")
    return url


def parse_amqp_url(text: object) -> object:
    if _is_split_by_password(str(text)) or _has_user_as_host(str(text)):
        raise ValueError(_BAD_PASSWORD)
    if not _has_host(str(text), "amqp", "amqps"):
        raise ValueError("must have the form amqp://user:password@host:port/vhost")
    return text


def parse_database_url(text: object) -> object:
    scheme = str(text).partition("://")[0]
    if scheme == "sqlite":
        if not urlsplit(str(text)).path.lstrip("/"):
            raise ValueError("must include a file path, such as sqlite:///folder/parsegate.db")
    elif scheme not in {"postgresql", "postgres"}:
        raise ValueError("must start with postgresql:// or sqlite:///")
    elif _is_split_by_password(str(text)):
        raise ValueError(_BAD_PASSWORD)
    elif not _has_valid_port(str(text)):
        raise ValueError("must have the form postgresql://user:password@host:port/name")
    elif _BREAKS_LIBPQ.search(urlsplit(str(text)).password or ""):
        raise ValueError(_BAD_PASSWORD)
    return text


def _is_split_by_password(url: str) -> bool:
    """True if a delimiter in the password makes the URL invalid, or moves its host into the path."""
    has_delimiter = re.match(r"\w+://[^:/]*:.*[/?#\[\]].*@", url) is not None
    return has_delimiter and (not _has_valid_port(url) or re.search("@.*[:/]", urlsplit(url).path) is not None)


def _has_user_as_host(url: str) -> bool:
    """True if the URL parses, but a delimiter in the password cuts off its host, as in ``amqp://user:#word@host``."""
    if not _has_valid_port(url):
        return False
    parts = urlsplit(url)
    first_option_name = parts.query.partition("=")[0]
    starts_with_delimiter = parts.netloc.endswith(":") and "@" not in parts.netloc and "@" in url
    return starts_with_delimiter or "@" in parts.fragment or "@" in first_option_name


def _has_host(url: str, *schemes: str) -> bool:
    return _has_valid_port(url) and urlsplit(url).scheme in schemes and bool(urlsplit(url).hostname)


def _has_valid_port(url: str) -> bool:
    """Return whether the URL parses and its port, if any, is valid."""
    try:
        return urlsplit(url).port != 0
    except ValueError:
        return False


def parse_directories(text: object) -> object:
    parts = split_commas(text)
    return [_parse_directory(part) for part in parts] if isinstance(parts, list) else parts


def _parse_directory(part: str) -> Path | str:
    if _S3_PREFIX.fullmatch(str(part)):
        return part
    if not Path(part).is_absolute():
        raise ValueError("must list absolute directory paths or S3 prefixes, such as /srv/files or s3://bucket/inbox")
    if not Path(part).is_dir():
        raise ValueError(f"the directory {part[:200]} does not exist")
    return Path(part)


def parse_hex_keys(text: object) -> tuple[SecretStr, ...]:
    keys = [part.strip() for part in str(text).split(",")]
    if not all(_SECRET_KEY.fullmatch(key) for key in keys):
        raise ValueError("must be 64 hex digits (32 bytes); to rotate keys, separate them with commas, newest first")
    return tuple(SecretStr(key.lower()) for key in keys)


def parse_secrets(text: object) -> tuple[SecretStr, ...]:
    secrets = [part.strip() for part in str(text).split(",")]
    if not all(secrets):
        raise ValueError("must not have an empty entry; to rotate secrets, separate them with commas, newest first")
    return tuple(SecretStr(secret) for secret in secrets)
