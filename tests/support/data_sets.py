"""An installation that is opened with its live or its trial data."""

from hashlib import sha256

from pydantic import SecretStr

from domain.settings import SIMULATOR_KEY
from models.db.database import close_connection, open_database
from models.db.locations import database_url
from models.db.startup import store_url
from models.storage.store import Store
from models.tables import Attempt, Job
from models.trial.marker import DataSet
from models.trial.selection import Provider, open_data_for, open_data_to_read

LIVE, TRIAL = Provider(DataSet.LIVE, "https://provider.test"), Provider(DataSet.TRIAL)
SIMULATOR_KEY_ID = sha256(SIMULATOR_KEY.encode()).hexdigest()[:12]


class Installation:
    """A world's database and store, which servers and commands open in turn."""

    def __init__(self, world, url):
        self.world = world
        self.settings = world.services.settings.model_copy(update={"database_url": SecretStr(url)})

    def start(self, provider):
        self._reopen()
        open_data_for(self.settings, provider)

    def read(self, wanted):
        self._reopen()
        return open_data_to_read(self.settings, wanted)

    def _reopen(self):
        close_connection()
        open_database(database_url(self.settings))

    def parse(self, *, simulated=False):
        job = self.world.run_until(self.world.submit_sample(options={"disable_cache": True}))
        if simulated:
            Attempt.update(key_id=SIMULATOR_KEY_ID).where(Attempt.job == job.job_id).execute()
        return job

    def write_simulated_since(self):
        (self.world.folder / "simulated-since").write_text(self.world.now().isoformat())

    def has_file(self, path):
        return Store(store_url(self.settings)).exists(path)


def job_ids():
    return {job.job_id for job in Job.select()}
