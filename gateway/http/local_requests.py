"""Tells a request from the installation's own network from one that may come from the internet."""

from ipaddress import IPv6Address, ip_address
from typing import Final

import falcon.asgi

FORWARDING_HEADERS: Final = frozenset(
    {b"forwarded", b"via", b"x-real-ip", b"x-client-ip", b"true-client-ip", b"cf-connecting-ip"}
)
FORWARDING_PREFIX: Final = b"x-forwarded-"


def is_local_request(req: falcon.asgi.Request) -> bool:
    """True if a request comes straight from an address that is not global.

    A proxy that adds no header cannot be told from a local client, so it must block such a route itself.
    """
    names = (name for name, _ in req.scope["headers"])
    if any(name in FORWARDING_HEADERS or name.startswith(FORWARDING_PREFIX) for name in names):
        return False
    address = ip_address(req.remote_addr)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return not address.is_global
