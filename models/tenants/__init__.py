"""Deleting a tenant. `actors.scheduler.tenant_deletion` runs the steps in order."""
