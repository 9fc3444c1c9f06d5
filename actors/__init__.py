"""The messages' entrance. ``dramatiq actors`` is a plain Dramatiq worker: importing this does no I/O."""

import dramatiq

from actors.boot import Boot
from actors.broker import RabbitBroker
from actors.declare import declare_actors
from actors.middleware.chain import around_actors
from actors.middleware.exporter import exporters
from actors.middleware.stopping import Stopping
from models.correlation import labels_of

boot = Boot()
broker = RabbitBroker(
    labels_of,
    confirm_delivery=True,
    middleware=[boot, *around_actors(boot.services), Stopping(), *exporters()],
)
dramatiq.set_broker(broker)
declare_actors(broker, boot.services)
