"""Upgrades the work keys of earlier versions, which did not depend on the name of the upload."""

from __future__ import annotations

from actors.context import Context
from models.jobs.old_work_keys import upgrade_work_keys


def upgrade_old_work_keys(context: Context) -> None:
    """Give the jobs of earlier versions today's work keys."""
    upgrade_work_keys(context.settings, context.store, context.clock(), context.upload_name_of)
