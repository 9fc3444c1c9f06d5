"""Rules for the files of the repository that no linter can check."""

import hashlib
import re
from pathlib import Path

from tests.support.system.servers import ROOT

PACKAGES = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_client", "parsegate_local")
SOURCES = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
RELEASED_MIGRATIONS = Path(__file__).with_name("released_migrations.sha256")
"""The output of `sha256sum models/migrations/*.sql` at the last release."""


def test_released_migrations_are_unchanged():
    """A database that has applied one would never get the change."""
    released = dict(reversed(line.split()) for line in RELEASED_MIGRATIONS.read_text().splitlines())
    current = {name: hashlib.sha256((ROOT / name).read_text().encode()).hexdigest() for name in released}
    assert [name for name in released if current[name] != released[name]] == []


def test_every_page_that_the_product_refers_to_exists():
    """Error messages, help texts and deployment files send users to pages of the manual."""
    deployment = [ROOT / ".env.example", ROOT / "docker-compose.yml", *(ROOT / "deploy").rglob("*.*")]
    missing = [
        f"{path.relative_to(ROOT)}: {page}"
        for path in [*SOURCES, *deployment, *(ROOT / "gateway").rglob("*.html")]
        for page in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", path.read_text())
        if not (ROOT / page).exists()
    ]
    assert not missing, "\n".join(missing)


def test_only_models_db_uses_peewees_private_api():
    private = re.compile(r"\._meta\b|__data__|__rel__|__no_default__")
    outside = [path for path in SOURCES if not path.is_relative_to(ROOT / "models" / "db")]
    assert [str(path.relative_to(ROOT)) for path in outside if private.search(path.read_text())] == []
