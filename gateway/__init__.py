"""The HTTP API, webhook endpoints and dashboard."""
