"""Finds and describes open billing discrepancies, for the commands that mention them beside their own work."""

from collections.abc import Mapping
from typing import Any, Final

from parsegate_client import Client, ParsegateError

MAX_LISTED: Final = 1000
"""The server's limit for one request."""


def find_discrepancies(client: Client) -> list[Mapping[str, Any]]:
    """Return the newest open discrepancies that the token may see, or none if the server does not list them."""
    try:
        return list(client.request("GET", "/v1/drifts", params={"limit": MAX_LISTED}).json()["items"])
    except ParsegateError:
        return []


def count_discrepancies(number: int) -> str:
    if number == 1:
        return "1 open billing discrepancy"
    if number == MAX_LISTED:
        return f"at least {number:,} open billing discrepancies"
    return f"{number:,} open billing discrepancies"


def advise_on_discrepancies(*, is_trial: bool) -> str:
    flag = " --simulator" if is_trial else ""
    return f"see 'parsegate drifts list{flag}'"
