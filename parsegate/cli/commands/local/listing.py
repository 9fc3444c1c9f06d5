"""``parsegate local list``."""

import os
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click

from domain.clock import format_utc
from domain.settings import validate_settings
from parsegate.cli.commands.local.stored_places import opening_record, output_option, read_places
from parsegate.cli.formatting import pluralize
from parsegate.cli.local_memory.choices import find_chosen_paths
from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.installation import open_token_log
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.marks import is_marked
from parsegate.cli.local_memory.places import Places
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import printable

MAX_CHOSEN_FOLDERS: Final = 20
"""A longer list would not fit on a screen, so subfolders are then counted with their parents."""


@click.command("list")
@output_option
@json_option
def list_places(output: Path | None, as_json: bool) -> None:
    """Show your places, and how many files are chosen for local mode.

    A folder that a colleague has marked stays local too, but is not listed.

    Example: parsegate local list
    """
    home = HomeLog()
    settings, _ = validate_settings()
    with opening_record(output) as record:
        places = read_places([home, record]).values()
        chosen = find_chosen_paths([log for log in (record, home, open_token_log(settings)) if log is not None])
        files = {File("", (os.path.realpath(path),)) for path in chosen if os.path.isfile(path)}
        files -= Places(home, record, dry_run=True).find(files).keys()
    counts = Counter(os.path.dirname(file.paths[0]) for file in files)
    response = {
        "items": [_describe(place) for place in sorted(places, key=lambda one: one.path) if not place.has_left],
        "chosen": [{"folder": folder, "files": number} for folder, number in sorted(counts.items())],
    }
    print_result(response, _print, as_json=as_json)


def _describe(place: Place) -> dict[str, Any]:
    return {
        "path": place.path,
        "is_folder": place.is_folder,
        "exists": os.path.exists(place.path),
        "has_mark": is_marked(place.path),
        "tagged_at": format_utc(datetime.fromtimestamp(place.time_ns / 1e9, UTC)),
        "excluded": [exclusion.patterns for exclusion in place.exclusions if exclusion.patterns],
    }


def _print(response: Mapping[str, Any]) -> None:
    if not response["items"]:
        click.echo("There are no places. To make one, run 'parsegate local add' with a folder.")
    for item in response["items"]:
        kind = ("folder" if item["is_folder"] else "file") if item["exists"] else "gone"
        remarks = ["no mark"] if kind == "folder" and not item["has_mark"] else []
        if item["excluded"] and not item["has_mark"]:
            runs = " and also ".join(" or ".join(patterns) for patterns in item["excluded"])
            remarks.append(f"except what matches {runs}")
        suffix = f"  ({'; '.join(remarks)})" if remarks else ""
        click.echo(printable(f"{kind:<9} {item['path']}{suffix}"))
    if response["chosen"]:
        _print_chosen(response["chosen"])


def _print_chosen(chosen: Sequence[Mapping[str, Any]]) -> None:
    counts = Counter({one["folder"]: one["files"] for one in chosen})
    while len(counts) > MAX_CHOSEN_FOLDERS and (deepest := _deepest(counts)):
        for folder in deepest:
            counts[os.path.dirname(folder)] += counts.pop(folder)
    click.echo("\nLocal mode was chosen for these files, so paid runs leave them and their later versions local:")
    for folder, number in sorted(counts.items()):
        click.echo(printable(f"{pluralize(number, 'file'):>12}  in {folder}"))
    click.echo("To buy them, repeat the command that parsed them, once, with --upload-local instead of --mode local.")


def _deepest(folders: Collection[str]) -> list[str]:
    """None of them once all are just below the root."""
    depth = max(folder.count("/") for folder in folders)
    return [folder for folder in folders if folder.count("/") == depth > 1]
