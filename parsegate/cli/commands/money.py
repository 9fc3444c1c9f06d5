"""``parsegate quote`` and ``parsegate usage``."""

import math
import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import Any, BinaryIO, Final

import click

from domain.errors import RequestRejected
from domain.money.upper_bounds import MayCostMore
from domain.settings import Settings, read_settings
from parsegate.cli.commands.parameters import DOCUMENT, Choice
from parsegate.cli.connection import UPLOAD_TIMEOUT_S, call, connect, has_server
from parsegate.cli.data_choice import reads_money
from parsegate.cli.formatting import format_dollars, pluralize
from parsegate.cli.local_mode import read_status
from parsegate.cli.money_tables import quote_notes, quote_table, usage_table
from parsegate.cli.output import json_option, print_json, print_result
from parsegate.cli.parse.inputs.exclude_patterns import ExcludePatterns, describe_excluded
from parsegate.cli.parse.inputs.finder import is_pattern
from parsegate.cli.parse.inputs.private_keys import is_private_key, key_warning
from parsegate.cli.quote_notes import price_notes, rate_note
from parsegate.cli.submission_options import (
    check_document_id,
    exclude_option,
    form_fields,
    submission_options,
    without_page_selection,
)
from parsegate.cli.tables import print_table, printable
from parsegate.cli.unknown_tenant import warn_if_unknown
from parsegate_client import Client
lazy from parsegate.cli.savings.estimate import estimate_savings
lazy from parsegate.cli.savings.report import describe_left_out, estimate_json, print_estimate
lazy from parsegate_client._uploads import part_name

MAX_FILES_PER_REQUEST: Final = 50
GROUPINGS: Final = ("day", "month", "tenant", "user", "token", "tag", "tier", "provenance")


@click.command()
@click.argument("paths", metavar="PATH...", nargs=-1, required=True)
@exclude_option
@submission_options
@click.option("--offline", is_flag=True, help="Show the saving on each tier even if a server is running.")
@json_option
def quote(
    paths: Sequence[str], exclude: Sequence[str], fields: Mapping[str, Any], offline: bool, as_json: bool
) -> None:
    """Show what documents would cost, and what routing would save. Nothing is stored or billed.

    PATH is a file, a folder or a quoted pattern. No server, token, API key or budget is needed. For each tier, you get
    the price at LlamaParse and the price with routing. Many pages are sampled, so that it takes about a minute at most.

    If a server is running and every PATH is a file, the server quotes them instead: each file's price, and when parsing
    could start. Files count against the budget in the order given.

    The exit status is 1 if a file that you name cannot be priced, such as audio.

    Example: parsegate quote contracts
    """
    names = [path for path in paths if not os.path.isdir(path) and not is_pattern(path)]
    for name in names:
        if not os.path.isfile(name):
            raise click.BadParameter(f"{name!r} is not a file or a folder.", param_hint="PATH")
    patterns = ExcludePatterns(exclude)
    excluded = set(filter(patterns.check_argument, names))
    taken = [name for name in names if name not in excluded]
    if not as_json:  # A script may read both outputs as one stream.
        warn_of_keys(taken)
    settings = read_settings()
    if offline or len(names) < len(paths) or not has_server(settings):
        _show_estimate(paths, exclude, fields, settings, as_json=as_json)
        return
    patterns.reject_lists()
    if not as_json:
        if excluded:
            click.echo(describe_excluded(excluded), err=True)
        patterns.warn()
    files = [DOCUMENT.convert(path, None, click.get_current_context()) for path in taken]
    if not files:
        raise RequestRejected("Found no documents to quote.")
    check_document_id(fields, len(files))
    show_quote(files, {**fields, "documents_only": True}, as_json)


def warn_of_keys(paths: Sequence[str]) -> None:
    """Warn of each of these files that is a private key."""
    for path in filter(is_private_key, paths):
        click.echo(key_warning(path), err=True)


def _show_estimate(
    paths: Sequence[str], exclude: Sequence[str], fields: Mapping[str, Any], settings: Settings, *, as_json: bool
) -> None:
    """Print what routing would save, without a server."""
    # A script may read the JSON, the warnings and the progress as one stream.
    estimate = estimate_savings(
        paths, fields, settings, exclude=exclude, logs_progress=not as_json, warns_of_patterns=not as_json
    )
    left_out = estimate.inventory.left_out
    if not estimate.inventory.files and not estimate.inventory.parsed_locally:
        if not left_out:
            message = "Found no documents to quote. Hidden files and earlier results are skipped."
            raise RequestRejected(" ".join([message, *estimate.notes]))
        raise RequestRejected("\n".join(["No file can be priced:", *describe_left_out(left_out)]))
    if as_json:
        print_json(estimate_json(estimate))
    else:
        print_estimate(estimate, paths, exclude)
    if not left_out.keys().isdisjoint(paths):
        raise click.exceptions.Exit(1)


def show_quote(files: Sequence[Path], fields: Mapping[str, Any], as_json: bool) -> None:
    """Print what the documents would cost if submitted with these fields."""
    with connect(timeout_s=UPLOAD_TIMEOUT_S) as client:
        read_status(client)
        # Split evenly, because the API returns an error for a request whose only file cannot be priced.
        count = math.ceil(len(files) / MAX_FILES_PER_REQUEST)
        bounds = [len(files) * number // count for number in range(count + 1)]
        parts = [_quote(client, files[first:end], fields) for first, end in pairwise(bounds)]
        response = parts[0] if len(parts) == 1 else _combine_quotes(client, parts, fields)
    if as_json:
        print_json(response)
    else:
        print_table(quote_table(response))
        for line in (*quote_notes(response), *price_notes(response["files"]), rate_note(response)):
            click.echo(line)
    if any("error" in file for file in response["files"]):
        raise click.exceptions.Exit(1)


def _combine_quotes(client: Client, parts: Sequence[Mapping[str, Any]], fields: Mapping[str, Any]) -> dict[str, Any]:
    """Merge the quotes from several requests into one, so that their files share the budget."""
    files = [file for part in parts for file in part["files"]]
    names = ("filename", "pages", "pages_guessed", "kind", "estimated_pages", "sheets", "local_pages", "reused_pages")
    counted = [{name: file[name] for name in names if name in file} for file in files if "error" not in file]
    body = {"documents": counted, **without_page_selection(fields)}
    response = call(client, "POST", "/v1/quote", json=body) if counted else parts[0]
    priced = iter(response["files"])
    merged = [file if "error" in file else _merge_file(file, next(priced)) for file in files]
    return {**response, "files": merged, "is_upper_bound": all(file["is_upper_bound"] for file in merged)}


def _merge_file(first: Mapping[str, Any], combined: Mapping[str, Any]) -> dict[str, Any]:
    """Complete a file's combined quote with what only the request that had the file and its page selection knows."""
    merged = dict(combined)
    if "routing_note" in first:
        merged["routing_note"] = first["routing_note"]
    is_still_capped = first["is_upper_bound"] and combined["pages"] >= first["pages"]
    if is_still_capped and combined.get("price_note") == MayCostMore.CONTINUES:
        merged["is_upper_bound"] = True
        del merged["price_note"]
    return merged


def _quote(client: Client, files: Sequence[Path], fields: Mapping[str, Any]) -> dict[str, Any]:
    with ExitStack() as stack:
        parts = [file_part(path, stack) for path in files]
        return call(client, "POST", "/v1/quote", files=parts, data=form_fields(fields))


def file_part(path: Path, stack: ExitStack) -> tuple[str, tuple[str, BinaryIO]]:
    """Open a file, until `stack` closes, as a part of a multipart form."""
    try:
        # A name on disk need not be valid UTF-8.
        return "file", (part_name(click.format_filename(path.name)), stack.enter_context(path.open("rb")))
    except OSError as error:
        raise RequestRejected(f"Cannot read {printable(path)}: {error.strerror}.") from None


@click.command()
@click.option(
    "--by",
    multiple=True,
    default=["day"],
    show_default=True,
    type=Choice(GROUPINGS),
    help="How to group the rows. Repeat it for a row per combination.",
)
@click.option("--since", default=None, help="Start: an age (7d, 12h), a date, a month (2027-01), or a time.")
@click.option("--until", default=None, help="End: an age, a date or month (inclusive), or a time.")
@click.option("--tenant", default=None, help="Filter by tenant.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV.")
@json_option
@reads_money
def usage(
    by: Sequence[str], since: str | None, until: str | None, tenant: str | None, as_csv: bool, as_json: bool
) -> None:
    """Report settled costs. Dates are in the budget's time zone.

    Example: parsegate usage --by tenant --by month --since 2027-01 --csv
    """
    if as_csv and as_json:
        raise click.UsageError("Use either --csv or --json.")
    filters = {"by": ",".join(by), "since": since, "until": until, "tenant": tenant}
    params = {name: value for name, value in filters.items() if value is not None}
    with connect() as client:
        if as_csv:
            click.echo(client.request("GET", "/v1/usage", params={**params, "format": "csv"}).text, nl=False)
            warn_if_unknown(client, tenant)
            return
        response = call(client, "GET", "/v1/usage", params=params)
        if warn_if_unknown(client, tenant) and not as_json:
            return
    print_result(response, _print_usage, as_json=as_json)


def _print_usage(response: Mapping[str, Any]) -> None:
    click.echo(usage_table(response))
    if "tag" in response["by"].split(",") and response["rows"]:
        click.echo("A job with several tags counts in the row of each, and once in the total.")
    if response.get("saved_credits"):
        click.echo(_describe_savings(response))
    if response["rows_left_off"]:
        click.echo(f"{response['rows_left_off']} more rows are not shown. Narrow the range with --since and --until.")


def _describe_savings(usage: Mapping[str, Any]) -> str:
    saved = f"{pluralize(usage['saved_credits'], 'credit')} ({format_dollars(usage['saved_usd'])})"
    if privacy_cost := usage.get("privacy_cost_credits"):
        return f"Reuse and routing saved {saved}, after {pluralize(privacy_cost, 'credit')} for private tokens."
    if not (by_routing := usage.get("routing_saved_credits")):
        return f"Reuse saved {saved}."
    if by_routing == usage["saved_credits"]:
        return f"Routing saved {saved}."
    return f"Reuse and routing saved {saved}. Routing's part is {pluralize(by_routing, 'credit')}."
