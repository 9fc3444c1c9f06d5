"""Tells the user what a command has made local, how far that reaches, and how to end it."""

import os
import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from parsegate.cli.formatting import pluralize
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.places import Places

MAX_NAMED_PLACES: Final = 3
"""More paths would make the advice too long to read."""
NEW_FILES: Final = "New files are not covered. To keep a whole folder local, parse it with --tag local-only."
NO_HOME: Final = "Parsegate cannot write to the home directory, or to XDG_STATE_HOME if that is set."


def describe_choice(number: int, *, covers_edits: bool) -> str:
    """Say for how many files a run has chosen local mode."""
    files, them = _count(number)
    edits = f", also when you edit {them}" if covers_edits else ""
    return f"Local mode is remembered for {files}{edits}. Only --upload-local or --mode real uploads such files."


def describe_paid(number: int) -> str:
    """Say that a choice does not cover the files of a folder that already have a paid result."""
    files, them = _count(number)
    return (
        f"LlamaParse has already parsed {files}, so a paid run uploads {them} again after an edit. "
        "To prevent that for a file, name it with --mode local."
    )


def describe_kept(number: int) -> str:
    """Say how many files a command did not upload because of an earlier choice, and how to buy them."""
    files, them = _count(number)
    return f"Kept {files} local, because local mode was chosen for {them}. To buy {them}, add --upload-local."


def describe_reach(*, is_own: bool, has_output_folder: bool) -> str:
    """Say how far a choice or a place reaches if the home directory does not get it.

    Args:
        is_own: it would have got it, if it could be written.
    """
    cause = NO_HOME if is_own else "The home directory remembers choices only for your own data directory's server."
    if has_output_folder:
        return f"{cause} So only runs into this output folder know of these files when they change."
    return f"{cause} So only this server keeps these files local, and only until they change."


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
            f"warning   The local-only folder {shorten(place.path)} has gone. If it has moved, parse it there with "
            f"--tag local-only, or its new files are uploaded. To end this warning, {advise_removal([place])}."
        )


def advise_removal(places: Collection[Place]) -> str:
    shown = _show(places)
    if len(shown) > MAX_NAMED_PLACES:
        return "run 'parsegate local remove' with the paths that 'parsegate local list' shows"
    return f"run 'parsegate local remove {shlex.join(shown)}'"


def shorten(path: str) -> str:
    """Spell a path from the working directory, if it is below that."""
    relative = os.path.relpath(path)
    if relative.split("/")[0] == "..":
        return path
    return f"./{relative}" if relative.startswith("-") else relative


def _show(places: Collection[Place]) -> Sequence[str]:
    """One path for all spellings of a place."""
    first = {place.origin: place.path for place in reversed(list(places))}
    return sorted(map(shorten, first.values()))


def _count(number: int) -> tuple[str, str]:
    return pluralize(number, "file"), "it" if number == 1 else "them"
