"""Submits the plan's jobs and waits for them. Cancels the unsent jobs that are no longer wanted."""
