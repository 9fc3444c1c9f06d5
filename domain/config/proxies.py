"""Chooses the egress proxy for a URL from `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`."""

import re
from base64 import b64encode
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Final
from urllib.parse import unquote_to_bytes, urlsplit

from domain.errors import BadSetting

PROXY_VARIABLES: Final = ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY")
DEFAULT_PORTS: Final = {"http": 80, "https": 443}
_NAME: Final = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*\.?", re.ASCII)
_LOCAL_SUFFIXES: Final = (".internal", ".local", ".localdomain", ".localhost", ".home.arpa", ".svc")


@dataclass(frozen=True)
class Proxy:
    """An HTTP proxy. `variable` is the environment variable that names it."""

    variable: str
    scheme: str
    host: str
    port: int
    authorization: bytes | None = field(default=None, repr=False)

    @property
    def url(self) -> str:
        """Its URL without credentials."""
        return f"{self.scheme}://{authority(self.host, self.port)}"


class Proxies:
    """The proxy variables among `variables`. As in curl, a lower-case name takes precedence.

    A value is parsed only when it is needed, because other programs share these variables.

    Args:
        trusted_hosts: `PARSEGATE_PROXY_HOSTS`.
    """

    def __init__(self, variables: Mapping[str, str], trusted_hosts: Iterable[str] = ()) -> None:
        self._values = proxy_variables(variables)
        self._direct = re.findall(r"[^\s,]+", self._lookup("NO_PROXY")[1].lower())
        self.trusted_hosts = tuple(trusted_hosts)

    def for_url(self, url: str) -> Proxy | None:
        """Return the proxy for an HTTP URL, or None to connect directly. Raise `BadSetting` if it is invalid."""
        parts = urlsplit(url)
        return self.select(parts.scheme, parts.hostname or "", parts.port)

    def select(self, scheme: str, host: str, port: int | None) -> Proxy | None:
        """Like `for_url`."""
        variable, value = self._lookup(f"{scheme.upper()}_PROXY", "ALL_PROXY")
        if not value or scheme not in DEFAULT_PORTS:
            return None
        if any(_matches(entry, host, port or DEFAULT_PORTS[scheme]) for entry in self._direct):
            return None
        if not _is_loopback(host):
            return _parse(variable, value)
        # A remote proxy would reach its own loopback. TLS through a local proxy means that a tool inspects the calls.
        with suppress(BadSetting):
            if scheme == "https" and _is_loopback((proxy := _parse(variable, value)).host):
                return proxy
        return None

    def may_resolve(self, host: str, port: int) -> bool:
        """Whether the operator trusts the proxy with this host of an untrusted URL. `*` excludes local names."""
        is_local = is_local_name(host)
        return any(_matches(entry, host, port) for entry in self.trusted_hosts if entry != "*" or not is_local)

    def _lookup(self, *names: str) -> tuple[str, str]:
        spellings = (spelling for name in names for spelling in (name.lower(), name))
        return next(((name, self._values[name]) for name in spellings if name in self._values), ("", ""))


def is_local_name(host: str) -> bool:
    """Whether a host is a name that only a private network resolves."""
    name = host.lower().removesuffix(".")
    return _address(name) is None and ("." not in name or name.endswith(_LOCAL_SUFFIXES))


def proxy_variables(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the proxy variables that are set, in either case."""
    names = (spelling for name in PROXY_VARIABLES for spelling in (name, name.lower()))
    return {name: value for name in names if (value := variables.get(name, "").strip())}


def parse_proxy_hosts(text: object) -> object:
    """Validate comma-separated domains, addresses, networks or `*`."""
    if not isinstance(text, str):
        return text
    entries = tuple(re.findall(r"[^\s,]+", text.lower()))
    for entry in entries:
        if entry != "*" and not _NAME.fullmatch(entry.removeprefix("*").removeprefix(".")):
            try:
                ip_network(entry, strict=False)
            except ValueError:
                raise ValueError("must be domains such as files.example.org, or *, separated by commas") from None
    return entries


def authority(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _parse(variable: str, value: str) -> Proxy:
    """Parse a proxy's URL. No message quotes it, because it may contain a password."""
    with suppress(ValueError):
        parts = urlsplit(value if "://" in value else f"http://{value}")
        host = parts.hostname or ""
        is_bare = parts.path in {"", "/"} and not parts.query and not parts.fragment and parts.port != 0
        if parts.scheme in DEFAULT_PORTS and is_bare and (_NAME.fullmatch(host) or _address(host)):
            login = unquote_to_bytes(f"{parts.username}:{parts.password or ''}")
            authorization = None if parts.username is None else b"Basic " + b64encode(login)
            return Proxy(variable, parts.scheme, host, parts.port or DEFAULT_PORTS[parts.scheme], authorization)
    raise BadSetting(
        f"{variable} must be an HTTP proxy, such as http://user:password@proxy:3128, with special characters in the "
        "password percent-encoded. SOCKS is not supported. To connect directly, add the host to NO_PROXY."
    )


def _matches(entry: str, host: str, port: int) -> bool:
    """Match `*`, an address, a network, or a domain with its subdomains. An address or domain may have a port."""
    if entry == "*":
        return True
    if with_port := re.fullmatch(r"(\[.*\]|[^:]*):([0-9]{1,5})", entry):
        if int(with_port[2]) != port:
            return False
        entry = with_port[1]
    if (address := _address(host)) is not None:
        try:
            return address in ip_network(entry.strip("[]"), strict=False)
        except ValueError:
            return False
    domain = entry.removeprefix("*").strip(".")
    return f".{host.lower().removesuffix('.')}".endswith(f".{domain}")


def _address(host: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(host)
    except ValueError:
        return None


def _is_loopback(host: str) -> bool:
    if (address := _address(host)) is None:
        return f".{host.lower().removesuffix('.')}".endswith(".localhost")
    return address.is_loopback or address.is_unspecified
