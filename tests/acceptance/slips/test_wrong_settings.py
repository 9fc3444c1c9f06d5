"""A worker without the API key, and processes whose other settings differ."""

import sys

from tests.support.system.processes import Program

KEYLESS = {"LLAMA_CLOUD_API_KEY": None, "PARSEGATE_DAILY_BUDGET_USD": "99"}


def keyless_dramatiq(site):
    arguments = ["-m", "dramatiq", "actors", "--processes", "2"]
    return Program(*arguments, folder=site.folder, environment=site.environment(**KEYLESS), executable=sys.executable)


def test_a_worker_without_the_key_is_refused_beside_others(site):
    site.start()
    before = site.mode_and_budget()
    with keyless_dramatiq(site) as dramatiq:
        worker = site.launch("worker", **KEYLESS)
        site.submit(*"abc")
        for program in (worker, dramatiq):
            assert program.wait() != 0
            assert program.output.index("LLAMA_CLOUD_API_KEY") < program.output.index("PARSEGATE_MODE=local")
    assert site.mode_and_budget() == before

    site.start("worker")
    site.submit(*"def")
    site.assert_promise_kept(paid=6)


def test_a_worker_without_the_key_does_not_get_in_while_the_other_restarts(site):
    _, worker, _ = site.start()
    before = site.mode_and_budget()
    worker.stop()
    site.submit(*"abc")
    with keyless_dramatiq(site) as dramatiq:
        keyless = [dramatiq, site.launch("worker", **KEYLESS)]
        for program in keyless:
            assert program.wait_for("waiting 45 s|worker ready")[0] == "waiting 45 s"
        site.start("worker")
        assert all(program.wait() != 0 for program in keyless)
    assert site.mode_and_budget() == before
    site.assert_promise_kept(paid=3)


def test_a_worker_without_the_key_waits_only_once_although_its_store_is_down(site):
    site.start("worker")
    site.stop()
    (site.folder / "link").write_text("not a folder")
    worker = site.launch("worker", PARSEGATE_RESULTS_URL=site.folder / "link", **KEYLESS)
    worker.wait_for("worker ready", 120)
    assert worker.output.count("waiting 45 s") == 1


def test_a_command_without_the_key_runs_only_if_it_switches_no_other_process(site):
    site.start("worker")
    parse = ["parse", str(site.pdf("nightly")), "-o", "out"]
    keyless = {"LLAMA_CLOUD_API_KEY": None, "PARSEGATE_AMQP_URL": None}
    assert "PARSEGATE_URL" in site.command(*parse, status=1, **keyless)
    site.command(*parse, "--mode", "local", **keyless)
    assert site.mode_and_budget()[0] == [("real",)]
    site.stop()
    assert "warning: LLAMA_CLOUD_API_KEY" in site.command(*parse, **keyless)


def test_a_lone_worker_without_the_key_warns_and_is_audited(site):
    _, worker = site.start("gateway", "worker")
    worker.stop()
    with keyless_dramatiq(site) as dramatiq:
        dramatiq.wait_for(r"(?s)worker ready.*worker ready", 120)
    assert "warning: LLAMA_CLOUD_API_KEY" in dramatiq.output
    [change] = site.http.get("/v1/audit", params={"what": "mode"}).json()["items"]
    assert (change["before"], change["after"]) == ("real", "mock")


def test_a_switch_to_local_outlasts_a_worker_without_the_key(site):
    _, worker, _ = site.start()
    site.http.put("/v1/mode", json={"mode": "local"}).raise_for_status()
    worker.stop()
    with keyless_dramatiq(site) as dramatiq:
        dramatiq.wait_for(r"(?s)worker ready.*worker ready", 120)

    site.start("worker")
    assert site.http.get("/v1/mode").json()["mode"] == "mock"

    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()
    site.stop()
    site.start()
    site.submit("a")
    site.assert_promise_kept(paid=1)


def test_a_start_and_doctor_name_the_settings_that_differ(site):
    site.start("gateway", "worker")
    others = {
        "PARSEGATE_BUDGET_TIMEZONE": "Pacific/Auckland",
        "LLAMA_CLOUD_API_KEY": "llx-another",
        "PARSEGATE_SECRET_KEY": "fedcba9876543210" * 4,
    }
    doctor = site.command("doctor", **others)
    [worker] = site.start("worker", **others)
    for name, value in others.items():
        assert f"WARNING, {name}" in doctor
        assert worker.output.count(f"warning: {name}") == 1
        assert value not in worker.output + str(site.query("SELECT value FROM setting"))


def test_a_rotation_without_a_restart_between_its_steps_gets_no_warning(site):
    site.start("clock")
    site.stop()
    both = site.command("secrets", "rotate").splitlines()[0]
    new = site.command("secrets", "rotate", "--finish", "--yes", PARSEGATE_SECRET_KEY=both).splitlines()[0]
    [clock] = site.start("clock", PARSEGATE_SECRET_KEY=new)
    assert "warning:" not in clock.output
