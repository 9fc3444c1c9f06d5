"""Lets a test look around from inside the parser's child, if this folder is on its ``PYTHONPATH``.

Instead of counting pages, the child takes its document for a JSON mapping of names to Python statements. The `kind` of
its answer says for each whether it worked, or which error it raised.
"""

import errno
import json
import sys
from importlib import import_module

MODULES = ("ctypes", "fcntl", "os", "resource", "signal", "socket", "subprocess", "tempfile")


def _outcome(statement):
    try:
        exec(statement, {name: import_module(name) for name in MODULES})
    except OSError as error:
        return errno.errorcode[error.errno]
    return "worked"


def _probe(content, filename):
    from domain.job.documents import PageCount  # noqa: PLC0415

    outcomes = {name: _outcome(statement) for name, statement in json.load(content).items()}
    return PageCount(1, guessed=False, kind=json.dumps(outcomes))


if "parsegate_local.child" in sys.orig_argv:
    import_module("parsegate_local.estimates.page_count").count_pages = _probe
