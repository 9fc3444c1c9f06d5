"""The settings and an admin client for `parsegate up` on SQLite."""

from pathlib import Path

import httpx


def client_of(data: Path, url: str) -> httpx.Client:
    """A client with the data folder's admin token."""
    token = (data / "admin-token").read_text().strip()
    return httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30)


def settings_of(tmp_path: Path, simulator_url: str) -> dict[str, str]:
    return {
        "PARSEGATE_DATA_DIR": str(tmp_path / "data"),
        "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
        "PARSEGATE_DOUBT_SECONDS": "3",
        "PARSEGATE_POLL_AFTER_SECONDS": "1",
        "LLAMA_CLOUD_API_KEY": "llx-test",
        "LLAMA_CLOUD_BASE_URL": simulator_url,
    }
