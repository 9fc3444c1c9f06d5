"""``python -m demo [--keep]``, which `scripts/demo --distributed` runs."""

import logging
import os
import signal
import sys
import time

import httpx
from pika.exceptions import AMQPError

from demo.deployment import running_deployment
from demo.keep import keep_running
from demo.pipeline import DemoFailed, connected_pipeline
from demo.story import tell_story
from domain.errors import ParsegateError
from domain.telemetry.logs import configure_logs
from tests.support.system.processes import ProgramFailed
from tests.support.system.servers import StartFailed


def run(*, keep: bool) -> None:
    """Start the deployment, tell the story and clean up."""
    started = time.monotonic()
    print("Starting RabbitMQ, PostgreSQL, the gateway, a worker, the scheduler, the LlamaParse simulator")
    print("and examples/upload_service.py, all on loopback (about 20 s)")
    with running_deployment() as deployment, connected_pipeline(deployment) as pipeline:
        tell_story(pipeline)
        print(f"\nFinished in {time.monotonic() - started:.0f} s.")
        if keep:
            keep_running(deployment, pipeline)


def main() -> int:
    """Return the exit status: 1 if a step did not happen."""
    configure_logs(logging.CRITICAL)
    try:
        run(keep="--keep" in sys.argv)
    except BrokenPipeError:
        # The reader has gone, as `head` does. Python would try to flush the output again at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE
    except (DemoFailed, StartFailed, ProgramFailed) as failure:
        print(f"scripts/demo: {failure}", file=sys.stderr)
        return 1
    except (AMQPError, httpx.HTTPError, ParsegateError, OSError) as error:
        print(f"scripts/demo: a step failed with {error!r}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
