"""Ties a process to the data of its provider: trial data for the simulator, live data for any other."""

from contextlib import AbstractContextManager

from domain.settings import SIMULATOR_KEY, Settings
from llamaparse.identity import probe_is_simulator
from models.db.startup import open_shared_database
from models.importing.startup import check_database, check_import_finished
from models.trial.marker import DataSet, read_marker
from models.trial.open_data import is_trial
from models.trial.selection import Provider, confirm_provider, open_data_for
from models.trial.watcher import exit_process, restart_process, watching


def open_shared_data(settings: Settings, *, is_worker: bool) -> AbstractContextManager[None]:
    """Open the data of a separate gateway, worker or scheduler. While the result is entered, a switch ends the process.

    A gateway or scheduler without an API key follows the workers, and restarts when they switch.

    Raises:
        BadSetting, StoreUnavailable, WrongSchema: the message says how to fix it.
    """
    open_shared_database(settings)
    check_import_finished()
    follows_workers = settings.api_key is None and not is_worker
    databases = open_data_for(settings, None if follows_workers else identify_provider(settings))
    check_database(settings)
    return watching(databases, restart_process if follows_workers else exit_process)


def identify_provider(settings: Settings) -> Provider:
    """Find out what answers at the configured address. Without an API key, all work is local, and so live."""
    if settings.api_key is None:
        return Provider(DataSet.LIVE)
    url = settings.base_url.rstrip("/")
    match probe_is_simulator(url, settings.proxies):
        case True:
            return Provider(DataSet.TRIAL, url)
        case False:
            return Provider(DataSet.LIVE, url)
    # The real provider does not accept the simulator's key.
    return Provider(DataSet.TRIAL if settings.api_key.get_secret_value() == SIMULATOR_KEY else None, url)


class ProviderOfOpenData:
    """Accepts only the provider that the open data belongs to (`llamaparse.identity.ExpectedProvider`)."""

    def __init__(self, url: str) -> None:
        self._url = url.rstrip("/")
        marker = read_marker()
        self._is_confirmed = marker is None or marker.unconfirmed_url != self._url

    def is_simulator(self) -> bool:
        return is_trial()

    def accepts(self, *, is_simulator: bool) -> bool:
        if not self._is_confirmed:
            confirm_provider(self._url, DataSet.TRIAL if is_simulator else DataSet.LIVE)
            self._is_confirmed = True
        return is_simulator == is_trial()
