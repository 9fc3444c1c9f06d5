"""The messages' entrance. ``dramatiq actors`` is a plain Dramatiq worker: importing this does no I/O."""

import dramatiq

from actors.broker import RabbitBroker
from actors.middleware.chain import around_actors
from actors.middleware.metrics import exporters
from actors.middleware.shutdown import Stopping
from actors.registry import declare_actors
from actors.startup import Boot
from models.jobs.correlation import labels_of

boot = Boot()
broker = RabbitBroker(
    labels_of,
    confirm_delivery=True,
    middleware=[boot, *around_actors(boot.services), Stopping(), *exporters()],
)
dramatiq.set_broker(broker)
declare_actors(broker, boot.services)
