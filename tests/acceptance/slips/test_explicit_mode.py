"""No start of `parsegate worker` ends a switch to local mode."""

import pytest


@pytest.mark.parametrize("setting", ["real", None])
def test_another_setting_does_not_end_the_switch(site, setting):
    site.start("gateway", "worker", PARSEGATE_MODE="hybrid")
    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    site.running.pop().stop()

    site.start("worker", PARSEGATE_MODE=setting)

    assert site.http.get("/v1/mode").json()["mode"] == "mock"
