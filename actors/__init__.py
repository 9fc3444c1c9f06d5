"""Entry point for the ``dramatiq actors`` worker. Importing this module opens no connection.

The actors are listed in `actors.registry`, by queue, with their functions and rate limits.
"""

import dramatiq

from parsegate.name_clashes import exit_on_name_clash

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
exit_on_name_clash()  # Dramatiq puts the working directory first on the path.

from actors.broker import RabbitBroker
from actors.middleware.chain import build_middleware
from actors.middleware.metrics import exporters
from actors.middleware.shutdown import FastShutdown
from actors.registry import declare_actors
from actors.startup import Startup
from models.jobs.correlation import labels_of

boot = Startup()
broker = RabbitBroker(
    labels_of,
    confirm_delivery=True,
    middleware=[boot, *build_middleware(boot.context), FastShutdown(), *exporters()],
)
dramatiq.set_broker(broker)
declare_actors(broker, boot.context)
