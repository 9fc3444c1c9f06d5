"""Checks that a starting process fits its installation, before it does any work or changes the mode or the budget."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from actors.data_set import open_shared_data
from actors.roles import Role
from actors.store_watch import watching_store
from domain.config.servers import display_address
from domain.errors import BadSetting
from domain.settings import Mode, Settings
from models.admin import shared_settings
from models.admin.runtime_settings import workers_mode
from models.db.database import is_postgres
from models.db.startup import wait_for
from models.importing.target import is_in_use
from models.storage.store import StoreGuard
from models.trial.queues import has_workers


@contextmanager
def joining_shared_data(settings: Settings, role: Role) -> Iterator[StoreGuard]:
    """`open_shared_data` and `joining`, for a separate gateway, worker or scheduler."""
    with open_shared_data(settings, is_worker=role is Role.WORKER), joining(settings, role) as guard:
        yield guard


@contextmanager
def joining(settings: Settings, role: Role) -> Iterator[StoreGuard]:
    """Check this process's store and settings, and yield the guard of its store. Its data must be open.

    Raises:
        BadSetting: its store is the wrong one, or it lacks the API key that the running workers have.
    """
    sets_mode = role in {Role.WORKER, Role.COMMAND}
    # This comes first, so that a refused worker does not mark its store.
    if sets_mode:
        check_has_workers_key(settings)
        _check_is_alone_without_key(settings)
    with watching_store(settings, role) as guard:
        if sets_mode:
            guard.when_accepted(partial(_warn_if_turning_local, settings))
        guard.when_accepted(partial(_compare_settings, settings))
        yield guard


def _turns_local_for_lack_of_key(settings: Settings) -> bool:
    is_local_by_default = settings.api_key is None and settings.mode is None
    return is_local_by_default and workers_mode() in {Mode.REAL, Mode.HYBRID}


def check_has_workers_key(settings: Settings) -> None:
    """Raise `BadSetting` if this worker would switch other running workers to local mode, only for lack of a key."""
    if settings.amqp_url is None or not _turns_local_for_lack_of_key(settings):
        return
    broker = f"RabbitMQ at {display_address(settings.amqp_url_with_vhost())}"
    has_others = wait_for(broker, partial(has_workers, settings), settings.start_wait_seconds)
    # Read the mode again: the other worker may be a second process of this one, which has just recorded it.
    if has_others and _turns_local_for_lack_of_key(settings):
        raise BadSetting(
            "LLAMA_CLOUD_API_KEY is not set, but other workers are running and use the provider. Give this worker "
            "their key. PARSEGATE_MODE=local would start it too, but switches the whole installation to local mode."
        )


def _check_is_alone_without_key(settings: Settings) -> None:
    """Like `check_has_workers_key`, for a server on PostgreSQL that has no RabbitMQ to ask, such as a command's."""
    is_embedded_on_postgres = settings.amqp_url is None and is_postgres()
    if is_embedded_on_postgres and _turns_local_for_lack_of_key(settings) and is_in_use():
        raise BadSetting(
            "LLAMA_CLOUD_API_KEY is not set, so this would switch the other processes on this database to local mode. "
            "To use their gateway, set PARSEGATE_URL and PARSEGATE_TOKEN. Otherwise set the key."
        )


def _warn_if_turning_local(settings: Settings) -> None:
    may_be_shared = is_postgres() or settings.amqp_url is not None
    if may_be_shared and _turns_local_for_lack_of_key(settings):
        _warn(
            "LLAMA_CLOUD_API_KEY is not set, so this start switches the whole installation to local mode. "
            "To use the provider again, set the key and start again."
        )


def _compare_settings(settings: Settings) -> None:
    for difference in shared_settings.describe_differences(settings):
        _warn(f"{difference} {shared_settings.ADVICE}")
    shared_settings.record_settings(settings)


def _warn(message: str) -> None:
    print(f"warning: {message}", file=sys.stderr, flush=True)
