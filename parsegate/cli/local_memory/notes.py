"""Tells the user what a command has made local, how far that reaches, and how to end it."""

import os
import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from parsegate.cli.formatting import pluralize
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.marks import is_named_like_mark
from parsegate.cli.local_memory.places import Places

MAX_NAMED_PLACES: Final = 3
"""More paths would make the advice too long to read."""
NEW_FILES: Final = "New files are not covered. To keep a whole folder local, run 'parsegate local add' with it."
HAS_BECOME_LOCAL: Final = "It was made local after this command began, so it is not uploaded. Run the command again."
UPLOADED: Final = "It was uploaded to LlamaParse before, or its upload had begun. The tag does not undo that."
NO_HOME: Final = "Parsegate cannot write to the home directory, or to XDG_STATE_HOME if that is set."


def describe_choice(number: int, *, covers_edits: bool) -> str:
    """Say for how many files a run has chosen local mode."""
    files, them = _count(number)
    edits = f", also when you edit {them}" if covers_edits else ""
    return f"Local mode is remembered for {files}{edits}. Only --upload-local or --mode real uploads such files."


def describe_paid(number: int) -> str:
    """Warn that a choice does not cover the files of a folder that already have a paid result."""
    files, them = _count(number)
    return (
        f"warning   LlamaParse has already parsed {files}, so a paid run still uploads {them} after an edit. "
        f"To keep {them} private, run 'parsegate local add' with the folder."
    )


def describe_tagged(files: Iterable[Sequence[Place]], noun: str) -> Iterator[str]:
    """Count the files that stayed local by the tag, with a line for each marked folder. Each is given by its places."""
    counts = Counter(_why_tagged(places) for places in files)
    for reason, number in sorted(counts.items()):
        yield f"Not sent to LlamaParse, because {reason}: {pluralize(number, noun)}."


def name_marked_folder(places: Iterable[Place]) -> str | None:
    """Name the nearest of a file's places that is a marked folder, if there is one."""
    return next((shorten(place.path) for place in places if place.is_mark), None)


def _why_tagged(places: Sequence[Place]) -> str:
    folder = name_marked_folder(places)
    return "of an earlier tag local-only" if folder is None else f"the folder {folder} is marked local-only"


def describe_kept(number: int) -> str:
    """Say how many files a command did not upload because of an earlier choice, and how to buy them."""
    files, them = _count(number)
    return f"Kept {files} local, because local mode was chosen for {them}. To buy {them}, add --upload-local."


def describe_reach(*, has_output_folder: bool) -> str:
    """Say how far a choice or a place reaches if the home directory cannot be written."""
    if has_output_folder:
        return f"{NO_HOME} So only runs into this output folder know of these files when they change."
    return f"{NO_HOME} So only this server keeps these files local, and only until they change."


def describe_made(places: Collection[Place]) -> str:
    """Say that the places which a run has made hold for later files too."""
    shown = _show(places)
    if not any(place.is_folder for place in places):
        subject = f"Later versions of {shown[0] if len(shown) == 1 else 'these files'}"
    else:
        subject = f"Files that are later saved in {shown[0] if len(shown) == 1 else 'these places'}"
    return f"{subject} stay local too. To end that, {advise_removal(places)}."


def describe_changes(places: Places) -> Iterator[str]:
    """Say which places have moved or gone."""
    for new, old in places.moves.items():
        yield f"The local-only folder {shorten(old)} is now at {shorten(new)}, so that stays local too."
    for place in {place.origin: place for place in places.gone}.values():
        yield (
            f"warning   The local-only folder {shorten(place.path)} has gone. If it has moved, run "
            f"'parsegate local add' with its new path. To end this warning, {advise_removal([place])}."
        )


def describe_unmarked(places: Places) -> Iterator[str]:
    """Name the remembered folders that have no mark, in one line, if there are any."""
    unmarked = places.find_unmarked()
    if not unmarked:
        return
    shown = _show(unmarked)
    subject = f"{shown[0]} has" if len(shown) == 1 else f"{len(shown):,} local-only folders have"
    line = f"{subject} no mark, so a colleague's run could upload from there. To add one, {_advise('add', unmarked)}."
    has_exclusions = any(exclusion.patterns for place in unmarked for exclusion in place.exclusions)
    yield f"{line} That also covers what --exclude left out." if has_exclusions else line


def advise_removal(places: Collection[Place]) -> str:
    by_name = [place for place in places if place.is_mark and is_named_like_mark(place.path)]
    steps = [f"rename {path}" for path in _show(by_name)]
    if others := [place for place in places if not place.is_mark or not is_named_like_mark(place.path)]:
        steps.append(_advise("remove", others))
    return ", ".join(steps)


def shorten(path: str) -> str:
    """Spell a path from the working directory, if it is below that."""
    relative = os.path.relpath(path)
    if relative.split("/")[0] == "..":
        return path
    return f"./{relative}" if relative.startswith("-") else relative


def _advise(command: str, places: Collection[Place]) -> str:
    shown = _show(places)
    are_all_listed = len(_show([place for place in places if not place.is_mark])) == len(shown)
    if len(shown) > MAX_NAMED_PLACES and are_all_listed:
        return f"run 'parsegate local {command}' with the paths that 'parsegate local list' shows"
    return f"run 'parsegate local {command} {shlex.join(shown)}'"


def _show(places: Collection[Place]) -> Sequence[str]:
    """One path for all spellings of a place."""
    distinct = reversed(dict.fromkeys(place.path for place in places))
    first = {os.path.realpath(path): path for path in distinct}
    return sorted(map(shorten, first.values()))


def _count(number: int) -> tuple[str, str]:
    return pluralize(number, "file"), "it" if number == 1 else "them"
