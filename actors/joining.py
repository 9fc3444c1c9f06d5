"""Checks that a starting process fits its installation, before it does any work or changes the mode or the budget."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from actors.data_set import open_shared_data
from actors.missing_key import require_key_unless_alone, turns_local_for_lack_of_key
from actors.roles import Role
from actors.store_watch import watching_store
from domain.settings import Mode, Settings
from models.admin import shared_settings
from models.admin.runtime_settings import effective_mode
from models.db.database import is_postgres
from models.storage.data_directory import keep_out_of_git
from models.storage.store import StoreGuard


@contextmanager
def joining_shared_data(settings: Settings, role: Role) -> Iterator[StoreGuard]:
    """`open_shared_data` and `joining`, for a separate gateway, worker or scheduler."""
    with open_shared_data(settings, is_worker=role is Role.WORKER), joining(settings, role) as guard:
        if settings.results_url is None:
            guard.when_accepted(partial(keep_out_of_git, settings.data_dir))
        yield guard


@contextmanager
def joining(settings: Settings, role: Role) -> Iterator[StoreGuard]:
    """Check this process's store and settings, and yield the guard of its store. Its data must be open.

    Raises:
        BadSetting: its store is the wrong one, or it lacks the API key that the running workers have.
    """
    sets_mode = role in {Role.WORKER, Role.UP, Role.COMMAND}
    # This comes first, so that a refused worker does not mark its store.
    if sets_mode:
        require_key_unless_alone(settings)
    with watching_store(settings, role) as guard:
        if sets_mode:
            guard.when_accepted(partial(_warn_if_turning_local, settings))
        guard.when_accepted(partial(_compare_settings, settings))
        yield guard


def _warn_if_turning_local(settings: Settings) -> None:
    may_be_shared = is_postgres() or settings.amqp_url is not None
    if not may_be_shared or not turns_local_for_lack_of_key(settings):
        return
    if effective_mode(settings.effective_mode).mode is not Mode.LOCAL:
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
