"""Fetching, storing and settling the provider's results."""
