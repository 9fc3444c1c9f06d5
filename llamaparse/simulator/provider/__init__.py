"""The simulated provider's state: jobs, files, billing and webhooks."""
