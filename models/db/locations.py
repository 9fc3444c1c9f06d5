"""Where the settings put the database and the file store. It loads no database driver, so any command can afford it."""

from domain.config.sources import STORE_FOLDER
from domain.config.trial_locations import sqlite_url
from domain.settings import Settings
from models.db.default_database import default_database


def configured_store_url(settings: Settings) -> str:
    """Return the file store's location, by default a folder in the data directory."""
    return settings.results_url or str(settings.data_dir.absolute() / STORE_FOLDER)


def database_url(settings: Settings) -> str:
    """Return the database's URL, by default SQLite in the data directory."""
    if settings.database_url is not None:
        return settings.database_url.get_secret_value()
    return sqlite_url(default_database(settings.data_dir))
