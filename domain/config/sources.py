"""Read settings from ``.env`` and secret files, and describe invalid settings."""

import difflib
import io
import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from dotenv import dotenv_values
from dotenv.parser import parse_stream

from domain.config.missing_files import is_missing
from domain.errors import BadSetting

PREFIX: Final = "PARSEGATE_"
IGNORED_PREFIXES: Final = ("PARSEGATE_DEBUG", "PARSEGATE_PORT", "PARSEGATE_TEST_")
"""Variables that are read elsewhere: by the command line, docker-compose.yml and the tests."""
_SERVICE_HOST: Final = "_SERVICE_HOST"
_SERVICE_SUFFIX: Final = re.compile(
    r"_SERVICE_HOST|_SERVICE_PORT(_\w+)?|_PORT(_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)?"
)
"""The endings of the variables that Kubernetes gives every pod for each Service, after that Service's name."""
MAX_SHOWN_CHARS: Final = 60

DEFAULT_DATA_DIR: Final = "parsegate-data"
DATABASE_FILE: Final = "parsegate.db"
STORE_FOLDER: Final = "store"
FILES_FOLDER: Final = "files"
"""The folder for documents and results, within a store."""
SECRET_KEY_FILE: Final = "secret-key"
TOKEN_FILE: Final = "admin-token"
TOKEN_DIGEST_FILE: Final = "issued-token-digest"
"""Says which token to revoke once `TOKEN_FILE` is gone. ``rm admin-token*`` does not match it."""
URL_FILE: Final = "url"
LOCK_FILE: Final = "lock"
USERS_LOCK_FILE: Final = "parse-lock"
"""Every ``parsegate parse`` that uses the directory's server holds a shared lock on this file."""
MADE_BY_DEFAULT_FILE: Final = "made-by-default"
USED_KEYS_FILE: Final = "used-keys"
"""The fingerprints of the API keys that the directory has used."""
PRIVATE_FILES: Final = (
    SECRET_KEY_FILE,
    TOKEN_FILE,
    TOKEN_DIGEST_FILE,
    URL_FILE,
    LOCK_FILE,
    MADE_BY_DEFAULT_FILE,
    USED_KEYS_FILE,
)
"""Files that a submission may not use as its source, although the data directory is a source root."""


def moved_note(database_file: Path) -> Path:
    """The file that says where an imported database went. It outlasts the database and its mark."""
    return Path(f"{database_file}-moved")


def read_dotenv(path: Path, *, keeps_home: bool = False) -> dict[str, str]:
    """Return the non-empty values in a ``.env`` file. A missing file counts as empty.

    Args:
        keeps_home: return ``${HOME}`` as ``$HOME``, instead of that variable's value.

    Raises:
        BadSetting: the path is not a readable text file, or a line has a syntax error.
    """
    if is_missing(path):
        return {}
    if path.exists() and not path.is_file():
        kind = "a directory" if path.is_dir() else "not a regular file"
        raise BadSetting(f"cannot read settings from {path}: it is {kind}; rename it or run from another directory")
    try:
        text = path.read_text(encoding="utf-8-sig")
    except UnicodeDecodeError:
        raise BadSetting(f"{path} is not valid UTF-8; save it as UTF-8 text with NAME=value lines") from None
    except OSError as error:
        raise BadSetting(f"cannot read {path}: {error.strerror}") from None
    if "\0" in text:
        raise BadSetting(f"{path} contains binary data; it must have only NAME=value lines")
    for statement in parse_stream(io.StringIO(text)):
        if statement.error:
            raise BadSetting(f"{path} has a syntax error on line {statement.original.line}; use NAME=value")
    if keeps_home:
        text = text.replace("${HOME}", "$HOME")
    return {name: value for name, value in dotenv_values(stream=io.StringIO(text)).items() if value}


def read_secret(name: str, path: str) -> str:
    """Read a setting's value from a file. Raise `BadSetting` if the file is unreadable or empty."""
    try:
        text = Path(path).read_text(encoding="utf-8-sig").strip()
    except UnicodeDecodeError:
        raise BadSetting(f"{name}_FILE: cannot read {path}: it is not valid UTF-8") from None
    except (OSError, ValueError) as error:
        raise BadSetting(f"{name}_FILE: cannot read {path}: {getattr(error, 'strerror', None) or error}") from None
    if not text:
        raise BadSetting(f"{name}_FILE: {path} is empty")
    return text


def describe_unknown_names(given: Collection[str], known: Iterable[str]) -> list[str]:
    """Return a message for each name that has Parsegate's prefix but is not a setting."""
    names = {variant for name in known for variant in (name, f"{name}_FILE")}
    unknown = {name for name in given if name.startswith(PREFIX)} - names
    return [_describe_unknown(name, names) for name in sorted(unknown) if not is_read_elsewhere(name, given)]


def is_read_elsewhere(name: str, given: Collection[str]) -> bool:
    """Whether a variable has one of the `IGNORED_PREFIXES`, or Kubernetes added it for a Service.

    Of the variables for a Service such as `parsegate-gateway`, one always names its host.
    """
    services = (other.removesuffix(_SERVICE_HOST) for other in given if other.endswith(_SERVICE_HOST))
    is_of_service = any(_SERVICE_SUFFIX.fullmatch(name.removeprefix(service)) for service in services)
    return is_of_service or name.startswith(IGNORED_PREFIXES)


def _describe_unknown(name: str, known: Iterable[str]) -> str:
    matches = difflib.get_close_matches(name, sorted(known), n=1)
    return f"{name} is not a known setting; " + (f"did you mean {matches[0]}?" if matches else "see docs/settings.md")


def describe_invalid_setting(name: str, problem: Mapping[str, Any], value: str | None) -> str:
    """Turn a pydantic error into one sentence. Pass None as `value` if it may be a secret."""
    message = _error_message(problem)
    show_value = value is not None and message.startswith("must ")
    return f"{name}: {message} (got {_shorten(value or '')!r})" if show_value else f"{name}: {message}"


def _error_message(problem: Mapping[str, Any]) -> str:
    limits: Mapping[str, Any] = problem.get("ctx") or {}
    match problem["type"]:
        case "int_parsing" | "int_parsing_size" | "int_from_float":
            return "must be a whole number"
        case "bool_parsing":
            return "must be true or false"
        case "greater_than_equal":
            return f"must be {limits['ge']:,} or more"
        case "less_than_equal":
            return f"must be at most {limits['le']:,}"
        case "enum":
            return f"must be {limits['expected']}"
        case "value_error":
            return str(limits["error"])
    message = str(problem["msg"])
    return f"{message[:1].lower()}{message[1:]}"


def _shorten(value: str) -> str:
    value = redact_url(value)
    return value if len(value) <= MAX_SHOWN_CHARS else f"{value[:MAX_SHOWN_CHARS]}..."


def redact_url(url: str) -> str:
    """Mask a URL's password and query string. Other text is returned unchanged."""
    if "://" not in url:
        return url
    try:
        parts = urlsplit(url)
        password = parts.password
    except ValueError:
        return f"{url.split('://', 1)[0]}://********"
    user = "" if parts.username is None else parts.username + (":********@" if password is not None else "@")
    host = parts.netloc.rpartition("@")[2]
    query = "?********" if parts.query else ""
    return f"{parts.scheme}://{user}{host}{parts.path}{query}"
