"""The warning that a result carries for as long as some of its files are missing."""

from collections.abc import Collection, Iterable
from typing import Final

from domain.result.artifacts import Artifact

_MARKER: Final = "files could not be downloaded from the provider"
"""Identifies the warning, also in results that earlier releases stored. Never reword it."""
_RETRYING: Final = "Parsegate keeps trying in the background, at no cost."
_STOPPED: Final = (
    "Parsegate has stopped trying. Request one to try again, or submit the document again with the option "
    "disable_cache, which is billed."
)


def is_about_missing_files(warning: str) -> bool:
    """True for the warning that `with_missing_files` adds."""
    return _MARKER in warning


def has_missing_files(warnings: Iterable[str] | None) -> bool:
    """True if a result's warnings say that some of its files are missing."""
    return any(map(is_about_missing_files, warnings or ()))


def awaits_files(warnings: Iterable[str] | None) -> bool:
    """True if a result's warnings promise that its missing files are being downloaded."""
    return any(is_about_missing_files(warning) and not warning.endswith(_STOPPED) for warning in warnings or ())


def with_missing_files(
    warnings: Iterable[str], artifacts: Collection[Artifact], *, is_retrying: bool = True
) -> tuple[str, ...]:
    """A result's warnings, with the one about missing files added, updated or removed to match `artifacts`."""
    others = tuple(warning for warning in warnings if not is_about_missing_files(warning))
    missing = [artifact for artifact in artifacts if not artifact.is_stored]
    if not missing:
        return others
    cause = str(missing[0].error).rstrip(".")
    advice = _RETRYING if is_retrying else _STOPPED
    count = f"{len(missing):,} of the result's {len(artifacts):,}"
    return (*others, f"{count} {_MARKER} ({cause}). The artifact list shows which. {advice}")
