"""A provider on a loopback address that is not the simulator, for tests of live data in separate processes."""

from llamaparse.simulator import RunningSimulator, SimulatorSettings, create_simulator
from llamaparse.simulator.api.identity import SIMULATOR_HEADER
from tests.support.provider.simulator_control import QUICK


def serve_other_provider(port=0, **settings):
    """Start a server that behaves like the simulator, but does not say that it is one."""
    simulator = create_simulator(SimulatorSettings(**{**QUICK, **settings}))
    marked = simulator.app

    async def unmarked(scope, receive, send):
        async def send_unmarked(message):
            if "headers" in message:
                message = {**message, "headers": [pair for pair in message["headers"] if pair != SIMULATOR_HEADER]}
            await send(message)

        await marked(scope, receive, send_unmarked)

    simulator.app = unmarked
    return RunningSimulator(simulator, "127.0.0.1", port)
