"""``/_sim``: the simulator's own routes. They ask for no key and are struck by no fault."""

from __future__ import annotations

import falcon
import falcon.asgi

from llamaparse.simulator.api.http import answer, json_body
from llamaparse.simulator.errors import invalid
from llamaparse.simulator.faults import FAULTS
from llamaparse.simulator.simulator import Simulator

Request = falcon.asgi.Request
Response = falcon.asgi.Response


class Stats:
    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_get(self, _req: Request, resp: Response) -> None:
        answer(resp, self._simulator.stats())


class FaultRates:
    """GET answers all rates; PUT changes those that it names and answers all."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_get(self, _req: Request, resp: Response) -> None:
        answer(resp, self._simulator.faults.rates)

    async def on_put(self, req: Request, resp: Response) -> None:
        rates = await json_body(req)
        if not isinstance(rates, dict):
            raise invalid(("body",), f"Send an object that maps fault names to rates. Faults: {', '.join(FAULTS)}.")
        try:
            self._simulator.faults.update(rates)
        except ValueError as error:
            raise invalid(("body",), str(error)) from error
        answer(resp, self._simulator.faults.rates)


class Pause:
    """After PUT new jobs stay pending, as at a provider with a backlog; after DELETE they all begin."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_put(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.working.clear()
        answer(resp, {"paused": True})

    async def on_delete(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.working.set()
        answer(resp, {"paused": False})


class Reset:
    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_post(self, _req: Request, resp: Response) -> None:
        await self._simulator.reset()
        answer(resp, {"reset": True})


class ExpireLinks:
    """After POST every link issued so far answers 403; a new GET of the job gives links that work."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_post(self, _req: Request, resp: Response) -> None:
        self._simulator.links.expire_all()
        answer(resp, {"expired": True})


class ForgetJobs:
    """After POST every job made so far answers 404, and the cache is empty."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def on_post(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.forget_all()
        answer(resp, {"forgotten": True})
