"""Incoming webhooks. Each is verified before it is parsed."""
