"""Programs written against the public Python names of release 0.1.0 keep working.

`public_names_0_1.txt` lists each name with the parameters it had. `=` marks a default, and `*` the start of the
keyword-only ones. Never remove or change a line.
"""

import inspect
import pkgutil
from pathlib import Path

LINES = Path(__file__).with_name("public_names_0_1.txt").read_text().splitlines()


def test_released_names_exist_and_accept_their_released_arguments():
    broken = []
    for line in LINES:
        try:
            check_name(line)
        except (AssertionError, AttributeError, ImportError, TypeError) as error:
            broken.append(f"{line}: {error}")
    assert not broken, "\n".join(broken)


def check_name(line):
    """Raise if the name in a line is gone, or no longer accepts the parameters listed with it."""
    name, is_callable, parameters = line.partition("(")
    found = pkgutil.resolve_name(name)
    if not is_callable:
        return
    positional, _, keywords = (part.replace(",", " ").split() for part in parameters.rstrip(")").partition("*"))
    signature = inspect.signature(found)
    assert [name.rstrip("=") for name in positional] == list(signature.parameters)[: len(positional)]
    signature.bind(*positional, **{name.rstrip("="): None for name in keywords})
    signature.bind(**{name: None for name in positional + keywords if not name.endswith("=")})
