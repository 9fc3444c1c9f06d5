"""Makes the uvicorn servers in the test process stop sooner.

uvicorn looks for a stop request ten times a second, and then pauses for another tenth. Over a thousand tests start a
gateway or a simulator, and each would wait for both. Servers in subprocesses keep uvicorn's own timing.
"""

import asyncio
from types import SimpleNamespace

import pytest
import uvicorn.server

LONGEST_PAUSE_S = 0.01


async def _short_sleep(seconds):
    await asyncio.sleep(min(seconds, LONGEST_PAUSE_S))


def pytest_configure(config):
    """Give `uvicorn.server` its own copy of asyncio's names, so that no other code sleeps differently."""
    patch = pytest.MonkeyPatch()
    patch.setattr(uvicorn.server, "asyncio", SimpleNamespace(**(vars(asyncio) | {"sleep": _short_sleep})))
    config.add_cleanup(patch.undo)
