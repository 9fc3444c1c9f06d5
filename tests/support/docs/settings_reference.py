"""Generates `docs/settings.md` from each setting's names, default and docstring."""

import ast
import inspect
from collections.abc import Iterator
from typing import Final

from domain.settings import Rate, Settings, setting_names
from tests.support.docs.reference_tables import NOTE, table

BEFORE: Final = """\
# Settings

Parsegate reads settings from the environment and from a `.env` file in the working directory. For the same name, the
environment wins. Of a setting's two names, the first wins. An empty value counts as unset. To read a value from a file,
add `_FILE` to the setting's name.

Suppose that `.env` has an API key, and the environment has an empty one, or `SERVICE_MODE=mock`. The environment then
wins, so that nothing is uploaded by surprise: a command uses local mode, and a server refuses to start. To run a server
in local mode, set `PARSEGATE_MODE=local`.

An invalid setting or an unreadable `.env` stops every command with an error. A command that can upload also stops on a
name that resembles a safeguard, such as `PARSEGATE_MOD=local` or `PARSEGATE_BUDGET=5`. `parsegate doctor` prints the
effective settings, with secrets masked, and reports every unknown name.

"""
AFTER: Final = """
## One key, one ledger

Each data directory has its own budgets and paid pages. Without `PARSEGATE_DATA_DIR`, Parsegate makes a new one in each
working directory. So a command stops with an error if it would use an API key in such a directory for the first time,
and another directory has already used that key. Set `PARSEGATE_DATA_DIR` to that other
directory to share its ledger, or to this one for a ledger of its own. Trials, local runs and `PARSEGATE_DATABASE_URL`
are exempt. Sharing only the database would pay again, because the results are in the store.

The directories are listed, without any key, in `~/.local/state/parsegate/data-directories`, or under `XDG_STATE_HOME`.
That folder also remembers [which files stay local](reference/local-files.md#where-it-is-remembered).
If you move a data directory, this check does not know its new place until you have used the key there. Each data
directory has a `.gitignore`, because it holds secrets and documents.

## The home directory

A leading `~`, `$HOME` or `${HOME}` means the home directory in `PARSEGATE_DATA_DIR`, `PARSEGATE_RESULTS_URL` and a
SQLite URL, quoted or not.
"""
UNSET: Final = " Unset: "
"""What begins the last sentence about a setting whose default is no value."""


def settings_page() -> str:
    """The page."""
    rows = [("Setting", "Default", "Description")]
    for field, words in _documented():
        description, _, unset = words.removesuffix(".").partition(UNSET)
        names = ", ".join(f"`{name}`" for name in setting_names(field))
        rows.append(
            (names, unset or f"`{_written(Settings.model_fields[field].default)}`", description.removesuffix("."))
        )
    return NOTE + BEFORE + table(*rows) + AFTER


def _documented() -> Iterator[tuple[str, str]]:
    """Each field with the text that follows it."""
    [found] = ast.parse(inspect.getsource(Settings)).body
    assert isinstance(found, ast.ClassDef)
    for one, following in zip(found.body, found.body[1:], strict=False):
        match one, following:
            case (
                ast.AnnAssign(target=ast.Name(id=name)),
                ast.Expr(value=ast.Constant(value=str() as words)),
            ) if name in Settings.model_fields:
                yield name, " ".join(words.split())


def _written(value: object) -> str:
    """A default as it would be set."""
    if isinstance(value, tuple):
        return ",".join(map(_written, value))
    return str(value).lower() if isinstance(value, bool | Rate) else str(value)
