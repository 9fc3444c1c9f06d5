"""Runs `db import`, and kills itself when a function first returns. Arguments: `MODULE:NAME` and the data folder."""

import os
import signal
import sys
from pkgutil import resolve_name
from unittest import mock

from models.importing import target
from parsegate.cli import cli


def main(step, folder):
    function = resolve_name(step)

    def call_and_die(*arguments, **options):
        function(*arguments, **options)
        os.kill(os.getpid(), signal.SIGKILL)

    target.LISTEN_S = 0
    with mock.patch(step.replace(":", "."), call_and_die):
        cli(["db", "import", folder, "--yes"])


if __name__ == "__main__":
    main(*sys.argv[1:])
