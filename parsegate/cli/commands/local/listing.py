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
from parsegate.cli.local_memory.files import File, Spelling, folder_paths
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.installation import open_token_log
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.marks import Marks, find_marks_below, is_marked
from parsegate.cli.local_memory.place_moves import is_within
from parsegate.cli.local_memory.places import Places
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import printable

NONE_REMEMBERED: Final = (
    "Your commands remember no places. To search a folder for marks, such as a colleague's, run "
    "'parsegate local list FOLDER'. To make a place, run 'parsegate local add FOLDER'."
)
NONE_AT_PATH: Final = "There is no place at, above or below that path. To make one, run 'parsegate local add' with it."
MAX_CHOSEN_FOLDERS: Final = 20
"""A longer list would not fit on a screen, so subfolders are then counted with their parents."""


@click.command("list")
@click.argument("path", required=False, type=click.Path(exists=True, readable=False))
@output_option
@json_option
def list_places(path: str | None, output: Path | None, as_json: bool) -> None:
    """Show your places, and how many files are chosen for local mode.

    With PATH, show those at, above and below it, and search there for marked folders. That also finds the marks that
    were made by hand or by a colleague.

    Example: parsegate local list drive
    """
    home = HomeLog()
    settings, _ = validate_settings()
    with opening_record(output) as record:
        places = list(read_places([home, record]).values())
        chosen = find_chosen_paths([log for log in (record, home, open_token_log(settings)) if log is not None])
        files = {File("", (os.path.realpath(path),)) for path in chosen if os.path.isfile(path)}
        files -= Places(home, record, dry_run=True).find(files).keys()
    if path is not None:
        spellings = folder_paths(path)
        places = [place for place in places if _is_related(place.path, spellings)]
        files = {file for file in files if _is_related(file.paths[0], spellings)}
    counts = Counter(os.path.dirname(file.paths[0]) for file in files)
    response = {
        "items": [_describe(place) for place in sorted(places, key=lambda one: one.path) if not place.has_left],
        "chosen": [{"folder": folder, "files": number} for folder, number in sorted(counts.items())],
        "marks": None if path is None else _find_marks(path),
    }
    print_result(response, _print, as_json=as_json)


def _is_related(other: str, spellings: Collection[str]) -> bool:
    """Whether a path is at, above or below the argument."""
    return other in spellings or is_within(other, spellings) or any(is_within(path, {other}) for path in spellings)


def _find_marks(path: str) -> list[str]:
    """Return the marked folders at, above and below a path, each once. Warn of those that cannot be examined."""

    def warn(error: OSError) -> None:
        click.echo(printable(f"warning   Cannot look for marks at {error.filename}: {error.strerror}."), err=True)

    is_folder = os.path.isdir(path)
    folders = folder_paths(path) if is_folder else list(map(os.path.dirname, Spelling().paths_of(path)))
    found = list(find_marks_below(folders[0], warn)) if is_folder else []
    marks = Marks()
    for folder in folders:
        try:
            found += marks.at_or_above(folder)
        except OSError as error:
            warn(error)
    return sorted({os.path.realpath(folder): folder for folder in reversed(found)}.values())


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
    marks = response["marks"]
    if not response["items"] and not marks:
        click.echo(NONE_REMEMBERED if marks is None else NONE_AT_PATH)
    remembered = {os.path.realpath(item["path"]) for item in response["items"]}
    for folder in marks or ():
        if os.path.realpath(folder) not in remembered:
            click.echo(printable(f"{'marked':<9} {folder}"))
    for item in response["items"]:
        kind = ("folder" if item["is_folder"] else "file") if item["exists"] else "gone"
        remarks = ["marked" if item["has_mark"] else "no mark"] if kind == "folder" else []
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
