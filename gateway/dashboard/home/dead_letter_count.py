"""The number of dead letters, remembered so that a polling page does not connect to RabbitMQ every time."""

from typing import Final

from domain.errors import ParsegateError
from domain.wire.messages import QUEUES
from gateway.dependencies import Dependencies
from models.admin.dead_letters import open_dead_letters

REMEMBER_S: Final = 60


class DeadLetterCount:
    """Counts the messages in the dead-letter queues without taking any."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._settings = dependencies.settings
        self._monotonic = dependencies.monotonic
        self._count: int | None = 0
        self._counted_at: float | None = None

    def get(self) -> int | None:
        """Return the number, or None if RabbitMQ did not answer. Blocks."""
        now = self._monotonic()
        if self._counted_at is None or now - self._counted_at >= REMEMBER_S:
            # Set first, so that only one request waits for a slow broker.
            self._counted_at = now
            self._count = self._read()
        return self._count

    def forget(self) -> None:
        self._counted_at = None

    def _read(self) -> int | None:
        if self._settings.amqp_url is None:
            return 0
        try:
            with open_dead_letters(self._settings.amqp_url_with_vhost()) as letters:
                return sum(letters.count(queue) for queue in QUEUES)
        except ParsegateError:
            return None
