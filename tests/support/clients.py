"""Runs one test against both Python clients."""

import asyncio
import inspect
from contextlib import ExitStack

import pytest

from parsegate_client import AsyncClient, Client


class Blocking:
    """An `AsyncClient` whose methods can be called like those of `Client`."""

    def __init__(self, client, runner):
        self.client, self._runner = client, runner

    def __repr__(self):
        return repr(self.client)

    def __getattr__(self, name):
        def call(*args, **kwargs):
            called = getattr(self.client, name)(*args, **kwargs)
            return self._iterate(called) if inspect.isasyncgen(called) else self._run(called)

        return call

    def _run(self, awaitable):
        return self._runner.get_loop().run_until_complete(awaitable)

    def _iterate(self, generator):
        try:
            while (item := self._run(anext(generator, None))) is not None:
                yield item
        finally:
            self._run(generator.aclose())


@pytest.fixture(params=["sync", "async"])
def make_client(request):
    """A function with the arguments of `Client`. It returns a `Client`, or a `Blocking` one."""
    with ExitStack() as stack:
        runner = stack.enter_context(asyncio.Runner())

        def make(*args, **kwargs):
            if request.param == "sync":
                return stack.enter_context(Client(*args, **kwargs))
            client = Blocking(AsyncClient(*args, **kwargs), runner)
            stack.callback(client.aclose)
            return client

        yield make
