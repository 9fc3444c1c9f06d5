"""Runs a command in the test's process, against the gateway of a `Site`."""

from click.testing import CliRunner
from structlog.testing import capture_logs

from parsegate.cli import cli


def run(site, *arguments):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.sdk.api_key}
    with capture_logs():  # the gateway in this process would log to the command's output
        return CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False)
