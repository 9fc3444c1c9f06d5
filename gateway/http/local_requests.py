"""Tells a request from the installation's own network from one that may come from the internet."""

from ipaddress import IPv6Address, ip_address, ip_network
from typing import Final

import falcon.asgi

FORWARDING_HEADERS: Final = frozenset(
    {b"forwarded", b"via", b"x-real-ip", b"x-client-ip", b"true-client-ip", b"cf-connecting-ip"}
)
FORWARDING_PREFIX: Final = b"x-forwarded-"

# Not `is_global`, which changes with Python. It is also false for 6to4, Teredo and a site's own NAT64 prefix, through
# which clients arrive from the internet.
LOCAL_NETWORKS: Final = tuple(
    ip_network(network)
    for network in (
        # Loopback
        "127.0.0.0/8",
        "::1/128",
        # Private
        "10.0.0.0/8",
        "172.16.0.0/12",
        "192.168.0.0/16",
        "fc00::/7",
        # Link-local
        "169.254.0.0/16",
        "fe80::/10",
        # Never routed on the internet, so clusters and VPNs use them as private ranges.
        "100.64.0.0/10",  # carrier-grade NAT
        "198.18.0.0/15",  # benchmarks
        "240.0.0.0/4",  # reserved
        # Documentation. Container networks are often copied from an example.
        "192.0.2.0/24",
        "198.51.100.0/24",
        "203.0.113.0/24",
        "2001:db8::/32",
        "3fff::/20",
    )
)


def is_local_request(req: falcon.asgi.Request) -> bool:
    """True if a request comes straight from an address in `LOCAL_NETWORKS`.

    A proxy that adds no header cannot be told from a local client, so it must block such a route itself.
    """
    names = (name for name, _ in req.scope["headers"])
    if any(name in FORWARDING_HEADERS or name.startswith(FORWARDING_PREFIX) for name in names):
        return False
    address = ip_address(req.remote_addr)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return any(address in network for network in LOCAL_NETWORKS)
