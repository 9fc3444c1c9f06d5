"""``parsegate storage``."""

from collections.abc import Mapping
from typing import Any

import click

from domain.config.storage_quotas import format_size
from parsegate.cli.connection import call_once
from parsegate.cli.data_choice import reads_data
from parsegate.cli.output import print_result
from parsegate.cli.tables import print_rows


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON, with sizes in bytes.")
@reads_data
def storage(as_json: bool) -> None:
    """Show how much each tenant stores, and its quota (PARSEGATE_STORAGE_QUOTA).

    Example: parsegate storage
    """
    response = call_once("GET", "/v1/storage")
    print_result(response, _print_storage, as_json=as_json)


def _print_storage(response: Mapping[str, Any]) -> None:
    rows = [
        {
            "tenant": item["tenant"],
            "used": format_size(item["used_bytes"]),
            "quota": "unlimited" if item["quota_bytes"] is None else format_size(item["quota_bytes"]),
            "remaining": "-" if item["remaining_bytes"] is None else format_size(item["remaining_bytes"]),
        }
        for item in response["items"]
    ]
    print_rows(rows, wrap=["tenant"])
