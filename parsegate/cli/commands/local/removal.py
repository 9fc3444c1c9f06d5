"""``parsegate local remove``."""

import os
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from domain.errors import RequestRejected, StoreUnavailable
from parsegate.cli.commands.local.stored_places import opening_record, output_option, read_places
from parsegate.cli.local_memory.files import Spelling, folder_paths
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.marks import MARK, Marks, find_marks_below, has_mark, is_named_like_mark
from parsegate.cli.local_memory.notes import NO_HOME, shorten
from parsegate.cli.local_memory.place_moves import is_within
from parsegate.cli.local_memory.places import Places, ended, time_after
from parsegate.cli.parse.record.manifest import STATE_FOLDER
from parsegate.cli.tables import printable


@click.command("remove")
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(readable=False))
@output_option
def remove_places(paths: Sequence[str], output: Path | None) -> None:
    """End a place, so that its later files can be uploaded.

    This deletes the folder's mark, also if a colleague made it. It buys nothing, and the files that were already
    parsed keep their tag.

    Example: parsegate local remove drive/hr
    """
    home = HomeLog()
    marked = [path for path in dict.fromkeys(paths) if _has_mark(path)]
    # A folder may have moved here since the last run, and the next one would then make it a place again.
    Places(home).find([], [path for path in paths if os.path.isdir(path)])
    with opening_record(output) as record:
        places = read_places([home, record])
    named = [place for path in paths if (place := _find_place(path, places, is_marked=path in marked))]
    for path in marked:
        _delete_mark(path)
    removed = _forget(named, places, home, output)
    shown = [*(place.path for place in removed if not place.has_left), *map(os.path.realpath, marked)]
    for path in dict.fromkeys(shown):
        click.echo(printable(f"removed   {shorten(path)}"))
    click.echo(
        "Files that were already parsed keep their tag. Those that 'local add' found are bought with --upload-local."
    )
    remaining = places.keys() - {place.path for place in removed}
    _note_overlaps(set(shown), remaining)


def _has_mark(path: str) -> bool:
    try:
        return has_mark(path)
    except OSError as error:
        problem = f"Cannot look for {MARK} in {path}: {error.strerror}."
        raise StoreUnavailable(printable(f"{problem} Nothing was removed.")) from None


def _delete_mark(folder: str) -> None:
    path = os.path.join(folder, MARK)
    try:
        Path(path).unlink(missing_ok=True)
    except OSError as error:
        raise StoreUnavailable(printable(f"Cannot delete {path}: {error.strerror}. The folder stays local.")) from None


def _forget(named: Collection[Place], places: Mapping[str, Place], home: HomeLog, output: Path | None) -> list[Place]:
    """End remembered places in every log, with their other spellings and former paths. Return them all."""
    if not named:
        return []
    origins = {place.origin for place in named}
    real_paths = {os.path.realpath(place.path) for place in named}
    related = [place for place in places.values() if place.origin in origins]
    removed = {place.path: place for place in related if not _is_other_folder(place, real_paths)}
    end_ns = time_after(related, time.time_ns())
    # An end covers every earlier place with its origin, so those that remain are tagged again after it.
    changes = [replace(place, time_ns=end_ns + 1) for place in related if place.path not in removed]
    changes += [ended(place, end_ns) for place in removed.values()]
    home.save_places(changes)
    home.forget_contents(removed.values())
    if home.has_failed_to_write and (output is None or any(place.is_on for place in home.places_from(origins))):
        raise StoreUnavailable(f"{NO_HOME} So your commands still remember the place.")
    for folder in [*home.output_folders(), *filter(None, [output])]:
        _change_output_folder(folder, changes)
    return list(removed.values())


def _change_output_folder(folder: Path, changes: Collection[Place]) -> None:
    """The folder may next be used with another home directory. With this one, a run would end the places there."""
    try:
        with opening_record(folder if (folder / STATE_FOLDER).is_dir() else None, may_write=True) as log:
            if log is not None:
                origins = {place.origin for place in log.places_from({place.origin for place in changes})}
                log.save_places(place for place in changes if place.origin in origins)
    except StoreUnavailable as error:
        click.echo(printable(f"warning: {error} It learns of this at your next run."), err=True)


def _find_place(path: str, places: Mapping[str, Place], *, is_marked: bool) -> Place | None:
    """Return the remembered place at a path, if any. Raises `RequestRejected` unless there is that or a mark."""
    spellings = [*folder_paths(path), *Spelling().paths_of(os.path.normpath(path))]
    place = next((places[one] for one in spellings if one in places), None)
    if place is not None and not place.has_left:
        return place
    if is_marked:
        return None
    if place is not None:
        problem = "has moved, and 'parsegate local list' shows where it is now"
    elif any(map(is_named_like_mark, spellings)):
        problem = "stays local because of its name. To end that, rename it"
    elif above := next(_places_above(spellings, places), None):
        problem = f"is no place of its own, but a part of {shorten(above)}"
    else:
        problem = "is not a place. See 'parsegate local list', and add -o DIR if only an output folder has it"
    raise RequestRejected(printable(f"{path} {problem}. Nothing was removed."))


def _is_other_folder(place: Place, real_paths: Collection[str]) -> bool:
    """Whether a place is a folder of its own, such as a copy, and no former path or other spelling of a removed one."""
    return place.is_folder and os.path.isdir(place.path) and os.path.realpath(place.path) not in real_paths


def _places_above(paths: Collection[str], remembered: Collection[str]) -> Iterator[str]:
    """Yield the remembered and the marked folders that contain one of the paths."""
    yield from (other for other in remembered if any(is_within(path, {other}) for path in paths))
    marks = Marks()
    for path in paths:
        with suppress(OSError):
            yield from marks.at_or_above(os.path.dirname(path))


def _note_overlaps(paths: Collection[str], remaining: Collection[str]) -> None:
    """Say which places remain below or above the removed `paths`."""
    if any(is_within(other, paths) for other in remaining):
        click.echo("Other places below it remain. See 'parsegate local list'.")
    marked_below = (folder for path in paths for folder in find_marks_below(path, on_error=lambda _: None))
    for folder in sorted(set(marked_below).difference(remaining)):
        click.echo(printable(f"{shorten(folder)} has a mark of its own, and stays local."))
    for folder in dict.fromkeys(_places_above(paths, remaining)):
        click.echo(printable(f"It is still a part of {shorten(folder)}."))
