"""``parsegate local``: the places that the tag `local-only` has made."""

import os
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from domain.clock import format_utc
from domain.errors import RequestRejected, StoreUnavailable
from parsegate.cli.local_memory.files import Spelling, folder_paths
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import LocalLog, Place
from parsegate.cli.local_memory.notes import NO_HOME, shorten
from parsegate.cli.local_memory.place_moves import is_within
from parsegate.cli.local_memory.places import ended, merge
from parsegate.cli.output import json_option, print_result
from parsegate.cli.parse.record.manifest import STATE_FOLDER, open_manifest
from parsegate.cli.tables import printable

_output_option: Final = click.option(
    "-o",
    "--output",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Also read this output folder, which may have places that your home directory lacks.",
)


@click.group()
def local() -> None:
    """List or remove the places that stay local.

    A file or folder that you parse with --tag local-only becomes a place. Whatever is later saved at or below it gets
    the tag too. These commands need no server.

    Example: parsegate local list
    """


@local.command("list")
@_output_option
@json_option
def list_places(output: Path | None, as_json: bool) -> None:
    """Show the places that the tag local-only has made.

    Example: parsegate local list
    """
    places = _read_places(HomeLog(), output).values()
    items = [_describe(place) for place in sorted(places, key=lambda one: one.path) if not _has_left(place)]
    print_result({"items": items}, _print_places, as_json=as_json)


@local.command("remove")
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(readable=False))
@_output_option
def remove_places(paths: Sequence[str], output: Path | None) -> None:
    """End a place, so that files which are saved there later no longer get the tag.

    This buys nothing, and the files that were already parsed keep their tag.

    Example: parsegate local remove drive/hr
    """
    home = HomeLog()
    places = _read_places(home, output)
    named = [_find_place(path, places) for path in paths]
    origins = {place.origin for place in named}
    real_paths = {os.path.realpath(place.path) for place in named}
    related = [place for place in places.values() if place.origin in origins]
    removed = {place.path: place for place in related if not _is_other_folder(place, real_paths)}
    now_ns = time.time_ns()
    # An end covers every earlier place with its origin, so those that remain are tagged again after it.
    changes = [replace(place, time_ns=now_ns + 1) for place in related if place.path not in removed]
    changes += [ended(place, now_ns) for place in removed.values()]
    home.save_places(changes)
    if home.has_failed_to_write and (output is None or any(place.is_on for place in home.places_from(origins))):
        raise StoreUnavailable(f"{NO_HOME} Nothing was removed.")
    for folder in [*home.output_folders(), *filter(None, [output])]:
        _change_output_folder(folder, changes)
    for place in removed.values():
        if not _has_left(place):
            click.echo(printable(f"removed   {shorten(place.path)}"))
    click.echo("Files that were already parsed keep their tag.")
    _note_overlaps(removed, [place for place in places.values() if place.path not in removed])


def _read_places(home: HomeLog, output: Path | None) -> dict[str, Place]:
    stored = home.all_places()
    if output is not None:
        with _opening_log(output) as log:
            stored += log.all_places()
    return {path: place for path, place in merge(stored).items() if place.is_on}


@contextmanager
def _opening_log(folder: Path, *, may_write: bool = False) -> Iterator[LocalLog]:
    if not (folder / STATE_FOLDER).is_dir():
        raise RequestRejected(f"{folder} is not an output folder of 'parsegate parse'.")
    with open_manifest(folder, partial(click.echo, err=True), dry_run=not may_write) as manifest:
        yield manifest.log


def _change_output_folder(folder: Path, changes: Collection[Place]) -> None:
    """The folder may next be used with another home directory. With this one, a run would end the places there."""
    try:
        if (folder / STATE_FOLDER).is_dir():
            with _opening_log(folder, may_write=True) as log:
                origins = {place.origin for place in log.places_from({place.origin for place in changes})}
                log.save_places(place for place in changes if place.origin in origins)
    except StoreUnavailable as error:
        click.echo(printable(f"warning: {error} It learns of this at your next run."), err=True)


def _find_place(path: str, places: Mapping[str, Place]) -> Place:
    """Raises `RequestRejected` unless the path itself is a place."""
    spellings = [*folder_paths(path), *Spelling().paths_of(os.path.normpath(path))]
    place = next((places[one] for one in spellings if one in places), None)
    if place is not None and not _has_left(place):
        return place
    if place is not None:
        problem = "has moved, and 'parsegate local list' shows where it is now"
    elif above := [other for other in places if any(is_within(one, {other}) for one in spellings)]:
        problem = f"is no place of its own, but a part of {shorten(above[0])}"
    else:
        problem = "is not a place. See 'parsegate local list', and add -o DIR if only an output folder has it"
    raise RequestRejected(printable(f"{path} {problem}. Nothing was removed."))


def _is_other_folder(place: Place, real_paths: Collection[str]) -> bool:
    """Whether a place is a folder of its own, such as a copy, and no former path or other spelling of a removed one."""
    return place.is_folder and os.path.isdir(place.path) and os.path.realpath(place.path) not in real_paths


def _has_left(place: Place) -> bool:
    return place.has_moved and not os.path.isdir(place.path)


def _note_overlaps(paths: Collection[str], remaining: Collection[Place]) -> None:
    """Say which places remain below or above the removed `paths`."""
    if any(is_within(place.path, paths) for place in remaining):
        click.echo("Other places below it remain. See 'parsegate local list'.")
    for place in remaining:
        if place.is_folder and any(is_within(path, {place.path}) for path in paths):
            click.echo(printable(f"It is still a part of {shorten(place.path)}."))


def _describe(place: Place) -> dict[str, Any]:
    return {
        "path": place.path,
        "is_folder": place.is_folder,
        "exists": os.path.exists(place.path),
        "tagged_at": format_utc(datetime.fromtimestamp(place.time_ns / 1e9, UTC)),
        "excluded": [exclusion.patterns for exclusion in place.exclusions if exclusion.patterns],
    }


def _print_places(response: Mapping[str, Any]) -> None:
    if not response["items"]:
        click.echo("There are no places. To make one, parse a folder with --tag local-only.")
    for item in response["items"]:
        kind = ("folder" if item["is_folder"] else "file") if item["exists"] else "gone"
        runs = " and also ".join(" or ".join(patterns) for patterns in item["excluded"])
        excluded = f"  (except what matches {runs})" if runs else ""
        click.echo(printable(f"{kind:<9} {item['path']}{excluded}"))
