"""`PARSEGATE_STORAGE_QUOTA`."""

import pytest

from domain.errors import BadSetting
from domain.settings import read_settings


def quotas(text):
    return read_settings({"PARSEGATE_STORAGE_QUOTA": text}, None).storage_quotas


@pytest.mark.parametrize(
    ("text", "acme", "other"),
    [
        ("", None, None),
        ("Unlimited", None, None),
        ("1.5 gb", 1_500_000_000, 1_500_000_000),
        ("acme=2GiB", 2 * 1024**3, None),
        ("acme = unlimited, 500MB", None, 500_000_000),
        ("1TB,acme=0B", 0, 10**12),
    ],
)
def test_quota_applies_to_every_tenant_that_is_not_named(text, acme, other):
    assert (quotas(text).of("acme"), quotas(text).of("other")) == (acme, other)


@pytest.mark.parametrize("text", ["10", "1,5GB", "-1GB", "10Gbit", "1GB,2GB", "a=1GB,a=2GB", "=1GB", "a=", "a:1GB"])
def test_invalid_quota_is_reported(text):
    with pytest.raises(BadSetting, match="PARSEGATE_STORAGE_QUOTA"):
        quotas(text)


@pytest.mark.parametrize("text", ["unlimited", "10 GB", "1.5 MB,acme=unlimited"])
def test_quota_is_shown_as_it_is_written(text):
    assert str(quotas(text)) == text
