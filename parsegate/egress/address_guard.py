"""SSRF guard for untrusted URLs (`source_url`, `callback_url`, `webhook_url`).

Unless allow-listed, it rejects addresses that IANA does not list as globally reachable, cloud metadata services, and
IPv6 addresses that embed such an IPv4 address. The URL check only gives an early error. The protection is the
transport's check of the address that it connects to.
"""

import re
import socket
from collections.abc import Sequence
from ipaddress import (
    IPv4Address,
    IPv4Network,
    IPv6Address,
    IPv6Network,
    ip_address,
    ip_network,
)
from typing import Final

import httpx

from domain.errors import BadSetting, RequestRejected

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

# https://www.iana.org/assignments/iana-ipv4-special-registry, spelled out: `ipaddress`'s own lists change with Python.
_REFUSED_V4: Final = tuple(
    IPv4Network(network)
    for network in (
        "0.0.0.0/8",  # this network, unspecified
        "10.0.0.0/8",  # private
        "100.64.0.0/10",  # carrier-grade NAT; Alibaba's metadata service
        "127.0.0.0/8",  # loopback
        "168.63.129.16/32",  # Azure's metadata and agent service, though it looks public
        "169.254.0.0/16",  # link-local; most clouds' metadata service
        "172.16.0.0/12",  # private
        "192.0.0.0/24",  # protocol assignments; Oracle's metadata service
        "192.0.2.0/24",  # documentation
        "192.88.99.0/24",  # 6to4 relays
        "192.168.0.0/16",  # private
        "198.18.0.0/15",  # benchmarks
        "198.51.100.0/24",  # documentation
        "203.0.113.0/24",  # documentation
        "224.0.0.0/4",  # multicast
        "240.0.0.0/4",  # reserved, broadcast
    )
)
_GLOBAL_V6: Final = IPv6Network("2000::/3")
_REFUSED_V6: Final = tuple(
    IPv6Network(network)
    for network in (
        "2001::/23",  # protocol assignments, Teredo, ORCHID
        "2001:db8::/32",  # documentation
        "3fff::/20",  # documentation
    )
)
_NAT64: Final = IPv6Network("64:ff9b::/96")

MAX_HOST_LENGTH: Final = 253
_HOST_NAME: Final = re.compile(r"(?!-)[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*", re.ASCII)
_NUMBER: Final = re.compile(r"(.*\.)?(\d+|0x[0-9a-f]*)", re.ASCII)
"""A host that ends in a number must be a valid address, because some resolvers wrap a number that is too large
(https://url.spec.whatwg.org/#ends-in-a-number-checker).
"""
_LOOPBACK: Final = (IPv4Address("127.0.0.1"), IPv6Address("::1"))


def _embedded_ipv4(address: Address) -> IPv4Address | None:
    """Return the IPv4 address inside a NAT64, IPv4-mapped or 6to4 address."""
    if isinstance(address, IPv4Address):
        return None
    if address in _NAT64:
        return IPv4Address(int(address) & 0xFFFF_FFFF)
    return address.ipv4_mapped or address.sixtofour


def is_public(address: Address) -> bool:
    """Return True if the address is globally reachable."""
    embedded = _embedded_ipv4(address)
    if embedded is not None:
        return is_public(embedded)
    if isinstance(address, IPv4Address):
        return not any(address in network for network in _REFUSED_V4)
    return address in _GLOBAL_V6 and not any(address in network for network in _REFUSED_V6)


def _parse_literal(host: str) -> Address | None:
    """Parse a host as an address, including the C library's forms: ``127.1``, ``0x7f1``, ``2130706433``."""
    try:
        return ip_address(host)
    except ValueError:
        pass
    try:
        return IPv4Address(socket.inet_aton(host))
    except OSError:
        return None


class AddressGuard:
    """Decides which hosts may be reached.

    `allowed` lists permitted private host names, addresses and CIDR networks. Raises BadSetting for a malformed entry.
    """

    def __init__(self, allowed: Sequence[str] = ()) -> None:
        names: set[str] = set()
        networks: list[Network] = []
        for entry in filter(None, (text.strip().lower().rstrip(".").strip("[]") for text in allowed)):
            try:
                networks.append(ip_network(entry, strict=False))
            except ValueError:
                if not _HOST_NAME.fullmatch(entry):
                    raise BadSetting(
                        f"PARSEGATE_PRIVATE_HOSTS: {entry!r} is not a host name, an address or a network"
                    ) from None
                names.add(entry)
        self._names = frozenset(names)
        self._networks = tuple(networks)

    def check_url(self, url: str | httpx.URL) -> None:
        """Raise RequestRejected if the URL is not HTTP(S), contains credentials or is visibly private.

        Makes no DNS lookup.
        """
        try:
            parsed = httpx.URL(url)
            # httpx decodes the name lazily, so force it to reject an undecodable one.
            _ = parsed.host
        except (httpx.InvalidURL, UnicodeError) as error:
            raise RequestRejected(f"the URL is malformed: {str(error)[:120]}") from None
        if parsed.scheme not in {"http", "https"}:
            raise RequestRejected("the URL must start with http:// or https://")
        if parsed.userinfo:
            raise RequestRejected("the URL must not contain a user name or password")
        if parsed.port is not None and not 0 < parsed.port < 65536:
            raise RequestRejected(f"the URL has the invalid port {parsed.port}")
        host = parsed.raw_host.decode("ascii").removesuffix(".")
        address = _parse_literal(host)
        is_name = len(host) <= MAX_HOST_LENGTH and _HOST_NAME.fullmatch(host) and not _NUMBER.fullmatch(host)
        if address is None and not is_name:
            raise RequestRejected("the URL has no valid host")
        if host in self._names:
            return
        if host == "localhost" or host.endswith(".localhost"):
            refused = not any(self._allows(loopback) for loopback in _LOOPBACK)
        else:
            refused = address is not None and not self._allows(address)
        if refused:
            raise RequestRejected(self._refusal_message(host))

    def permitted(self, host: str, addresses: Sequence[str]) -> list[str]:
        """Return the host's permitted addresses, in order. Raises RequestRejected if all are rejected."""
        name = host.lower().removesuffix(".")
        if name in self._names:
            return list(addresses)
        accepted = [text for text in addresses if self._allows(ip_address(text))]
        if addresses and not accepted:
            raise RequestRejected(self._refusal_message(name))
        return accepted

    def _allows(self, address: Address) -> bool:
        # A zone (fe80::1%eth0) occurs only on link-local addresses, which are private.
        forms = [form for form in (address, _embedded_ipv4(address)) if form is not None]
        return is_public(address) or any(form in network for form in forms for network in self._networks)

    @staticmethod
    def _refusal_message(host: str) -> str:
        return (
            f"the host {host} is private or reserved; an operator can allow it with the setting PARSEGATE_PRIVATE_HOSTS"
        )


def check_url(url: str, allowed: Sequence[str] = ()) -> None:
    """Check one URL with `AddressGuard.check_url`."""
    AddressGuard(allowed).check_url(url)
