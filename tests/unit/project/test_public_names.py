"""Programs written against the public Python names of release 0.1.0 keep working (docs/public-interface.md).

`public_names_0_1.txt` lists each name with the parameters it had. `=` marks a default, and `*` the start of the
keyword-only ones. Never remove or change a line.
"""

import inspect
import pkgutil
from pathlib import Path

import pytest

LINES = Path(__file__).with_name("public_names_0_1.txt").read_text().splitlines()


@pytest.mark.parametrize("line", LINES, ids=lambda line: line.partition("(")[0])
def test_a_released_name_exists_and_accepts_its_released_arguments(line):
    name, is_callable, parameters = line.partition("(")
    found = pkgutil.resolve_name(name)
    if not is_callable:
        return
    positional, _, keywords = (part.replace(",", " ").split() for part in parameters.rstrip(")").partition("*"))
    signature = inspect.signature(found)
    assert [name.rstrip("=") for name in positional] == list(signature.parameters)[: len(positional)]
    signature.bind(*positional, **{name.rstrip("="): None for name in keywords})
    signature.bind(**{name: None for name in positional + keywords if not name.endswith("=")})
