"""Lets a process that lacks the API key switch its installation to local mode only if it is alone."""

import os
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from domain.config.servers import display_address
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Mode, Settings
from models.admin.runtime_settings import workers_mode
from models.db.database import is_postgres
from models.db.startup import wait_for
from models.importing.target import is_in_use
from models.trial.queues import has_workers

ALONE_S: Final = 45
"""Longer than a worker takes to restart, or to reconnect to RabbitMQ. Compose's `start_period` must allow for it."""
POLL_INTERVAL_S: Final = 1
_HAS_WAITED: Final = "_PARSEGATE_HAS_WAITED"
"""In the environment, because Dramatiq's command line replaces the process of ``parsegate worker``."""


def turns_local_for_lack_of_key(settings: Settings) -> bool:
    """Whether this process has neither a key nor a mode, although the workers have used the provider."""
    is_local_by_default = settings.api_key is None and settings.mode is None
    return is_local_by_default and workers_mode() in {Mode.REAL, Mode.HYBRID}


def require_key_unless_alone(settings: Settings) -> None:
    """Raise `BadSetting` if this process would switch others to local mode. With RabbitMQ, this may take `ALONE_S`."""
    if not turns_local_for_lack_of_key(settings):
        return
    if settings.amqp_url is None:
        _refuse_beside_other_processes()
        return
    check_has_workers_key(settings)
    if _HAS_WAITED not in os.environ:
        with _ended_by_sigterm():
            _wait_for_other_workers(settings)


def check_has_workers_key(settings: Settings) -> None:
    """Raise `BadSetting` if this worker would switch the workers that are running now to local mode."""
    if settings.amqp_url is None or not turns_local_for_lack_of_key(settings):
        return
    broker = f"RabbitMQ at {display_address(settings.amqp_url_with_vhost())}"
    wait_for(broker, partial(_refuse_beside_workers, settings), settings.start_wait_seconds)


def skip_wait_in_children() -> None:
    """Keep this worker's processes from waiting again. They would if it could not yet record its mode."""
    os.environ[_HAS_WAITED] = "1"


def _wait_for_other_workers(settings: Settings) -> None:
    """Return once RabbitMQ has had no worker for `ALONE_S`, or another process has switched to local mode."""
    _announce_wait()
    alone_s = 0
    while alone_s < ALONE_S and turns_local_for_lack_of_key(settings):
        time.sleep(POLL_INTERVAL_S)
        alone_s += POLL_INTERVAL_S
        try:
            _refuse_beside_workers(settings)
        except StoreUnavailable:
            # The other workers cannot connect either, so they get the whole time again once RabbitMQ is back.
            check_has_workers_key(settings)
            _announce_wait()
            alone_s = 0


def _announce_wait() -> None:
    print(
        f"waiting {ALONE_S} s for other workers, because LLAMA_CLOUD_API_KEY is not set. If none appears, "
        "this worker switches the whole installation to local mode. To prevent that, stop it and set the key.",
        file=sys.__stderr__,  # Dramatiq replaces `sys.stderr`, and holds its output back while a process boots.
        flush=True,
    )


@contextmanager
def _ended_by_sigterm() -> Iterator[None]:
    """Exit at once when asked to. Dramatiq's handler would let the start go on, and so switch the mode."""
    previous = signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit(0))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, previous)


def _refuse_beside_workers(settings: Settings) -> None:
    # Read the mode last: the other worker may be a second process of this one, which has just recorded it.
    if has_workers(settings) and turns_local_for_lack_of_key(settings):
        raise BadSetting(
            "LLAMA_CLOUD_API_KEY is not set, but other workers are running and use the provider. Give this worker "
            "their key. PARSEGATE_MODE=local would start it too, but switches the whole installation to local mode."
        )


def _refuse_beside_other_processes() -> None:
    """For a server that has no RabbitMQ to ask, such as a command's."""
    if is_postgres() and is_in_use():
        raise BadSetting(
            "LLAMA_CLOUD_API_KEY is not set, so this would switch the other processes on this database to local mode. "
            "To use their gateway, set PARSEGATE_URL and PARSEGATE_TOKEN. Otherwise set the key."
        )
