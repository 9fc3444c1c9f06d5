"""A store on a network share that has stopped answering."""

import pytest

from tests.support.system.servers import ROOT
from tests.support.waiting import until

HANGING_MOUNT = """
import os, runpy, time

offline = runpy.run_path({offline!r})

def hanging(function):
    def call(path, *arguments, **options):
        while str(path).startswith({store!r}) and os.access({switch!r}, os.F_OK):
            time.sleep(0.1)
        return function(path, *arguments, **options)
    return call

os.stat, os.lstat = hanging(os.stat), hanging(os.lstat)
"""
"""A `sitecustomize` module, so that the parser's child sees the mount hang too."""


@pytest.mark.parametrize("name", ["gateway", "up"])
def test_a_gateway_starts_and_works_once_the_mount_responds(site, name):
    site.settings["PARSEGATE_RESULTS_URL"] = store = site.folder / "share"
    site.start("worker", "clock")
    switch = site.folder / "hook" / "hangs"
    switch.parent.mkdir()
    switch.touch()
    offline = ROOT / "tests" / "offline" / "sitecustomize.py"
    hook = HANGING_MOUNT.format(offline=str(offline), store=str(store), switch=str(switch))
    switch.with_name("sitecustomize.py").write_text(hook)

    [program] = site.start(name, PYTHONPATH=switch.parent)

    assert f"warning: The store {store}" in program.output
    assert {site.http.get("/readyz").status_code for _ in range(20)} == {503}
    assert site.upload("first").status_code == 503
    assert site.http.get("/v1/budget").status_code == 200
    switch.unlink()
    until(lambda: site.http.get("/readyz").status_code == 200)
    site.submit("first")
    site.assert_promise_kept(paid=1)
