"""Deployment files: Compose, `.env.example`, the Dockerfile, systemd units and RabbitMQ's configuration."""

import gzip
import json
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from ipaddress import ip_address, ip_network
from pathlib import Path

import click
import jsonschema_rs
import pytest
import yaml

from actors.middleware.failures import MAX_WAIT_S
from actors.missing_key import ALONE_S
from actors.recovery.in_doubt import MAX_CREATE_CALL_S
from actors.steps.erase import MAX_UPLOAD_DURATION
from actors.steps.send import CREATE_TIMEOUT_S, MAX_CLAIM_AGE, UPLOAD_LEASE_S
from domain.ratelimit.policy import ABANDONED_AFTER, EndpointGroup
from domain.settings import Settings, setting_names
from llamaparse.session import Timeouts
from parsegate.cli import cli
from parsegate.cli.commands.run import WORKER_BOOT_S
from parsegate.egress.source_downloads import DEADLINE_S
from tests.support.docs.markdown import manual
from tests.support.system import conda

ROOT = Path(__file__).parents[3]
COMPOSE = (ROOT / "docker-compose.yml").read_text()
EXAMPLE = (ROOT / ".env.example").read_text()
DOCKERFILE = (ROOT / "Dockerfile").read_text()
DOCUMENTS = manual() + (ROOT / "README.md").read_text() + COMPOSE
PACKAGES = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_local")


def _commands(text: str, keyword: str) -> list[list[str]]:
    return [json.loads(found) for found in re.findall(rf"^ *{keyword} (\[.*\])", text, re.MULTILINE)]


def _started(units: list[Path]) -> list[list[str]]:
    found = re.findall(r"^ExecStart\w*=\S+/parsegate (.+)$", "\n".join(map(Path.read_text, units)), re.MULTILINE)
    return [line.split() for line in found]


def _documented_commands() -> list[list[str]]:
    """Parsegate's commands that documents tell people to give to a container."""
    found = re.findall(r"docker compose (?:run --rm migrate|exec gateway parsegate) ([a-z][\w -]*\w)", DOCUMENTS)
    return [line.split() for line in dict.fromkeys(found)]


USUAL_PORTS = {"rabbitmq": {"15672", "15692"}, "prometheus": {"9090"}, "grafana": {"3000"}}
"""Where images listen that are not ours."""
SIMULATOR_CHECK = "check-that-LLAMA_CLOUD_BASE_URL-names-the-simulator"
UNITS = sorted((ROOT / "deploy" / "systemd").glob("*.service"))
KNOWN = {name for field in Settings.model_fields for name in setting_names(field)}


def test_env_example_lists_all_compose_variables_and_only_known_settings() -> None:
    used = set(re.findall(r"\$\{([A-Z_]+)", COMPOSE))
    offered = set(re.findall(r"^(?:# )?([A-Z_]+)=", EXAMPLE, re.MULTILINE))
    assert used <= offered
    assert offered - used <= KNOWN


def test_the_containers_get_every_setting_of_the_file() -> None:
    """The simulator is the exception: it needs no secrets, so it gets no env file."""
    assert re.search(r"^x-parsegate:.*(\n .*)*\n  env_file: \.env\b", COMPOSE, re.MULTILINE)
    assert re.search(r"^  simulator:(\n    .*)*\n    env_file: \[\]", COMPOSE, re.MULTILINE)


def test_commented_examples_come_after_their_empty_defaults() -> None:
    """Of two lines the last one counts, so what is offered to be uncommented stands after the empty one."""
    lines = re.findall(r"^(# )?([A-Z_]+)=", EXAMPLE, re.MULTILINE)
    commented = [name for comment, name in lines if comment]
    assert commented
    for name in commented:
        assert [comment for comment, other in lines if other == name][-1]


def test_no_secret_has_a_default() -> None:
    assert re.findall(r"^([A-Z_]+)=.", EXAMPLE, re.MULTILINE) == []
    secrets = re.findall(r"\$\{([A-Z_]*(?:PASSWORD|SECRET)[A-Z_]*)(:.)", COMPOSE)
    assert secrets
    assert all(operator == ":?" for _, operator in secrets)


def test_the_containers_are_given_real_settings() -> None:
    given = set(re.findall(r"^ +((?:PARSEGATE|LLAMA)[A-Z_]*):", COMPOSE, re.MULTILINE))
    assert given
    assert given <= KNOWN


def test_the_users_of_rabbitmqs_container_are_those_of_its_definitions() -> None:
    """Loading a user's password sets the tags too."""
    content = re.search(r"^    content: \|\n((?: {6}.*\n)+)", COMPOSE, re.MULTILINE)
    assert content is not None
    defined = json.loads((ROOT / "definitions.json").read_text())["users"]
    given = json.loads(content[1])["users"]
    assert [(user["name"], user["tags"]) for user in given] == [(user["name"], user["tags"]) for user in defined]


def test_each_part_knows_only_its_own_password_of_rabbitmq() -> None:
    """`.env` has all of them, and the containers get all that stands there unless it is taken away."""
    passwords = set(re.findall(r"^(RABBITMQ_[A-Z]+_PASSWORD)=", EXAMPLE, re.MULTILINE))
    assert passwords
    others = {"GRAFANA_ADMIN_PASSWORD"}
    assert set(re.findall(r'^  ([A-Z]+_[A-Z_]+): ""$', COMPOSE, re.MULTILINE)) == passwords | others
    for part in ("gateway", "worker", "clock"):
        assert f"amqp://{part}:${{RABBITMQ_{part.upper()}_PASSWORD:?" in COMPOSE


@pytest.mark.slow
def test_the_command_in_the_example_makes_every_secret(tmp_path: Path) -> None:
    command = re.search(r"^#   (while .*\n(?:#     .*\n)+)", EXAMPLE, re.MULTILINE)
    assert command is not None
    filled = tmp_path / ".env"
    filled.write_text(EXAMPLE)
    subprocess.run(["bash", "-c", re.sub(r"(?m)^#", "", command[1])], cwd=tmp_path, check=True, timeout=60)
    secrets = re.findall(r"^\w+(?:PASSWORD|SECRET_KEY)=(.*)$", filled.read_text(), re.MULTILINE)
    assert len(secrets) == len(set(secrets)) == 9
    assert all(re.fullmatch("[0-9a-f]{64}", secret) for secret in secrets)


def test_every_command_of_the_containers_exists_with_its_options() -> None:
    commands = [*_commands(COMPOSE, "command:"), *_commands(DOCKERFILE, "CMD"), *_started(UNITS)]
    assert commands
    assert [words for words in [*commands, *_documented_commands()] if not _is_accepted(words)] == []


def _is_accepted(words: list[str]) -> bool:
    """True if the command and its options exist. Nothing is run."""
    command: click.Command | None = cli
    while isinstance(command, click.Group):
        command = command.get_command(click.Context(command), words[0])
        words = words[1:]
    if command is None:
        return False
    try:
        command.make_context(command.name, words)
    except click.UsageError:
        return False
    return True


def test_every_container_that_documents_name_is_there() -> None:
    named = re.findall(r"docker compose (?:exec|run|up)(?: -[\w=-]+)* ([a-z]+)", DOCUMENTS)
    assert named
    assert set(named) <= set(yaml.safe_load(COMPOSE)["services"])


def test_the_image_copies_what_exists_and_every_package() -> None:
    lines = re.findall(r"^COPY (?!--from)(.+)$", DOCKERFILE, re.MULTILINE)
    copied = {source for line in lines for source in line.split()[:-1]}
    assert all((ROOT / source).exists() for source in copied)
    assert copied >= set(PACKAGES)


def test_image_includes_the_s3_client() -> None:
    assert "-r requirements/runtime.txt" in DOCKERFILE
    assert "\nbotocore==" in (ROOT / "requirements/runtime.txt").read_text()


def test_compose_runs_the_rabbitmq_series_that_the_tests_run() -> None:
    [series] = re.findall(r"image: rabbitmq:(\d+\.\d+)", COMPOSE)
    assert conda.PACKAGES["rabbitmq-server"].startswith(series)


def test_compose_references_and_ports_are_consistent() -> None:
    """What Compose itself would say: volumes, files and services that are named are there, and ports agree."""
    compose = yaml.safe_load(COMPOSE)
    services = compose["services"]
    for name, service in services.items():
        assert ("image" in service) or ("build" in service), name
        assert set(service.get("depends_on", {})) <= set(services), name
        for volume in service.get("volumes", []):
            source = volume.split(":")[0]
            assert (ROOT / source).exists() if source.startswith(".") else source in compose["volumes"], volume
        if name not in ("migrate", SIMULATOR_CHECK):
            assert "healthcheck" in service, name
            # Published, and asked for its health, where it listens.
            inside = [port.rpartition(":")[2] for port in service.get("ports", [])]
            asked = re.findall(r"http://127\.0\.0\.1:(\d+)", " ".join(service["healthcheck"]["test"]))
            assert {*inside, *asked} <= {*map(str, service.get("command", [])), *USUAL_PORTS.get(name, ())}, name
    scraped = yaml.safe_load((ROOT / "deploy" / "prometheus" / "prometheus.yml").read_text())["scrape_configs"]
    for job in scraped:
        [target] = job["static_configs"][0]["targets"]
        service, port = target.split(":")
        assert port in {*map(str, services[service].get("command", [])), *USUAL_PORTS.get(service, ())}, target


def test_only_the_simulator_profile_makes_the_services_wait_for_the_check_of_the_address() -> None:
    services = yaml.safe_load(COMPOSE)["services"]
    assert services[SIMULATOR_CHECK]["profiles"] == services["simulator"]["profiles"]
    assert services[SIMULATOR_CHECK]["env_file"] == services["worker"]["env_file"]
    assert services["simulator"]["depends_on"] == {SIMULATOR_CHECK: {"condition": "service_completed_successfully"}}
    for name in ("gateway", "worker", "clock"):
        assert services[name]["depends_on"]["simulator"]["required"] is False


@pytest.mark.parametrize(
    ("environment", "status"),
    [
        (dict(re.findall(r"^# ([A-Z_]+)=(.*)", EXAMPLE, re.MULTILINE)), 0),
        ({"LLAMA_CLOUD_BASE_URL": "http://simulator:9009/"}, 0),
        ({"LLAMA_CLOUD_BASE_URL": "", "LLAMAPARSE_BASE_URL": "http://simulator:9009"}, 0),
        ({}, 1),
        ({"LLAMA_CLOUD_BASE_URL": ""}, 1),
        ({"LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}, 1),
        ({"LLAMA_CLOUD_BASE_URL": "http://simulator:9009@127.0.0.1:9"}, 1),
    ],
)
def test_the_simulator_profile_accepts_only_the_simulators_address(environment: dict[str, str], status: int) -> None:
    _, option, script = yaml.safe_load(COMPOSE)["services"][SIMULATOR_CHECK]["entrypoint"]
    command = ["/bin/sh", option, script.replace("$$", "$")]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == status
    assert ("LLAMA_CLOUD_BASE_URL=http://simulator:9009" in done.stderr) == bool(status)


def test_systemd_accepts_the_units(tmp_path: Path) -> None:
    """Each unit runs as a restricted user. The units are also verified if systemd-analyze is installed."""
    assert len(UNITS) == 4
    for unit in UNITS:
        text = unit.read_text()
        assert "\nUser=parsegate\n" in text
        assert "\nProtectSystem=strict\n" in text
        given = set(re.findall(r"^Environment=([A-Z_]+)=", text, re.MULTILINE))
        assert given <= KNOWN
    if shutil.which("systemd-analyze") is not None:
        here = [tmp_path / unit.name for unit in UNITS]
        for copy, unit in zip(here, UNITS, strict=True):
            copy.write_text(re.sub(r"(?m)^(ExecStart\w*=)\S+", r"\1/bin/true", unit.read_text()))
        stderr = subprocess.run(
            ["systemd-analyze", "verify", *here], capture_output=True, text=True, check=False
        ).stderr
        assert [line for line in stderr.splitlines() if "parsegate" in line] == []


def test_package_data_includes_every_non_python_file() -> None:
    """A checkout finds every file beside the code; an installation only those that pyproject.toml names."""
    data = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["package-data"]
    named = {file for package, globs in data.items() for part in globs for file in (ROOT / package).glob(part)}
    needed = {
        file
        for package in PACKAGES
        for file in (ROOT / package).rglob("*")
        if file.is_file() and file.suffix != ".py" and file.parent.name != "__pycache__"
    }
    assert {str(file.relative_to(ROOT)) for file in needed - named} == set()


def test_image_runs_unprivileged_and_read_only() -> None:
    _, built, runs = f"\n{DOCKERFILE}".split("\nFROM ")
    assert "AS build" in built
    assert re.search(r"^USER parsegate$", runs, re.MULTILINE)
    assert "COPY --from=build" in runs
    for name, service in yaml.safe_load(COMPOSE)["services"].items():
        if "build" in service:
            assert service["read_only"], name
            assert service["cap_drop"] == ["ALL"], name
            assert service["security_opt"] == ["no-new-privileges:true"], name


def test_our_containers_reap_orphaned_processes() -> None:
    services = yaml.safe_load(COMPOSE)["services"]
    assert [name for name, service in services.items() if "build" in service and not service.get("init")] == []


def test_the_documented_proxy_address_is_the_gateway_of_the_compose_network() -> None:
    [network] = yaml.safe_load(COMPOSE)["networks"]["default"]["ipam"]["config"]
    assert ip_address(network["gateway"]) in ip_network(network["subnet"])
    assert re.findall(r"PARSEGATE_TRUSTED_PROXIES=(\S+)", EXAMPLE) == [network["gateway"]]
    assert f"`{network['gateway']}`" in manual()


@pytest.mark.parametrize("guide", ["docs/deploy.md", "docker-compose.yml"])
def test_the_documented_chmod_lets_other_users_read_every_mounted_file(guide: str, tmp_path: Path) -> None:
    """After a checkout with umask 077, only its owner can."""
    mounted = [tmp_path / name for name in re.findall(r"^ +- \./([^:]+):", COMPOSE, re.MULTILINE)]
    assert mounted
    for path in mounted:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
    [command] = re.findall(r"^(?:# +)?(chmod .*)", (ROOT / guide).read_text(), re.MULTILINE)
    subprocess.run(["bash", "-c", command], cwd=tmp_path, check=True, timeout=60)
    assert [path for path in mounted if not path.stat().st_mode & 0o004] == []


def test_the_image_compiles_the_standard_library(tmp_path: Path) -> None:
    """The Dockerfile's command runs on a small stand-in, whose tests have a syntax error like the real ones."""
    [command] = re.findall(
        r"^RUN python (-m compileall .*) \"\$\(.*stdlib", DOCKERFILE.split("\nFROM ")[-1], re.MULTILINE
    )
    for name, code in {"urllib/request.py": "", "lib2to3/tests/old.py": "print 1"}.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(code)
    subprocess.run([sys.executable, "-EB", *shlex.split(command), "."], cwd=tmp_path, check=True, timeout=60)
    assert [path.parent.parent.name for path in tmp_path.rglob("*.pyc")] == ["urllib"]


def test_a_password_that_compose_reads_as_an_empty_variable_gets_advice() -> None:
    """Compose expands `$name` in `.env` before any of our code runs, so only its own error can name the cause."""
    errors = re.findall(r"\$\{\w+_PASSWORD:\?(.*?)}", COMPOSE)
    assert errors
    assert all("dollar sign" in error for error in errors)


MARGIN_S = 120
"""For what an actor does before and after its longest call, and for a last look whether the database is back."""


def test_rabbitmq_waits_for_the_longest_actor() -> None:
    """Otherwise RabbitMQ redelivers a message while a worker is processing it or the previous one."""
    found = re.search(r"^consumer_timeout = (\d+)$", (ROOT / "rabbitmq.conf").read_text(), re.MULTILINE)
    assert found is not None
    longest_s = max(MAX_WAIT_S, MAX_CREATE_CALL_S, DEADLINE_S, Timeouts().upload_deadline_s)
    assert 2 * (longest_s + MARGIN_S) < int(found[1]) / 1000


def test_leases_outlast_the_calls_they_cover() -> None:
    """Otherwise an upload is duplicated, a permit is released early, or a file still uploading is missed."""
    call = Timeouts()
    longest = {
        EndpointGroup.UPLOAD: call.upload_deadline_s,
        EndpointGroup.CREATE: call.deadline_s,
        EndpointGroup.READ: call.result_deadline_s,
    }
    assert all(ABANDONED_AFTER[route].total_seconds() > seconds for route, seconds in longest.items())
    assert call.upload_deadline_s < min(UPLOAD_LEASE_S, MAX_UPLOAD_DURATION.total_seconds())
    assert call.deadline_s <= CREATE_TIMEOUT_S
    assert CREATE_TIMEOUT_S + MAX_CLAIM_AGE.total_seconds() < MAX_CREATE_CALL_S


@pytest.mark.parametrize(
    ("file", "schema"), [("docker-compose.yml", "compose-spec"), ("docs/reference/asyncapi.json", "asyncapi-3.0.0")]
)
def test_file_validates_against_its_schema(file: str, schema: str) -> None:
    packed = (ROOT / "tests" / "schemas" / f"{schema}.json.gz").read_bytes()
    validator = jsonschema_rs.validator_for(json.loads(gzip.decompress(packed)))
    document = yaml.safe_load((ROOT / file).read_text())  # JSON is YAML too
    assert [error.message for error in validator.iter_errors(document)] == []
    assert not validator.is_valid({**document, "nonsense": 1})


def test_every_service_rotates_its_log() -> None:
    for name, service in yaml.safe_load(COMPOSE)["services"].items():
        assert {"max-size", "max-file"} <= set(service["logging"]["options"]), name


def test_compose_waits_for_a_worker_whose_key_was_removed():
    start_period = yaml.safe_load(COMPOSE)["services"]["worker"]["healthcheck"]["start_period"]
    assert int(start_period.removesuffix("s")) >= ALONE_S + WORKER_BOOT_S
