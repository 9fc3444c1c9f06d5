"""RabbitMQ 4 from conda-forge: the series that `docker-compose.yml` runs. Debian's package is older.

The fixture `rabbitmq4` is a node with the project's `rabbitmq.conf` and `definitions.json`, shared by the tests of one
process. `rabbitmq4_url` (see `conftest.py`) is an empty vhost on it.
"""

import os
from collections.abc import Iterator

import pytest

from tests.support.system import conda
from tests.support.system.servers import RabbitMQ


class RabbitMQ4(RabbitMQ):
    """A node that uses conda-forge's RabbitMQ and Erlang. Every port, including epmd's, is on loopback."""

    def _program(self, name: str) -> str:
        return str(conda.install(self.package) / name)

    def _environment(self) -> dict[str, str]:
        return super()._environment() | {"PATH": f"{conda.install(self.package)}{os.pathsep}{os.defpath}"}


@pytest.fixture(scope="session")
def rabbitmq4(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RabbitMQ]:
    node = RabbitMQ4(tmp_path_factory.mktemp("rabbitmq4"))
    try:
        yield node.start()
    finally:
        node.stop()
