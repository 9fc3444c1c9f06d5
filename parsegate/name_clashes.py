"""Detects other packages that have taken one of the server's generic top-level names. Standard library only."""

import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Final

PACKAGES: Final = ("actors", "domain", "gateway", "llamaparse", "models")
MARKER: Final = b'__distribution__ = "parsegate"'
"""A line in each package's `__init__.py`. It is read as text, so that a foreign module never runs."""
OWN_ENVIRONMENT: Final = "in an environment of its own, for example with pipx or 'uv tool install'"


def exit_on_name_clash() -> None:
    """Exit with a one-line error unless every name in `PACKAGES` would import Parsegate's package."""
    for name in PACKAGES:
        spec = find_spec(name)
        if spec is None or spec.origin is None:
            found = f" Python finds only {next(iter(spec.submodule_search_locations or ()), name)}." if spec else ""
            sys.exit(
                f"parsegate: Parsegate's package {name!r} is missing or incomplete.{found} Uninstalling another "
                f"package of that name can cause this. Reinstall Parsegate {OWN_ENVIRONMENT}."
            )
        if _is_foreign(Path(spec.origin)):
            sys.exit(
                f"parsegate: Name clash: {spec.origin} hides or has replaced Parsegate's package {name!r}. Keep it "
                f"out of the working directory and PYTHONPATH, or reinstall Parsegate {OWN_ENVIRONMENT}."
            )


def _is_foreign(file: Path) -> bool:
    try:
        return MARKER not in file.read_bytes()
    except OSError:
        return False  # Imported from an archive, which cannot be checked this way.
