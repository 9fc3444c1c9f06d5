"""Opens the data set that belongs to a process's provider, and switches the installation to it if necessary."""

import sys
import time
from dataclasses import dataclass, replace
from typing import Final

from domain.config.servers import display_address
from domain.errors import BadSetting
from domain.settings import Settings
from models.db.database import advisory_lock, transaction
from models.db.locations import configured_store_url, database_url
from models.db.startup import wait_for
from models.storage.store import WORKER_PATIENCE_S, Store
from models.trial.budgets import copy_budgets_once
from models.trial.databases import Databases, UnreadableTrial
from models.trial.files import move_files_aside
from models.trial.local_choices import copy_local_choices
from models.trial.marker import DataSet, Marker, read_marker, write_marker
from models.trial.open_data import note_trial
from models.trial.released import Evidence, classify, disarm_trial_jobs
from models.trial.tokens import read_tokens, replace_tokens
from models.trial.watcher import WATCH_INTERVAL_S
lazy from models.trial.queues import has_workers, record_waiting_submissions

STOP_GRACE_S: Final = 4 * WATCH_INTERVAL_S
"""How long the other processes get to notice a switch and stop."""
_MARKER_LOCK: Final = 0x6D61726B


@dataclass(frozen=True)
class Provider:
    """What a starting process knows about its provider.

    Args:
        data_set: the data that its results belong in; None if it did not answer.
        url: its address, unless it runs in this process or there is no API key.
    """

    data_set: DataSet | None
    url: str | None = None


def open_data_for(settings: Settings, provider: Provider | None) -> Databases:
    """Open a server's data. The configured database must be open and migrated.

    Without a `provider`, it is the data that the other processes use.

    Raises:
        BadSetting: workers are using the other data set, or the database's user lacks a privilege.
        StoreUnavailable: the database, RabbitMQ or the store is unavailable. The next start completes the switch.
    """
    databases = Databases(database_url(settings))
    marker = read_marker()
    if marker is None and provider is not None:
        marker = _create_marker(settings, provider)
    if marker is None:
        return databases
    is_trial_deleted = marker.current is not marker.holds and not databases.has_trial()
    if not marker.is_settled or is_trial_deleted or _target(marker, provider) != marker:
        with databases.switch_lock():
            marker = _switch(settings, databases, provider)
    _open(databases, marker, marker.current)
    has_key = provider is not None and provider.url is not None
    if has_key and marker.current is DataSet.LIVE and databases.has_trial():
        _take_over_safeguards(settings, databases)
    return databases


def open_data_to_read(settings: Settings, wanted: DataSet | None) -> DataSet:
    """Open a command's data, and return which it is. The configured database must be open and migrated.

    Args:
        wanted: None for the data that the servers use. If it is the live data and there is none, the trial's is opened.

    Raises:
        BadSetting: the trial's data is wanted, but there is none.
    """
    databases, marker = Databases(database_url(settings)), read_marker()
    if marker is None:
        holds = classify(Evidence.collect(settings.data_dir)) or wanted or DataSet.LIVE
        marker = Marker(holds, holds)
    if marker.holds is DataSet.LIVE and not databases.has_trial():
        if wanted is DataSet.TRIAL:
            raise BadSetting("There is no trial data. Leave out --simulator to use the live data.")
        return DataSet.LIVE
    chosen = DataSet.TRIAL if marker.holds is DataSet.TRIAL else wanted or marker.current
    if chosen is not marker.current:
        with databases.switch_lock():
            if read_marker() == marker:
                _carry_tokens(settings, databases, to=chosen)
    _open(databases, marker, chosen)
    return chosen


def confirm_provider(url: str, data_set: DataSet) -> None:
    """Record the first answer of a provider that was down when new data was opened for it."""
    with transaction():
        advisory_lock(_MARKER_LOCK)
        marker = read_marker()
        if marker is not None and marker.unconfirmed_url == url:
            marker = _target(marker, Provider(data_set, url))
            write_marker(marker)
    if marker is not None and marker.holds is DataSet.TRIAL:
        note_trial(is_aside=False)


def _open(databases: Databases, marker: Marker, data_set: DataSet) -> None:
    if data_set is not marker.holds:
        databases.open_trial()
    elif data_set is DataSet.TRIAL:
        note_trial(is_aside=False)


def _create_marker(settings: Settings, provider: Provider) -> Marker:
    """Give a new database to this provider, or decide whose data a database of an earlier release holds."""
    simulator_url = provider.url if provider.data_set is DataSet.TRIAL else None
    with transaction():
        advisory_lock(_MARKER_LOCK)
        if (marker := read_marker()) is not None:
            return marker
        evidence = Evidence.collect(settings.data_dir, simulator_url)
        found = classify(evidence)
        if found is DataSet.LIVE:
            disarm_trial_jobs(evidence, settings)
        holds = found or provider.data_set or DataSet.LIVE
        is_unconfirmed = found is None and provider.data_set is None
        marker = Marker(
            holds, holds, simulator_url=simulator_url, unconfirmed_url=provider.url if is_unconfirmed else None
        )
        write_marker(marker)
    return marker


def _target(marker: Marker, provider: Provider | None) -> Marker:
    """Return the marker as it must be before a process with this provider may run."""
    if provider is None:
        return marker
    if provider.data_set is None:
        if provider.url == marker.unconfirmed_url:
            return marker
        wanted = DataSet.TRIAL if provider.url == marker.simulator_url else DataSet.LIVE
    else:
        wanted = provider.data_set
    holds, simulator_url = marker.holds, marker.simulator_url
    if wanted is DataSet.LIVE:
        holds = DataSet.LIVE
        if provider.url == simulator_url:
            simulator_url = None
    elif provider.url is not None:
        simulator_url = provider.url
        if provider.url == marker.unconfirmed_url:
            holds = DataSet.TRIAL
    return replace(marker, holds=holds, current=wanted, simulator_url=simulator_url, unconfirmed_url=None)


def _switch(settings: Settings, databases: Databases, provider: Provider | None) -> Marker:
    """Bring the installation to `_target`. Every step can be repeated, so the next start recovers from a crash."""
    marker = read_marker()
    assert marker is not None
    if marker.has_files_to_move:
        marker = _move_files(settings, databases, marker)
    target = replace(_target(marker, provider), is_switching=False)
    is_relabelled = marker.holds is DataSet.LIVE and target.holds is DataSet.TRIAL
    if target.current is not marker.current and not is_relabelled:
        databases.create_trial_schema()
        _stop_other_processes(settings, marker)
        if marker.holds is DataSet.TRIAL:
            return _move_trial_aside(settings, databases, target)
        if target.current is DataSet.TRIAL and settings.amqp_url is not None:
            record_waiting_submissions(settings)
        if target.current is DataSet.TRIAL or databases.has_trial():
            _carry_tokens(settings, databases, to=target.current)
    elif target.current is not target.holds and not databases.has_trial():
        _carry_tokens(settings, databases, to=DataSet.TRIAL)
    write_marker(target)
    return target


def _stop_other_processes(settings: Settings, marker: Marker) -> None:
    """Wait until the workers are gone, and make gateways and schedulers stop. An embedded server runs alone."""
    if settings.amqp_url is None:
        return
    broker = f"RabbitMQ at {display_address(settings.amqp_url_with_vhost())}"
    deadline, has_waited = time.monotonic() + settings.start_wait_seconds, False
    while wait_for(broker, lambda: has_workers(settings), settings.start_wait_seconds):
        if time.monotonic() > deadline:
            raise BadSetting(
                f"Workers are running with the {marker.current} data, and the simulator never mixes with live work. "
                "Stop them first, or use another database and vhost."
            )
        if not has_waited:
            print(f"waiting for the workers of the {marker.current} data to stop", file=sys.stderr, flush=True)
            has_waited = True
        time.sleep(WATCH_INTERVAL_S)
    write_marker(replace(marker, is_switching=True))
    time.sleep(STOP_GRACE_S)


def _carry_tokens(settings: Settings, databases: Databases, *, to: DataSet) -> None:
    """Copy the other data set's tokens. The configured database holds the live data, and is open before and after."""
    if to is DataSet.LIVE:
        databases.open_trial()
        tokens = read_tokens()
        databases.open_configured()
        replace_tokens(tokens, settings.budget_timezone)
    else:
        tokens = read_tokens()
        databases.open_trial()
        replace_tokens(tokens, settings.budget_timezone)
        databases.open_configured()


def _take_over_safeguards(settings: Settings, databases: Databases) -> None:
    """Give the live data the trial's choices of local mode and its budgets. An unreadable trial must not stop it."""
    try:
        copy_local_choices(databases)
        copied = copy_budgets_once(databases, settings.budget_timezone)
    except UnreadableTrial as error:
        print(f"warning: {error}", file=sys.stderr, flush=True)
        return
    if copied:
        heading = "Copied the trial's budgets to the live data. Change them with 'parsegate budget set':"
        print(heading, *copied, sep="\n  ", file=sys.stderr, flush=True)


def _move_trial_aside(settings: Settings, databases: Databases, target: Marker) -> Marker:
    """Make room for the first live data, which gets the configured database and store paths."""
    print(
        "Starting live data. The trial's data is moved aside, and --simulator still uses it.",
        file=sys.stderr,
        flush=True,
    )
    tokens, marker = read_tokens(), replace(target, has_files_to_move=True)
    with databases.moving_aside():
        replace_tokens(tokens, settings.budget_timezone)
        write_marker(marker)
    return _move_files(settings, databases, marker)


def _move_files(settings: Settings, databases: Databases, marker: Marker) -> Marker:
    store = Store(configured_store_url(settings), spool=settings.data_dir, patience_s=WORKER_PATIENCE_S)
    databases.open_trial()
    move_files_aside(store)
    databases.open_configured()
    marker = replace(marker, has_files_to_move=False)
    write_marker(marker)
    return marker
