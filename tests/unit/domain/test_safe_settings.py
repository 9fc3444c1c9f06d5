"""A setting that keeps documents local or limits spending is obeyed, or stops the start."""

import pytest
from click.testing import CliRunner

from domain.errors import BadSetting
from domain.settings import Mode, find_unknown_settings, read_settings
from parsegate.cli import cli
from tests.support.commands.parse_fixtures import in_tmp_path  # noqa: F401

KEY = "LLAMA_CLOUD_API_KEY"
# It is invalid, so a command that gets as far as its settings ends there, and starts nothing.
INVALID = {"PARSEGATE_MAX_FILE_MB": "none"}


def error_of(command, **variables):
    with open("a.txt", "w") as file:
        file.write("A letter.")
    result = CliRunner().invoke(cli, command.split(), env=INVALID | variables)
    assert isinstance(result.exception, BadSetting), result.output
    return str(result.exception)


@pytest.mark.parametrize(
    ("name", "value", "meant"),
    [
        ("PARSEGATE_MOD", "local", "PARSEGATE_MODE"),
        ("PARSEGATE_MDOE", "offline", "PARSEGATE_MODE"),
        ("PARSGATE_MODE", "local", "PARSEGATE_MODE"),
        ("parsegate_mode", "local", "PARSEGATE_MODE"),
        ("PARSEGATE_SERVICE_MODE", "mock", "PARSEGATE_MODE"),
        ("SERVICE_MOD", "mock", "PARSEGATE_MODE"),
        ("PARSEGATE_DAILY_BUDGET", "0.01", "PARSEGATE_DAILY_BUDGET_USD"),
        ("PARSEGATE_BUGDET", "$5", "PARSEGATE_DAILY_BUDGET_USD"),
        ("PARSEGATE_MONTHLY_BUDGET_USD", "50", "PARSEGATE_DAILY_BUDGET_USD"),
        ("PARSEGATE_DAILY_BUDGET_US", "0.01", "Rename it to PARSEGATE_DAILY_BUDGET_USD"),
        ("PARSEGATE_BUDGET_THRESHOLD", "80", "Rename it to PARSEGATE_BUDGET_THRESHOLDS"),
        ("PARSEGATE_ROUTNG", "auto", "PARSEGATE_ROUTING"),
        ("PARSEGATE_DATADIR", "data", "PARSEGATE_DATA_DIR"),
        ("PARSEGATE_DATABASE_URI_FILE", "url.txt", "PARSEGATE_DATABASE_URL_FILE"),
        ("LLAMACLOUD_BASE_URL", "http://127.0.0.1:9009", "LLAMA_CLOUD_BASE_URL"),
    ],
)
def test_a_name_that_resembles_a_safeguard_stops_the_command(name, value, meant):
    error = error_of("parse a.txt", **{name: value})

    assert name in error
    assert meant in error
    assert value not in error


@pytest.mark.parametrize("name", ["PARSEGATE_MONTHLY_BUDGET_USD", "PARSEGATE_DAILY_BUDGET_CREDITS"])
def test_a_budget_of_another_period_or_unit_is_not_to_be_renamed(name):
    error = error_of("parse a.txt", **{name: "100"})

    assert "parsegate budget set" in error
    assert "Rename" not in error
    assert find_unknown_settings({name: "100"}, None) == [error]


@pytest.mark.parametrize(
    "variables",
    [
        {"PARSEGATE_MODEL": "local", "PARSEGATE_NODE": "local", "SERVICE_NODE": "local", "SERVICE_MODES": "web"},
        {"PARSEGATE_HOME": "/srv", "PARSEGATE_VERSION": "1", "PARSEGATE_DEPLOY_MODE": "blue", "BUDGET": "5"},
        {"PARSEGATE_BUDGET_OWNER": "ann", "PARSEGATE_DATABASE_USER": "ann", "PARSEGATE_DATA_DIR_2": "/srv"},
        {"PARSEGATE_BUDGET_SERVICE_HOST": "10.0.0.1", "PARSEGATE_BUDGET_SERVICE_PORT": "80"},
        {"PARSEGATE_DAILY_BUDGET": "5", "PARSEGATE_DAILY_BUDGET_USD": "5"},
        {"PARSEGATE_MOD": "", "PARSEGATE_TEST_MODE": "mock"},
    ],
)
def test_other_unknown_names_pass(variables):
    assert "PARSEGATE_MAX_FILE_MB" in error_of("parse a.txt", **variables)


@pytest.mark.parametrize(
    "command",
    [
        "submit a.txt",
        "compare a.txt --dry-run",
        "jobs retry --state failed",
        "jobs redo",
        "live-check",
        "up",
        "gateway --port 0",
        "worker",
        "clock",
    ],
)
def test_every_command_that_can_upload_stops_on_a_slip_in_dotenv(command, tmp_path):
    (tmp_path / ".env").write_text("PARSEGATE_MOD=local\n")

    assert "PARSEGATE_MOD " in error_of(command)


@pytest.mark.parametrize("command", ["jobs list", "mode set local", "budget show", "db migrate"])
def test_other_commands_ignore_the_slip(command):
    assert "PARSEGATE_MAX_FILE_MB" in error_of(command, PARSEGATE_MOD="local")


def test_help_is_shown_despite_the_slip():
    assert CliRunner().invoke(cli, ["parse", "--help"], env={"PARSEGATE_MOD": "local"}).exit_code == 0


def settings_of(tmp_path, dotenv, environment):
    (tmp_path / ".env").write_text(dotenv, encoding="utf-8")
    (tmp_path / "key").write_text("llx-a")
    return read_settings(environment)


TURNED_OFF = [
    (f"{KEY}=llx-a", {KEY: ""}),
    (f"{KEY}_FILE=key\nPARSEGATE_MODE=hybrid", {KEY: ""}),
    ("LLAMAPARSE_API_KEY=llx-a", {KEY: ""}),
    (f"{KEY}=llx-a\nPARSEGATE_MODE=real", {"SERVICE_MODE": "mock"}),
    (f"{KEY}=llx-a\nPARSEGATE_MODE=hybrid", {"SERVICE_MODE": "Local", "PARSEGATE_MODE": ""}),
]


@pytest.mark.parametrize(("dotenv", "environment"), TURNED_OFF)
def test_the_environment_turns_off_what_dotenv_turns_on(tmp_path, dotenv, environment):
    settings = settings_of(tmp_path, dotenv, environment)

    assert settings.names_local_mode
    assert (settings.api_key is None) == (KEY in environment)


@pytest.mark.parametrize("command", ["up --port 0", "gateway --port 0", "worker", "clock"])
@pytest.mark.parametrize(("dotenv", "environment"), [TURNED_OFF[0], TURNED_OFF[3]])
def test_a_server_refuses_that_contradiction(tmp_path, command, dotenv, environment):
    (tmp_path / ".env").write_text(dotenv)

    assert "PARSEGATE_MODE=local" in error_of(command, PARSEGATE_MAX_FILE_MB="1", **environment)


@pytest.mark.parametrize(
    ("dotenv", "environment", "mode", "has_key"),
    [
        ("", {KEY: ""}, None, False),
        (f"{KEY}=", {KEY: "llx-a"}, None, True),
        (f"{KEY}=llx-a", {KEY: "", f"{KEY}_FILE": "key"}, None, True),
        (f"{KEY}=llx-a", {"PARSEGATE_MODE": ""}, None, True),
        (f"{KEY}=llx-a\nPARSEGATE_MODE=real", {"PARSEGATE_MODE": "local"}, Mode.LOCAL, True),
        (f"{KEY}=llx-a", {KEY: "", "PARSEGATE_MODE": "local"}, Mode.LOCAL, False),
        (f"{KEY}=llx-a\nPARSEGATE_MODE=local", {"SERVICE_MODE": "real"}, Mode.LOCAL, True),
        (f"{KEY}=llx-a\nSERVICE_MODE=mock", {"PARSEGATE_MODE": "real"}, Mode.REAL, True),
        (f"{KEY}=llx-a", {"SERVICE_MODE": "mock", "PARSEGATE_MODE": "real"}, Mode.REAL, True),
    ],
)
def test_other_combinations_are_no_contradiction(tmp_path, dotenv, environment, mode, has_key):
    settings = settings_of(tmp_path, dotenv, environment)

    assert (settings.mode, settings.api_key is not None, settings.local_override) == (mode, has_key, None)


def test_the_simulator_needs_no_key_so_emptying_it_changes_nothing(tmp_path):
    settings = settings_of(tmp_path, f"{KEY}=llx-a", {KEY: ""}).for_simulator()

    assert (settings.mode, settings.local_override) == (None, None)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_byte_order_mark_is_no_part_of_a_secret_or_a_name(tmp_path, encoding):
    (tmp_path / "secret").write_text("llx-a\r\n", encoding=encoding)
    (tmp_path / ".env").write_text(f"{KEY}_FILE=secret\n", encoding=encoding)

    assert read_settings({}).api_key.get_secret_value() == "llx-a"


@pytest.mark.parametrize("password", ["#hunter", "12#hunter", "?hunter", "12?hunter", "/hunter", "a@b#hunter"])
@pytest.mark.parametrize("rest", ["rabbit", "rabbit:5672/parsegate?heartbeat=5"])
def test_a_broker_password_that_would_be_misread_is_refused(password, rest):
    with pytest.raises(BadSetting, match="PARSEGATE_AMQP_URL: the password") as refused:
        read_settings({"PARSEGATE_AMQP_URL": f"amqp://worker:{password}@{rest}"}, None)

    assert "hunter" not in str(refused.value)


@pytest.mark.parametrize(
    "url",
    [
        "amqp://worker:%23hunter@rabbit",
        "amqp://worker:@rabbit:/team@prod",
        "amqp://rabbit:5672/team@prod",
        "amqps://rabbit:5671?ssl_options={'certfile':'/keys/worker@prod.pem'}",
    ],
)
def test_other_broker_urls_are_accepted(url):
    assert read_settings({"PARSEGATE_AMQP_URL": url}, None).amqp_url.get_secret_value() == url


@pytest.mark.parametrize(
    ("line", "mode", "is_warned"),
    [("POSTGRES_PASSWORD=a", 0o644, True), ("POSTGRES_PASSWORD=a", 0o600, False), ("POSTGRES_PASSWORD=", 0o644, False)],
)
def test_doctor_warns_of_secrets_that_every_user_can_read(tmp_path, line, mode, is_warned):
    (tmp_path / ".env").write_text(line)
    (tmp_path / ".env").chmod(mode)

    assert ("chmod 600 .env" in CliRunner().invoke(cli, ["doctor"]).output) == is_warned
