"""Settings: aliases, files, validation errors and secret redaction."""

import os
import re
from pathlib import Path

import pytest

from domain.config.sources import redact_url
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Mode, Rate, find_unknown_settings, read_settings, validate_settings
from models.db.startup import check_startup_settings, open_shared_database

KEY = "0123456789abcdef" * 4


def test_default_mode_is_mock() -> None:
    settings = read_settings({}, None)
    assert settings.effective_mode is Mode.LOCAL
    check_startup_settings(settings)


@pytest.mark.parametrize(
    ("name", "field", "text"),
    [
        ("SERVICE_MODE", "mode", "hybrid"),
        ("LLAMAPARSE_BASE_URL", "base_url", "http://127.0.0.1:9009"),
        ("LLAMA_CLOUD_BASE_URL", "base_url", "http://127.0.0.1:9009/"),
    ],
)
def test_older_names_are_understood(name: str, field: str, text: str) -> None:
    assert str(getattr(read_settings({name: text}, None), field)) == text.rstrip("/")


def test_the_preferred_name_wins() -> None:
    assert read_settings({"SERVICE_MODE": "mock", "PARSEGATE_MODE": "real"}, None).mode is Mode.REAL


def test_secrets_load_from_files_and_are_hidden_in_repr(tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_text("llx-very-secret\n")
    settings = read_settings({"LLAMAPARSE_API_KEY_FILE": str(file), "PARSEGATE_SECRET_KEY": f"{KEY}, {KEY}"}, None)
    assert settings.api_key is not None
    assert settings.api_key.get_secret_value() == "llx-very-secret"
    assert settings.secret_key_bytes == (bytes.fromhex(KEY),) * 2
    assert "very-secret" not in repr(settings)
    assert KEY not in repr(settings)


def test_the_environment_wins_over_the_file(tmp_path: Path) -> None:
    dotenv = tmp_path / ".env"
    dotenv.write_text("PARSEGATE_MODE=real\nPARSEGATE_PARSE_LIMIT=10/2\n")
    settings = read_settings({"PARSEGATE_MODE": "mock"}, dotenv)
    assert (settings.mode, settings.parse_limit) == (Mode.LOCAL, (Rate(10, 2),))


@pytest.mark.parametrize("mode", ["real", "hybrid"])
def test_paid_modes_require_an_api_key_and_a_budget(mode: str) -> None:
    with pytest.raises(BadSetting, match="LLAMA_CLOUD_API_KEY"):
        check_startup_settings(read_settings({"PARSEGATE_MODE": mode}, None))
    keyed = {"PARSEGATE_MODE": mode, "LLAMA_CLOUD_API_KEY": "llx-x"}
    with pytest.raises(BadSetting, match="PARSEGATE_DAILY_BUDGET_USD"):
        check_startup_settings(read_settings(keyed, None))
    check_startup_settings(read_settings(keyed | {"PARSEGATE_DAILY_BUDGET_USD": "unlimited"}, None))


def test_public_url_requires_a_secret_key() -> None:
    environment = {
        "LLAMA_CLOUD_API_KEY": "llx-x",
        "PARSEGATE_DAILY_BUDGET_USD": "1",
        "PARSEGATE_PUBLIC_URL": "https://x.org",
    }
    with pytest.raises(BadSetting, match="PARSEGATE_SECRET_KEY"):
        check_startup_settings(read_settings(environment, None))
    check_startup_settings(read_settings(environment | {"PARSEGATE_SECRET_KEY": KEY}, None))


def test_shared_deployment_names_the_missing_url_or_server() -> None:
    """Both URLs are required. An unreachable server is named without its password."""
    environment = {"PARSEGATE_START_WAIT_SECONDS": "0"}
    for name, url in (("AMQP", "amqp://u:hush@127.0.0.1:1/v"), ("DATABASE", "postgresql://u:hush@127.0.0.1:1/d")):
        with pytest.raises(BadSetting, match=f"PARSEGATE_{name}_URL.*parsegate up"):
            open_shared_database(read_settings(environment, None))
        environment[f"PARSEGATE_{name}_URL"] = url
    with pytest.raises(StoreUnavailable, match=r"127\.0\.0\.1:1/d") as refused:
        open_shared_database(read_settings(environment, None))
    assert "hush" not in str(refused.value)


@pytest.mark.parametrize(
    ("url", "right"),
    [
        ("amqp://u:p@host", "amqp://u:p@host/parsegate"),
        ("amqp://u:p@host:5672/", "amqp://u:p@host:5672/parsegate"),
        ("amqp://u:p@host/other", "amqp://u:p@host/other"),
    ],
)
def test_the_vhost_is_parsegate_by_default(url: str, right: str) -> None:
    assert read_settings({"PARSEGATE_AMQP_URL": url}, None).amqp_url_with_vhost() == right


def test_all_invalid_settings_are_reported_and_valid_ones_apply(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("secret-but-short")
    given = {
        "PARSEGATE_DAILY_BUDGET_USD": "ten",
        "PARSEGATE_PARSE_LIMIT": "many",
        "PARSEGATE_SECRET_KEY_FILE": str(tmp_path / "key"),
        "PARSEGATE_UPLOAD_LIMIT": "7/7",
    }
    settings, faults = validate_settings(given, None)
    assert sorted(fault.split(":")[0] for fault in faults) == [
        "PARSEGATE_DAILY_BUDGET_USD",
        "PARSEGATE_PARSE_LIMIT",
        "PARSEGATE_SECRET_KEY",
    ]
    assert "secret-but-short" not in str(faults)
    assert settings.upload_limit == (Rate(7, 7),)
    with pytest.raises(BadSetting, match=r"parsegate doctor.*\b2\b"):
        read_settings(given, None)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (b"PARSEGATE_MODE=mock\nthis is = 'no setting\n", "line 2"),
        (b"\x80\xff\x00\x01", "UTF-8"),
        (b"A=b\x00c", "NAME=value"),
        (None, "rename"),
    ],
)
def test_unreadable_settings_file_is_reported(tmp_path: Path, content: bytes | None, words: str) -> None:
    dotenv = tmp_path / ".env"
    if content is None:
        dotenv.mkdir()
    else:
        dotenv.write_bytes(content)
    with pytest.raises(BadSetting) as refused:
        read_settings({}, dotenv)
    assert str(dotenv) in str(refused.value)
    assert words in str(refused.value)
    assert validate_settings({"PARSEGATE_MODE": "hybrid"}, dotenv)[0].mode is Mode.HYBRID


def test_special_settings_file_is_rejected_and_a_missing_one_ignored(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / ".env")
    with pytest.raises(BadSetting, match=r"\.env"):
        read_settings({}, tmp_path / ".env")
    assert read_settings({}, tmp_path / "none") == read_settings({}, None)


@pytest.mark.parametrize(("content", "words"), [(b" \n", "empty"), (b"\xff", "UTF-8")])
def test_empty_or_undecodable_secret_file_is_reported(tmp_path: Path, content: bytes, words: str) -> None:
    (tmp_path / "key").write_bytes(content)
    with pytest.raises(BadSetting) as refused:
        read_settings({"LLAMA_CLOUD_API_KEY_FILE": str(tmp_path / "key")}, None)
    assert all(part in str(refused.value) for part in ("LLAMA_CLOUD_API_KEY_FILE", str(tmp_path / "key"), words))


def test_a_misspelt_name_is_noticed(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("PARSEGATE_DAILY_BUDGET=3\n")
    given = {"PARSEGATE_MOED": "x", "PARSEGATE_MODE": "mock", "PARSEGATE_DEBUG": "1", "PARSEGATE_TOKEN_FILE": "y"}
    budget, mode = find_unknown_settings(given, tmp_path / ".env")
    assert re.findall(r"PARSEGATE_\w+", mode) == ["PARSEGATE_MOED", "PARSEGATE_MODE"]
    assert re.findall(r"PARSEGATE_\w+", budget) == ["PARSEGATE_DAILY_BUDGET", "PARSEGATE_DAILY_BUDGET_USD"]
    [strange] = find_unknown_settings({"PARSEGATE_12345678901234567890": "x", "OTHER": "y"}, None)
    assert re.findall(r"PARSEGATE_\w+", strange) == ["PARSEGATE_12345678901234567890"]
    assert "docs/settings.md" in strange


@pytest.mark.parametrize("service", ["PARSEGATE", "PARSEGATE_GATEWAY", "PARSEGATE_RABBITMQ"])
def test_the_variables_of_a_kubernetes_service_are_no_misspelt_settings(service: str) -> None:
    endings = ["SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_HTTP_METRICS", "PORT", "PORT_80_TCP", "PORT_80_TCP_ADDR"]
    given = {f"{service}_{ending}": "x" for ending in endings}
    mistakes = [f"{service}_MOED", "PARSEGATE_WORKER_PORT"]

    assert find_unknown_settings(given, None) == []
    reported = find_unknown_settings(given | dict.fromkeys(mistakes, "x"), None)
    assert [message.split()[0] for message in reported] == mistakes


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("postgresql://u:hush@db:5432/n?password=hush", "postgresql://u:********@db:5432/n?********"),
        ("amqp://u:hu@sh@host/v", "amqp://u:********@host/v"),
        ("https://example.org/a", "https://example.org/a"),
        ("http://[::1", "http://********"),
        ("parsegate-data/store", "parsegate-data/store"),
    ],
)
def test_a_password_in_a_url_is_not_shown(url: str, shown: str) -> None:
    assert redact_url(url) == shown
