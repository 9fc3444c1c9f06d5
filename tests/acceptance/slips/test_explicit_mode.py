"""Which starts of `parsegate worker` end a switch to local mode."""

import pytest


@pytest.mark.parametrize(("setting", "expected"), [("real", "real"), (None, "mock")])
def test_only_an_explicit_mode_ends_the_switch(site, setting, expected):
    site.start("gateway", "worker", PARSEGATE_MODE="hybrid")
    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    site.running.pop().stop()

    site.start("worker", PARSEGATE_MODE=setting)

    assert site.http.get("/v1/mode").json()["mode"] == expected
