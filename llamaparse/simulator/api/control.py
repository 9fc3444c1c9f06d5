"""``/_sim``: the simulator's control routes. They need no key and are exempt from faults."""

import falcon
import falcon.asgi

from llamaparse.simulator.api.http import Resource, read_json, send_json
from llamaparse.simulator.errors import validation_error
from llamaparse.simulator.faults import FAULTS

Request = falcon.asgi.Request
Response = falcon.asgi.Response


class Stats(Resource):
    async def on_get(self, _req: Request, resp: Response) -> None:
        send_json(resp, self._simulator.stats())


class FaultRates(Resource):
    """GET returns all fault rates. PUT changes the given ones and returns all."""

    async def on_get(self, _req: Request, resp: Response) -> None:
        send_json(resp, self._simulator.faults.rates)

    async def on_put(self, req: Request, resp: Response) -> None:
        rates = await read_json(req)
        if not isinstance(rates, dict):
            raise validation_error(
                ("body",), f"Send an object that maps fault names to rates. Faults: {', '.join(FAULTS)}."
            )
        try:
            self._simulator.faults.update(rates)
        except ValueError as error:
            raise validation_error(("body",), str(error)) from error
        send_json(resp, self._simulator.faults.rates)


class Pause(Resource):
    """PUT keeps new jobs pending, as at a provider with a backlog. DELETE starts them."""

    async def on_put(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.unpaused.clear()
        send_json(resp, {"paused": True})

    async def on_delete(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.unpaused.set()
        send_json(resp, {"paused": False})


class Reset(Resource):
    async def on_post(self, _req: Request, resp: Response) -> None:
        await self._simulator.reset()
        send_json(resp, {"reset": True})


class ExpireLinks(Resource):
    """POST makes every link issued so far return 403. Fetching the job again gives new links."""

    async def on_post(self, _req: Request, resp: Response) -> None:
        self._simulator.links.expire_all()
        send_json(resp, {"expired": True})


class ForgetJobs(Resource):
    """POST makes every existing job return 404 and empties the cache."""

    async def on_post(self, _req: Request, resp: Response) -> None:
        self._simulator.jobs.forget_all()
        send_json(resp, {"forgotten": True})
