"""The limits on the dashboard's rendering."""

import asyncio
import threading

from gateway.dashboard.job.renderer import Renderer


def test_slow_previews_delay_neither_results_nor_another_tenant():
    async def scenario():
        renderer, release = Renderer(), threading.Event()
        slow = [asyncio.create_task(renderer.run("previews", "a", release.wait)) for _ in range(10)]
        await asyncio.sleep(0)
        try:
            others = renderer.run("results", "a", lambda: "text"), renderer.run("previews", "b", lambda: "image")
            return await asyncio.wait_for(asyncio.gather(*others), 10)
        finally:
            release.set()
            await asyncio.gather(*slow)

    assert asyncio.run(scenario()) == ["text", "image"]
