"""Tells a misspelt ``--tenant`` from a tenant that has nothing to show."""

import click

from parsegate.cli.connection import call
from parsegate_client import Client


def warn_if_unknown(client: Client, tenant: str | None) -> bool:
    """Say on standard error if no tenant has this name, with a near match. Returns True if so."""
    if tenant is None:
        return False
    note = call(client, "GET", "/v1/sent", params={"tenant": tenant, "limit": 1}).get("note")
    if note is not None:
        click.echo(note, err=True)
    return note is not None
