"""``--keep``: prints how to reach the deployment, and then its events until Ctrl-C."""

import math
import shlex
import sysconfig
from contextlib import suppress
from pathlib import Path

import httpx

from demo.deployment import LOOPBACK, Deployment
from demo.pipeline import Event, Pipeline
from demo.story import print_event
from tests.support.system.private_run import Interrupted
from tests.support.system.servers import ROOT


def keep_running(deployment: Deployment, pipeline: Pipeline) -> None:
    """Return after a signal.

    Raises:
        ProgramFailed: a process has exited.
    """
    with suppress(Interrupted):
        _print_access(deployment)
        while True:
            event = pipeline.wait_for(pipeline.receive, what="an event", timeout_s=math.inf)
            print_event(event, _name_in(event, pipeline))


def _name_in(event: Event, pipeline: Pipeline) -> str:
    """The file's name, or the document's id if it has none, as after its deletion."""
    try:
        filename = pipeline.job_of(event)["filename"]
    except httpx.HTTPStatusError:
        filename = None
    return str(filename or event["data"]["document_id"])


def _print_access(deployment: Deployment) -> None:
    upload = ["curl", "-T", str(ROOT / "README.md"), f"{deployment.upload_service_url}/documents/README.md"]
    print(f"""
Dashboard      {deployment.gateway_url}/dashboard  token: {deployment.token}
Management UI  {deployment.management_url}  user: admin  password: {deployment.passwords["admin"]}
Logs           {deployment.logs}

Publish one more document:
  {shlex.join(upload)}
Set up another terminal for docs/guides/pipeline.md:
  source {shlex.quote(str(_write_shell_settings(deployment)))}

Further events appear here. Ctrl-C stops everything and deletes the data.""")


def _write_shell_settings(deployment: Deployment) -> Path:
    """Write a file that points a shell's commands at the deployment."""
    variables = deployment.settings | {
        "PARSEGATE_URL": deployment.gateway_url,
        "PARSEGATE_TOKEN": deployment.token,
        "UPLOADS": str(deployment.uploads),
        "UPLOADS_AMQP_URL": deployment.amqp_url("uploads"),
        "EVENTS_AMQP_URL": deployment.amqp_url("events"),
    }
    lines = [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
    lines.append(f'export PATH={shlex.quote(sysconfig.get_path("scripts"))}:"$PATH"')
    lines.append(f'export no_proxy={LOOPBACK},"${{no_proxy:-${{NO_PROXY:-}}}}"')
    file = deployment.folder / "settings.sh"
    file.write_text("\n".join(lines) + "\n")
    return file
