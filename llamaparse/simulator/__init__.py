"""A LlamaCloud-compatible server for tests and demos, implementing the provider's parse API v2.

    with serve(SimulatorSettings(faults={"create-answer-lost": 0.1})) as running:
        client = LlamaCloud(api_key="llx-any", base_url=running.base_url)

It is used to test the gateway's client, so it shares no schema, price or signature code with it. Its behaviour is
written independently from the provider's SDK and documentation.

Each ``llx-...`` key is a separate project. ``llx-wrong`` gets 401, and ``llx-broke...`` gets 402 when it creates a job.
`FAULTS` lists the injectable faults. ``GET /_sim/stats`` reports what was actually created and billed.
"""

from llamaparse.simulator.api.app import create_simulator
from llamaparse.simulator.faults import FAULTS
from llamaparse.simulator.server import RunningSimulator, run, serve
from llamaparse.simulator.settings import SimulatorSettings
from llamaparse.simulator.simulator import Simulator

__all__ = ["FAULTS", "RunningSimulator", "Simulator", "SimulatorSettings", "create_simulator", "run", "serve"]
