"""An invalid setting gives a one-line error that never includes a secret."""

import pytest

from domain.errors import BadSetting
from domain.settings import read_settings

FAULTS = [
    *[
        ("PARSEGATE_PARSE_LIMIT", text, ["COUNT/SECONDS", repr(text)])
        for text in ("50", "0/10", "10/0", "10/5,0/10", "10/1234567890")
    ],
    ("PARSEGATE_MODE", "fast", ["'real'", "'mock'", "'hybrid'", "'fast'"]),
    ("PARSEGATE_DAILY_BUDGET_USD", "ten", ["12.50", "unlimited", "'ten'"]),
    *[
        ("PARSEGATE_DAILY_BUDGET_USD", text, ["$1,000,000.00", "unlimited", repr(text)])
        for text in ("-1", "NaN", "1e9", "1000000.01")
    ],
    *[
        ("PARSEGATE_BUDGET_TIMEZONE", text, ["Europe/Berlin", repr(text)])
        for text in ("Mars/Olympus", "../../etc/passwd")
    ],
    *[("PARSEGATE_BUDGET_THRESHOLDS", text, ["50,80,100", repr(text)]) for text in ("50,101", "0", "50;80", "²")],
    ("PARSEGATE_OCR_LANGUAGES", "de,eng", ["de,en", "ch_sim"]),
    ("PARSEGATE_DOUBT_SECONDS", "0", ["1", "'0'"]),
    ("PARSEGATE_MAX_FILE_MB", "many", ["number", "'many'"]),
    ("PARSEGATE_MAX_FILE_MB", "1.5", ["number", "'1.5'"]),
    ("PARSEGATE_MAX_FILE_MB", "9" * 5000, [f"'{'9' * 60}...'"]),
    ("PARSEGATE_MAX_FILE_MB", "1000001", ["1,000,000", "'1000001'"]),
    ("PARSEGATE_REUSE_ACROSS_TENANTS", "perhaps", ["true", "false", "'perhaps'"]),
    ("PARSEGATE_SECRET_KEY", "hush", ["64"]),
    ("LLAMAPARSE_WEBHOOK_SECRET", "hush,", ["comma"]),
    *[
        ("PARSEGATE_AMQP_URL", text, ["amqp://user:password@host:port/vhost"])
        for text in ("redis://u:hush@x", "amqp://u:hush@x:port/v", "amqp://")
    ],
    ("PARSEGATE_DATABASE_URL", "mysql://u:hush@x/y", ["postgresql://", "sqlite:///"]),
    ("PARSEGATE_DATABASE_URL", "sqlite:///", ["sqlite:///folder/parsegate.db"]),
    ("PARSEGATE_DATABASE_URL", "sqlite://parsegate.db", ["sqlite:///folder/parsegate.db"]),
    ("PARSEGATE_DATABASE_URL", "postgres://u:hush@x:0/y", ["postgresql://user:password@host:port/name"]),
    *[
        (name, f"{scheme}://parsegate:{password}@server:5432/parsegate", ["password contains", "letters and digits"])
        for name, scheme in (("PARSEGATE_AMQP_URL", "amqp"), ("PARSEGATE_DATABASE_URL", "postgresql"))
        for password in ("hush/x", "hush/x$y=", "/hush", "12/hush", "hush#x", "hush?x", "hush[x")
    ],
    *[
        ("PARSEGATE_DATABASE_URL", f"postgresql://u:{password}@x/y", ["password contains"])
        for password in ("x@hush", "hush%zz", "hush x")
    ],
    ("PARSEGATE_SOURCE_ROOTS", "here/and/there", ["/srv/files", "'here/and/there'"]),
    ("PARSEGATE_SOURCE_ROOTS", "/, /nowhere/at/all", ["/nowhere/at/all"]),
    ("PARSEGATE_PUBLIC_URL", "ftp://u:hush@x/?hush", ["https://", "'ftp://u:********@x/?********'"]),
    ("PARSEGATE_PUBLIC_URL", "example.org", ["https://", "'example.org'"]),
    ("PARSEGATE_URL", "http://x:123456", ["https://", "'http://x:123456'"]),
    ("LLAMA_CLOUD_BASE_URL", "http://", ["https://", "'http://'"]),
    ("PARSEGATE_TRUSTED_PROXIES", "10.0.0.0/8,proxy", ["'10.0.0.0/8,proxy'"]),
    ("LLAMA_CLOUD_API_KEY_FILE", "/nowhere/at/all", ["/nowhere/at/all", "No such file or directory"]),
    ("LLAMA_CLOUD_API_KEY_FILE", "/a\0b", ["/a\0b", "null byte"]),
]
"""A setting, an invalid value, and the values or limits that the error must name."""


@pytest.mark.parametrize(("name", "text", "named"), FAULTS, ids=lambda value: repr(value)[:40])
def test_invalid_setting_gives_a_one_line_error(name: str, text: str, named: list[str]) -> None:
    with pytest.raises(BadSetting) as refused:
        read_settings({name: text}, None)
    [line] = str(refused.value).splitlines()
    assert line.startswith(f"{name}: ")
    assert [part for part in named if part not in line] == []
    assert "hush" not in str(refused.value)


@pytest.mark.parametrize(
    ("name", "url"),
    [
        ("PARSEGATE_DATABASE_URL", "postgresql://u:a%2Fb$c@x:5432/y"),
        ("PARSEGATE_DATABASE_URL", "postgresql://x:5432/y?user=me@example&sslrootcert=/etc/ca.pem"),
        ("PARSEGATE_DATABASE_URL", "postgresql://[::1]:5432/my@database"),
        ("PARSEGATE_AMQP_URL", "amqp://u:a@b@x:5672/my@vhost"),
    ],
)
def test_a_url_that_its_client_can_read_is_accepted(name: str, url: str) -> None:
    settings = read_settings({name: url}, None)
    assert (settings.database_url or settings.amqp_url).get_secret_value() == url
